package tree_test

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client/tree"
)

// If this fails, a TOML file gives other keys or values than its author meant.
func TestTOML(t *testing.T) {
	const file = "\ufeff# limits\r\nport = 8_080\r\n" + `rate = 1.50
on = true
day = 2026-01-02
text = """
a
b"""
hosts = ["a", 1, {b.c = 0x10}]
page = {"$value" = "<p>", "$type" = "text/html"}
cache.size = 3

[db]
"$value" = "postgres"
host = 'h'
[empty]

[[db.replicas]]
name = "one"
[db.replicas.tls]
on = true
[[db.replicas]]
"$value" = "two"
[[db.replicas.disks]]
size = 1

[last]
"$$x" = ""
`
	got, err := tree.Parse("f", tree.TOML, []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	text := func(data, position string) tree.Value { return tree.Value{Data: []byte(data), Position: position} }
	want := tree.Tree{
		"port": text("8_080", "f:2"), "rate": text("1.50", "f:3"), "on": text("true", "f:4"), "day": text("2026-01-02", "f:5"),
		"text": text("a\nb", "f:6"), "cache/size": text("3", "f:11"), "db": text("postgres", "f:14"), "db/host": text("h", "f:15"),
		"last/$x": text("", "f:28"),
		"hosts":   {Data: []byte(`["a",1,{"b":{"c":16}}]`), ContentType: "application/json", Position: "f:9"},
		"page":    {Data: []byte("<p>"), ContentType: "text/html", Position: "f:10"},
		"db/replicas": {
			Data: []byte(`[{"name":"one","tls":{"on":true}},{"$value":"two","disks":[{"size":1}]}]`), ContentType: "application/json", Position: "f:18",
		},
	}
	for _, key := range got.Keys() {
		if v := got[key]; !v.Equal(want[key]) || v.Position != want[key].Position {
			t.Errorf("%s is %q (%s) at %s, want %q at %s", key, v.Data, v.ContentType, v.Position, want[key].Data, want[key].Position)
		}
	}
	if diff := cmp.Diff(want.Keys(), got.Keys()); diff != "" {
		t.Errorf("keys (-want +got):\n%s", diff)
	}
}

// If this fails, people must search for the mistake in a TOML file, or it is applied in spite of one.
func TestTOMLMistakes(t *testing.T) {
	for _, second := range []string{
		"a = 2", "b =", `[""]` + "\nb = 1", `b."".c = 1`, `[b."$value"]`, `b."$value" = [1]`, `b = {"$type" = {c = 1}, "$value" = "x"}`, `"$value" = 1`, "b = [nan]",
	} {
		_, err := tree.Parse("f", tree.TOML, []byte("a = 1\n"+second+"\n"))
		if mistake, ok := errors.AsType[*tree.Error](err); !ok || mistake.Line != 2 {
			t.Errorf("%s: %v, want a mistake in line 2", second, err)
		}
	}
}
