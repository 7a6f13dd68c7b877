package templates

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
)

// If this fails, a null leaves a hole in a file without a word, or a template that handles it gets a warning.
func TestNullWarnings(t *testing.T) {
	const secret, parsed = `:1: warning: the key "db/secret" is null`, ":1: warning: a null prints as nothing"
	for text, want := range map[string]string{
		`{{key "db/secret"}}`:                                                secret,
		`{{keyOr "db/secret" "a" | trimSpace}}`:                              secret,
		`{{range 3}}{{range ls "db"}}{{.Value}}{{end}}{{end}}`:               secret,
		`{{$s := key "db/secret"}}{{key "word"}}{{$s}}`:                      secret,
		"{{define \"x\"}}\n\n{{key .}}{{end}}{{template \"x\" `db/secret`}}": `:3: warning: the key "db/secret" is null`,
		`{{(key "limits" | json).none}}`:                                     parsed,

		`{{keyOrDefault "db/secret" ""}}{{keyJSON "db/secret"}}`: "",
		`{{key "db/secret" | default "x"}}{{""}}`:                "",
		`{{if key "db/secret"}}{{else}}{{""}}{{end}}`:            "",
		`{{tree "db" | explode | toJSON}}{{$e := ""}}{{$e}}`:     "",
		`{{(key "limits" | json).none | default ""}}`:            "",
	} {
		tmpl, err := Load(t.Context(), &cli.App{Stdin: strings.NewReader(text)}, "-", false, UsualLimits())
		keys := NewKeys(sampleKeys(), follow.Layers{"p/"})
		if err == nil {
			_, err = Execute(t.Context(), tmpl, keys, UsualLimits())
		}
		got := slices.Collect(maps.Keys(keys.nulls.warnings))
		if err != nil || len(got) != min(len(want), 1) || want != "" && !strings.Contains(got[0], want) {
			t.Errorf("%s\n got %q, %v\nwant %q", text, got, err, want)
		}
	}
}

// If this fails, a template can't write valid JSON for every value.
func TestKeyJSON(t *testing.T) {
	const text = `{{keyJSON "db/secret"}} {{keyJSON "word"}} {{keyJSON "db/ports"}} {{keyJSON "both"}} {{keyJSON "motto"}}`
	const want = `null "null" [1.50,2] 1 "it's <\"so\">\n\nend"`
	if got, err := renderText(t.Context(), text, sampleKeys()); got != want || err != nil {
		t.Errorf("got %s, %v\nwant %s", got, err, want)
	}
	for _, key := range []string{"binary", "missing"} {
		if got, err := renderText(t.Context(), `{{keyJSON "`+key+`"}}`, sampleKeys()); err == nil {
			t.Errorf("%s gives %q", key, got)
		}
	}
}
