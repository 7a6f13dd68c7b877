package tree_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// textsOf returns the values of a tree as strings.
func textsOf(t tree.Tree) map[string]string {
	texts := map[string]string{}
	for key, v := range t {
		texts[key] = string(v.Data)
	}
	return texts
}

// equalTrees compares keys and values, but not where the values were read.
func equalTrees(a, b tree.Tree) bool {
	return maps.EqualFunc(a, b, tree.Value.Equal)
}

// jsonValue returns a random JSON text with at most depth levels.
func jsonValue(t *rapid.T, text *rapid.Generator[string], depth int) []byte {
	var draw func(depth int) any
	draw = func(depth int) any {
		switch rapid.IntRange(0, 4+min(2*depth, 3)).Draw(t, "kind") {
		case 0:
			return nil
		case 1:
			return rapid.Bool().Draw(t, "boolean")
		case 2:
			return json.Number(rapid.SampledFrom([]string{"0", "-0", "1.50", "1e5", "1E+400", "-2.5e-3", "123456789012345678901234567890"}).Draw(t, "number"))
		case 3, 4:
			return text.Draw(t, "string")
		case 5:
			fields := map[string]any{}
			for range rapid.IntRange(0, 3).Draw(t, "fields") {
				fields[text.Draw(t, "name")] = draw(depth - 1)
			}
			return fields
		}
		list := []any{}
		for range rapid.IntRange(0, 3).Draw(t, "items") {
			list = append(list, draw(depth-1))
		}
		return list
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(rapid.Bool().Draw(t, "escaped"))
	if err := e.Encode(draw(depth)); err != nil {
		t.Fatal(err)
	}
	if rapid.IntRange(0, 3).Draw(t, "newline") == 0 {
		return b.Bytes()
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// If this fails, "fencekv apply" changes values that nobody edited. Every tree must come back
// exactly from YAML and JSON, and from .env if it can be written there.
func TestRoundTrip(t *testing.T) {
	segment := rapid.OneOf(
		rapid.StringMatching(`[a-z][a-z0-9_]{0,5}`), rapid.SampledFrom([]string{"$value", "$type", "$x", "$$x", "on", "1", "a b", "ü", "<<", "~", "-", "a:", "\"", "null"}),
		rapid.StringMatching(`[^/\x00]{1,6}`).Filter(func(s string) bool { return s != "." && s != ".." }),
	)
	text := rapid.OneOf(
		rapid.String(), rapid.SampledFrom([]string{"", "true", "1.0", "0x10", " x", "x ", "a\nb", "a\nb\n", "\na\n", "a\n\nb\n\n", "- x", "# x", "a: b", "~", "2026-01-01", "|", "a\r\nb", "\t", "${X}", `\`, `"`, "\u2028", "\x7f", "\ufeff"}),
		rapid.StringMatching(`([ -~]{0,8}\n){0,3}[ -~]{0,8}`),
	)
	value := rapid.Custom(func(t *rapid.T) tree.Value {
		v := tree.Value{Data: []byte(text.Draw(t, "text"))}
		if rapid.IntRange(0, 3).Draw(t, "binary") == 0 {
			v.Data = rapid.SliceOf(rapid.Byte()).Draw(t, "bytes")
		}
		switch rapid.IntRange(0, 4).Draw(t, "typed") {
		case 0:
			v.ContentType = "text/plain"
		case 1:
			v.ContentType = "application/json"
			if rapid.Bool().Draw(t, "valid") {
				v.Data = jsonValue(t, text, 3)
			}
		}
		return v
	})
	key := rapid.Custom(func(t *rapid.T) string {
		return strings.Join(rapid.SliceOfN(segment, 1, 3).Draw(t, "segments"), "/")
	})
	seed.Check(t, func(t *rapid.T) {
		want := tree.Tree(rapid.MapOfN(key, value, 0, 6).Draw(t, "tree"))
		for _, format := range []tree.Format{tree.YAML, tree.JSON, tree.TOML} {
			file, err := tree.Write(want, format)
			if err != nil {
				t.Fatalf("%s: %v", format, err)
			}
			got, err := tree.Parse("f", format, file)
			if err != nil || !equalTrees(got, want) {
				t.Fatalf("%s: %v\n%s\nwas read as\n%q\nwant\n%q", format, err, file, got, want)
			}
		}
		for _, format := range []tree.Format{tree.Env, tree.Properties} {
			file, err := tree.Write(want, format)
			if err != nil {
				continue // a key or value that the format cannot hold
			}
			got, err := tree.Parse("f", format, file)
			if err != nil || !equalTrees(got.FillContentTypes(want), want) { // a null is empty there
				t.Fatalf("%s: %v\n%s\nwas read as\n%q\nwant\n%q", format, err, file, got, want)
			}
		}
	})
}

// Any text that is written to a .env file must come back exactly.
func TestEnvRoundTrip(t *testing.T) {
	key := rapid.StringMatching(`[a-zA-Z][a-z0-9]{0,3}(_[a-z0-9]{1,3})?(/[a-z0-9]{1,3}){0,2}`)
	value := rapid.Custom(func(t *rapid.T) tree.Value { return tree.Value{Data: []byte(rapid.String().Draw(t, "text"))} })
	seed.Check(t, func(t *rapid.T) {
		want := tree.Tree(rapid.MapOfN(key, value, 0, 6).Draw(t, "tree"))
		file, err := tree.Write(want, tree.Env)
		if err != nil {
			return // other programs would read a value in another way
		}
		if got, err := tree.Parse("f", tree.Env, file); err != nil || !equalTrees(got, want) {
			t.Fatalf("%v\n%s\nwas read as\n%q\nwant\n%q", err, file, got, want)
		}
	})
}

// People write numbers and booleans without quotes. If this fails, 1.50 becomes 1.5 in the store.
func TestScalarsKeepTheirText(t *testing.T) {
	want := map[string]string{"port": "8080", "rate": "1.50", "on": "true", "db/host": "h", "db/name": "n", "db": "postgres", "text": "a\nb\n"}
	for format, file := range map[tree.Format]string{
		tree.YAML: "# limits\nport: 8080\nrate: 1.50\non: true\ndb: postgres\ndb/host: h\ndb/name: 'n'\ntext: |\n  a\n  b\n",
		tree.JSON: `{"port": 8080, "rate": 1.50, "on": true, "db": {"$value": "postgres", "host": "h", "name": "n"}, "text": "a\nb\n"}`,
		tree.Env:  "# limits\nport=8080\nexport rate=1.50\non=true # yes\ndb=postgres\ndb__host='h'\ndb__name=\"n\"\ntext=\"a\nb\\n\"\n",
	} {
		got, err := tree.Parse("f", format, []byte(file))
		texts := textsOf(got)
		if err != nil || !reflect.DeepEqual(texts, want) {
			t.Errorf("%s: %v, %q", format, err, texts)
		}
	}
}

// People have lists in their files. If this fails, a list is refused, or an export turns it into
// something that other programs can't use.
func TestListsAndNulls(t *testing.T) {
	want := map[string]string{
		"hosts": `["a","b<c"]`, "none": `null`, "empty": `{}`, "db/ports": `[]`, "db": "postgres",
		"mixed": `[1.50,true,null,"1",[[2],{}],{"a":"x\ny\n","b":["yes"]}]`,
	}
	for format, file := range map[tree.Format]string{
		tree.YAML: `db: postgres
db/ports: []
empty: {}
hosts:
  - a
  - "b<c"
mixed:
  - 1.50
  - true
  - null
  - "1"
  - - - 2
    - {}
  - a: |
      x
      y
    b:
      - "yes"
none: null
`,
		tree.JSON: `{
  "db": "postgres",
  "db/ports": [],
  "empty": {},
  "hosts": [
    "a",
    "b<c"
  ],
  "mixed": [
    1.50,
    true,
    null,
    "1",
    [
      [
        2
      ],
      {}
    ],
    {
      "a": "x\ny\n",
      "b": [
        "yes"
      ]
    }
  ],
  "none": null
}
`,
	} {
		got, err := tree.Parse("f", format, []byte(file))
		if diff := cmp.Diff(want, textsOf(got)); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", format, err, diff)
			continue
		}
		for key, v := range got {
			if isJSON := v.ContentType == "application/json"; isJSON != (key != "db") {
				t.Errorf("%s: %s has the content type %q", format, key, v.ContentType)
			}
		}
		again, err := tree.Write(got, format)
		if diff := cmp.Diff(file, string(again)); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", format, err, diff)
		}
	}
}

// Files with document marks, comments or Windows line ends must be read as well.
func TestParse(t *testing.T) {
	for _, test := range []struct {
		format tree.Format
		file   string
		want   map[string]string
	}{
		{tree.YAML, "# top\n---\na: 1 # one\n...\n", map[string]string{"a": "1"}},
		{tree.YAML, "a: |\n  x\n  ---\n  y\nb: '---'\n", map[string]string{"a": "x\n---\ny\n", "b": "---"}},
		{tree.YAML, "a: \"x\r\n  y\"\r\n", map[string]string{"a": "x y"}},
		{tree.YAML, "", map[string]string{}},
		{tree.YAML, "# top\n%YAML 1.2\n---\na: 1\n", map[string]string{"a": "1"}},
		{tree.YAML, "a: \"x\ty\"\nb:\tx\ty\t# z\nc: |\n  x\ty\t\n  \tz\n", map[string]string{"a": "x\ty", "b": "x\ty", "c": "x\ty\t\n\tz\n"}},
		{tree.YAML, "a: x\ty\nb: >-\n  x\n  y \n", map[string]string{"a": "x\ty", "b": "x y "}},
		{tree.YAML, "a: 2026-01-01\nb: [2026-01-01, 10.0.0.1]\n", map[string]string{"a": "2026-01-01", "b": `["2026-01-01","10.0.0.1"]`}},
		{tree.YAML, "\"a b\" : 1\n'c''d': 2\n\"e\\\"f\": 3\n", map[string]string{"a b": "1", "c'd": "2", "e\"f": "3"}},
		{tree.YAML, "? a\n: b\nlimits:\n- x\n", map[string]string{"a": "b", "limits": `["x"]`}},
		{tree.Env, "a=x\t#c\nb=\t# nothing\nc=x#y\nd=\"\\\\\\n\\$\"\r\n", map[string]string{"a": "x", "b": "", "c": "x#y", "d": "\\\n$"}},
	} {
		got, err := tree.Parse("f", test.format, []byte(test.file))
		texts := textsOf(got)
		if err != nil || !reflect.DeepEqual(texts, test.want) {
			t.Errorf("%q: %q, %v", test.file, texts, err)
		}
	}
}

// Kubernetes and deploy scripts switch directories with symbolic links, also hidden ones. If this
// fails, such a directory seems to be empty.
func TestLinkedDirectory(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	err := errors.Join(os.MkdirAll(at("real/sub"), 0o700), os.WriteFile(at("real/sub/k"), []byte("v"), 0o600),
		os.WriteFile(at("real/.hidden"), nil, 0o600), os.Symlink("real", at(".current")))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"real", ".current"} {
		got, err := tree.Load(at(name))
		if err != nil || len(got) != 1 || string(got["sub/k"].Data) != "v" {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

// Editors end each file with a newline and leave backups. If this fails, "10\n" is not a number for
// its readers, and an old value becomes a key.
func TestDirectory(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"rps": "10\n", "windows": "10\r\n", "bare": "10", "two": "x\n\n", "binary": "\xff\n", "a~b": "", "#c": "",
		"rps~": "", ".rps.swp": "", "#rps#": "", "rps.orig": "", "rps.bak": "", "old.bak/rps": "",
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	got, err := tree.Load(dir)
	want := map[string]string{"rps": "10", "windows": "10", "bare": "10", "two": "x\n", "binary": "\xff\n", "a~b": "", "#c": ""}
	if diff := cmp.Diff(want, textsOf(got)); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}

// Some editors start a file with a byte order mark. If this fails, it becomes part of the first
// key.
func TestByteOrderMark(t *testing.T) {
	for format, text := range map[tree.Format]string{tree.YAML: "a: 1\r\n", tree.JSON: `{"a":1}`, tree.Env: "a=1\r\n"} {
		got, err := tree.Parse("x", format, []byte("\ufeff"+text))
		if err != nil || len(got) != 1 || string(got["a"].Data) != "1" {
			t.Errorf("%s: %v, %v", format, got, err)
		}
	}
}

// If this fails, people have to search a long file for their mistake.
func TestErrorsNameTheLine(t *testing.T) {
	for _, test := range []struct {
		format tree.Format
		file   string
		line   int
	}{
		{tree.YAML, "a: 1\nb: [1,\n010]\n", 3},
		{tree.YAML, "a: 1\nb: [no]\n", 2},
		{tree.YAML, "a: 1\nb: [x, y]\n", 2},
		{tree.YAML, "a: 1\nb: [{a: 1,\na: 2}]\n", 3},
		{tree.YAML, "a: 1\nb: !!str 1\n", 2},
		{tree.YAML, "a: 1\n<<: 2\n", 2},
		{tree.YAML, "a: 1\nb: x\u2028y\n", 2},
		{tree.YAML, "a: 1\nb: \x01\n", 2},
		{tree.YAML, "a: 1\nb: \"x\nc: 1\nd: 2\n", 2},
		{tree.YAML, "a: 1\nb\nc: 1\nd: 2\n", 2},
		{tree.YAML, "a:\n  $value: [1]\n", 2},
		{tree.YAML, "a: 1\nb/c: 1\nb:\n  c: 2\n", 4},
		{tree.YAML, "a: 1\n---\na: 2\n", 3},
		{tree.YAML, "- a\n", 1},
		{tree.YAML, "a: 1\nb: c: 2\n", 2},
		{tree.YAML, "a:\n  $base64: '***'\n", 2},
		{tree.YAML, "a:\n  $type: [text/plain]\n  $value: x\n", 2},
		{tree.YAML, "$value: x\n", 1},
		{tree.JSON, "{\"a\": 1,\n\"a\": 2}", 2},
		{tree.JSON, "{\"a\": 1,\n\"b\": {\"$value\": null}}", 2},
		{tree.JSON, "{\"a\": 1,\n\"b\": [{\"c\": 1, \"c\": 2}]}", 2},
		{tree.JSON, "{\"a\": 1\n\"b\": 2}", 2},
		{tree.JSON, "{}\n{}", 2},
		{tree.JSON, "[]", 1},
		{tree.Env, "a=1\nb\n", 2},
		{tree.Env, "a=1\nb=\"C:\\bin\"\n", 2},
		{tree.Env, "a=1\nb=\"x\\\ny\"\n", 2},
		{tree.Env, "a=1\nb=2; c=3\n", 2},
		{tree.Env, "a=1\nb=$(pwd)\n", 2},
		{tree.Env, "a=1\nb=\"`pwd`\"\n", 2},
		{tree.Env, "a='1\n2'\nb='x\n", 3},
		{tree.Env, "a=1\nb=\"x\" y\n", 2},
		{tree.Env, "a=1\nb=2\na=3\n", 3},
		{tree.Env, "a b=1\n", 1},
	} {
		_, err := tree.Parse("dir/file", test.format, []byte(test.file))
		var bad *tree.Error
		if !errors.As(err, &bad) || bad.Line != test.line || bad.File != "dir/file" || !strings.HasPrefix(err.Error(), fmt.Sprintf("dir/file:%d: ", test.line)) {
			t.Errorf("%s %q: %v, want line %d", test.format, test.file, err, test.line)
		}
	}
}
