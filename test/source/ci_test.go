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

// fakeTool prints how it was called. It fails if that matches $FAILING, and runs $ACTION if it matches $ACTING.
const fakeTool = `#!/bin/sh
case "${0##*/} $*" in
dpkg-query*) printf ' %s=installed ' "$@" ;;
"go env"*) ;;
git*status*) cat changes ;;
git*) cat commit ;;
$FAILING) exit 1 ;;
$ACTING) eval "$ACTION" ;;
*) echo "called ${0##*/} $*" ;;
esac
`

// checkout is a directory with a copy of .ci, and fake tools.
type checkout struct {
	t   *testing.T
	dir string
}

func newCheckout(t *testing.T) checkout {
	c := checkout{t, t.TempDir()}
	for _, name := range []string{".ci/run", ".ci/results.sh"} {
		c.write(name, contents(t, "../../"+name))
	}
	for tool := range strings.FieldsSeq("go git strictgo make install npm mvn dpkg-query apt-get") {
		c.write("bin/"+tool, fakeTool)
	}
	c.write("test/kit/counterparts/install", fakeTool)
	c.write("test/kit/counterparts/matrix.txt", "# row\nbun a\ndeno a\ndeno b\n")
	c.write("fencekv/node-pg/usr/share/nodejs/xtend/index.js", "")
	c.write("commit", "first\n")
	c.write("changes", "")
	return c
}

func (c checkout) write(name, text string) {
	c.t.Helper()
	cmd := exec.Command("sh", "-ec", `mkdir -p "$(dirname "$0")"; cat >"$0"; chmod +x "$0"`, name) // no fork inherits the open file
	cmd.Dir, cmd.Stdin = c.dir, strings.NewReader(text)
	if output, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("%v: %s", err, output)
	}
}

// run runs .ci/run with arguments and further variables. It returns the output and the exit code.
func (c checkout) run(args string, variables ...string) (string, int) {
	c.t.Helper()
	cmd := exec.Command("sh", "-c", "RUNNER=$$ exec bash .ci/run "+args)
	cmd.Dir = c.dir
	cmd.Env = append(variables, "PATH="+filepath.Join(c.dir, "bin")+":"+os.Getenv("PATH"), "XDG_CACHE_HOME="+c.dir)
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		c.t.Fatal(err)
	}
	return string(output), cmd.ProcessState.ExitCode()
}

// runCI runs .ci/run in a new checkout.
func runCI(t *testing.T, failing string, stages ...string) (string, int) {
	t.Helper()
	return newCheckout(t).run(strings.Join(stages, " "), "FAILING="+failing)
}

// stagesThat returns the stages that have this result in the summary.
func stagesThat(result, output string) string {
	var names []string
	for _, match := range regexp.MustCompile(`(?m)^(\S+) +`+result+` +\d+:\d\d +\d+:\d\d$`).FindAllStringSubmatch(output, -1) {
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
		"":     {"packages build test test-long system compat ui sql modules races check lint chart", "", "1"},
		"full": {"packages build test test-long system compat ui sql modules conformance deploy proxies soak loopback matrix/bun matrix/deno check lint chart platforms planted yaml explore rollouts", "1", ""},
	} {
		output, _ := runCI(t, "nothing", strings.Fields(form)...)
		if diff := cmp.Diff(want.stages, stagesThat("passed", output)); diff != "" {
			t.Errorf("stages of .ci/run %s:\n%s", form, diff)
		}
		race, short := " RACE="+want.race, " SHORT="+want.short
		for _, call := range []string{
			"make test COUNT=1" + race + "\n", "make test-long COUNT=1" + race + short + " ", "make check COUNT=1" + short + "\n",
			"NAME=system" + race + short + "\n", "NAME=compat" + short + "\n", "NAME=ui" + short + "\n",
			"NAME=sql" + short + "\n", "NAME=lint" + short + "\n",
		} {
			if !strings.Contains(output, call) {
				t.Errorf(".ci/run %s doesn't call %q:\n%s", form, call, output)
			}
		}
	}
}

