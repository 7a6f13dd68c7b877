//go:build unix

package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// listSourceNames lists environment variables, exit codes and JSON fields. A field of the HTTP API
// is listed with its type. Those of commands and of the audit log have only their name, because
// their types are private.
func listSourceNames(t *testing.T, b build) names {
	found := names{}
	variable, exit := regexp.MustCompile(`^(FENCEKV|MYSQL)_[A-Z_]*[A-Z]$`), regexp.MustCompile(`^[Ee]xit[A-Z]`)
	dirs := []string{"client", "cmd", "configuration", "httpapi", "internal"}
	inspect(t, b, dirs, func(node ast.Node) {
		if text := stringOf(node); variable.MatchString(text) {
			found.add("variable", text)
		}
		switch node := node.(type) {
		case *ast.ValueSpec:
			if len(node.Values) == 1 && exit.MatchString(node.Names[0].Name) {
				if number, ok := node.Values[0].(*ast.BasicLit); ok && number.Kind == token.INT {
					found.add("exit", number.Value)
				}
			}
		case *ast.Field:
			if name := jsonName(node); name != "" {
				found.add("json", name)
			}
		}
	})
	types := map[string]*ast.StructType{}
	inspect(t, b, []string{"httpapi/wire"}, func(node ast.Node) {
		if spec, ok := node.(*ast.TypeSpec); ok {
			if fields, ok := spec.Type.(*ast.StructType); ok {
				types[spec.Name.Name] = fields
			}
		}
	})
	for name := range types {
		for _, field := range jsonFields(types, name) {
			if token.IsExported(name) {
				found.add("field", name+"."+field)
			}
		}
	}
	return found
}

// jsonFields returns the fields of a type and of those that it embeds.
func jsonFields(types map[string]*ast.StructType, name string) (all []string) {
	if types[name] == nil {
		return nil
	}
	for _, field := range types[name].Fields.List {
		embedded := field.Type
		if pointer, ok := embedded.(*ast.StarExpr); ok {
			embedded = pointer.X
		}
		if name := jsonName(field); name != "" {
			all = append(all, name)
		} else if ident, ok := embedded.(*ast.Ident); ok && field.Names == nil {
			all = append(all, jsonFields(types, ident.Name)...)
		}
	}
	return all
}

func jsonName(field *ast.Field) string {
	if field.Tag == nil {
		return ""
	}
	name, _, _ := strings.Cut(reflect.StructTag(stringOf(field.Tag)).Get("json"), ",")
	return strings.TrimPrefix(name, "-")
}

// listCodes lists the error codes, each with its HTTP status and its exit code. It runs a program in
// the build's module for that.
func listCodes(t *testing.T, b build) names {
	program, err := filepath.Abs("testdata/programs/codes.go")
	check(t, err)
	return lines(run(t, b.source, "go", "run", program))
}

func listPython(t *testing.T, b build) names {
	client := filepath.Join(b.source, "clients/python/src")
	return lines(run(t, ".", "env", "PYTHONPATH="+client, needTool(t, "python3"), "-B", "testdata/programs/names.py"))
}

// listJavaScript reads the type declarations. test/clients checks that they fit the module.
func listJavaScript(t *testing.T, b build) names {
	declarations := filepath.Join(b.source, "clients/javascript/fencekv.d.ts")
	tsc, err := filepath.EvalSymlinks(needTool(t, "tsc"))
	check(t, err)
	return lines(run(t, ".", needTool(t, "node"), "testdata/programs/names.cjs", filepath.Join(tsc, "../.."), declarations))
}

// listAlerts lists the names by which operators route and silence alerts.
func listAlerts(t *testing.T, b build) names {
	rules, err := os.ReadFile(filepath.Join(b.source, "deploy/prometheus/alerts.yaml"))
	check(t, err)
	found := names{}
	for _, match := range regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(string(rules), -1) {
		found.add("alert", match[1])
	}
	return found
}

func lines(text string) names {
	found := names{}
	for line := range strings.Lines(text) {
		found.add(strings.TrimSpace(line))
	}
	return found
}

// inspect visits the syntax of the Go files under some directories of a build, except for tests.
func inspect(t *testing.T, b build, dirs []string, visit func(ast.Node)) {
	for _, dir := range dirs {
		check(t, filepath.WalkDir(filepath.Join(b.source, dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for node := range ast.Preorder(file) {
				visit(node)
			}
			return nil
		}))
	}
}

// stringOf returns the text of a string literal, and "" for any other node.
func stringOf(node ast.Node) string {
	if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		text, _ := strconv.Unquote(literal.Value) // the parser has checked it
		return text
	}
	return ""
}
