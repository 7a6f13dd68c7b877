package yaml_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"pgregory.net/rapid"
	kubernetes "sigs.k8s.io/yaml"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// parsers are what other programs read the same files with.
var parsers = map[string]func(text []byte, v any) error{
	"go-yaml":    yaml.Unmarshal,
	"kubernetes": func(text []byte, v any) error { return kubernetes.Unmarshal(text, v) },
}

// parse returns what a parser reads in text, with the types of encoding/json.
func parse(parser, text string) (any, error) {
	var read, v any
	if err := parsers[parser]([]byte(text), &read); err != nil {
		return nil, err
	}
	coded, err := json.Marshal(read)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(coded, &v)
	return v, err
}

// flatten adds the values in v to keys, under the keys that they have in a tree.
func flatten(keys map[string]any, path string, v any) {
	inner, isMapping := v.(map[string]any)
	if !isMapping || len(inner) == 0 && path != "" {
		keys[path] = v
		return
	}
	for name, v := range inner {
		flatten(keys, strings.TrimPrefix(path+"/"+name, "/"), v)
	}
}

// difference returns what a parser has read differently from got, and "" if that is nothing. V is
// what it has read.
func difference(parser string, v any, got tree.Tree) string {
	want := map[string]any{}
	flatten(want, "", v)
	if keys := slices.Sorted(maps.Keys(want)); !slices.Equal(keys, got.Keys()) {
		return fmt.Sprintf("the keys %q", keys)
	}
	for key, value := range got {
		text := string(value.Data)
		if text == want[key] && value.ContentType == "" {
			continue
		}
		// The text must be read again for the parser's value: 0x10 is 16, and a list is JSON text.
		if again, err := parse(parser, text); err != nil || !reflect.DeepEqual(again, want[key]) {
			return fmt.Sprintf("%s = %#v", key, want[key])
		}
	}
	return ""
}

// People use the same file with other programs. If this fails, fencekv reads something else in it.
// It may refuse documents, but not many.
func TestAgreesWithOtherParsers(t *testing.T) {
	documents, refused := 0, 0
	seed.Check(t, func(t *rapid.T) {
		text := document(t)
		documents++
		got, err := tree.Parse("f", tree.YAML, []byte(text))
		if err != nil {
			refused++
			return
		}
		readers := 0
		for parser := range parsers {
			v, err := parse(parser, text)
			if err != nil {
				continue
			}
			readers++
			if d := difference(parser, v, got); d != "" {
				t.Fatalf("%s\nwas read as %q, but %s reads %s", text, got, parser, d)
			}
			coded, err := json.Marshal(v)
			if err != nil {
				t.Fatal(err)
			}
			fromJSON, err := tree.Parse("f", tree.JSON, coded)
			if d := difference(parser, v, fromJSON); err != nil || d != "" {
				t.Fatalf("%s\nwas read as %q, %v, but %s reads %s", coded, fromJSON, err, parser, d)
			}
		}
		if readers == 0 {
			t.Fatalf("%s\nwas read as %q, but no other parser can read it", text, got)
		}
	})
	t.Logf("%d documents, %d refused", documents, refused)
	if refused > documents/4 {
		t.Errorf("%d of %d documents were refused", refused, documents)
	}
}

// scalars are written without quotes.
var scalars = []string{
	"a", "a b", "a  b", "a\tb", "a#b", "a:b", "http://h:1/x=z#f", "10.0.0.1", "a'b", `a"b`, `C:\dir`, "-a", "--", "a,", "x=y", "50%", "a@b", "a]b",
	"1", "-1", "+1", "1.50", "1e5", ".5", "5.", "0x1F", "0o17", "017", "08", "1_000", "1:20", "22:22", "1.2.3", "0.10", "-0", "1e400", "0b11", "123456789012345678901234567890",
	"true", "True", "yes", "no", "On", "off", "y", "n", "null", "Null", "~", "", "10s", "ü", "=",
}

// blockScalars are written without quotes outside of braces and brackets.
var blockScalars = slices.Concat(scalars, []string{"<<", "?x", ":x", "...x", "---x"})

var quoted = []string{
	`''`, `""`, `'a'`, `"a"`, `'it''s'`, `"a\"b"`, `'a"b'`, `"a'b"`, `"a\tb"`, "\"a\tb\"", "'a\tb'", `"a\\b"`, `'a\b'`, `"\u00fc"`, `"\x41"`, `"a\nb"`, `' a '`, `" a "`, `'#a'`, `"a # b"`, `'a: b'`, `"{a}"`, `'1'`, `"true"`, `'null'`,
}