// If this fails, a core idles while stages wait for the slower lane.
func TestFasterLaneTakesTheRest(t *testing.T) {
	for _, slow := range []string{"system", "races"} {
		output, code := newCheckout(t).run("", "ACTING=make suite*", "ACTION=case $2 in\n"+
			"NAME=chart) touch chart ;;\n"+
			"NAME="+slow+") timeout 30 sh -c 'until [ -e chart ]; do sleep 0.05; done' ;;\n"+
			"esac")
		if runs := strings.Count(output, "== chart begins"); code != 0 || runs != 1 {
			t.Errorf("while %s waits for chart: exit code %d, and chart ran %d times:\n%s", slow, code, runs, output)
		}
	}
}

// If this fails, CI leaves a package out of make test-long, although no other stage tests it.
func TestCITestsTheExceptions(t *testing.T) {
	output, _ := runCI(t, "nothing", "test-long")
	_, call, _ := strings.Cut(output, "called make test-long COUNT=1 RACE= SHORT=1 EXCEPT=")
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

// If this fails, a full run that was stopped must begin again, or a commit passes with the results of other files.
func TestResumeCI(t *testing.T) {
	c := newCheckout(t)
	expect := func(step, output string, code, wantCode int, wantPassed string, texts ...string) {
		t.Helper()
		if got := stagesThat("passed", output); got != wantPassed || code != wantCode {
			t.Fatalf("%s: exit code %d after running %q, want %d and %q:\n%s", step, code, got, wantCode, wantPassed, output)
		}
		for _, text := range texts {
			if !strings.Contains(output, text) {
				t.Fatalf("%s: the output lacks %q:\n%s", step, text, output)
			}
		}
	}
	const stages = "full sql ui matrix lint"

	output, code := c.run(stages, "FAILING=*NAME=ui*", "ACTING=*ROW=deno", "ACTION=kill $RUNNER; exec sleep 600")
	expect("a stopped run", output, code, 1, "packages build sql matrix/bun", "== ui: FAILED")
	if got := stagesThat("unfinished", output); got != "matrix/deno lint" {
		t.Errorf("the unfinished stages are %q:\n%s", got, output)
	}
	if log := contents(t, c.dir+"/bin/ci/first/full/matrix/bun/1/log"); log != "called make suite NAME=matrix ROW=bun\n" {
		t.Errorf("the saved log of a row is %q", log)
	}

	output, code = c.run(stages+" --resume", "ACTING=*NAME=lint*", "ACTION=echo M file >changes")
	expect("its rest", output, code, 0, "packages build ui matrix/deno", "ui, see bin/ci/first/full/ui/1/log", "the source has changed")
	output, code = c.run(stages + " --resume")
	expect("with changed files", output, code, 2, "", "needs a clean tree")

	c.write("changes", "")
	output, code = c.run(stages + " --resume")
	expect("after the change is undone", output, code, 0, "packages build lint", "ui, see bin/ci/first/full/ui/1/log")
	output, code = c.run("sql --resume")
	expect("the quick form", output, code, 0, "packages build sql")

	output, code = c.run("full sql ui", "FAILING=*NAME=sql*")
	expect("a plain run", output, code, 1, "packages build ui")
	output, code = c.run(stages + " --resume")
	expect("after a pass and then a failure", output, code, 0, "packages build sql")

	c.write("commit", "second\n")
	output, code = c.run("full ui --resume")
	expect("another commit", output, code, 0, "packages build ui")
}

// If this fails, CI hides that tests ran again, or where its time goes.
func TestSummaryOfCI(t *testing.T) {
	output, _ := newCheckout(t).run("sql ui", "ACTING=make suite*", `ACTION=
		echo "TestA: a stall" >>"$FENCEKV_TEST_REPEATS"
		printf '9 pkg TestShort\n%s pkg Test%s\n' "${#2}0" "$2" >>"$FENCEKV_TEST_TIMES"`)
	for _, want := range []string{
		"had stalled: 2\n  TestA: a stall\n  TestA: a stall\n",
		"tests:\n   80 s  pkg TestNAME=sql\n   70 s  pkg TestNAME=ui\n    9 s  pkg TestShort\n",
	} {
		if !strings.Contains(output, want) {
			t.Errorf("the output lacks %q:\n%s", want, output)
		}
	}
}
