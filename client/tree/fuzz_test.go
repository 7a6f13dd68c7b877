package tree_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/pelletier/go-toml/v2"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// fuzzFormat checks that any input gives located mistakes, or a tree that survives being written. Compare
// may check more.
func fuzzFormat(f *testing.F, format tree.Format, compare func(t *testing.T, text []byte, err error)) {
	for _, sample := range samples {
		if named, _ := tree.FormatOf(sample.name); named == format {
			f.Add([]byte(sample.file))
		}
	}
	for _, test := range unclear {
		if strings.HasPrefix(test[1], "f."+string(format)) {
			f.Add([]byte(test[0]))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		got, err := tree.Parse("f", format, data)
		if text, undecoded := textfile.Decode("f", data); compare != nil && undecoded == nil {
			compare(t, text, err)
		}
		if err != nil {
			if _, located := errors.AsType[*tree.Error](err); !located {
				t.Fatalf("%v is no *tree.Error", err)
			}
			return
		}
		for key := range got {
			if !utf8.ValidString(key) {
				t.Fatalf("the key %q is not UTF-8", key)
			}
			if strings.Contains("/"+key+"/", "//") {
				return // no store takes it
			}
		}
		file, err := tree.Write(got, tree.JSON)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := tree.Parse("f", tree.JSON, file); err != nil || !equalTrees(got, again) {
			t.Fatalf("%q was written as %s and read as %q, %v", got, file, again, err)
		}
	})
}

func FuzzYAML(f *testing.F)       { fuzzFormat(f, tree.YAML, nil) }
func FuzzEnv(f *testing.F)        { fuzzFormat(f, tree.Env, nil) }
func FuzzProperties(f *testing.F) { fuzzFormat(f, tree.Properties, nil) }

// FuzzJSON also checks that standard JSON stays as it is, and that the reader of transactions accepts
// whatever a tree can be read from.
func FuzzJSON(f *testing.F) {
	fuzzFormat(f, tree.JSON, func(t *testing.T, text []byte, err error) {
		plain, refused := textfile.JSON("f", text)
		if refused == nil && json.Valid(text) && string(plain) != string(text) {
			t.Fatalf("%q became %q", text, plain)
		}
		if err == nil && refused != nil && !strings.HasSuffix(refused.Error(), "is empty") {
			t.Fatalf("a tree was read from it, but %v", refused)
		}
	})
}

// FuzzTOML also compares our rules for tables with those of the library's decoder.
func FuzzTOML(f *testing.F) {
	for _, file := range []string{
		"[a.b]\n[a]\nc.d = 1\n[a.c.e]\n", "[[a]]\nb = {c.d = [1, {e = 2}]}\n[a.f]\n[[a]]\n[a.f]\n", "a.b = 1\n[a]\n", "[a.b]\n[a]\nb.c = 1\n",
		"a = {}\n[a.b]\n", "a = []\n[[a]]\n", "[[a]]\n[a]\n", "[a]\n[[a]]\n", "a = 1979-13-27\n", "a = 99999999999999999999\n",
	} {
		f.Add([]byte(file))
	}
	fuzzFormat(f, tree.TOML, func(t *testing.T, text []byte, err error) {
		theirs := toml.Unmarshal(text, new(map[string]any))
		if err == nil && theirs != nil || theirs == nil && err != nil && strings.Contains(err.Error(), "is there twice, first") {
			t.Fatalf("%q: we say %v, the decoder says %v", text, err, theirs)
		}
	})
}
