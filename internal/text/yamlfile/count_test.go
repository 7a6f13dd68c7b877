package yamlfile

import "testing"

// If this fails, the punctuation inside values counts as keys, and a large export is refused.
func TestCountEntries(t *testing.T) {
	for file, want := range map[string]int{
		"a:\n  b: 1 # c: d\n  e: x, y [z]\n":                3,
		"a: |\n  b: 1\n\n  - c\nd: it's\ne: 1\n":            3,
		"- a: |\n    b: 1\n  c: 1\n- |\n  d: 1\n":           4,
		"a: \"b: \\\" [1, 2]\n  c: d\"\n'e: f': 'g, ''h'\n": 2,
		"a: &x [1, {\"b\":\"c, d\", e: f}, []]\n":           6,
		"---\n---\n": 2,
	} {
		if got, _ := countEntries([]byte(file)); got != want {
			t.Errorf("%q has %d entries, want %d", file, got, want)
		}
	}
}

func FuzzCountEntries(f *testing.F) {
	f.Add([]byte("---\na: &x [1, \"\\\"\"]\n- |\n  b\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		if got, _ := countEntries(text); got > len(text) {
			t.Errorf("%d entries in %d bytes", got, len(text))
		}
	})
}
