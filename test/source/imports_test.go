package source

import (
	"fmt"
	"go/ast"
	"go/types"
	"path"
	"slices"
	"strings"
)

// module is the path of this module.
const module = "github.com/fencekv/fencekv"

// isIn reports whether the package in dir is one of some folders, or lies in one.
func isIn(dir string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(dir+"/", folder+"/") })
}

// layerOf returns the place of a package's folder from top to bottom, or -1.
func layerOf(dir string) int {
	layers := strings.Fields("test deploy examples cmd client clients httpapi configuration cluster snapshot fsm internal")
	return slices.IndexFunc(layers, func(layer string) bool { return isIn(dir, layer) })
}

// mayImport says that imports point down, with two exceptions. Some folders may import even less.
func mayImport(user, used string) bool {
	switch {
	case isIn(user, "configuration") && used == "httpapi/wire", user == "httpapi/console" && used == "clients/javascript":
		return true
	case isIn(used, "client/clienttest", "httpapi/wire/lossy"): // only for tests
		return isIn(user, "test", "client/clienttest")
	case isIn(user, "examples"):
		return isIn(used, "client", "httpapi/wire")
	case isIn(user, "client/internal"):
		return isIn(used, "client/internal", "httpapi/wire", "internal")
	case isIn(user, "client") && user != "client/clienttest": // programs must not link a node
		return isIn(used, "client", "httpapi/wire", "internal")
	case isIn(user, "httpapi/wire"):
		return isIn(used, "httpapi/wire", "internal")
	case isIn(user, "cluster/storage", "cluster/transport"):
		return isIn(used, "internal")
	case isIn(user, "fsm"): // other plumbing has clocks, randomness or files
		return isIn(used, "fsm", "internal/state", "internal/text/document")
	}
	return layerOf(used) >= layerOf(user)
}

// commandImports keeps the packages of the command line in layers. Those with commands import only
// the shared ones, and never each other.
func commandImports() rule {
	return layersRule("imports of commands", "cmd/fencekv/internal/", []string{"migrate", "term", "safefile", "proc", "cli", "masking", "sops", "help", "trees", "treefile", "treetypes", "treecheck", "runs", "plans", "follow", "templates", "rollout", "flagfile", "targets"})
}

// handlerImports does the same for httpapi, so that a handler for keys can't reach one for members.
func handlerImports() rule {
	return layersRule("imports of handlers", "httpapi/internal/", []string{"admit", "expiry", "login", "view", "problem", "call", "access", "metrics", "answer", "store", "unseen", "releases"})
}

// layersRule lets each shared package under root import those before it, and the others all shared ones.
func layersRule(name, root string, shared []string) rule {
	check := func(t tree) (found []string) {
		for _, f := range t.files {
			user, inside := strings.CutPrefix(path.Dir(f.path), root)
			allowed := shared
			if i := slices.Index(shared, user); i >= 0 {
				allowed = shared[:i]
			}
			for _, imported := range f.imports {
				if used, ours := strings.CutPrefix(imported, module+"/"+root); inside && ours && used != user && !slices.Contains(allowed, used) {
					found = append(found, fmt.Sprintf("%s: %s must not import %s", f.path, user, used))
				}
			}
		}
		return found
	}
	importing := func(name string) string { return fmt.Sprintf("import _ %q", module+"/"+root+name) }
	return rule{
		name: name, check: check,
		bad:  map[string]string{root + "keys/a.go": importing("locks"), root + shared[0] + "/a.go": importing(shared[1])},
		good: map[string]string{root + "keys/a.go": importing(shared[1]), "cmd/fencekv/a.go": importing("keys")},
	}
}

