package canaries

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// If this fails, a shortcut has missed a change of the stored form, so status or a new service overlooks a failure.
func TestShortcutsReadStoredForm(t *testing.T) {
	stored := func(failures ...failure) *fsm.Value {
		r := record{Layers: []string{"base/", "app/web/"}}
		for _, f := range failures {
			r.Trials = append(r.Trials, trial{Values: upTo(f.UpTo), Failure: &f})
		}
		return &fsm.Value{Data: r.encode()}
	}
	first := failure{UpTo: 7, AtMs: 1, Keys: []uint16{3}}
	if a, b := failureID(stored(first)), failureID(stored(failure{UpTo: 7, AtMs: 2, Keys: []uint16{3}, IsCertain: true})); a != b || a == "" {
		t.Errorf("the same failure has the IDs %q and %q", a, b)
	}
	for name, other := range map[string]*fsm.Value{
		"no failure":       stored(),
		"another write":    stored(failure{UpTo: 8, Keys: []uint16{3}}),
		"another key":      stored(failure{UpTo: 7, Keys: []uint16{3, 4}}),
		"a second failure": stored(first, failure{UpTo: 9}),
	} {
		if failureID(other) == failureID(stored(first)) {
			t.Errorf("%s has the same ID", name)
		}
	}
	for prefix, want := range map[string]bool{"": true, "app/": true, "app/web/db/": true, "base/": true, "app/api/": false} {
		if got := mayFollow(stored(first), prefix); got != want {
			t.Errorf("mayFollow(%q) = %t, want %t", prefix, got, want)
		}
	}
	if escaped := (&record{Layers: []string{"r&d/"}}).encode(); !mayFollow(&fsm.Value{Data: escaped}, "r&d/") {
		t.Errorf("%s doesn't follow its layer", escaped)
	}
}
