//go:build linux

package source

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// fakeTool prints how it was called, and fails if that matches $FAILING.
const fakeTool = `#!/bin/sh
case "${0##*/} $*" in
dpkg-query*) printf ' %s=installed ' "$@" ;;
"go env"*) ;;
$FAILING) exit 1 ;;
*) echo "called ${0##*/} $*" ;;
esac
`

// runCI runs a copy of .ci/run with fake tools. It returns the output and the exit code.
func runCI(t *testing.T, failing string, stages ...string) (string, int) {
	t.Helper()
	const prepare = `mkdir -p .ci bin test/kit/counterparts fencekv/node-pg/usr/share/nodejs/xtend
		printf %s "$SCRIPT" >.ci/run
		for tool in go strictgo make install npm mvn dpkg-query apt-get; do printf %s "$TOOL" >bin/$tool; done
		chmod +x bin/*
		cp bin/install test/kit/counterparts
		exec bash .ci/run "$@"`
	cmd := exec.Command("sh", append([]string{"-ec", prepare, "sh"}, stages...)...)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{
		"PATH=" + filepath.Join(cmd.Dir, "bin") + ":" + os.Getenv("PATH"), "XDG_CACHE_HOME=" + cmd.Dir,
		"SCRIPT=" + contents(t, "../../.ci/run"), "TOOL=" + fakeTool, "FAILING=" + failing,
	}
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(output), cmd.ProcessState.ExitCode()
}

// stagesThat returns the stages that have this result in the summary.
func stagesThat(result, output string) string {
	var names []string
	for _, match := range regexp.MustCompile(`(?m)^(\S+) +`+result+` +\d+:\d\d$`).FindAllStringSubmatch(output, -1) {
		names = append(names, match[1])
	}
	return strings.Join(names, " ")
}

// If this fails, CI passes although a command failed, or one failure hides the later stages.
func TestStagesOfCI(t *testing.T) {
	for failing, want := range map[string]string{
		"nothing":        "",
		"make test *":    "test",
		"make check *":   "check",   // in the background
		"*newest token*": "planted", // not the last command of its stage
	} {
		output, code := runCI(t, failing, "full")
		if diff := cmp.Diff(want, stagesThat("FAILED", output)); diff != "" || (code == 0) != (want == "") {
			t.Errorf("if %s fails: exit code %d, failed stages:\n%s\n%s", failing, code, diff, output)
		}
		for _, later := range []string{"called make suite NAME=modules", "test ./test/yaml"} {
			if !strings.Contains(output, later) {
				t.Errorf("if %s fails, the output lacks %q:\n%s", failing, later, output)
			}
		}
	}
}

// If this fails, a stage has dropped out of CI, or the full run uses a short form.
func TestQuickAndFullCI(t *testing.T) {
	for form, want := range map[string]struct{ stages, race, short string }{
		"":     {"packages build test test-long races system ui sql modules compat check lint chart", "", "1"},
		"full": {"packages build test test-long system ui sql modules compat conformance deploy proxies soak matrix check lint chart platforms planted yaml explore rollouts", "1", ""},
	} {
		output, _ := runCI(t, "nothing", strings.Fields(form)...)
		if diff := cmp.Diff(want.stages, stagesThat("passed", output)); diff != "" {
			t.Errorf("stages of .ci/run %s:\n%s", form, diff)
		}
		for _, call := range []string{"make test COUNT=1 RACE=" + want.race, "NAME=system RACE=" + want.race, "NAME=compat SHORT=" + want.short, "NAME=ui SHORT=" + want.short} {
			if !strings.Contains(output, call+"\n") {
				t.Errorf(".ci/run %s doesn't call %q:\n%s", form, call, output)
			}
		}
	}
}

// If this fails, CI leaves a package out of make test-long, although no other stage tests it.
func TestCITestsTheExceptions(t *testing.T) {
	output, _ := runCI(t, "nothing", "test-long")
	_, call, _ := strings.Cut(output, "called make test-long COUNT=1 RACE= EXCEPT=")
	excepted, _, _ := strings.Cut(call, "\n")
	if excepted == "" {
		t.Fatalf("CI doesn't call make test-long with exceptions:\n%s", output)
	}
	elsewhere := testedBy(t, "check", "suite", "NAME=compat")
	for pkg := range strings.FieldsSeq(excepted) {
		if !slices.Contains(elsewhere, pkg) {
			t.Errorf("no stage tests %s", pkg)
		}
	}
}

// If this fails, a stage can't be run alone, or a misspelled one passes.
func TestChosenStagesOfCI(t *testing.T) {
	output, code := runCI(t, "nothing", "sql", "build", "lint")
	if got := stagesThat("passed", output); got != "packages build sql lint" || code != 0 || strings.Contains(output, "make test") {
		t.Errorf("exit code %d, stages %q:\n%s", code, got, output)
	}
	if output, code := runCI(t, "nothing", "sql", "tset"); code != 2 || strings.Contains(output, "called") {
		t.Errorf("a misspelled stage: exit code %d\n%s", code, output)
	}
}
