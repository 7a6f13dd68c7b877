package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/documents"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// If this fails, a program gets other names, values or types than the file had, or an export is a change.
func TestDocumentComesBackAsItWentIn(t *testing.T) {
	t.Parallel()
	server := clienttest.New(t)
	for _, format := range documents.Formats() {
		for round := range uint64(5) {
			t.Run(fmt.Sprint(format, round), func(t *testing.T) {
				t.Parallel()
				file, prefix := documents.Random(t, rand.New(rand.NewPCG(seed.Get(), round)), format), fmt.Sprint(format, round, "/")
				fencekv := func(input []byte, args ...string) []byte {
					var stdout, stderr bytes.Buffer
					args = append([]string{args[0], "--addr", server.URL, "--timeout", patience.String()}, args[1:]...)
					if code := run(t.Context(), args, bytes.NewReader(input), &stdout, &stderr, nil); code != 0 {
						t.Fatalf("%s: exit code %d\n%s%s\n%s", args, code, &stdout, &stderr, input)
					}
					return stdout.Bytes()
				}
				fencekv(file, "apply", "-", prefix, "--format", format)
				want := documents.Decode(t, format, file)
				exported := fencekv(nil, "export", prefix, "--typed", "--format", format)
				if diff := cmp.Diff(want, documents.Decode(t, format, exported)); diff != "" {
					t.Errorf("export --typed (-want +got):\n%s", diff)
				}
				if format == "yaml" {
					rendered := fencekv([]byte("{{document | toYAML}}"), "render", "--prefix", prefix, "--", "-:-")
					if diff := cmp.Diff(want, documents.Decode(t, format, append(rendered, '\n'))); diff != "" {
						t.Errorf("toYAML (-want +got):\n%s", diff)
					}
				}
				checkSchemaSees(t, server.Client(), prefix, want)
				stored, err := server.Client().Tree(t.Context(), prefix)
				if err != nil {
					t.Fatal(err)
				}
				asJSON := fencekv(nil, "export", prefix, "--typed", "--format", "json")
				for reader, got := range map[string][]byte{
					"export":   asJSON,
					"Go":       stored.JSON(prefix),
					"route":    readRoute(t, server.URL+wire.RouteDocument+prefix),
					"template": fencekv([]byte("{{document | toJSON}}"), "render", "--prefix", prefix, "--", "-:-"),
				} {
					if diff := cmp.Diff(documents.AsJSON(t, want), documents.AsJSON(t, documents.Decode(t, "json", got))); diff != "" {
						t.Errorf("%s (-want +got):\n%s", reader, diff)
					}
				}
				for _, again := range [][]byte{file, exported, fencekv(nil, "export", prefix, "--typed=false", "--format", format)} {
					fencekv(again, "diff", "-", prefix, "--format", format, "--prune", "--exit-code")
				}
			})
		}
	}
}

// checkSchemaSees fails unless a tree schema reads the keys under prefix as they are, and finds exactly want.
func checkSchemaSees(t *testing.T, c *client.Client, prefix string, want any) {
	for _, rule := range []struct {
		schema  map[string]any
		refuses bool
	}{{map[string]any{"const": want}, false}, {map[string]any{"not": map[string]any{"const": want}}, true}} {
		text, err := json.Marshal(rule.schema)
		if err != nil {
			t.Fatal(err)
		}
		key := "_schema/" + prefix + "@tree"
		refusals, kinds, err := c.CheckKinds(t.Context(), key, []client.Op{client.PutOp(key, text, client.Condition{})})
		if err != nil || len(refusals) > 0 != rule.refuses || len(kinds) > 0 {
			t.Errorf("%s gives %v, the refusals %v and the other kinds %v", text, err, refusals, kinds)
		}
	}
}

func readRoute(t *testing.T, url string) []byte {
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return body
}
