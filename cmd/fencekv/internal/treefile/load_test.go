package treefile

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// If this fails, people don't learn that --in-parts reads their file, or try it in vain.
func TestIsTooBig(t *testing.T) {
	parse := func(f tree.Format, text string) error {
		_, err := tree.Reader{Large: true, MaxEntries: 2}.Parse("f", f, []byte(text))
		return err
	}
	for name, test := range map[string]struct {
		err  error
		want bool
	}{
		"no error":           {parse(tree.Env, "a=1"), false},
		"bytes":              {textfile.TooLarge("f", textfile.MaxData), true},
		"bytes of directory": {textfile.TooLarge("f", 1<<30), false},
		"another file":       {textfile.TooMany("f/a.yaml"), false},
		"keys of .env":       {parse(tree.Env, "a=1\nb=1\nc=1"), true},
		"keys of JSON":       {parse(tree.JSON, `{"a": [1, 2, 3, 4]}`), true},
		"keys of YAML":       {parse(tree.YAML, "a: [1, 2, 3, 4]"), true},
		"keys of TOML":       {parse(tree.TOML, "a = [1, 2, 3, 4]"), true},
		"long key":           {parse(tree.Env, strings.Repeat("a", 5_000)+"=1"), false},
	} {
		if got := isTooBig("f", test.err); got != test.want {
			t.Errorf("%s: isTooBig(%v) = %t", name, test.err, got)
		}
	}
}
