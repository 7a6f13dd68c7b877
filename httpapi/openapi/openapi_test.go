package openapi_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/openapi"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/apicheck"
)

// fields maps the names of JSON fields to their types. Embedded types count as fields.
type fields map[string]string

// If this fails, generated clients lack a field, or can't decode an answer that no other test gets.
func TestSchemasAgreeWithTypes(t *testing.T) {
	want, ofCluster := structsIn(t, "../wire"), structsIn(t, "../../cluster")
	for _, name := range []string{"Joiner", "Joined", "Hello"} {
		want[name] = ofCluster[name]
	}
	for name, kind := range want["Restoration"] { // embedded as a pointer, which can be nil
		want["Restoration"][name] = strings.TrimPrefix(kind, "required ")
	}
	got := map[string]fields{}
	for name, schema := range apicheck.Load().Components.Schemas {
		if found := fieldsOfSchema(schema); len(found) > 0 {
			got[name] = found
		}
	}
	agree(t, "schemas", want, got)
}

// If this fails, users don't handle an error that can come, or handle one that can't.
func TestCodes(t *testing.T) {
	d := apicheck.Load()
	var codes []string
	for _, info := range wire.Codes() {
		codes = append(codes, string(info.Code))
	}
	listed := []string{string(wire.CodeSlowReader)} // only ends a watch
	for _, response := range d.Components.Responses {
		listed = append(listed, response.Codes...)
	}
	for _, methods := range d.Paths {
		for _, op := range methods {
			listed = append(listed, op.Codes...)
		}
	}
	agree(t, "x-codes", set(codes), set(listed))
}

// If this fails, generated clients lack a header of the protocol, or wait for one that does not exist.
func TestHeaders(t *testing.T) {
	want := []string{"Allow", "Content-Disposition", "Last-Modified", "Location", "Retry-After", "WWW-Authenticate"} // not in wire
	inspect(t, "../wire", func(spec *ast.ValueSpec) {
		if strings.HasPrefix(spec.Names[0].Name, "Header") {
			want = append(want, strings.Trim(types.ExprString(spec.Values[0]), `"`))
		}
	})
	d := apicheck.Load()
	got := slices.Collect(maps.Keys(d.Components.Headers))
	for _, methods := range d.Paths {
		for _, op := range methods {
			for _, p := range op.Parameters {
				if p.In == "header" {
					got = append(got, p.Name)
				}
			}
		}
	}
	agree(t, "headers", set(want), set(got))
}

// If this fails, generated clients refuse to send what a node would accept, or the reverse.
func TestLimits(t *testing.T) {
	c := apicheck.Load().Components
	acquire := c.Schemas["Acquire"].Properties
	agree(t, "shortest lease", fsm.MinTTLMs, acquire["ttlMs"].Minimum)
	agree(t, "longest lease", fsm.MaxTTLMs, acquire["ttlMs"].Maximum)
	agree(t, "longest wait", fsm.MaxWaitMs, acquire["waitMs"].Maximum)
	agree(t, "operations", fsm.MaxTxnOps, c.Schemas["Txn"].Properties["ops"].MaxItems)
	agree(t, "page", wire.MaxPage, c.Parameters["Limit"].Schema.Maximum)
}

// If this fails, a later version that adds a field or a value breaks the clients generated today.
func TestAnswersCanGrow(t *testing.T) {
	if closed := regexp.MustCompile(`\w+Properties: false`).Find(openapi.YAML); closed != nil {
		t.Errorf("the description has %q", closed)
	}
	c := apicheck.Load().Components
	var enums []string
	var search func(name string, s *apicheck.Schema)
	search = func(name string, s *apicheck.Schema) {
		if s == nil {
			return
		}
		if s.Enum != nil {
			enums = append(enums, name)
		}
		search(name, s.Items)
		for _, part := range s.AllOf {
			search(name, part)
		}
		for field, property := range s.Properties {
			search(name+"."+field, property)
		}
	}
	for name, schema := range c.Schemas {
		search(name, schema)
	}
	for name, header := range c.Headers {
		search(name, header.Schema)
	}
	agree(t, "enums, which only requests may have", []string{"Acquire.fence", "TxnOp.op"}, set(enums))
}

// structsIn returns the exported structs of a package that have JSON fields. It reads the source,
// because a list of types would miss new ones.
func structsIn(t *testing.T, dir string) map[string]fields {
	all := map[string]fields{}
	inspect(t, dir, func(spec *ast.TypeSpec) {
		if s, ok := spec.Type.(*ast.StructType); ok && spec.Name.IsExported() {
			if found := fieldsOfStruct(s); len(found) > 0 {
				all[spec.Name.Name] = found
			}
		}
	})
	return all
}

func fieldsOfStruct(s *ast.StructType) fields {
	found := fields{}
	for _, f := range s.Fields.List {
		if f.Names == nil {
			found[typeOfExpr(f.Type)] = "embedded"
		} else if f.Tag != nil {
			name, _, optional := strings.Cut(reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get("json"), ",omit")
			found.add(name, typeOfExpr(f.Type), !optional)
		}
	}
	delete(found, "-")
	return found
}

func fieldsOfSchema(s *apicheck.Schema) fields {
	found := fields{}
	if s.Ref != "" {
		found[path.Base(s.Ref)] = "embedded"
	}
	for _, part := range s.AllOf {
		maps.Copy(found, fieldsOfSchema(part))
	}
	for _, name := range s.Required {
		found[name] = "required, but no property"
	}
	for name, property := range s.Properties {
		found.add(name, typeOfSchema(property), slices.Contains(s.Required, name))
	}
	return found
}

func (f fields) add(name, kind string, required bool) {
	if required {
		kind = "required " + kind
	}
	f[name] = kind
}

func typeOfExpr(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return typeOfExpr(e.X)
	case *ast.ArrayType:
		return "[]" + typeOfExpr(e.Elt)
	case *ast.MapType:
		return "map of " + typeOfExpr(e.Value)
	}
	return commonName(types.ExprString(e))
}

func typeOfSchema(s *apicheck.Schema) string {
	switch {
	case s.Ref != "":
		return commonName(path.Base(s.Ref))
	case s.Items != nil:
		return "[]" + typeOfSchema(s.Items)
	case s.AdditionalProperties != nil:
		return commonName("map of " + typeOfSchema(s.AdditionalProperties))
	}
	return commonName(strings.TrimSpace(s.Type + " " + s.Format))
}

// commonName gives a type the same name in Go and in OpenAPI. An integer without a format matches nothing,
// because generators give it 32 bits.
func commonName(name string) string {
	switch name {
	case "int", "uint64", "integer int64":
		return "int64"
	case "number double":
		return "float64"
	case "json.RawMessage", "map of ": // of anything
		return "object"
	case "boolean":
		return "bool"
	case "string byte":
		return "[]byte"
	case "Code", "Outcome", "WatchType", "time.Time", "string date-time":
		return "string"
	}
	return name
}

// inspect calls visit for each node of type N in the source of a package.
func inspect[N ast.Node](t *testing.T, dir string, visit func(N)) {
	names, _ := filepath.Glob(dir + "/*.go")
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if n, ok := node.(N); ok {
				visit(n)
			}
		}
	}
}

func set(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func agree[T any](t *testing.T, what string, code, description T) {
	t.Helper()
	if diff := cmp.Diff(code, description); diff != "" {
		t.Errorf("%s (-code +openapi.yaml):\n%s", what, diff)
	}
}
