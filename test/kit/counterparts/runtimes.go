package counterparts

import (
	"cmp"
	"os"
	"slices"
	"testing"
)

// Runtime is Node.js, Bun or Deno. Its methods return command lines.
type Runtime struct {
	program, run, eval []string
}

// JavaScript returns the chosen runtime. Otherwise it is the Node.js in the variable NODE or in the PATH.
func JavaScript(t testing.TB) Runtime {
	t.Helper()
	runtimes := map[string]Runtime{
		"node": {eval: []string{"--input-type=module", "-e"}},
		"bun":  {eval: []string{"-e"}},
		"deno": {run: []string{"run", "--allow-all"}, eval: []string{"eval"}},
	}
	if chosen := cmp.Or(Chosen(t, "bun"), Chosen(t, "deno")); chosen != nil {
		r := runtimes[chosen.Kind]
		r.program = slices.Concat([]string{"env"}, Offline, []string{chosen.Main(t)})
		return r
	}
	r := runtimes["node"]
	r.program = []string{cmp.Or(os.Getenv("NODE"), "node")}
	return r
}

// Run runs a file with arguments.
func (r Runtime) Run(file string, args ...string) []string {
	return slices.Concat(r.program, r.run, []string{file}, args)
}

// Eval runs the source of a module.
func (r Runtime) Eval(source string) []string {
	return slices.Concat(r.program, r.eval, []string{source})
}
