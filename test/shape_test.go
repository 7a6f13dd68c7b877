package test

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
			if f.test() || f.syntax.Name.Name == "main" || strings.HasPrefix(f.path, "cmd/") { // nobody can import them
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

func initRule() rule {
	check := func(t tree) (found []string) {
		for _, f := range t.files {
			for _, decl := range f.syntax.Decls {
				if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" {
					found = append(found, f.at(fn)+": nothing happens before main")
				}
			}
		}
		return found
	}
	return rule{
		name: "no init", check: check,
		bad:  map[string]string{"cmd/x/a.go": `func init() {}`, "fsm/a_test.go": `func init() {}`},
		good: map[string]string{"cluster/a.go": "type node struct{}\nfunc (node) init() {}"},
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

// sleepRule bans waiting by guess from tests. A sleep between two looks at a
// condition, at the end of each turn of its loop, is no guess. Nor is one in a
// bubble of testing/synctest, where time is simulated and exact: in the function
// literal given to synctest.Test, or in a file of bubbled.
func sleepRule() rule {
	check := func(t tree) (found []string) {
		for _, f := range t.files {
			if !f.test() && !strings.HasPrefix(f.path, "test/") || bubbled()[f.path] != "" {
				continue
			}
			for _, call := range sleeps(f.syntax) {
				found = append(found, f.at(call)+": wait for a condition with a limit, not for a guess")
			}
		}
		return found
	}
	return rule{
		name: "no sleep", check: check,
		bad: map[string]string{
			"fsm/a_test.go":         `func f() { time.Sleep(1) }`,
			"test/x/a.go":           `func f() { time.Sleep(1) }`,
			"fsm/a_test.go first":   `func f() { for !met() { time.Sleep(1); look() } }`,
			"fsm/a_test.go forever": `func f() { for ; ; time.Sleep(1) {} }`,
			"cluster/a_test.go": "func f() { synctest.Test(t, func(t *testing.T) { time.Sleep(1) })\n" +
				"time.Sleep(1) }",
		},
		good: map[string]string{
			"cluster/a_test.go":   `func f() { synctest.Test(t, func(t *testing.T) { time.Sleep(1) }) }`,
			"cluster/c_test.go":   `func f() { for !met() { look(); time.Sleep(1) } }`,
			"cluster/b_test.go":   `func f() { for ; !met(); time.Sleep(1) {} }`,
			"cluster/sim_test.go": `func f() { time.Sleep(1) }`,
			"cluster/a.go":        `func f() { time.Sleep(1) }`,
		},
	}
}

// sleeps returns the calls of time.Sleep that wait by guess.
func sleeps(syntax *ast.File) (found []*ast.CallExpr) {
	polls := map[ast.Node]bool{}
	ast.Inspect(syntax, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ForStmt:
			turn := append([]ast.Stmt{n.Post}, n.Body.List...)
			for _, end := range []ast.Stmt{turn[0], turn[len(turn)-1]} {
				if sleep, ok := end.(*ast.ExprStmt); ok && n.Cond != nil {
					polls[sleep.X] = true
				}
			}
		case *ast.CallExpr:
			if calls(n, "synctest", "Test") {
				return false
			}
			if calls(n, "time", "Sleep") && !polls[n] {
				found = append(found, n)
			}
		}
		return true
	})
	return found
}

// bubbled lists the test files whose functions run inside a bubble although the
// call that opens it stands elsewhere, and says where.
func bubbled() map[string]string {
	return map[string]string{
		"test/bubble/register_test.go":               "all its stories run in simulated time",
		"cmd/fencekv/internal/follow/leased_test.go": "atSites runs each story in a bubble",

		"cmd/fencekv/oncall_test.go":        "inService runs each story in a bubble",
		"client/endpoints_test.go":          "calls that run in a bubble for each bad endpoint",
		"cluster/simleasekeys_test.go":      "registrants of the simulation",
		"cluster/simttl_test.go":            "heartbeats of the simulation",
		"cluster/simprogress_test.go":       "the endings of the simulation",
		"cluster/transport/streams_test.go": "faults that run in a bubble for each call",
		"test/sim/network.go":               "the simulated network, which only runs in bubbles",
		"cluster/played_test.go":            "members whose part a story plays",
		"cluster/commitwatch_test.go":       "stories told in bubbles",
		"cluster/transfers_test.go":         "stories told in bubbles",
		"cluster/conflicts_test.go":         "stories told in bubbles",
		"cluster/votes_test.go":             "stories told in bubbles",
		"cluster/heartbeats_test.go":        "stories told in bubbles",
		"cluster/sim_test.go":               "all below simulate, which TestSimulation runs in a bubble per seed",
		"cluster/simnet_test.go":            "the network of that simulation",
		"cluster/simstory_test.go":          "the stories that tell runs in bubbles",
		"cluster/simaudit_test.go":          "a story told in bubbles",
		"cluster/simclients_test.go":        "clients of the simulation",
		"cluster/simaccess_test.go":         "principals of the simulation",
		"cluster/simsnapshot_test.go":       "a story told in bubbles",
		"cluster/simstart_test.go":          "a story told in bubbles",
		"cluster/simtakeover_test.go":       "stories told in bubbles",
		"cluster/simdistance_test.go":       "stories told in bubbles",
		"cluster/simpipeline_test.go":       "stories told in bubbles",
		"test/bubble/cluster.go":            "whole nodes in a bubble",
		"test/sim/disk.go":                  "the disk of the simulation",
		"cluster/simchecks_test.go":         "checks of the simulation",
		"cluster/simelections_test.go":      "elections of the simulation",
		"cluster/simhold_test.go":           "a story told in bubbles",
		"cluster/simfaults_test.go":         "faults of the simulation",
		"cluster/simcallers_test.go":        "stories told in bubbles",
		"cluster/simready_test.go":          "stories told in bubbles",
		"cluster/simstorage_test.go":        "a story told in a bubble",
		"cluster/simwatch_test.go":          "clients of the simulation",
		"cluster/simguests_test.go":         "clients of the simulation",
		"cluster/simattacks_test.go":        "stories told in bubbles",
		"cluster/simmove_test.go":           "stories told in bubbles",
		"cluster/simoldfiles_test.go":       "stories told in bubbles",
		"cluster/simreplicas_test.go":       "stories told in bubbles",
		"cluster/simcopy_test.go":           "stories told in bubbles",
		"cluster/simnewcomer_test.go":       "stories told in bubbles",
		"cluster/simmembers_test.go":        "stories told in bubbles",
		"cluster/simexpiry_test.go":         "a story told in bubbles",
		"cluster/simrestore_test.go":        "stories told in bubbles",
		"cluster/age_test.go":               "stories told in bubbles",
		"cluster/deadconn_test.go":          "stories told in bubbles",
	}
}

func calls(call *ast.CallExpr, pkg, name string) bool {
	selector, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || selector.Sel.Name != name {
		return false
	}
	x, ok := selector.X.(*ast.Ident)
	return ok && x.Name == pkg
}
