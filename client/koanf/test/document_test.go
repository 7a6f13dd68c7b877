package koanf_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/client/koanf"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/test/kit/documents"
	"github.com/fencekv/fencekv/test/kit/seed"
)

func apply(t *testing.T, c *client.Client, prefix, format string, file []byte) {
	t.Helper()
	values, kinds, err := tree.Reader{}.ParseKinds("file", tree.Format(format), file)
	if err != nil {
		t.Fatal(err)
	}
	var ops []client.Op
	for key, v := range values {
		ops = append(ops, client.PutOp(prefix+key, v.Data, client.Condition{}).WithContentType(v.ContentType).WithKind(kinds[key]))
	}
	if _, err := c.Txn(t.Context(), prefix, ops); err != nil {
		t.Fatal(err)
	}
}

// If this fails, a program gets other names, values or types than the file had.
func TestTypedProvider(t *testing.T) {
	c := clienttest.New(t).Client()
	for _, format := range documents.Formats() {
		for round := range uint64(5) {
			file, prefix := documents.Random(t, rand.New(rand.NewPCG(seed.Get(), round)), format), fmt.Sprint(format, round, "/")
			apply(t, c, prefix, format, file)
			got, err := koanf.TypedProvider(c, koanf.Options{Prefix: prefix}).Read()
			if err != nil || !reflect.DeepEqual(documents.AsJSON(t, documents.Decode(t, format, file)), documents.AsJSON(t, got)) {
				t.Errorf("read %v, %v from\n%s", got, err, file)
			}
		}
	}
}

// If this fails, a program can't start after an empty section was filled, or finds a name with a slash in
// another place than with earlier releases.
func TestSectionsAndNames(t *testing.T) {
	c := clienttest.New(t).Client()
	apply(t, c, "a/", "yaml", []byte("limits: {}\ntls:\nshop.example/tier: 1"))
	put(t, c, "a/limits/rps", "5")
	put(t, c, "a/tls/on", "true")
	got, err := koanf.Provider(c, koanf.Options{Prefix: "a/"}).Read()
	want := map[string]any{"limits": map[string]any{"rps": "5"}, "tls": map[string]any{"on": "true"}, "shop.example": map[string]any{"tier": "1"}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("read %v, %v, want %v", got, err, want)
	}
}

// If this fails, apply --record-kinds makes programs reload although they get the same values.
func TestRecordedKindsAreNoChange(t *testing.T) {
	c := clienttest.New(t).Client()
	put(t, c, "a/rps", "5")
	p, seen := koanf.Provider(c, koanf.Options{Prefix: "a/"}), make(chan any, 3)
	if err := p.Watch(func(any, error) {
		values, _ := p.Read()
		seen <- values["rps"]
	}); err != nil {
		t.Fatal(err)
	}
	defer p.Unwatch()
	<-seen
	apply(t, c, "a/", "yaml", []byte("rps: 5"))
	put(t, c, "a/rps", "6")
	if got := <-seen; got != "6" {
		t.Errorf("reloaded for %v", got)
	}
}
