package rawjson

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// If this fails, Convert changes or loses a value, or a damaged response makes a program panic.
func FuzzMembers(f *testing.F) {
	for _, text := range []string{
		`{}`, `null`, `[{"a":1}]`, `"{"`, `{"":"","a":1,"a":-2.5e3}`, `{"a":{"b":[1,{"c":"}]"}],"d":{}},"e":null}`,
		`{"a\\":"\\","b\"":"\",:","\u0041\ud800":"\\\""}`, "{\"ü\xff\":true}", " {\n\t\"a\" : [ 1 , 2 ] ,\r\n\"b\" : 3 } ",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for end := range len(text) + 1 {
			got, want := map[string]json.RawMessage{}, map[string]json.RawMessage{}
			for name, value := range Members(text[:end]) {
				got[string(name)] = value
			}
			if !json.Valid(text[:end]) {
				continue
			}
			_ = json.Unmarshal(text[:end], new(want)) // only an object fills it
			if diff := cmp.Diff(want, got); diff != "" {
				t.Fatalf("%s: (-want +got)\n%s", text[:end], diff)
			}
		}
	})
}
