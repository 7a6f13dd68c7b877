package apicheck

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path"
	"strings"
	"sync"

	"go.yaml.in/yaml/v4"

	"github.com/fencekv/fencekv/httpapi/openapi"
)

// Description has the parts of the OpenAPI description that tests compare with the code. References to
// parameters, responses and headers are resolved.
type Description struct {
	Paths      map[string]map[string]*Operation // by path and lower-case method
	Components struct {
		Parameters map[string]*Parameter
		Headers    map[string]*Parameter
		Responses  map[string]*Response
		Schemas    map[string]*Schema
	}
}

// Operation is one method of a path.
type Operation struct {
	Parameters []*Parameter
	Responses  map[string]*Response // by status, such as 200, 4XX or default
	Codes      []string             `json:"x-codes"` // besides those of its response for problems
}

// Parameter is a parameter of a request, or a header of an answer.
type Parameter struct {
	Ref      string `json:"$ref"`
	Name     string
	In       string
	Required bool
	Schema   *Schema
}

// Response describes the answers with one status.
type Response struct {
	Ref     string                `json:"$ref"`
	Headers map[string]*Parameter // by the name as net/http spells it
	Content map[string]*Body      // by media type
	Codes   []string              `json:"x-codes"`
}

// Body describes the bodies of one media type.
type Body struct {
	Schema *Schema
	With   map[string]*Schema `json:"x-schema-with"` // by the query flag that selects it
	Event  *Schema            `json:"x-event-schema"`
}

// Load returns the description that nodes serve. Callers must not change it.
var Load = sync.OnceValue(func() *Description {
	d := new(Description)
	must(json.Unmarshal(descriptionJSON(), d))
	for _, response := range d.Components.Responses {
		d.resolveHeaders(response)
	}
	for _, methods := range d.Paths {
		for _, op := range methods {
			for i, p := range op.Parameters {
				op.Parameters[i] = resolve(p, p.Ref, d.Components.Parameters)
			}
			for status, response := range op.Responses {
				d.resolveHeaders(response)
				op.Responses[status] = resolve(response, response.Ref, d.Components.Responses)
			}
		}
	}
	return d
})

var descriptionJSON = sync.OnceValue(func() []byte {
	var tree map[string]any
	must(yaml.Unmarshal(openapi.YAML, &tree))
	for _, item := range tree["paths"].(map[string]any) { // keep only its operations
		maps.DeleteFunc(item.(map[string]any), func(name string, _ any) bool { return strings.HasPrefix(name, "x-") })
	}
	text, err := json.Marshal(tree)
	must(err)
	return text
})

func (d *Description) resolveHeaders(r *Response) {
	headers := map[string]*Parameter{}
	for name, h := range r.Headers {
		headers[http.CanonicalHeaderKey(name)] = resolve(h, h.Ref, d.Components.Headers)
	}
	r.Headers = headers
}

// resolve returns the component that ref names, or self if ref is empty.
func resolve[T any](self *T, ref string, components map[string]*T) *T {
	if ref == "" {
		return self
	}
	found := components[path.Base(ref)]
	if found == nil {
		must(fmt.Errorf("%s does not exist", ref))
	}
	return found
}

// find returns the operation of a request, or nil. Keys can have slashes, so a path with parameters
// matches everything that begins like it.
func (d *Description) find(r *http.Request) *Operation {
	method, target := strings.ToLower(r.Method), r.URL.EscapedPath()
	if r.Method != strings.ToUpper(method) {
		return nil
	}
	if r.Method == http.MethodHead {
		method = "get"
	}
	if methods, ok := d.Paths[target]; ok {
		return methods[method]
	}
	for template, methods := range d.Paths {
		if route, _, ok := strings.Cut(template, "{"); ok && strings.HasPrefix(target, route) {
			return methods[method]
		}
	}
	return nil
}

func must(err error) {
	if err != nil {
		panic("httpapi/openapi/openapi.yaml: " + err.Error())
	}
}
