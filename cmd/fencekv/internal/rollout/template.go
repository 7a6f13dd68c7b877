package rollout

import (
	"bytes"
	"context"
	"fmt"
	"text/template"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/textfile"
)

// maxRendered limits the output of a template, so that a wrong loop can't fill the memory.
const maxRendered = 256 << 20

// loadTemplate reads the template in a file, or in standard input if path is -.
func loadTemplate(a *cli.App, path string, keepNewline bool) (*template.Template, error) {
	name, data, err := textfile.ReadArgBytes(path, a.Stdin, textfile.MaxSettings)
	if err != nil {
		return nil, err
	}
	text, err := textfile.DecodeTemplate(name, data, keepNewline)
	if err != nil {
		return nil, err
	}
	t, err := template.New(name).Option("missingkey=error").
		Funcs(textFunctions()).Funcs(dataFunctions()).Funcs(envFunctions(a)).Funcs(new(templateKeys).functions()).
		Parse(string(text))
	if err != nil {
		return nil, err
	}
	for _, defined := range t.Templates() {
		watchNulls(name, defined.Root)
	}
	return t, nil
}

// executeTemplate returns the output of a template with these keys.
func executeTemplate(ctx context.Context, t *template.Template, keys *templateKeys) ([]byte, error) {
	return cli.Interruptible(ctx, func() ([]byte, error) {
		out := &templateOutput{name: t.Name()}
		err := t.Funcs(keys.functions()).Execute(out, nil)
		return out.text.Bytes(), err
	})
}

// templateOutput collects at most maxRendered bytes.
type templateOutput struct {
	name string
	text bytes.Buffer
}

func (o *templateOutput) Write(b []byte) (int, error) {
	if o.text.Len()+len(b) > maxRendered {
		return 0, fmt.Errorf("the output of %s is larger than %d MiB\nCheck its loops", o.name, maxRendered>>20)
	}
	return o.text.Write(b)
}

// envFunctions returns the functions that read variables. Like the commands that render runs, they
// don't see the credential.
func envFunctions(a *cli.App) template.FuncMap {
	visible := &cli.App{Environ: cli.WithoutCredential(a.Environ)}
	return template.FuncMap{
		"env":          visible.Env,
		"envOrDefault": func(name string, other any) any { return orDefault(other, visible.Env(name)) },
		"mustEnv": func(name string) (string, error) {
			if value := visible.Env(name); value != "" {
				return value, nil
			}
			return "", fmt.Errorf("the variable %s is not set, or is empty", name)
		},
	}
}
