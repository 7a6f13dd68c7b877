//go:build linux

package ui

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, Persian text is unreadable, two names look alike, or an edit stores a date that no program can read.
func TestTextRules(t *testing.T) {
	t.Parallel()
	p := open(t, harness.Start(t, 1).Nodes[0].URL+"/ui/#/keys")
	cases := readFile(t, "cmd/fencekv/internal/term/testdata/spelling.json")
	if wrong := eval[[]string](p, fmt.Sprintf(`import("./lib/dom.js").then(({ h }) =>
		%s.filter((c) => h("p", c.text).textContent.includes("U+") != c.hides).map((c) => c.name))`, cases)); len(wrong) > 0 {
		t.Errorf("the console shows the wrong characters as codes in %q", wrong)
	}

	for _, c := range []struct {
		valueType string
		texts     []string
		fit       bool
	}{
		{"date", []string{"2030-12-31", "2028-02-29", "0001-01-01", "23:59:59.5", "2030-01-02T10:00:00Z", "2030-01-02 10:00:00-08:00"}, true},
		{"date", []string{"2030-13-45", "2030-02-29", "2030-04-31", "2030-00-01", "24:00:00", "10:60:00", "2030-01-02T10:00:61Z", "2030-01-02T10:00:00+25:00"}, false},
		{"number", []string{"-1.5", "+1", "1_000", "0x1f", "1e50"}, true},
		{"number", []string{"1e999", "010"}, false},
	} {
		for _, text := range c.texts {
			if got := eval[bool](p, fmt.Sprintf(`import("./pages/keys/valuetype.js").then((m) => m.fits(%q, %q))`, c.valueType, text)); got != c.fit {
				t.Errorf("%s fits the type %s: got %t, want %t", text, c.valueType, got, c.fit)
			}
		}
	}
}
