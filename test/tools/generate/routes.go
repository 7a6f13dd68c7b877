package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const routesFile = "httpapi/openapi/openapi.yaml"

// route is a path of routesFile, which explains the extensions.
type route struct {
	Template   string      `yaml:"-"` // as in /v1/kv/{key}
	Operations []operation `yaml:"-"`

	Constant   string `yaml:"x-constant"`
	Link       bool   `yaml:"x-link"`
	Scope      string `yaml:"x-scope"`
	OneSegment bool   `yaml:"x-one-segment"`

	Get, Post, Put, Delete *operation
	Others                 map[string]*operation `yaml:"x-methods"`
	Unknown                map[string]any        `yaml:",inline"`
}

// operation is one method of a route.
type operation struct {
	Method string `yaml:"-"`

	Handler string   `yaml:"x-handler"`
	Needs   string   `yaml:"x-needs"`
	Rights  string   `yaml:"x-rights"`
	Traits  []string `yaml:"x-traits"`
	Values  *bool    `yaml:"x-values"`
	Codes   []string `yaml:"x-codes"`

	Summary    string
	Parameters []parameter
	Rest       map[string]any `yaml:",inline"`
}

type parameter struct {
	Ref      string `yaml:"$ref"`
	Name, In string
	Schema   struct{ Type string }
}

// readRoutes returns the routes in the order of the file, in which the router tries them.
func readRoutes(root fs.FS) (all []route, err error) {
	text, err := fs.ReadFile(root, routesFile)
	if err != nil {
		return nil, err
	}
	var description struct {
		Paths      yaml.Node
		Components struct{ Parameters map[string]parameter }
	}
	if err := yaml.Unmarshal(text, &description); err != nil {
		return nil, err
	}
	for entry := range slices.Chunk(description.Paths.Content, 2) {
		r := route{Template: entry[0].Value}
		if err := r.read(entry[1], description.Components.Parameters); err != nil {
			return nil, fmt.Errorf("%s: %w", r.Template, err)
		}
		all = append(all, r)
	}
	return all, nil
}

func (r *route) read(item *yaml.Node, shared map[string]parameter) error {
	if err := item.Decode(r); err != nil {
		return err
	}
	if len(r.Unknown) > 0 {
		return fmt.Errorf("unknown fields %q", slices.Sorted(maps.Keys(r.Unknown)))
	}
	byMethod := map[string]*operation{"GET": r.Get, "POST": r.Post, "PUT": r.Put, "DELETE": r.Delete}
	maps.Copy(byMethod, r.Others)
	for _, method := range append([]string{"GET", "POST", "PUT", "DELETE"}, slices.Sorted(maps.Keys(r.Others))...) {
		op := byMethod[method]
		if op == nil {
			continue
		}
		op.Method = method
		if err := op.complete(shared); err != nil {
			return fmt.Errorf("%s: %w", method, err)
		}
		if r.Scope == "" && slices.Contains(op.In("header"), "Idempotency-Key") {
			return errors.New("x-scope is missing, but the route takes a request ID")
		}
		r.Operations = append(r.Operations, *op)
	}
	scopes := []string{"", "none", "body"}
	if r.HasArgument() {
		scopes = []string{"", "none", "argument", "parent"}
	}
	if !slices.Contains(scopes, r.Scope) {
		return fmt.Errorf("x-scope must be one of %q", scopes[1:])
	}
	return nil
}

// Path returns the path up to its argument.
func (r route) Path() string {
	path, _, _ := strings.Cut(r.Template, "{")
	return path
}

// HasArgument reports whether a key or a name follows Path.
func (r route) HasArgument() bool { return r.Path() != r.Template }

// complete checks o, resolves its parameters, and words its rights. The compiler checks the names
// of its handler, needs and traits.
func (o *operation) complete(shared map[string]parameter) error {
	for name := range o.Rest {
		if strings.HasPrefix(name, "x-") {
			return fmt.Errorf("unknown field %q", name)
		}
	}
	if o.Handler == "" || o.Needs == "" || len(o.Traits) == 0 {
		return errors.New("it must have x-handler, x-needs and x-traits")
	}
	if o.Values == nil {
		return errors.New("x-values is missing. Say whether a response can have the value of a key")
	}
	if *o.Values {
		o.Traits = append(slices.DeleteFunc(o.Traits, func(trait string) bool { return trait == "Ordinary" }), "ReturnsValues")
	}
	for i, p := range o.Parameters {
		if p.Ref != "" {
			o.Parameters[i] = shared[path.Base(p.Ref)]
		}
		if o.Parameters[i].Name == "" {
			return fmt.Errorf("the parameter %q does not exist", p.Ref)
		}
	}
	_, rights, named := strings.Cut(strings.TrimSuffix(o.Needs, ")"), "(")
	switch {
	case named:
		o.Rights = cmp.Or(o.Rights, strings.NewReplacer(" | ", " or ", ", ", " and ").Replace(word.ReplaceAllString(rights, "`$0`")))
	case o.Needs == "nothing":
		o.Rights = cmp.Or(o.Rights, "nothing")
	case o.Rights == "":
		return errors.New("x-rights is missing, but x-needs names no right")
	}
	return nil
}

var word = regexp.MustCompile(`[a-z]+`)

// NeedsInGo turns onKey(write) into onKey(fsm.RightWrite).
func (o operation) NeedsInGo() string {
	function, rights, named := strings.Cut(o.Needs, "(")
	if !named {
		return function
	}
	return function + "(" + word.ReplaceAllStringFunc(rights, func(right string) string { return "fsm.Right" + camel(right) })
}

// In returns the names of the parameters in the query or in the header.
func (o operation) In(place string) (names []string) {
	for _, p := range o.Parameters {
		if p.In == place {
			names = append(names, p.Name)
		}
	}
	return names
}

// Lists returns the names of the parameters that may be repeated.
func (o operation) Lists() (names []string) {
	for _, p := range o.Parameters {
		if p.Schema.Type == "array" {
			names = append(names, p.Name)
		}
	}
	return names
}

// Is reports whether o has a trait.
func (o operation) Is(trait string) bool { return slices.Contains(o.Traits, trait) }
