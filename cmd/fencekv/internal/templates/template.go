package templates

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"text/template"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// maxRendered limits the output of a template, so that a wrong loop can't fill the memory.
const maxRendered = 256 << 20

// Load reads the template in a file, or in standard input if path is -.
func Load(ctx context.Context, a *cli.App, path string, keepNewline bool, limits Limits) (*template.Template, error) {
	name, data, err := textfile.ReadArgBytes(path, a.Stdin, textfile.MaxSettings)
	if err != nil {
		return nil, err
	}
	if path == "-" && len(data) == 0 {
		return nil, errors.New("the template on standard input is empty. Nothing was changed\nCheck the program before the pipe. For an empty file, use the template {{\"\"}}")
	}
	text, err := textfile.DecodeTemplate(name, data, keepNewline)
	if err != nil {
		return nil, err
	}
	if err := checkNesting(name, text); err != nil {
		return nil, err
	}
	return within(ctx, limits, name, func(context.Context) (*template.Template, error) {
		t, err := template.New(name).Option("missingkey=error").
			Funcs(textFunctions()).Funcs(dataFunctions()).Funcs(comparisons()).Funcs(envFunctions(a)).Funcs(new(Keys).functions()).
			Parse(string(text))
		if err != nil {
			return nil, err
		}
		for _, defined := range t.Templates() {
			watchNulls(name, defined.Root)
			guardSteps(defined.Root, 0)
		}
		return t, nil
	})
}

// Execute returns the output of a template with these keys.
func Execute(ctx context.Context, t *template.Template, keys *Keys, limits Limits) ([]byte, error) {
	return within(ctx, limits, t.Name(), func(ctx context.Context) ([]byte, error) {
		own, err := t.Clone() // a run that was given up may not have ended yet
		if err != nil {
			return nil, err
		}
		guard, out := &runGuard{ctx: ctx}, &templateOutput{name: t.Name()}
		own.Funcs(guard.guarded(textFunctions(), true)).Funcs(guard.guarded(dataFunctions(), true)).
			Funcs(guard.guarded(keys.functions(), false)).Funcs(keys.nulls.functions()).Funcs(template.FuncMap{"step": guard.step})
		keys.nulls.last = ""
		if err := own.Execute(out, nil); err != nil {
			return nil, withoutValue(err, keys.nulls.last)
		}
		return out.text.Bytes(), nil
	})
}

// quotedValue matches those messages of the template package that end in a value.
var quotedValue = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)(>: (?:error calling \w+: )?(?:range can't iterate over|if/with can't use|can't use|non-comparable types?|index out of range|invalid slice index))[: ].*`)
})

// withoutValue removes the value from an error, because it may be made of a secret. Our own functions
// quote none. The key that was read last helps to find it.
func withoutValue(err error, lastKey string) error {
	if _, ok := errors.AsType[template.ExecError](err); !ok {
		return err
	}
	text := quotedValue().ReplaceAllString(err.Error(), "$1 (the value is not shown)")
	if lastKey != "" {
		text += "\nThe last key that the template read is " + textfile.Quote(lastKey)
	}
	return errors.New(text)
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