// document returns a random document as people write them: with comments, tabs and quotes.
func document(t *rapid.T) string {
	var b strings.Builder
	pick := func(of ...string) string { return rapid.SampledFrom(of).Draw(t, "text") }
	chance := func(n int) bool { return rapid.IntRange(1, n).Draw(t, "chance") == n }
	names := 0
	name := func() string {
		names++
		n := fmt.Sprint(pick("a", "b-c", "d.e", "F_G", "h i", "j'k", `l"m`, "n#"), names)
		switch {
		case chance(6):
			return "'" + strings.ReplaceAll(n, "'", "''") + "'"
		case chance(6):
			return `"` + strings.ReplaceAll(n, `"`, `\"`) + `"`
		}
		return n
	}
	comment := func() string { return pick("", "", "", "", " ", "\t", " # c", "\t# c", "  # it's", " # \"", " # a: b") }
	colon := func() string { return pick(":", ":", ":", ":", " :") }
	var flow func(depth int) string
	flow = func(depth int) string {
		kind := rapid.IntRange(0, 5).Draw(t, "flow")
		var parts []string
		switch {
		case kind == 0 && depth > 0:
			for range rapid.IntRange(0, 3).Draw(t, "items") {
				parts = append(parts, name()+": "+flow(depth-1))
			}
			return "{" + strings.Join(parts, pick(", ", ",", " , ")) + "}"
		case kind == 1 && depth > 0:
			for range rapid.IntRange(0, 3).Draw(t, "items") {
				parts = append(parts, flow(depth-1))
			}
			return "[" + strings.Join(parts, pick(", ", ", ", " , ")) + pick("", "", " ", ",") + "]"
		case kind < 4:
			return pick(quoted...)
		}
		return pick(scalars...)
	}
	var block func(indent string, depth int)
	// value writes what follows a colon or a dash. Space is what can come before it.
	value := func(indent, space string, depth int) {
		end := strings.ReplaceAll(comment(), "\t", space)
		deeper := indent + pick("  ", "  ", " ", "    ")
		switch kind := rapid.IntRange(0, 11).Draw(t, "kind"); {
		case kind <= 3:
			b.WriteString(pick(" ", " ", "  ", space) + pick(blockScalars...) + end + "\n")
		case kind <= 5:
			b.WriteString(pick(" ", " ", "  ", space) + pick(quoted...) + end + "\n")
		case kind == 6:
			b.WriteString(" " + flow(2) + end + "\n")
		case kind == 7:
			b.WriteString(" " + pick("|", "|-", "|+", ">", ">-", ">+") + pick("", "", " # c") + "\n")
			b.WriteString(deeper + "a\n")
			for range rapid.IntRange(0, 3).Draw(t, "lines") {
				if line := pick("a", "b c", "  d", "\te", "f\t", "# g", "h: i", "- j", "", "", "'k", `"`, "---", "l "); line != "" {
					b.WriteString(deeper + line)
				}
				b.WriteString("\n")
			}
		case kind == 8:
			quote := pick("'", `"`, "")
			b.WriteString(" " + quote + "a b\n" + pick("", "", "\n") + deeper + pick("c", "d e", "f\tg") + pick("", " ") + quote + "\n")
		case depth > 0:
			b.WriteString(end + "\n")
			block(deeper, depth-1)
		default:
			b.WriteString("\n")
		}
	}
	block = func(indent string, depth int) {
		isList := indent != "" && chance(3)
		for range rapid.IntRange(1, 4).Draw(t, "entries") {
			if chance(10) {
				b.WriteString(pick("\n", "# c\n", indent+"# c\n", "  \n"))
			}
			b.WriteString(indent)
			if isList {
				b.WriteString("-")
				value(indent, " ", depth) // after a dash, not all parsers accept a tab
			} else {
				b.WriteString(name() + colon())
				value(indent, "\t", depth)
			}
		}
	}
	b.WriteString(pick("", "", "", "---\n", "# c\n", "# c\n---\n"))
	block("", 2)
	text := b.String()
	if chance(8) {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	if chance(8) {
		text = strings.TrimSuffix(text, "\n")
	}
	return text
}
