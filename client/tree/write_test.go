package tree_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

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

// If this fails, an export needs many times the size of its binary values, only to refuse them.
func TestBinaryValuesAreRefusedBeforeEscaping(t *testing.T) {
	binary := tree.Tree{"a": {Data: bytes.Repeat([]byte{0xff}, 1<<16)}}
	allocations := testing.AllocsPerRun(1, func() {
		if _, err := tree.Write(binary, tree.Properties); err == nil {
			t.Error("a binary value was written")
		}
	})
	if allocations > 100 {
		t.Errorf("the refusal took %.0f allocations", allocations)
	}
}
