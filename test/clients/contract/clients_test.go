package contract

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/clients/javascript"
	"github.com/fencekv/fencekv/test/kit/counterparts"
)

const pythonSource = "../../../clients/python/src"

// If one of these tests fails, a program in that language writes twice, learns the wrong outcome, floods a
// busy cluster, or waits longer for a new leader than it must.

func TestGo(t *testing.T) {
	for _, c := range readCases(t) {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runCase(t, c, newGoAdapter(t)) })
		})
	}
	for _, c := range slices.Concat(loadCases, lossyCases, reportCasesWithout(notForGo, notForGoOverHTTP)) {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runLoadCase(t, c, newGoAdapter(t)) })
		})
	}
	for _, c := range healthCases {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runHealthCase(t, c, newGoAdapter(t)) })
		})
	}
	runLossyProxy(t, func(t *testing.T, run func(adapter)) {
		synctest.Test(t, func(t *testing.T) { run(newGoAdapter(t)) })
	})
}

// Links are the Go client's default.
func TestGoOverLinks(t *testing.T) {
	for _, c := range slices.Concat(loadCases, lossyCases, reportCasesWithout(notForGo, notForGoOverLinks)) {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newPlayedCluster(c.faults)
				runLoadCaseOn(t, c, cluster, newLinkAdapter(t, cluster))
			})
		})
	}
}

func TestPython(t *testing.T) {
	python := counterparts.Python(t)
	if _, err := exec.LookPath(python); err != nil {
		t.Skip("needs Python: apt-get install python3")
	}
	t.Setenv("PYTHONPATH", pythonSource)
	runProgram(t, python, "-B", "adapter.py")
}

func TestJavaScript(t *testing.T) {
	runJavaScript(t, "../../../clients/javascript/fencekv.js")
}

// The console loads the client as one file.
func TestJavaScriptInOneFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "fencekv.mjs")
	if err := os.WriteFile(file, []byte(javascript.Source), 0o600); err != nil {
		t.Fatal(err)
	}
	runJavaScript(t, file)
}

func runJavaScript(t *testing.T, client string) {
	command := counterparts.JavaScript(t).Run("adapter.js", client)
	if _, err := exec.LookPath(command[0]); err != nil {
		t.Skip("needs Node.js: apt-get install nodejs")
	}
	runProgram(t, command[0], command[1:]...)
}

// runProgram runs all cases against an adapter that is a program.
func runProgram(t *testing.T, name string, args ...string) {
	for _, dir := range []string{".", pythonSource + "/fencekv"} { // go test must see that its cached result depends on these
		if _, err := os.ReadDir(dir); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stderr = os.Stderr
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := cmp.Or(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the context has killed it
	in, out := json.NewEncoder(stdin), json.NewDecoder(stdout)
	var broken error
	exchange := func(message any) (e event) {
		if err := cmp.Or(in.Encode(message), out.Decode(&e)); err != nil {
			broken, e.Outcome = fmt.Errorf("the adapter has failed: %w", err), "none"
		}
		return e
	}
	program := func(o order, network func(event) reply) event {
		e := exchange(o)
		for e.Outcome == "" {
			e = exchange(network(e))
		}
		return e
	}
	for _, c := range readCases(t) {
		if t.Run(c.name, func(t *testing.T) { runCase(t, c, program) }); broken != nil {
			t.Fatal(broken)
		}
	}
	for _, c := range slices.Concat(loadCases, lossyCases, reportCases) {
		t.Run(c.name, func(t *testing.T) { runLoadCase(t, c, program) })
		if broken != nil {
			t.Fatal(broken)
		}
	}
	for _, c := range healthCasesFor(t) {
		t.Run(c.name, func(t *testing.T) { runHealthCase(t, c, program) })
		if broken != nil {
			t.Fatal(broken)
		}
	}
	runLossyProxy(t, func(_ *testing.T, run func(adapter)) { run(program) })
}
