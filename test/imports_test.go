package test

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

// imports says which packages of this module a package may import. A package that is not
// listed follows the rules of the one above it: examples/cron those of examples. Tests may
// import more.
func imports() map[string][]string {
	return map[string][]string{
		"cmd": {
			"fsm", "snapshot", "cluster", "httpapi/wire", "client",
			"internal/authority", "internal/backupdir", "internal/certs", "internal/durable", "internal/load", "internal/local", "internal/memory",
			"internal/accessjson", "internal/calltrace", "internal/datadir", "internal/envproxy", "internal/format1", "internal/keycount", "cmd/fencekv/internal/migrate",
			"internal/doctor", "internal/document", "internal/server", "internal/survey", "internal/textfile", "internal/trouble", "internal/yamlfile", "internal/platform",
			"internal/history", "internal/mysqlguard", "internal/pgguard", "internal/redact", "internal/rollouts", "internal/storeid", "internal/compat", "internal/version",
		},
		"cmd/fencekv/internal/migrate": {"cluster", "cluster/storage", "fsm", "snapshot", "internal/datadir", "internal/durable", "internal/epoch", "internal/format1", "internal/local", "internal/randomid", "internal/platform"},

		"httpapi":            {"cluster", "console", "fsm", "schema", "terraform", "httpapi/wire", "internal/accessjson", "internal/briefid", "internal/compat", "internal/document", "internal/envproxy", "internal/history", "internal/randomid", "internal/memory", "internal/rollouts", "internal/storeid", "internal/trouble"},
		"terraform":          {"fsm", "schema", "httpapi/wire", "internal/randomid"},
		"console":            {"clients/javascript"},
		"clients/javascript": {},
		"httpapi/wire":       {},
		"cluster":            {"cluster/storage", "cluster/transport", "fsm", "snapshot", "internal/backupdir", "internal/certs", "internal/datadir", "internal/envproxy", "internal/epoch", "internal/format1", "internal/durable", "internal/randomid", "internal/memory", "internal/platform", "internal/storeid", "internal/trouble"},
		"cluster/storage":    {"internal/durable", "internal/memory", "internal/platform"},
		"cluster/transport":  {"internal/certs", "internal/socket", "internal/memory", "internal/trouble"},
		"schema":             {"fsm", "internal/document", "internal/textfile"},
		"snapshot":           {"fsm"},
		"fsm":                {"internal/briefid"},
		"client":             {"httpapi/wire", "internal/briefid", "internal/calltrace", "internal/certs", "internal/coalesce", "internal/compat", "internal/document", "internal/envproxy", "internal/keycount", "internal/randomid", "internal/redact", "internal/textfile", "internal/version", "internal/yamlfile"},
		// A server inside its users' tests. Nothing that is released imports it.
		"client/clienttest":   {"client", "cluster", "internal/lossy", "internal/server"},
		"examples":            {"client", "httpapi/wire"},
		"internal/accessjson": {},
		"internal/authority":  {"fsm", "internal/certs", "internal/durable"},
		"internal/backupdir":  {"snapshot"},
		"internal/certs":      {"internal/textfile"},
		"internal/doctor":     {"httpapi/wire", "internal/epoch", "internal/survey", "internal/platform", "internal/trouble", "internal/version"},
		"internal/survey":     {"client", "httpapi/wire", "internal/envproxy", "internal/trouble"},
		"internal/durable":    {"internal/platform"},
		"internal/datadir":    {"internal/durable", "internal/platform"},
		"internal/document":   {},
		"internal/epoch":      {"fsm"},
		"internal/history":    {"fsm"},
		"internal/format1":    {"fsm", "snapshot"},
		"internal/load":       {"client", "fsm", "httpapi/wire", "internal/platform"},
		"internal/storeid":    {},
		"internal/compat":     {},
		"internal/briefid":    {},
		"internal/coalesce":   {},
		"internal/calltrace":  {},
		"internal/envproxy":   {},
		"internal/keycount":   {},
		"internal/local":      {},
		"internal/lossy":      {"httpapi/wire"},
		"internal/memory":     {},
		"internal/mysqlguard": {"internal/certs"},
		"internal/pgguard":    {"client"},
		"internal/platform":   {},
		"internal/randomid":   {},
		"internal/redact":     {},
		"internal/rollouts":   {"fsm", "httpapi/wire", "internal/history"},
		"internal/server":     {"cluster", "fsm", "httpapi", "httpapi/wire", "internal/certs", "internal/coalesce", "internal/durable", "internal/socket", "internal/textfile", "internal/platform", "internal/trouble"},
		"internal/yamlfile":   {"internal/compat", "internal/textfile"},
		"internal/socket":     {},
		"internal/textfile":   {"internal/compat"},
		"internal/trouble":    {},
		"internal/version":    {},
		"test":                {"fsm", "snapshot", "cluster", "httpapi", "httpapi/wire", "client", "internal/authority", "internal/durable", "internal/local"},
		"test/sim":            {"cluster/storage"},
		"test/bubble":         {"client", "cluster", "cluster/storage", "cluster/transport", "httpapi/wire", "internal/lossy", "internal/server", "test", "test/sim"},
		"test/nodetest":       {"fsm", "snapshot", "cluster/storage", "cluster/transport"},
		// It has only tests, which read the Raft log of a release.
		"test/compat/freeze": {},
	}
}

