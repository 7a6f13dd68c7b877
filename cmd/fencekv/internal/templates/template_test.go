package templates

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func renderText(ctx context.Context, text string, keys *client.Tree) (string, error) {
	a := &cli.App{Stdin: strings.NewReader(text), Environ: []string{"ZONE=west", cli.EnvAuthToken + "=secret"}}
	parsed, err := Load(ctx, a, "-", false, UsualLimits())
	if err != nil {
		return "", err
	}
	out, err := Execute(ctx, parsed, NewKeys(keys, follow.Layers{"p/"}), UsualLimits())
	return string(out), err
}

func sampleKeys() *client.Tree {
	t := &client.Tree{Keys: map[string]client.TreeKey{
		"p/db/secret": {Value: []byte("null"), ContentType: wire.TypeJSON},
		"p/db/ports":  {Value: []byte("[1.50,2]"), ContentType: wire.TypeJSON},
	}}
	for key, value := range map[string]string{
		"db/host": "h", "db/tls/on": "yes", "db0": "outside", "db-x": "outside", "pool/a/size": "1", "pool/b/size": "2",
		"word": "null", "motto": "it's <\"so\">\n\nend", "binary": "\xff\x00", "both": "1", "both/x": "2",
		"limits": `{"rps": 100, "off": false, "none": null}`,
	} {
		t.Keys["p/"+key] = client.TreeKey{Value: []byte(value)}
	}
	return t
}

// If this fails, a template from consul-template writes a wrong file, or a program gets "<no value>".
func TestTemplateFunctions(t *testing.T) {
	const limits = `{{$l := key "limits" | parseJSON}}`
	for text, want := range map[string]string{
		`[{{key "db/secret"}}] {{key "word"}} [{{json (key "db/secret")}}]`:                             "[] null []",
		limits + `[{{$l.none}}{{print $l.none}}{{printf "%s" $l.none}}{{html $l.none}}]`:                "[]",
		limits + `{{define "x"}}[{{.none}}]{{end}}{{template "x" $l}}`:                                  "[]",
		`{{range json "[null]"}}{{if .}}{{else}}{{with 1}}[{{json "null"}}]{{end}}{{end}}{{end}}`:       "[]",
		limits + `{{print $l.rps (json "0.0") $l.rps}}`:                                                 "1000.0100",
		limits + `{{$l.none | default 1}} {{$l.off | default 1}} {{$l.rps | quote}}`:                    `1 false "100"`,
		`{{keyOrDefault "db/secret" "a"}} {{keyOrDefault "no" 5}} {{keyOrDefault "db/host" "c"}}`:       "a 5 h",
		`[{{keyOr "db/secret" "a"}}] {{keyOr "no" "b"}} {{keyExists "db/secret"}} {{keyExists "n"}}`:    "[] b true false",
		`{{range tree "db/"}}{{.Key}}={{.Value}} {{end}}`:                                               "host=h ports=[1.50,2] secret= tls/on=yes ",
		`{{range $g, $k := safeLs "pool" | byKey}}{{$g}}{{range $k}}:{{.Key}}:{{.Path}} {{end}}{{end}}`: "a:size:pool/a/size b:size:pool/b/size ",
		`{{tree "db" | explode | toJSON}} {{ls "no" | toJSON}}`:                                         `{"host":"h","ports":[1.50,2],"secret":null,"tls":{"on":"yes"}} []`,
		`{{tree "db" | explode | toYAML}}`:                                                              "host: h\nports:\n  - 1.50\n  - 2\nsecret: null\ntls:\n  \"on\": \"yes\"",
		`{{tree "pool/a" | explode | toJSONPretty}}`:                                                    "{\n  \"size\": \"1\"\n}",
		`{{env "ZONE"}} {{mustEnv "ZONE"}} {{envOrDefault "NO" "x"}} [{{env "FENCEKV_AUTH_TOKEN"}}]`:    "west west x []",
		limits + `{{printf "%04d %.1f %5s %v" $l.rps $l.rps $l.rps (json "1.50")}}`:                     "0100 100.0   100 1.50",
		`{{key "motto" | quote}}`:      `"it's <\"so\">\n\nend"`,
		`{{key "motto" | shellQuote}}`: "'it'\\''s <\"so\">\n\nend'",
		`{{key "motto" | indent 2}}`:   "  it's <\"so\">\n\n  end",
		`{{" a,b\n" | split "," | join ";" | toUpper}} {{"" | split "," | len}} {{ls "pool" | join "+"}}`: "A;B 0 1+2",
		`{{"it's é-b" | toTitle}} {{" X " | trimSpace | toLower}} {{"/a/" | trim "/"}}`:                   "It's É-B x a",
		`{{"a.b.c" | trimPrefix "a" | trimSuffix "c" | replaceAll "." "-"}}`:                              "-b-",
		`{{"a:1" | regexReplaceAll "(.):(.)" "$2$1"}} {{"a" | regexMatch "^b"}}`:                          "1a false",
		`{{split "," "ab,c" | contains "a"}} {{"ab" | contains "a"}} {{in (json "[1]") 1}}`:               "false true true",
		`{{"ab" | hasPrefix "a"}} {{"ab" | hasSuffix "a"}}`:                                               "true false",
		`{{key "binary" | base64Encode}} {{"aGk=" | base64Decode}} {{slice (sha256Hex "") 0 8}}`:          "/wA= hi e3b0c442",
		`{{"5" | subtract 2 | multiply 4 | add 1}} {{parseFloat "1.5"}} {{parseBool "true"}}`:             "13 1.5 true",
		"\ufeffa\r\nb\r\n": "a\nb\n",
	} {
		if got, err := renderText(t.Context(), text, sampleKeys()); got != want || err != nil {
			t.Errorf("%s\n got %q, %v\nwant %q", text, got, err, want)
		}
	}
}

