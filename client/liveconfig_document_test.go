package client

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a report shows a value, or a program keeps whole documents for the sake of single values.
func TestValuesOfDocument(t *testing.T) {
	d := configDocument{
		JSON:    []byte(`{"a":{"b":{"c":"x\ny"},"json":{"z": 1.0,"y":[]}},"n":1e3,"none":null,"on":true,"text":"t"}`),
		Origins: map[string]string{"a/b/c": "app/", "a/json": "app/"},
	}
	got := map[string][]byte{}
	for key, value := range d.values {
		got[key] = value
	}
	clear(d.JSON)
	want := map[string][]byte{"a/b/c": []byte("x\ny"), "a/json": []byte(`{"y":[],"z":1.0}`), "n": []byte("1e3"), "text": []byte("t")}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

// If this fails, a program binds a damaged response, or one with the origins of an earlier response.
func TestConfigAnswerAfterAnother(t *testing.T) {
	const first = `{"document":{"a":1,"origins":{"a":"x/"}},"origins":{"a":"x/"},"digest":"d","etag":"e","held":[3]}`
	for i := range len(first) {
		for _, replacement := range strings.Split(`|2| |"|\|,|:|{|}|]`, "|") {
			var s configSource
			if _, err := s.decode(&Answer{Body: []byte(first)}); err != nil {
				t.Fatal(err)
			}
			if s.decodeWithSameOrigins([]byte(first)) == nil {
				t.Fatal("the same origins are parsed again")
			}
			second := []byte(first[:i] + replacement + first[i+1:])
			var want wire.Config
			wantErr := json.Unmarshal(second, &want)
			got, err := s.decode(&Answer{Body: second})
			if (err == nil) != (wantErr == nil) {
				t.Fatalf("%s: got the error %v, want %v", second, err, wantErr)
			}
			if err != nil {
				continue
			}
			if diff := cmp.Diff(want, got.Config); diff != "" {
				t.Fatalf("%s: (-want +got)\n%s", second, diff)
			}
		}
	}
}
