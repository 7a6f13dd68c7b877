package tree_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/compat"
)

// If this fails, a file that 0.2 has read can't be read under the switch, or loses a value there.
func TestFilesOfAnOlderRelease(t *testing.T) {
	type keys = map[string]string
	for _, c := range []struct {
		format tree.Format
		text   string
		want   keys // nil for a mistake
	}{
		{tree.YAML, "db:\n  host: h\ndb:\n  port: 1\n", keys{"db/host": "h", "db/port": "1"}},
		{tree.YAML, "db: 1\ndb:\n  port: 2\n", keys{"db": "1", "db/port": "2"}},
		{tree.JSON, `{"db": {"host": "h"}, "db": {"port": 1}}`, keys{"db/host": "h", "db/port": "1"}},
		{tree.YAML, "a: \u00a0x\nb\u00a0: y\n", keys{"a": "\u00a0x", "b\u00a0": "y"}},
		{tree.Env, "A=“x”\r\nB=x\u200b\r\nC='x\ry'\r\n", keys{"A": "“x”", "B": "x\u200b", "C": "x\ry"}},
		{tree.YAML, "a: 1\na: 2\n", nil},
		{tree.YAML, "a: [{b: 1, b: 2}]\n", nil},
		{tree.JSON, `{"a": 1, "a": 2}`, nil},
		{tree.JSON, `{"a": [{"b": 1, "b": 2}]}`, nil},
	} {
		t.Setenv(compat.Variable, "0.3")
		if _, err := tree.Parse("f", c.format, []byte(c.text)); err == nil {
			t.Errorf("%q is accepted under the rules of 0.3", c.text)
		}
		t.Setenv(compat.Variable, "0.2")
		var got keys
		parsed, err := tree.Parse("f", c.format, []byte(c.text))
		if err == nil {
			got = keys{}
			for key, v := range parsed {
				got[key] = string(v.Data)
			}
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%q: %v (-want +got):\n%s", c.text, err, diff)
		}
	}
}
