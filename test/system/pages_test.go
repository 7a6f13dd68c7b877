//go:build linux

package system

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
)

var (
	pagePort = regexp.MustCompile(`127\.0\.0\.1:87[0-3][01]`)
	// volatile matches the fields of a response that differ with each run.
	volatile = regexp.MustCompile(`"(leaseId|requestId|at|node)":"[^"]*"|"(clockMs|remainingMs|index|seq|newest)":\d+`)
	// varying matches IDs, holders, times, the line numbers of decisions and the names of nodes.
	varying = regexp.MustCompile(`[0-9a-f-]{32,}|\d{4}-\d\d-\d\d|\S+:\d\d+\S*|(?m:^\d+  )|\bn\d\b`)
	// notices matches the lines that depend on timing: about a killed process, a stopped job or a long wait.
	notices = regexp.MustCompile(`(bash|environment): .* Killed .*|fencekv: lock \S+ is not renewed .*|` +
		`fencekv: waiting for the (lock|cluster) .*|(?m:^(rolling out|rolling back|baking|stage \d+ of \d+ \(\S+\)( on .+)?|opening the last stage): .*)`)
)

// followPage runs setup and the sh blocks of a page in one shell. A command must fail if and only if it
// ends in "# fails". A block without a language, or with JSON from curl, must match the output. A text
// block is only an example. The shell waits while a pageReader follows a console block.
func followPage(t *testing.T, name, setup string) { followText(t, readPage(t, name), setup) }

func followText(t *testing.T, text, setup string) {
	dir, script, mask := t.TempDir(), setup, stableWords
	curl := strings.Contains(text, "localhost:8700") && strings.Contains(text, "make cluster")
	switch {
	case curl:
		c := harness.Start(t, 3, harness.Steady, "--small-numbers") // as make cluster does
		text = strings.NewReplacer("localhost:8700", c.Nodes[0].URL, "localhost:8710", c.Nodes[1].URL, "localhost:8720", c.Nodes[2].URL).Replace(text)
		mask = stableFields
		script += "export FENCEKV_ADDR=" + c.Nodes[0].URL + "\n"
	case strings.Contains(text, "\n    fencekv dev\n"):
		address := harness.Start(t, 1, "--small-numbers").Nodes[0].URL
		script += "export FENCEKV_ADDR=" + address + "\n"
		text = strings.ReplaceAll(text, "http://127.0.0.1:8700", address)
	default:
		text = withFreePorts(t, text)
	}
	shown := map[string]string{} // by the file that gets the real output
	reader := &pageReader{t: t, dir: dir, terminals: map[string]*pageTerminal{}}
	var pauses []func(env []string)
	for i, block := range page.Blocks(text) {
		switch saveAs, language, text := block.SaveAs, block.Language, block.Text; {
		case saveAs != "":
			script += fmt.Sprintf("cat >%s <<'END'\n%sEND\n", saveAs, text)
		case language == "sh":
			script += fmt.Sprintf("{\n%s} >%02d.out 2>&1\n", strings.ReplaceAll(text, "# fails", "&& exit 1"), i)
		case language == "console":
			steps := page.Steps(text)
			reader.steps = append(reader.steps, steps...)
			pauses = append(pauses, func(env []string) { reader.follow(len(steps), env) })
			script += "pause\n"
		case language == "" || curl && language == "json":
			shown[fmt.Sprintf("%02d.out", i-1)] = text
		}
	}
	if len(shown)+len(pauses) == 0 {
		t.Fatal("found no output on the page")
	}
	runPage(t, dir, script, pauses...)
	for file, want := range shown {
		got, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			t.Fatal(err)
		}
		if !shows(want, string(got), mask) {
			t.Errorf("the page shows\n%s\nand its commands print\n%s", want, got)
		}
	}
}

// shows reports whether a page shows this output. On the page, … stands for any text.
func shows(page, output string, mask func(string) string) bool {
	parts := strings.Split(mask(page), "…")
	for i, part := range parts {
		parts[i] = regexp.QuoteMeta(strings.TrimSpace(part))
	}
	return regexp.MustCompile("^" + strings.Join(parts, ".*") + "$").MatchString(strings.TrimSpace(mask(output)))
}

// examples begins the name of a page that is in the folder examples.
const examples = "../examples/"

func readPage(t *testing.T, name string) string {
	text, err := os.ReadFile("../../docs/" + name + ".md")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func withFreePorts(t *testing.T, text string) string {
	free, err := local.FreeAddresses(8)
	if err != nil {
		t.Fatal(err)
	}
	chosen := map[string]string{}
	return pagePort.ReplaceAllStringFunc(text, func(address string) string {
		if chosen[address] == "" {
			chosen[address] = free[len(chosen)]
		}
		return chosen[address]
	})
}

// runPage runs a script in dir. With the Go workspace, Go programs use this tree's client. Each time
// the script calls pause, the next of pauses runs, and gets the script's environment.
func runPage(t *testing.T, dir, script string, pauses ...func(env []string)) {
	const setup = `
mkdir bin && ln -s "$1" bin/fencekv
export PATH=$PWD/bin:$PATH XDG_CONFIG_HOME=$PWD CGO_ENABLED=0 GOFLAGS=-trimpath
go work init "$2"
pause() { env -0 >.env.new; mv .env.new .paused; while [ -e .paused ]; do sleep 0.05; done; }
`
	tree, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-ec", setup+script, "bash", os.Getenv(harness.BinaryVariable), tree)
	shell.Dir, shell.SysProcAttr = dir, local.ChildAttributes()
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }() // a page that fails leaves its nodes running
	for _, pause := range pauses {
		paused := filepath.Join(dir, ".paused")
		env, err := os.ReadFile(paused)
		for ; err != nil && isRunning(shell.Process.Pid); time.Sleep(10 * time.Millisecond) {
			env, err = os.ReadFile(paused)
		}
		if err != nil {
			t.Error("the script has exited early")
			break
		}
		pause(strings.Split(strings.TrimSuffix(string(env), "\x00"), "\x00"))
		if err := os.Remove(paused); err != nil {
			t.Fatal(err)
		}
	}
	if err := shell.Wait(); err != nil {
		files, _ := filepath.Glob(filepath.Join(dir, "*.out")) // the pattern is valid
		printed, _ := exec.Command("cat", files...).CombinedOutput()
		t.Fatalf("%v after this output:\n%s", err, printed)
	}
}

// stableWords returns the part of an output that is the same in every run.
func stableWords(output string) string {
	output = notices.ReplaceAllString(output, "")
	return strings.Join(strings.Fields(varying.ReplaceAllString(output, "·")), " ")
}

// stableFields is stableWords for curl. It also removes line breaks, because curl prints none after a
// value.
func stableFields(output string) string {
	return strings.ReplaceAll(volatile.ReplaceAllString(output, `"$1$2":·`), "\n", "")
}
