package tree_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client/tree"
)

// If this fails, a value gets another type than it was written with, or stored kinds change their meaning.
func TestKinds(t *testing.T) {
	for _, c := range []struct {
		format tree.Format
		text   string
		want   tree.Kinds
	}{
		{tree.YAML, "a: True\nb: '1'\nc: 0x1f\nd: 2024-02-29\ne: .inf\nf: 1.2.3", tree.Kinds{"a": "boolean", "b": "string", "c": "number", "d": "date", "e": "number", "f": "string"}},
		{tree.YAML, "a: no\nb: 0644\nc: 1_000\nd/e: on", tree.Kinds{"d/e": "/1"}},
		{tree.YAML, "a/b: {c: {}, d/e: {$base64: /w==}}\nl: [1, '2024-02-29', 2024-02-29]", tree.Kinds{"a/b/c": "json/2", "a/b/d/e": "/1/3", "l": "json:4"}},
		{tree.TOML, "l = [{b = 1.0, a = 1}, 1.5, 07:30:00]", tree.Kinds{"l": "json:6"}},
		{tree.YAML, "$type: a\nb: {$type: 1, c: x}\nd: {$type: [1]}\ne: {$type: a/b, $value: x}", tree.Kinds{"$type": "string", "b/$type": "number", "b/c": "string", "d/$type": "json"}},
		{tree.Env, "A=1", tree.Kinds{}},
	} {
		_, got, err := tree.Reader{}.ParseKinds("f", c.format, []byte(c.text))
		if diff := cmp.Diff(c.want, got); err != nil || diff != "" {
			t.Errorf("%q: %v (-want +got):\n%s", c.text, err, diff)
		}
	}
}

// If this fails, a typed export has a spelling that its format lacks, or gives other keys when it is applied.
func TestWriteDocument(t *testing.T) {
	deep := strings.Repeat("a/", 40) + "z"
	for _, c := range []struct {
		key, value, kind string
		format           tree.Format
		want             string
	}{
		{"k", "0x1f", "number", tree.YAML, "k: 0x1f"},
		{"k", "1_000", "number", tree.TOML, "k = 1_000"},
		{"k", "1_000", "number", tree.YAML, "k: 1000"},
		{"k", "[1]", "json?", tree.YAML, "k:\n  - 1"},
		{"k", "[1]", "json?", tree.TOML, "k = [1]"},
		{"k", "True", "boolean", tree.TOML, "k = true"},
		{"k", "inf", "number", tree.JSON, `"k": "inf"`},
		{"k", "1 # x", "number", tree.TOML, "k = '1 # x'"},
		{"k", "99999999999999999999", "number", tree.TOML, "k = '99999999999999999999'"},
		{"k", "07:30:00", "date", tree.YAML, `k: "07:30:00"`},
		{"a/$type", "v", "", tree.JSON, `"$type": "v"`},
		{"a/$value", "v", "", tree.JSON, `"$$value": "v"`},
		{"$$a/$$b/$c", "v", "string/1/2", tree.JSON, `"$$$a/$$$b/$c": "v"`},
		{deep, "1", "number", tree.YAML, "a/a/z: 1"},
	} {
		text, err := tree.WriteDocument(tree.Tree{c.key: {Data: []byte(c.value)}}, tree.Kinds{c.key: c.kind}, c.format)
		if err != nil || !strings.Contains(string(text), c.want+"\n") {
			t.Errorf("%s as %s: %v, no %s in\n%s", c.value, c.format, err, c.want, text)
		}
		got, kinds, err := tree.Reader{}.ParseKinds("f", c.format, text)
		if _, there := got[c.key]; err != nil || !there || c.key == deep && kinds[deep] != c.kind {
			t.Errorf("%s is read as %q with %q, %v", text, got, kinds, err)
		}
	}
}

// If this fails, a small .env file can fill the memory.
func TestExpansionHasLimit(t *testing.T) {
	text := "A=x\n"
	for name := "A"; len(name) < 12; name += "A" {
		text += name + "A=" + strings.Repeat("$"+name, 100) + "\n"
	}
	_, err := tree.Reader{Expand: true}.Parse("f", tree.Env, []byte(text))
	if err == nil || !strings.Contains(err.Error(), "f:5: AAAAA is longer than any store accepts") {
		t.Errorf("got %v", err)
	}
}
