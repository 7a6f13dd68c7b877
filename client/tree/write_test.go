package tree_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client/tree"
)

func nestedList(depth int) tree.Value {
	return tree.Value{Data: []byte(strings.Repeat("[", depth) + strings.Repeat("]", depth)), ContentType: "application/json"}
}

// If this fails, one stored value fills the memory of whoever exports it, or apply refuses the export.
func TestExtremeTreesStaySmall(t *testing.T) {
	for name, want := range map[string]tree.Tree{
		"deep list":  {"v": nestedList(2500)},
		"deep key":   {strings.Repeat("a/", 250) + "z": nestedList(20)},
		"long name":  {"v": {Data: []byte(`[{"` + strings.Repeat("n", 2000) + `":[1]}]`), ContentType: "application/json"}},
		"escape key": {strings.Repeat("\u00ad", 250): {Data: []byte("v")}},
	} {
		for _, format := range []tree.Format{tree.YAML, tree.JSON, tree.TOML} {
			file, err := tree.Write(want, format)
			if err != nil || len(file) > 6000 {
				t.Errorf("%s as %s: %d bytes, %v", name, format, len(file), err)
			} else if got, err := tree.Parse("f", format, file); err != nil || !equalTrees(got, want) {
				t.Errorf("%s as %s is not read back: %v", name, format, err)
			}
		}
	}
}

// If this fails, a program gets "false", which is true in most languages, or a postcode loses its zero.
func TestWriteTyped(t *testing.T) {
	for text, bare := range map[string]bool{
		"false": true, "true": true, "7": true, "-0": true, "1.50": true, "2E-3": true,
		"007": false, "+1": false, "1.": false, " 1": false, "1\n": false, "True": false, "null": false, "": false,
		`"e"`: false, "1_0": false, "NaN": false, "1e999": false, "9223372036854775808": false,
	} {
		want := tree.Tree{"k": {Data: []byte(text)}}
		for format, layout := range map[tree.Format]string{tree.YAML: "k: %s\n", tree.JSON: "{\n  \"k\": %s\n}\n", tree.TOML: "k = %s\n"} {
			expected, err := tree.Write(want, format)
			if err != nil {
				t.Fatal(err)
			}
			if bare {
				expected = fmt.Appendf(nil, layout, text)
			}
			file, err := tree.WriteTyped(want, format)
			if diff := cmp.Diff(string(expected), string(file)); err != nil || diff != "" {
				t.Errorf("%q as %s: %v\n%s", text, format, err, diff)
			}
			if got, err := tree.Parse("f", format, file); err != nil || !equalTrees(got, want) {
				t.Errorf("%q as %s was read as %q, %v", text, format, got, err)
			}
		}
	}
}

// BenchmarkWrite shows that time and memory grow in proportion to the keys and to the depth of a value.
func BenchmarkWrite(b *testing.B) {
	run := func(name string, t tree.Tree, formats ...tree.Format) {
		for _, format := range formats {
			b.Run(fmt.Sprintf("%s/%s", format, name), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if _, err := tree.Write(t, format); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
	for _, size := range []int{10000, 100000} {
		many := tree.Tree{}
		for i := range size {
			many[fmt.Sprintf("service%d/key%d", i/10, i%10)] = tree.Value{Data: []byte("some value")}
		}
		run(fmt.Sprint("keys=", size), many, tree.YAML, tree.JSON, tree.TOML, tree.Env)
		run(fmt.Sprint("depth=", size), tree.Tree{"v": nestedList(size)}, tree.YAML, tree.JSON, tree.TOML)
	}
}