// listed returns the entry of imports that dir follows.
func listed(dir string) (string, bool) {
	for ; dir != "."; dir = path.Dir(dir) {
		if _, ok := imports()[dir]; ok {
			return dir, true
		}
	}
	return "", false
}

// commandImports keeps the packages of the command line in layers. Those with commands import only
// the shared ones, and never each other.
func commandImports() rule {
	return layersRule("imports of commands", "cmd/fencekv/internal/", []string{"migrate", "term", "safefile", "proc", "cli", "masking", "help", "trees", "treefile", "plans", "follow"})
}

// handlerImports does the same for httpapi, so that a handler for keys can't reach one for members.
func handlerImports() rule {
	return layersRule("imports of handlers", "httpapi/internal/", []string{"admit", "expiry", "login", "view", "problem", "call", "access", "metrics", "answer", "store"})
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
			user, known := listed(path.Dir(f.path))
			if !known {
				found = append(found, f.path+": its package is not in the table of imports")
				continue
			}
			for _, imported := range f.imports {
				dir, ours := strings.CutPrefix(imported, module+"/")
				used, _ := listed(dir)
				if ours && !f.test() && used != user && !slices.Contains(imports()[user], used) {
					found = append(found, fmt.Sprintf("%s: %s must not import %s", f.path, user, used))
				}
			}
		}
		return found
	}
	return rule{
		name: "imports", check: check,
		bad: map[string]string{
			"fsm/a.go":               `import _ "github.com/fencekv/fencekv/snapshot"`,
			"snapshot/a.go":          `import _ "github.com/fencekv/fencekv/cluster"`,
			"cluster/a.go":           `import _ "github.com/fencekv/fencekv/httpapi/wire"`,
			"cluster/storage/a.go":   `import _ "github.com/fencekv/fencekv/cluster/transport"`,
			"cluster/transport/a.go": `import _ "github.com/fencekv/fencekv/cluster/storage"`,
			"httpapi/a.go":           `import _ "github.com/fencekv/fencekv/snapshot"`,
			"httpapi/wire/a.go":      `import _ "github.com/fencekv/fencekv/fsm"`,
			"client/a.go":            `import _ "github.com/fencekv/fencekv/fsm"`,
			"client/b.go":            `import _ "github.com/fencekv/fencekv/httpapi"`,
			"client/c.go":            `import _ "github.com/fencekv/fencekv/client/clienttest"`,
			"common/a.go":            ``,
		},
		good: map[string]string{
			"fsm/a.go":               `import _ "github.com/fencekv/fencekv/fsm/codec"`,
			"fsm/a_test.go":          `import _ "github.com/fencekv/fencekv/snapshot"`,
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
		"httpapi/wire/":      {},
		"fsm/codec/":         {},
		"internal/certs/":    {},
		"internal/textfile/": {},
		"client/":            {"github.com/cenkalti/backoff/v5"},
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
			"client/a.go":            `import _ "github.com/cenkalti/backoff/v5"`,
			"client/tree/a.go":       `import _ "go.yaml.in/yaml/v4"`,
		},
	}
}

// librariesRule keeps each library that shapes the code around itself to one package.
func librariesRule() rule {
	users := map[string][]string{
		"github.com/hashicorp/raft": {"cluster", "cluster/storage", "cluster/transport", "cmd/fencekv/internal/migrate", "test/compat/freeze", "test/nodetest", "test/sim"}, // raft-wal and raft-boltdb as well
		"github.com/gorilla/mux":    {"httpapi"},
		"C":                         {}, // cgo is off
	}
	check := func(t tree) (found []string) {
		for _, f := range t.files {
			user, _ := listed(path.Dir(f.path))
			for _, imported := range f.imports {
				for library, allowed := range users {
					used := imported == library || len(library) > 1 && strings.HasPrefix(imported, library)
					if used && !slices.Contains(allowed, user) {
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
			"httpapi/a.go":      `import _ "github.com/hashicorp/raft"`,
			"cmd/x/a.go":        `import _ "github.com/hashicorp/raft-wal"`,
			"test/a_test.go":    `import _ "github.com/hashicorp/raft-boltdb/v2"`,
			"client/a.go":       `import _ "github.com/gorilla/mux"`,
			"httpapi/wire/a.go": `import _ "github.com/gorilla/mux"`,
			"cluster/a.go":      `import "C"`,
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
			if !strings.HasPrefix(f.path, "cmd/") || f.test() || f.path == exceptions {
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
		good: map[string]string{exceptions: source, "cmd/fencekv/a_test.go": source, "internal/survey/a.go": source},
	}
}
