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
	"github.com/fencekv/fencekv/test/harness"
)

var (
	pageBlock = regexp.MustCompile("(?s)(?:Save this as `([\\w.]+)`:\n\n)?```(\\w*)\n(.*?)```")
	pagePort  = regexp.MustCompile(`127\.0\.0\.1:87[012][01]`)
	// varying matches IDs, holders, times, the line numbers of decisions and the names of nodes.
	varying = regexp.MustCompile(`[0-9a-f-]{32,}|\d{4}-\d\d-\d\d|\S+:\d\d+\S*|(?m:^\d+  )|\bn\d\b`)
)

// If TestTenMinutes fails, a newcomer gets stuck on the first page.
func TestTenMinutes(t *testing.T) {
	for _, name := range []string{"workers", "configuration", "cluster"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "workers" {
				needTools(t, "python3")
			}
			followPage(t, "ten-minutes/"+name, "")
		})
	}
}

// followPage runs setup and the sh blocks of a page in one shell. A command must fail if and only if it
// ends in "# fails". A block without a language must match the output. A text block is only an example.
func followPage(t *testing.T, name, setup string) {
	page, dir, script := readPage(t, name), t.TempDir(), setup
	if strings.Contains(page, "\n    fencekv dev\n") {
		address := harness.Start(t, 1, "--small-numbers").Nodes[0].URL
		script += "export FENCEKV_ADDR=" + address + "\n"
		page = strings.ReplaceAll(page, "http://127.0.0.1:8700", address)
	} else {
		page = withFreePorts(t, page)
	}
	shown := map[string]string{} // by the file that gets the real output
	for i, block := range pageBlock.FindAllStringSubmatch(page, -1) {
		switch saveAs, language, text := block[1], block[2], block[3]; {
		case saveAs != "":
			script += fmt.Sprintf("cat >%s <<'END'\n%sEND\n", saveAs, text)
		case language == "sh":
			script += fmt.Sprintf("{\n%s} >%02d.out 2>&1\n", strings.ReplaceAll(text, "# fails", "&& exit 1"), i)
		case language == "":
			shown[fmt.Sprintf("%02d.out", i-1)] = text
		}
	}
	if len(shown) == 0 {
		t.Fatal("found no output on the page")
	}
	runPage(t, dir, script)
	for file, want := range shown {
		got, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			t.Fatal(err)
		}
		if stableWords(string(got)) != stableWords(want) {
			t.Errorf("the page shows\n%s\nand its commands print\n%s", want, got)
		}
	}
}

func readPage(t *testing.T, name string) string {
	page, err := os.ReadFile("../../docs/" + name + ".md")
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func withFreePorts(t *testing.T, page string) string {
	free, err := local.FreeAddresses(6)
	if err != nil {
		t.Fatal(err)
	}
	chosen := map[string]string{}
	return pagePort.ReplaceAllStringFunc(page, func(address string) string {
		if chosen[address] == "" {
			chosen[address] = free[len(chosen)]
		}
		return chosen[address]
	})
}

// runPage runs a script in dir. With the Go workspace, Go programs use this tree's client.
func runPage(t *testing.T, dir, script string) {
	const setup = `
mkdir bin && ln -s "$1" bin/fencekv
export PATH=$PWD/bin:$PATH XDG_CONFIG_HOME=$PWD CGO_ENABLED=0 GOFLAGS=-trimpath
go work init "$2"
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
	err = shell.Wait()
	_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // a page that fails leaves its nodes running
	if err != nil {
		files, _ := filepath.Glob(filepath.Join(dir, "*.out")) // the pattern is valid
		printed, _ := exec.Command("cat", files...).CombinedOutput()
		t.Fatalf("%v after this output:\n%s", err, printed)
	}
}

// stableWords returns the part of an output that is the same in every run. It drops the shell's notice
// about a killed process, and the notice about a long wait.
func stableWords(output string) string {
	output = regexp.MustCompile(`(bash|environment): .* Killed .*|fencekv: waiting for the lock .*`).ReplaceAllString(output, "")
	return strings.Join(strings.Fields(varying.ReplaceAllString(output, "…")), " ")
}
