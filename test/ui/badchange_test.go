//go:build linux

package ui

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

// If this fails, whoever is on call can't get from an alert to healthy consumers with the console, as
// docs/how-to/bad-change.md says. The test of that page in test/system uses the commands instead.
func TestBadChangePage(t *testing.T) {
	t.Parallel()
	guide, sh := readGuide(t, "how-to/bad-change"), startShell(t)
	free, err := local.FreeAddresses(3)
	if err != nil {
		t.Fatal(err)
	}
	sh("cat >nginx.tmpl <<'END'\n" + page.Blocks(readGuide(t, "../examples/nginx/README"))[0].Text + "END")
	sh(fmt.Sprintf(`. "$TREE/test/system/testdata/shop.sh" "$TREE" %s %s`, strings.Join(free, " "), harness.Steady))
	sh(page.Code(guide, "sh")[0])
	p := open(t, "http://"+free[0]+"/ui/")
	p.hurry()
	p.signIn(sh("cat oncall.secret"))
	press := func(button, reason string) {
		t.Helper()
		if !strings.Contains(guide, "**"+button+"**") {
			t.Errorf("the page doesn't mention the button %s", button)
		}
		p.press(button)
		p.save(button, reason)
	}
	const calm = "No problem in the part that was checked"

	sh("bake 10000ms")
	p.see("A change of shop/ is baking", calm)
	press("Accept", "")
	sh("pipeline_exits 0 'oncall has accepted'; serves 10000ms; as dev fencekv put shop/timeout 10s; recovered")

	sh("bad_edit")
	p.see("refuses a change of shop/", "tries the change first", `"send_timeout" directive invalid value`)
	p.await(`/quick fix\s+dev/.test(document.querySelector(".findings").innerText)`)
	p.press("refuses a change of shop/")
	p.await(`((text) => /Refused.*quick fix/s.test(text) && !/faster|Done/.test(text))(document.querySelector(".rollout").innerText)`)
	p.checkLooks("rollout-refused")
	p.press("Overview")
	p.see("1 thing needs attention")
	press("Roll back", "nginx refuses it")
	sh("recovered; bake 1s")

	p.see("A change of shop/ is baking")
	p.checkLooks("overview-on-call")
	press("Abort", "downloads break ✗")
	sh("pipeline_exits 9 'aborted by oncall: downloads break ✗'; recovered")
	p.see(calm, "downloads break ✗")
	p.seeNo("rollouts/")
	p.visit("#/keys?key=shop/")
	p.see("2 healthy", "was aborted by oncall")
}

func readGuide(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("docs/" + name + ".md")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// startShell starts bash in an empty directory. The function that it returns runs commands there, and
// returns their output. If one fails, so does the test.
func startShell(t *testing.T) func(commands string) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	tree, err := os.Getwd()
	must(err)
	must(os.Symlink(os.Getenv(harness.BinaryVariable), filepath.Join(dir, "fencekv")))
	shell := exec.Command("bash", "-e")
	shell.Dir, shell.SysProcAttr = dir, local.ChildAttributes()
	shell.Env = append(os.Environ(), "TREE="+tree, "PATH="+dir+":"+os.Getenv("PATH"))
	input, err := shell.StdinPipe()
	must(err)
	output, err := shell.StdoutPipe()
	must(err)
	must(shell.Start())
	kill := func() { _ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) } // with all that it has started
	t.Cleanup(func() { kill(); _ = shell.Wait() })
	_, err = fmt.Fprintln(input, "trap 'kill -KILL -$$' EXIT") // or its children would keep the output open
	must(err)
	lines := bufio.NewScanner(output)
	return func(commands string) string {
		t.Helper()
		defer time.AfterFunc(3*time.Minute, kill).Stop()
		_, err := fmt.Fprintf(input, "rm -f out; {\n%s\n} >out 2>&1 </dev/null; echo done\n", commands)
		must(err)
		done := lines.Scan()
		printed, err := os.ReadFile(filepath.Join(dir, "out"))
		must(err)
		if !done {
			t.Fatalf("%s\nfailed after this output:\n%s", commands, printed)
		}
		return strings.TrimSpace(string(printed))
	}
}
