// Package planted tests the tests. It plants one bug after the other in the product, and shows which
// layer of tests finds it.
package planted

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	plant = flag.String("plant", "", "plant the bugs whose file and description match this `pattern`")
	only  = flag.String("layer", "", "run only the layer with this `name`")
	first = flag.Bool("first", false, "go on to the next bug as soon as one layer has found it")
	trust = flag.Bool("trust", false, "don't first run each layer without a bug, because make test-all has done that")
)

// layer is a kind of tests that looks for bugs in its own way.
type layer struct {
	name    string
	of      string   // directories whose bugs it can find, separated by spaces
	test    string   // package; empty for that of the bug
	args    []string // of the test binary
	binary  bool     // it tests the binary of fencekv
	finding string   // the output must match this; a test that only ran out of time has found nothing
}

const (
	randomTests = "AgreesWithModel|Promises|ReplicasAgree|RestoreLowersNothing"
	slowTests   = randomTests + "|EveryShortHistory|NothingStays|DryRunAgrees|Simulation"
	failedTest  = `--- FAIL: \w+`
)

var layers = []layer{
	{name: "package tests", of: "fsm cluster cluster/internal cluster/storage client", args: []string{"-test.run=^Test", "-test.skip=" + slowTests}, finding: failedTest},
	{name: "whole nodes", of: "cluster/internal", test: "cluster", args: []string{"-test.run=^Test", "-test.skip=" + slowTests}, finding: failedTest},
	{name: "every short history", of: "fsm", test: "fsm", args: []string{"-test.run=EveryShortHistory/^two", "-explore.depth=4"}, finding: failedTest},
	{name: "random histories", of: "fsm", test: "fsm", args: []string{"-test.run=" + randomTests, "-rapid.checks=1000", fmt.Sprint("-rapid.seed=", time.Now().Unix()), "-rapid.shrinktime=0s", "-rapid.nofailfile"}, finding: failedTest},
	{name: "simulation", of: "fsm cluster cluster/internal cluster/transport", test: "cluster", args: []string{"-test.run=TestSimulation"}, finding: failedTest},
	{name: "model of a fleet", of: "configuration/rollouts configuration/steering httpapi/internal cmd/fencekv/internal", test: "cmd/fencekv", args: []string{"-test.run=^TestModelUnattended$|^TestModelOfFleet$/^unattended", "-model.seeds=200"}, finding: "broken promise"},
	{name: "model of writes", of: "configuration/canaries", test: "cmd/fencekv", args: []string{"-test.run=^TestModelOfFleet$/^writes", "-model.seeds=100"}, finding: "broken promise"},
	{name: "real processes", of: "fsm cluster cluster/internal", test: "test/fault", args: []string{"-test.run=TestFaults"}, binary: true, finding: "this answer is wrong|both got the token"},
}

// TestBugsFit makes sure that each bug can still be planted. Otherwise the table would be about bugs
// that were never there.
func TestBugsFit(t *testing.T) {
	for _, b := range bugs {
		source, err := os.ReadFile(filepath.Join("../../..", b.file))
		if err != nil {
			t.Fatal(err)
		}
		if n := bytes.Count(source, []byte(b.old)); n != 1 {
			t.Errorf("%s: %s has the text to replace %d times", b.what, b.file, n)
		}
	}
}

// TestPlantedBugs plants each bug and runs all layers that can find it. It fails if no layer does, or if
// a layer finds none of all the bugs. It writes what it learns to reportFile after each bug.
func TestPlantedBugs(t *testing.T) {
	if *plant == "" {
		t.Skip("takes an hour: run it with make campaign NAME=planted-bugs")
	}
	chosen, found := regexp.MustCompile(*plant), map[string]int{}
	var rows []string
	healthy := &build{t: t, dir: t.TempDir()}
	passed := map[string]bool{} // without a bug, by layer and package
	for _, b := range bugs {
		if !chosen.MatchString(b.file + " " + b.what) {
			continue
		}
		planted := &build{t: t, dir: t.TempDir()}
		planted.overlay = b.overlay(t, planted.dir)
		row, caught := "| "+b.what+" |", false
		for _, l := range layers {
			if !l.canFind(b) || caught && *first {
				row += " |"
				continue
			}
			pkg := cmp.Or(l.test, filepath.Dir(b.file))
			if !*trust && !passed[l.name+pkg] {
				if output, _, err := l.run(pkg, healthy, healthy); err != nil {
					t.Fatalf("%s of %s fail without a bug: %v\n%s", l.name, pkg, err, output)
				}
				passed[l.name+pkg] = true
			}
			output, took, err := l.run(pkg, healthy, planted)
			if at := regexp.MustCompile(l.finding).FindIndex(output); at != nil {
				t.Logf("%s: %.400s", l.name, output[at[0]:])
				row, caught = row+fmt.Sprintf(" %.1f s |", took.Seconds()), true
				found[l.name]++
			} else {
				row += " – |"
				if err != nil { // a test that hangs or crashes keeps the later ones from running
					t.Logf("%s failed without a finding: %.400s", l.name, output[max(0, bytes.Index(output, []byte("panic:"))):])
				}
			}
		}
		_ = os.RemoveAll(planted.dir) // binaries are large
		t.Log(row)
		if !caught {
			t.Errorf("no test notices this bug: %s (%s)", b.what, b.file)
		}
		rows = append(rows, row)
		writeReport(t, rows, found)
	}
	if len(rows) == 0 {
		t.Fatalf("no bug matches %q", *plant)
	}
	for _, l := range layers {
		if len(rows) == len(bugs) && *only == "" && !*first && found[l.name] == 0 {
			t.Errorf("this layer finds no bug, so it is not worth its time: %s", l.name)
		}
	}
}