func importsRule() rule {
	check := func(t tree) (found []string) {
		for _, f := range t.files {
			user := path.Dir(f.path)
			if layerOf(user) < 0 {
				found = append(found, f.path+": put it into one of the folders of ARCHITECTURE.md")
			}
			for _, imported := range f.imports {
				used, ours := strings.CutPrefix(imported, module+"/")
				if ours && !f.test() && !mayImport(user, used) {
					found = append(found, fmt.Sprintf("%s: %s must not import %s", f.path, user, used))
				}
			}
		}
		return found
	}
	return rule{
		name: "imports", check: check,
		bad: map[string]string{
			"fsm/a.go":                  `import _ "github.com/fencekv/fencekv/snapshot"`,
			"snapshot/a.go":             `import _ "github.com/fencekv/fencekv/cluster"`,
			"cluster/a.go":              `import _ "github.com/fencekv/fencekv/httpapi/wire"`,
			"cluster/storage/a.go":      `import _ "github.com/fencekv/fencekv/cluster/transport"`,
			"cluster/transport/a.go":    `import _ "github.com/fencekv/fencekv/cluster/storage"`,
			"httpapi/a.go":              `import _ "github.com/fencekv/fencekv/client"`,
			"configuration/x/a.go":      `import _ "github.com/fencekv/fencekv/httpapi"`,
			"internal/x/a.go":           `import _ "github.com/fencekv/fencekv/fsm"`,
			"httpapi/wire/a.go":         `import _ "github.com/fencekv/fencekv/fsm"`,
			"client/a.go":               `import _ "github.com/fencekv/fencekv/fsm"`,
			"client/b.go":               `import _ "github.com/fencekv/fencekv/httpapi"`,
			"client/c.go":               `import _ "github.com/fencekv/fencekv/client/clienttest"`,
			"client/internal/ways/a.go": `import _ "github.com/fencekv/fencekv/client"`,
			"cmd/a/a.go":                `import _ "github.com/fencekv/fencekv/httpapi/wire/lossy"`,
			"examples/a/a.go":           `import _ "github.com/fencekv/fencekv/internal/version"`,
			"fsm/b.go":                  `import _ "github.com/fencekv/fencekv/internal/sys/randomid"`,
			"common/a.go":               ``,
		},
		good: map[string]string{
			"fsm/a.go":               `import _ "github.com/fencekv/fencekv/fsm/codec"`,
			"fsm/a_test.go":          `import _ "github.com/fencekv/fencekv/snapshot"`,
			"configuration/x/a.go":   `import _ "github.com/fencekv/fencekv/httpapi/wire"`,
			"cluster/a.go":           `import _ "github.com/fencekv/fencekv/cluster/storage"`,
			"httpapi/a.go":           `import _ "github.com/fencekv/fencekv/httpapi/wire"`,
			"client/x/a.go":          `import _ "github.com/fencekv/fencekv/client"`,
			"client/clienttest/a.go": `import _ "github.com/fencekv/fencekv/cluster"`,
			"cmd/a/main.go":          `import _ "github.com/fencekv/fencekv/cluster"`,
			"snapshot/b.go":          `import _ "github.com/fencekv/fencekvtools/cluster"`,
			"test/x/a.go":            `import _ "github.com/fencekv/fencekv/httpapi/wire"`,
			"examples/a/b.go":        `import _ "github.com/fencekv/fencekv/client"`,
		},
	}
}

// standardRule keeps other people's packages out of what every replica's state and every
// user's binary depend on, except for the few that are named.
func standardRule() rule {
	bound := map[string][]string{
		"httpapi/wire/":           {},
		"fsm/codec/":              {},
		"internal/certs/":         {},
		"internal/text/textfile/": {"golang.org/x/text/encoding/unicode", "golang.org/x/text/transform"},
		"client/":                 {"github.com/cenkalti/backoff/v7"},
	}
	free := []string{"client/tree/", "client/buckets/", "client/koanf/"} // only their users carry what they import
	check := func(t tree) (found []string) {
		for _, f := range t.files {
			if slices.ContainsFunc(free, func(dir string) bool { return strings.HasPrefix(f.path, dir) }) {
				continue
			}
			for dir, allowed := range bound {
				if f.test() || !strings.HasPrefix(f.path, dir) {
					continue
				}
				for _, imported := range f.imports {
					first, _, _ := strings.Cut(imported, "/")
					_, ours := strings.CutPrefix(imported, module+"/") // importsRule checks those
					if strings.Contains(first, ".") && !ours && !slices.Contains(allowed, imported) {
						found = append(found, fmt.Sprintf("%s: %s may not be imported here", f.path, imported))
					}
				}
			}
		}
		return found
	}
	return rule{
		name: "standard library only", check: check,
		bad: map[string]string{
			"httpapi/wire/a.go": `import _ "github.com/hashicorp/go-uuid"`,
			"fsm/codec/a.go":    `import _ "github.com/tidwall/btree"`,
			"client/a.go":       `import _ "github.com/hashicorp/go-hclog"`,
		},
		good: map[string]string{
			"httpapi/wire/a.go":      `import _ "encoding/json"`,
			"httpapi/wire/a_test.go": `import _ "github.com/google/go-cmp/cmp"`,
			"fsm/a.go":               `import _ "github.com/tidwall/btree"`,
			"client/a.go":            `import _ "github.com/cenkalti/backoff/v7"`,
			"client/tree/a.go":       `import _ "go.yaml.in/yaml/v4"`,
		},
	}
}

// librariesRule keeps each library that shapes the code around itself to one package.
func librariesRule() rule {
	users := map[string][]string{
		"github.com/hashicorp/raft": {"cluster", "cmd/fencekv/internal/migrate", "test/compat/freeze", "test/kit/nodetest", "test/kit/sim"}, // raft-wal and raft-boltdb as well
		"github.com/gorilla/mux":    {"httpapi"},
		"C":                         {}, // cgo is off
	}
	check := func(t tree) (found []string) {
		for _, f := range t.files {
			user := path.Dir(f.path)
			for _, imported := range f.imports {
				for library, allowed := range users {
					used := imported == library || len(library) > 1 && strings.HasPrefix(imported, library)
					if used && !isIn(user, allowed...) {
						found = append(found, fmt.Sprintf("%s: %s may be imported only by %q", f.path, imported, allowed))
					}
				}
			}
		}
		return found
	}
	return rule{
		name: "libraries", check: check,
		bad: map[string]string{
			"httpapi/a.go":   `import _ "github.com/hashicorp/raft"`,
			"cmd/x/a.go":     `import _ "github.com/hashicorp/raft-wal"`,
			"test/a_test.go": `import _ "github.com/hashicorp/raft-boltdb/v2"`,
			"client/a.go":    `import _ "github.com/gorilla/mux"`,
			"cluster/b.go":   `import _ "github.com/gorilla/mux"`,
			"cluster/a.go":   `import "C"`,
		},
		good: map[string]string{
			"cluster/a.go": `import _ "github.com/hashicorp/raft-boltdb/v2"`,
			"httpapi/a.go": `import _ "github.com/gorilla/mux"`,
			"cmd/x/a.go":   `import _ "github.com/hashicorp/go-hclog"`,
		},
	}
}

