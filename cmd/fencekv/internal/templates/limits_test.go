package templates

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a wrong template crashes render, or takes the memory of the service beside it.
func TestTemplateLimits(t *testing.T) {
	r := strings.Repeat
	const deep, large = "more than 10000 levels deep", "the limit for a function"
	const megabyte = `{{$m := printf "%0999999d" 0}}`
	for i, test := range [][2]string{
		{r("{{if 1}}", 1_500_000), deep},
		{r(`{{- with "}}{{end}}" -}}{{/* {{end}} */}}`, 11_000), deep},
		{r("{{range `\\`}}{{'\"'}}", 11_000), deep},
		{"{{if 0}}" + r("{{else if 0}}", 11_000), deep},
		{`{{define "a"}}` + r("{{if 1}}", 1_000) + `{{template "a"}}` + r("{{end}}", 1_001) + `{{template "a"}}`, deep},
		{`{{define "a"}}{{range 1}}{{template "a"}}{{end}}{{end}}{{template "a"}}`, deep},
		{"{{" + r("(", 100_000), "depth"},
		{megabyte + `{{print` + r(" $m", 100) + `}}`, large},
		{megabyte + `{{replaceAll "0" $m $m}}`, large},
		{megabyte + `{{regexReplaceAll "0+" "` + r("$0", 100) + `" $m}}`, large},
		{megabyte + `{{split "" $m | join $m}}`, large},
		{megabyte + `{{print $m $m $m | split ""}}`, large},
		{megabyte + `{{replaceAll "0" "x\n" $m | indent 1000}}`, large},
		{megabyte + `{{print "[" (replaceAll "0" "0,0,0," $m) "0]" | json}}`, large},
		{megabyte + `{{printf "` + r("%[1]s", 100) + `" $m}}`, large},
		{megabyte + `{{split "" $m | printf "%999s"}}`, large},
		{`{{printf "` + r("%[1]*[1]d", 100) + `" 999999}}`, large},
	} {
		if _, err := renderText(t.Context(), test[0], sampleKeys()); err == nil || !strings.Contains(err.Error(), test[1]) {
			t.Errorf("template %d: %.200v, want %s", i, err, test[1])
		}
	}
	for _, text := range []string{
		r("{{if 1}}", maxNesting) + "x" + r("{{end}}", maxNesting),
		r("{{if 0}}{{else if 0}}{{end}}", 11_000) + `{{define "a"}}{{end}}{{range 11000}}{{template "a"}}{{end}}x`,
		`{{/* ` + r("{{if 1}}", 11_000) + ` */}}{{slice "x` + r("{{if 1}}", 11_000) + `" 0 1}}`,
	} {
		if got, err := renderText(t.Context(), text, sampleKeys()); got != "x" || err != nil {
			t.Errorf("%.40s: %q, %.200v", text, got, err)
		}
	}
}

// If this fails, a template that never ends blocks render, or keeps a processor busy after it was given up.
func TestTemplateIsGivenUp(t *testing.T) {
	short, small := Limits{10 * time.Millisecond, 1 << 30}, Limits{time.Minute, 16 << 20}
	const twice = `{{define "a"}}{{if lt . 99}}{{template "a" add 1 .}}{{template "a" add 1 .}}{{end}}{{end}}{{template "a" 0}}`
	for _, test := range []struct {
		text   string
		limits Limits
		want   string
	}{
		{`{{range 999999999999}}{{end}}`, short, "takes longer than 10ms"},
		{twice, short, "takes longer than 10ms"},
		{`{{define "a"}}{{template "a" printf "%999999s" ""}}{{end}}{{template "a"}}`, small, "more than 16 MiB of memory"},
	} {
		parsed, err := Load(t.Context(), &cli.App{Stdin: strings.NewReader(test.text)}, "-", false, UsualLimits())
		if err != nil {
			t.Fatal(err)
		}
		runtime.GC()
		if _, err := Execute(t.Context(), parsed, NewKeys(sampleKeys(), follow.Layers{"p/"}), test.limits); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %s", test.text, err, test.want)
		}
		stacks := make([]byte, 1<<20)
		harness.Await(t, "the end of the template", func() bool {
			return !strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "template.(*state).walk")
		})
	}
}

// If this fails, an error shows a password, or something that a template has made of it.
func TestTemplateErrorsQuoteNoValue(t *testing.T) {
	errorWith := func(ctx context.Context, text, word, number string) string {
		_, err := renderText(ctx, text, &client.Tree{Keys: map[string]client.TreeKey{
			"p/word": {Value: []byte(word)}, "p/pin": {Value: []byte(number)},
			"p/twice": {Value: fmt.Appendf(nil, `{%q: 1, %[1]q: 2}`, word)}, "p/list": {Value: fmt.Appendf(nil, `[%q]`, word)},
		}})
		return fmt.Sprint(err)
	}
	for _, text := range []string{
		`{{key "word" | toUpper | parseInt}}`, `{{key "word" | parseFloat}}`, `{{key "word" | parseBool}}`, `{{key "word" | add 1}}`,
		`{{key "pin" | multiply 9223372036854775807}}`, `{{key "word" | json}}`, `{{print "1" (key "word") | json}}`, `{{key "twice" | json}}`,
		`{{regexMatch (print "(" (key "word")) ""}}`, `{{range key "word"}}{{end}}`, `{{range $i, $v := key "pin" | parseInt}}{{end}}`,
		`{{eq (key "list" | json) (key "list" | json)}}`, `{{index "a" (key "pin" | parseInt)}}`,
	} {
		one, other := errorWith(t.Context(), text, "qwxz", "1234"), errorWith(t.Context(), text, "kjhg", "7651")
		if one != other || !strings.Contains(one, "\nThe last key that the template read is ") {
			t.Errorf("%s: %s", text, one)
		}
	}
}
