package document

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// If this fails, one kind has two spellings, or the store accepts one that no reader knows.
func TestParseKind(t *testing.T) {
	for _, text := range []string{"", "string", "number?", "/1", "?", "date/2/5", "json:1f/1"} {
		if kind, err := ParseKind(text); err != nil || kind.String() != text {
			t.Errorf("%q is read as %q, %v", text, kind, err)
		}
	}
	for _, text := range []string{"integer", "String", "string/", "string/0", "string/2/1", "string/1/1", "string/01", "string:1", "json:0", "json:F", "number??"} {
		if kind, err := ParseKind(text); err == nil {
			t.Errorf("%q is read as %q", text, kind)
		}
	}
}

// If this fails, a name with a slash depends on the prefix that its file was applied to.
func TestNamesUnderAnyPrefix(t *testing.T) {
	names := []string{"a/b", "c", "d/e/f"}
	got := Kind{Joined: Joined(names)}.Names("top/" + strings.Join(names, "/"))
	if want := append([]string{"top"}, names...); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// If this fails, a number is rounded, or a value makes its document invalid JSON.
func TestValuesAsJSON(t *testing.T) {
	for _, c := range []struct{ data, kind, want string }{
		{"1.10", "", `1.10`},
		{"1.10", "string", `"1.10"`},
		{"99999999999999999999", "", `"99999999999999999999"`},
		{"99999999999999999999", "number", `99999999999999999999`},
		{"0x1f", "number", `31`},
		{"0644", "number", `420`},
		{"1_000.5", "number", `1000.5`},
		{"+.5", "number", `0.5`},
		{"-5.e3", "number", `-5.0e3`},
		{".inf", "number", `".inf"`},
		{"1_0_0.5", "number", `100.5`},
		{"_80", "number", `"_80"`},
		{"8__0", "number", `"8__0"`},
		{"08080", "number", `"08080"`},
		{"e5", "number", `"e5"`},
		{"", "number", `""`},
		{"TRUE", "boolean", `true`},
		{"yes", "boolean", `"yes"`},
		{"[1, 2.0]", "json", `[1,2.0]`},
		{"[1] x", "json", `"[1] x"`},
		{"\"<\n", "", `"\"<\n"`},
		{"\x00\x1f\\ü\t", "", `"\u0000\u001f\\ü\t"`},
		{"\xff", "", `"/w=="`},
	} {
		got := ToJSON([]Key{{Name: "k", Data: []byte(c.data), Kind: c.kind}})
		if want := `{"k":` + c.want + `}`; string(got) != want {
			t.Errorf("%q as %q: got %s, want %s", c.data, c.kind, got, want)
		}
	}
}

// If this fails, reading a tree as a document copies its values several times, and is slower than in etcd.
func TestValuesAreCopiedOnce(t *testing.T) {
	for _, part := range []string{"plain text", "a line of a certificate, or so\n", "größer", "\xff\x00"} {
		keys := make([]Key, 200)
		for i := range keys {
			keys[i] = Key{Name: fmt.Sprint("k", i), Data: []byte(strings.Repeat(part, 4000/len(part)))}
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		size := uint64(len(ToJSON(keys)))
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; used > size*3/2 {
			t.Errorf("%q: allocated %d bytes for a document of %d", part, used, size)
		}
	}
}