// raftRule keeps an upgrade of Raft to one folder of the node, beside the two released packages whose API has
// Raft's types. Tests may play Raft's part anywhere.
func raftRule() rule {
	users := []string{"cluster/internal/raftfix", "cluster/storage", "cluster/transport"}
	check := func(t tree) (found []string) {
		for _, f := range t.files {
			imports := slices.ContainsFunc(f.imports, func(name string) bool { return strings.HasPrefix(name, "github.com/hashicorp/raft") })
			if imports && strings.HasPrefix(f.path, "cluster/") && !f.test() && !slices.Contains(users, path.Dir(f.path)) {
				found = append(found, f.path+": use Raft through package raftfix")
			}
		}
		return found
	}
	const source = `import _ "github.com/hashicorp/raft"`
	return rule{
		name: "raft", check: check,
		bad:  map[string]string{"cluster/a.go": source, "cluster/internal/reads/a.go": source, "cluster/watch/a.go": source},
		good: map[string]string{"cluster/internal/raftfix/a.go": source, "cluster/storage/a.go": source, "cluster/a_test.go": source},
	}
}

// pureRule keeps the core a function of its input. Its tests may do as they like.
func pureRule() rule {
	banned := []string{"time", "math/rand", "crypto/rand", "os", "net", "sync", "github.com/hashicorp/raft", "github.com/hashicorp/go-hclog"}
	check := func(t tree) (found []string) {
		for _, f := range t.files {
			if !strings.HasPrefix(f.path, "fsm/") || f.test() {
				continue
			}
			for _, imported := range f.imports {
				if slices.ContainsFunc(banned, func(b string) bool { return imported == b || strings.HasPrefix(imported, b+"/") }) {
					found = append(found, fmt.Sprintf("%s: the core must not know %s", f.path, imported))
				}
			}
			ast.Inspect(f.syntax, func(n ast.Node) bool {
				if g, ok := n.(*ast.GoStmt); ok {
					found = append(found, f.at(g)+": the core starts no goroutine")
				}
				return true
			})
		}
		return found
	}
	return rule{
		name: "pure core", check: check,
		bad: map[string]string{
			"fsm/a.go time":      `import _ "time"`,
			"fsm/a.go rand":      `import _ "math/rand/v2"`,
			"fsm/a.go crypto":    `import _ "crypto/rand"`,
			"fsm/a.go os":        `import _ "os/signal"`,
			"fsm/a.go net":       `import _ "net/netip"`,
			"fsm/a.go sync":      `import _ "sync/atomic"`,
			"fsm/a.go raft":      `import _ "github.com/hashicorp/raft"`,
			"fsm/a.go log":       `import _ "github.com/hashicorp/go-hclog"`,
			"fsm/codec/a.go":     `import _ "time"`,
			"fsm/a.go goroutine": `func f() { go f() }`,
		},
		good: map[string]string{
			"fsm/a.go":      `import _ "crypto/sha256"`,
			"fsm/a_test.go": `import _ "time"`,
			"cluster/a.go":  `import _ "time"`,
		},
	}
}

// typedCallsRule keeps paths, headers and the rules for retries out of the commands.
func typedCallsRule() rule {
	const exceptions = "cmd/fencekv/internal/cli/rawcalls.go"
	check := func(t tree) (found []string) {
		for _, f := range t.files {
			if !isIn(path.Dir(f.path), "cmd/fencekv/internal") && path.Dir(f.path) != "cmd/fencekv" || f.test() || f.path == exceptions {
				continue
			}
			ast.Inspect(f.syntax, func(n ast.Node) bool {
				if s, ok := n.(*ast.SelectorExpr); ok && types.ExprString(s) == "client.Call" {
					found = append(found, f.at(s)+": use a typed method of the client, or add one")
				}
				return true
			})
		}
		return found
	}
	const source = `var _ = client.Call{Path: "/v1/status"}`
	return rule{
		name: "typed calls", check: check,
		bad:  map[string]string{"cmd/fencekv/internal/keys/a.go": source, "cmd/fencekv/a.go": `var op client.Call`},
		good: map[string]string{exceptions: source, "cmd/fencekv/a_test.go": source, "cmd/fencekv/survey/a.go": source},
	}
}
