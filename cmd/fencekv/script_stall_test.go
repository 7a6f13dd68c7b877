package main

import (
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fencekv/fencekv/test/kit/stall"
)

// despiteStallsScript returns "despite-stalls PROGRAM [ARG...]". It is exec for a program with a real
// deadline, which runs again if it fails while the machine stalls.
func despiteStallsScript(t *testing.T) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		if neg || len(args) == 0 {
			ts.Fatalf("usage: despite-stalls PROGRAM [ARG...]")
		}
		run := func() error { return ts.Exec(args[0], args[1:]...) }
		ts.Check(stall.Retry(namedScript{ts, t.Name()}, stall.Noticeable, run))
	}
}

// namedScript gives a script the full name of its subtest.
type namedScript struct {
	*testscript.TestScript
	parent string
}

func (s namedScript) Name() string { return s.parent + "/" + s.TestScript.Name() }
