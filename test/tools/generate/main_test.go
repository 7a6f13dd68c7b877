package main

import (
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

var repository = os.DirFS("../../..")

// If this fails, the node, the clients and the docs may disagree about a route or a code.
func TestUpToDate(t *testing.T) {
	stale, err := staleFiles(repository)
	if err != nil {
		t.Fatal(err)
	}
	for name := range stale {
		t.Errorf("%s is stale. Run: go generate ./httpapi", name)
	}
}

// edited is the repository with other contents in some files.
type edited struct{ files fstest.MapFS }

func (e edited) Open(name string) (fs.File, error) {
	if e.files[name] != nil {
		return e.files.Open(name)
	}
	return repository.Open(name)
}

// edit replaces the first occurrence of old in a file.
func edit(t *testing.T, name, old, with string) fs.FS {
	text, err := fs.ReadFile(repository, name)
	if err != nil || !strings.Contains(string(text), old) {
		t.Fatalf("%s lacks %q: %v", name, old, err)
	}
	return edited{fstest.MapFS{name: {Data: []byte(strings.Replace(string(text), old, with, 1))}}}
}

// If this fails, a new declaration doesn't reach one of the lists.
func TestNewDeclarations(t *testing.T) {
	for _, test := range []struct {
		file, after, declaration string
		want                     []string
	}{
		{
			routesFile, "\npaths:\n", `
  /v1/gild/{key}:
    x-constant: RouteGild
    x-link: true
    x-scope: argument
    post: {x-handler: keys.Gild, x-needs: onKey(write), x-traits: [Audited], x-values: false}
`,
			[]string{"client/routes_gen.go", "docs/reference/routes.md", "httpapi/routes_gen.go", "httpapi/wire/link/routes_gen.go", "httpapi/wire/routes_gen.go"},
		},
		{
			codesFile, "\n\n", "- {code: gilded, status: 400, exit: 2, rules: [Conclusive], refusal: 99, console: It was gold.}\n",
			[]string{
				"clients/java/src/main/java/io/fencekv/Retries.java", "clients/javascript/lib/retries.js", "clients/python/src/fencekv/_retries.py",
				"docs/reference/errors.md", "fsm/codes_gen.go", "httpapi/console/static/pages/refusals/wording.js", routesFile, "httpapi/wire/codes_gen.go",
			},
		},
	} {
		stale, err := staleFiles(edit(t, test.file, test.after, test.after+test.declaration))
		if err != nil {
			t.Fatal(err)
		}
		maps.DeleteFunc(stale, func(_ string, text []byte) bool { return !strings.Contains(string(text), "gild") })
		if diff := cmp.Diff(test.want, slices.Sorted(maps.Keys(stale))); diff != "" {
			t.Errorf("files that follow from %s (-want +got):\n%s", test.file, diff)
		}
	}
}

// If this fails, somebody can add a route and forget to say who may use it, or a typing error is ignored.
func TestMistakes(t *testing.T) {
	for _, test := range []struct{ file, old, with, want string }{
		{routesFile, "      x-needs: onKey(write)\n", "", "/v1/kv/{key}: PUT: it must have"},
		{routesFile, "      x-traits: [Audited]\n", "", "it must have"},
		{routesFile, "      x-handler: keys.PutKey\n", "", "it must have"},
		{routesFile, "      x-values: true\n", "", "/v1/kv: GET: x-values is missing"},
		{routesFile, "x-needs: onKey(write)", "x-needs: authenticated", "x-rights is missing"},
		{routesFile, "    x-scope: argument\n", "", "x-scope is missing"},
		{routesFile, "x-scope: body", "x-scope: argument", "x-scope must be one of"},
		{routesFile, "    x-link:", "    x-links:", "x-links"},
		{routesFile, "      x-rights:", "      x-right:", "x-right"},
		{routesFile, "parameters/Limit'", "parameters/Limits'", "does not exist"},
		{codesFile, "  refusal:", "  refused:", "refused"},
		{codesFile, "code: stale_owner", "code: stale_", "needs a code like"},
		{codesFile, "  rules: [NoSeal]\n", "", "rules"},
		{"docs/reference/errors.md", "End of the generated lines", "", "marks"},
	} {
		if _, err := staleFiles(edit(t, test.file, test.old, test.with)); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%q instead of %q: got %v, want %q", test.with, test.old, err, test.want)
		}
	}
}
