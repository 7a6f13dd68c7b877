package source

import (
	"fmt"
	"go/ast"
	"go/token"
	"path"
	"strings"
)

// receiver returns the name of the type that a method belongs to.
func receiver(fn *ast.FuncDecl) string {
	kind := fn.Recv.List[0].Type
	for {
		switch k := kind.(type) {
		case *ast.StarExpr:
			kind = k.X
		case *ast.IndexExpr:
			kind = k.X
		case *ast.Ident:
			return k.Name
		default:
			return fmt.Sprint(k)
		}
	}
}

// commentsRule wants a comment on every exported name, so that go doc answers the first
// question. A group of constants or variables may share one. Methods that everybody knows
// need none.
func commentsRule() rule {
	known := map[string]bool{"Error": true, "Unwrap": true, "String": true}
	check := func(t tree) (found []string) {
		for _, f := range t.files {
			if f.test() || f.syntax.Name.Name == "main" || strings.HasPrefix(f.path, "cmd/fencekv/internal/") { // nobody can import them
				continue
			}
			missing := func(node ast.Node, name string) {
				found = append(found, fmt.Sprintf("%s: %s has no comment", f.at(node), name))
			}
			for _, decl := range f.syntax.Decls {
				switch d := decl.(type) {
				case *ast.FuncDecl:
					visible := d.Name.IsExported() && (d.Recv == nil || token.IsExported(receiver(d)) && !known[d.Name.Name])
					if visible && d.Doc == nil {
						missing(d, d.Name.Name)
					}
				case *ast.GenDecl:
					for _, spec := range d.Specs {
						switch s := spec.(type) {
						case *ast.TypeSpec:
							if s.Name.IsExported() && d.Doc == nil && s.Doc == nil && s.Comment == nil {
								missing(s, s.Name.Name)
							}
						case *ast.ValueSpec:
							if s.Names[0].IsExported() && d.Doc == nil && s.Doc == nil && s.Comment == nil {
								missing(s, s.Names[0].Name)
							}
						}
					}
				}
			}
		}
		return found
	}
	return rule{
		name: "comments", check: check,
		bad: map[string]string{
			"fsm/a.go func":   "func F() {}",
			"fsm/a.go method": "type t int\n// T is one.\ntype T int\nfunc (T) M() {}",
			"fsm/a.go type":   "type T int",
			"fsm/a.go const":  "const A = 1",
		},
		good: map[string]string{
			"fsm/a.go":      "// F does it.\nfunc F() {}\ntype t int\nfunc (t) M() {}\n// All of them.\nconst (\nA = 1\nB = 2\n)",
			"fsm/a_test.go": "func F() {}",
		},
	}
}

// packageCommentRule wants a comment on each package, with which go doc begins.
func packageCommentRule() rule {
	check := func(t tree) (found []string) {
		first, commented := map[string]string{}, map[string]bool{}
		for _, f := range t.files {
			if f.test() {
				continue
			}
			dir := path.Dir(f.path)
			if first[dir] == "" {
				first[dir] = f.path
			}
			commented[dir] = commented[dir] || f.syntax.Doc != nil
		}
		for dir, name := range first {
			if !commented[dir] {
				found = append(found, name+": no file of its package says what the package is for")
			}
		}
		return found
	}
	return rule{
		name: "package comments", check: check,
		bad:  map[string]string{"fsm/a.go": "package fsm"},
		good: map[string]string{"fsm/a.go": "// Package fsm decides.\npackage fsm", "fsm/a_test.go": "package fsm"},
	}
}

// moduleRule keeps `go install …/cmd/fencekv@version` working: the go command
// refuses a main module with directives that only count in the main module.
func moduleRule() rule {
	check := func(t tree) (found []string) {
		block := ""
		for i, line := range strings.Split(t.mod, "\n") {
			line, _, _ = strings.Cut(line, "//")
			words := strings.Fields(line)
			if len(words) == 0 {
				continue
			}
			directive := words[0]
			switch {
			case directive == ")":
				block = ""
				continue
			case block != "":
				continue
			case words[len(words)-1] == "(":
				block = directive
			}
			if directive == "replace" || directive == "exclude" {
				found = append(found, fmt.Sprintf("go.mod:%d: %s makes the module impossible to install by name", i+1, directive))
			}
		}
		return found
	}
	return rule{
		name: "module file", check: check,
		bad: map[string]string{
			"go.mod line":    "module a\nreplace b => ../b\n",
			"go.mod block":   "module a\nexclude (\n\tb v1.0.0\n\tc v1.0.0\n)\n",
			"go.mod comment": "module a\nreplace b => ../b // for now\n",
		},
		good: map[string]string{"go.mod": "module a // replace\n\nrequire (\n\treplace v1.0.0\n)\n"},
	}
}
