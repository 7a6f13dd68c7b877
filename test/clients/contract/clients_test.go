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
	for _, c := range slices.Concat(healthCases, changedCauseCases) {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runHealthCase(t, c, newGoAdapter(t)) })
		})
	}
	for _, c := range checkFailureCases {
		t.Run("check failure "+c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { playHealthCase(t, c, newGoAdapter(t), true) })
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
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs Python 3.15")
	}
	t.Setenv("PYTHONPATH", pythonSource)
	runProgram(t, "python3", "-B", "adapter.py")
}

func TestJavaScript(t *testing.T) {
	command := javaScriptAdapter(t, "../../../clients/javascript/fencekv.js")
	runProgram(t, command[0], command[1:]...)
}

// The console loads the client as one file. With -short, this has only the cases of single calls.
func TestJavaScriptInOneFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "fencekv.mjs")
	if err := os.WriteFile(file, []byte(javascript.Source()), 0o600); err != nil {
		t.Fatal(err)
	}
	command := javaScriptAdapter(t, file)
	if testing.Short() {
		startProgram(t, command[0], command[1:]...).runCalls(t)
	} else {
		runProgram(t, command[0], command[1:]...)
	}
}

func javaScriptAdapter(t *testing.T, client string) []string {
	command := counterparts.JavaScript(t).Run("adapter.js", client)
	if _, err := exec.LookPath(command[0]); err != nil {
		t.Skip("needs Node.js: apt-get install nodejs")
	}
	return command
}

// runProgram runs all cases against an adapter that is a program.
func runProgram(t *testing.T, name string, args ...string) {
	p := startProgram(t, name, args...)
	p.runCalls(t)
	for _, c := range slices.Concat(loadCases, lossyCases, reportCases) {
		p.run(t, c.name, func(t *testing.T) { runLoadCase(t, c, p.adapt) })
	}
	for _, c := range slices.Concat(healthCases, changedCauseCases) {
		p.run(t, c.name, func(t *testing.T) { runHealthCase(t, c, p.adapt) })
	}
	for _, c := range checkFailureCases {
		p.run(t, "check failure "+c.name, func(t *testing.T) { playHealthCase(t, c, p.adapt, true) })
	}
	runLossyProxy(t, func(t *testing.T, run func(adapter)) {
		p.seed = drawSeed(t)
		run(p.adapt)
	})
}

// adapterProgram is an adapter that runs as another process.
type adapterProgram struct {
	in     *json.Encoder
	out    *json.Decoder
	broken error
	seed   uint32 // for the next order
}

func startProgram(t *testing.T, name string, args ...string) *adapterProgram {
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
	return &adapterProgram{in: json.NewEncoder(stdin), out: json.NewDecoder(stdout)}
}

// runCalls runs the cases of single calls.
func (p *adapterProgram) runCalls(t *testing.T) {
	for _, c := range readCases(t) {
		p.run(t, c.name, func(t *testing.T) { runCase(t, c, p.adapt) })
	}
}

// run runs one case. If the program has broken, it ends the whole test.
func (p *adapterProgram) run(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		p.seed = drawSeed(t)
		test(t)
	})
	if p.broken != nil {
		t.Fatal(p.broken)
	}
}

func (p *adapterProgram) adapt(o order, network func(event) reply) event {
	o.Seed = p.seed
	e := p.exchange(o)
	for e.Outcome == "" {
		e = p.exchange(network(e))
	}
	return e
}

func (p *adapterProgram) exchange(message any) (e event) {
	if err := cmp.Or(p.in.Encode(message), p.out.Decode(&e)); err != nil {
		p.broken, e.Outcome = fmt.Errorf("the adapter has failed: %w", err), "none"
	}
	return e
}