// reportFile has the table of the last run.
const reportFile = "../../../bin/planted-bugs.md"

// writeReport writes the table. found has the number of bugs that each layer found.
func writeReport(t *testing.T, rows []string, found map[string]int) {
	t.Helper()
	head, line, last := "| bug |", "|---|", "| **found** |"
	for _, l := range layers {
		head, line, last = head+" "+l.name+" |", line+"---|", last+fmt.Sprintf(" **%d** |", found[l.name])
	}
	table := strings.Join(slices.Concat([]string{head, line}, rows, []string{last}), "\n")
	if err := os.MkdirAll(filepath.Dir(reportFile), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(reportFile, []byte(reportIntro+table+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

const reportIntro = `# Which tests find planted bugs

` + "`make campaign NAME=planted-bugs`" + ` writes this table. It plants one bug after the other in the product, and runs
each layer of tests that could find it. A cell says how long the layer took until it failed. A dash
means that it found nothing, and an empty cell that it did not run for that bug. Each layer must
first pass without a bug. The layers run in their short forms, so a long run may find more.

`

func (l *layer) canFind(b bug) bool {
	dir := filepath.Dir(b.file)
	if parent := filepath.Dir(dir); filepath.Base(parent) == "internal" { // these count as one
		dir = parent
	}
	return strings.Contains(" "+l.of+" ", " "+dir+" ") && (*only == "" || *only == l.name)
}

// run runs the layer's tests of a package on a product.
func (l *layer) run(pkg string, healthy, product *build) (output []byte, took time.Duration, err error) {
	tests, env := product, os.Environ()
	if l.binary {
		tests, env = healthy, append(env, "FENCEKV_BINARY="+product.compile("cmd/fencekv", "build"))
	}
	run := exec.Command(tests.compile(pkg, "test", "-c", "-vet=off"), append([]string{"-test.failfast", "-test.timeout=10m"}, l.args...)...)
	run.Dir, run.Env = filepath.Join("../../..", pkg), env
	begun := time.Now()
	output, err = run.CombinedOutput()
	return output, time.Since(begun), err
}

// overlay writes the changed file, and what makes the compiler read it in place of the real one.
func (b *bug) overlay(t *testing.T, dir string) string {
	t.Helper()
	real, err := filepath.Abs(filepath.Join("../../..", b.file))
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile(real)
	if err != nil {
		t.Fatal(err)
	}
	changed, list := filepath.Join(dir, "changed.go"), filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(map[string]map[string]string{"Replace": {real: changed}})
	if err != nil {
		t.Fatal(err)
	}
	for path, data := range map[string][]byte{changed: bytes.Replace(source, []byte(b.old), []byte(b.new), 1), list: text} {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return list
}

// build has the programs that are compiled with one bug, or with none.
type build struct {
	t       *testing.T
	dir     string
	overlay string // empty for no bug
}

// compile compiles a package with a command of go, once, and returns the path of the program.
func (b *build) compile(pkg string, command ...string) string {
	b.t.Helper()
	path := filepath.Join(b.dir, filepath.Base(pkg))
	if command[0] == "test" { // under the name fencekv, the tests of the command would act as that
		path += ".test"
	}
	if _, err := os.Stat(path); err == nil {
		return path
	}
	cmd := exec.CommandContext(b.t.Context(), "go", append(command, "-overlay="+b.overlay, "-ldflags=-w", "-o", path, "./"+pkg)...)
	cmd.Dir = "../../.."
	if output, err := cmd.CombinedOutput(); err != nil {
		b.t.Fatalf("%v: %v\n%s", cmd.Args, err, output)
	}
	return path
}
