package redact

import (
	"testing"

	"pgregory.net/rapid"
)

// If this fails, a pattern has a new word that its parts lack, so a password with such a name would be shown.
func TestPartsCoverTheirPatterns(t *testing.T) {
	if len(namePatterns) == 0 {
		t.Fatal("there are no patterns")
	}
	for _, p := range namePatterns {
		names := rapid.StringMatching(p.regexp().String())
		for seed := range 2000 {
			if name := names.Example(seed); !p.matches(name) {
				t.Fatalf("%q has none of the parts %q", name, p.parts)
			}
		}
	}
}