// If this fails, a program gets part of a value, such as 192.168 for an address, and nobody notices.
func TestTemplateFunctionsUseAllOrFail(t *testing.T) {
	for text, want := range map[string]string{
		`{{json "192.168.0.7"}}`:          "not JSON",
		`{{parseJSON "{} {}"}}`:           "not JSON",
		`{{json "[1]]"}}`:                 "not JSON",
		"{{json `[{\"a\":1,\"a\":2}]`}}":  "a name twice",
		`{{json "\"\xff\""}}`:             "binary",
		"{{json `\"\\ud800\"`}}":          "half a character",
		`{{key "binary" | toUpper}}`:      "binary",
		`{{parseInt "30s"}}`:              "not a whole number",
		`{{parseFloat "1.2.3"}}`:          "invalid syntax",
		`{{parseBool "true!"}}`:           "invalid syntax",
		`{{add 1 "2.5"}}`:                 "not a whole number",
		`{{add 1 "9223372036854775807"}}`: "64 bits",
		`{{base64Decode "aGk=!"}}`:        "illegal base64",
		`{{key "binary" | quote}}`:        "binary",
		`{{key "binary" | toYAML}}`:       "binary",
		`{{key "binary" | shellQuote}}`:   "NUL",
		`{{tree "" | explode}}`:           "both has a value and also the key both/x",
		`{{tree "db" | byKey}}`:           "db/host is in no group",
		`{{safeTree "no"}}`:               "no keys under p/no",
		`{{mustEnv "NO"}}`:                "NO is not set",
		`{{"a" | join ","}}`:              "not a list",
		`{{"a" | regexMatch "("}}`:        "missing closing",
		`{{"a" | indent -1}}`:             "number of spaces",
		`{{json "` + strings.Repeat("[", 200) + strings.Repeat("]", 200) + `" | toJSONPretty}}`: "more than 100 levels",
	} {
		if got, err := renderText(t.Context(), text, sampleKeys()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q, %v; want an error with %q", text, got, err, want)
		}
	}
}

// FuzzTemplateJSON checks that parseJSON gives what the standard library reads from all of the text.
func FuzzTemplateJSON(f *testing.F) {
	f.Add(`{"a": [1.50, null, true, "\u00e9"], "b": {}}`)
	f.Add("10.0.0.1")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := parseJSON(text)
		if err != nil || text == "" {
			return
		}
		var want any
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		if err := d.Decode(&want); err != nil || !json.Valid([]byte(text)) || !reflect.DeepEqual(got, want) {
			t.Errorf("%q is %v, but the library reads %v, %v", text, got, want, err)
		}
	})
}

// If this fails, Ctrl-C does not stop a template that takes long.
func TestTemplateIsInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	parsed, err := Load(ctx, &cli.App{Stdin: strings.NewReader(`{{env "X"}}`)}, "-", false, UsualLimits())
	if err != nil {
		t.Fatal(err)
	}
	parsed.Funcs(map[string]any{"env": func(string) string {
		cancel()
		<-t.Context().Done()
		return ""
	}})
	if _, err := Execute(ctx, parsed, &Keys{}, UsualLimits()); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want an interruption", err)
	}
}

// manyServices returns keys, and a template with one ls for every ten of them.
func manyServices(keys int) (text string, t *client.Tree) {
	t = &client.Tree{Keys: map[string]client.TreeKey{}}
	for i := range keys {
		t.Keys[fmt.Sprintf("p/service%d/%d", i/10, i%10)] = client.TreeKey{Value: []byte("v")}
	}
	return fmt.Sprintf(`{{range $n := %d}}{{range ls (print "service" $n)}}{{.Value}}{{end}}{{end}}`, keys/10), t
}

// If this fails, ls finds the keys of service10 under service1. If it takes seconds, ls reads all keys.
func TestListInALargeTree(t *testing.T) {
	text, keys := manyServices(12000)
	if got, err := renderText(t.Context(), text, keys); len(got) != 12000 || err != nil {
		t.Errorf("got %d values, %v; want 12000", len(got), err)
	}
}

// BenchmarkRender shows that time and memory grow in proportion to the keys.
func BenchmarkRender(b *testing.B) {
	for _, size := range []int{4000, 40000, 400000} {
		b.Run(fmt.Sprint("keys=", size), func(b *testing.B) {
			text, keys := manyServices(size)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := renderText(b.Context(), text, keys); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
