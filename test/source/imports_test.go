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

// imports says which packages of this module a package may import. A package that is not
// listed follows the rules of the one above it: examples/cron those of examples. Tests may
// import more.
func imports() map[string][]string {
	return map[string][]string{
		"cmd": {
			"internal/text/jsonerror", "internal/text/lazy",
			"fsm", "snapshot", "cluster", "httpapi/wire", "client", "internal/state/packing",
			"internal/ops/authority", "internal/state/backupdir", "internal/state/backupfile", "internal/certs", "internal/sys/durable", "internal/ops/load", "internal/ops/local", "internal/sys/memory",
			"internal/text/accessjson", "internal/state/accessinput", "internal/cacheorigin", "internal/calltrace", "internal/sys/datadir", "internal/sys/keyfile", "internal/sys/envproxy", "internal/state/format1", "cmd/fencekv/internal/migrate",
			"internal/ops/doctor", "internal/text/document", "internal/server", "internal/ops/survey", "internal/text/textfile", "internal/trouble", "internal/text/yamlfile", "internal/sys/platform",
			"internal/state/canaries", "internal/state/history", "internal/state/jobs", "internal/sqlguard/mysqlguard", "internal/sqlguard/pgcheck", "internal/sqlguard/pgguard", "internal/text/redact", "internal/text/shell", "internal/state/rollouts", "internal/state/steering", "internal/state/storeid", "internal/version",
		},
		"cmd/fencekv/internal/migrate": {"cluster", "cluster/storage", "fsm", "snapshot", "internal/sys/datadir", "internal/sys/durable", "internal/state/epoch", "internal/state/format1", "internal/ops/local", "internal/sys/randomid", "internal/sys/platform"},

		"httpapi":            {"internal/state/canaries", "internal/text/jsonerror", "internal/text/lazy", "internal/text/redact", "internal/sys/worker", "cluster", "console", "fsm", "schema", "terraform", "httpapi/wire", "internal/text/accessjson", "internal/state/accessinput", "internal/state/briefid", "internal/text/document", "internal/sys/envproxy", "internal/state/history", "internal/state/jobs", "internal/sys/randomid", "internal/sys/memory", "internal/state/rollouts", "internal/state/steering", "internal/state/storeid", "internal/trouble", "internal/text/shell"},
		"terraform":          {"fsm", "schema", "httpapi/wire", "internal/sys/randomid", "internal/text/shell"},
		"console":            {"clients/javascript"},
		"clients/javascript": {},
		"httpapi/wire":       {"internal/sys/worker"},
		"cluster":            {"internal/sys/coarse", "cluster/storage", "cluster/transport", "fsm", "snapshot", "internal/state/backupdir", "internal/state/backupfile", "internal/certs", "internal/sys/bulk", "internal/sys/datadir", "internal/sys/dirkeys", "internal/sys/keyfile", "internal/sys/envproxy", "internal/state/epoch", "internal/state/format1", "internal/sys/durable", "internal/sys/randomid", "internal/sys/memory", "internal/sys/platform", "internal/state/storeid", "internal/trouble", "internal/text/shell"},
		"cluster/storage":    {"internal/sys/bulk", "internal/sys/dirkeys", "internal/sys/durable", "internal/sys/memory", "internal/sys/platform"},
		"cluster/transport":  {"internal/sys/coarse", "internal/sys/lookup", "internal/certs", "internal/sys/socket", "internal/sys/memory", "internal/trouble"},
		"schema":             {"fsm", "internal/state/jobs", "internal/text/document", "internal/text/textfile"},
		"snapshot":           {"fsm", "internal/state/shortrecord"},
		"fsm":                {"internal/state/packing", "internal/state/treediff", "internal/state/briefid", "internal/state/shortrecord", "internal/text/document"},
		"client":             {"internal/text/jsonerror", "internal/text/lazy", "internal/sys/lookup", "httpapi/wire", "internal/sqlguard/pgcheck", "internal/state/jobs", "internal/state/briefid", "internal/cacheorigin", "internal/calltrace", "internal/certs", "internal/text/document", "internal/sys/envproxy", "internal/sys/randomid", "internal/text/redact", "internal/text/textfile", "internal/version", "internal/text/yamlfile", "client/internal/fault", "client/internal/logs", "client/internal/traffic", "client/internal/turns", "client/internal/nodes", "client/internal/links", "client/internal/ways"},
		// The client's machinery, which must not know Client.
		"client/internal/fault":   {},
		"client/internal/logs":    {},
		"client/internal/traffic": {},
		"client/internal/turns":   {},
		"client/internal/nodes":   {"client/internal/fault", "client/internal/traffic"},
		"client/internal/links":   {"client/internal/fault", "httpapi/wire"},
		"client/internal/ways":    {"client/internal/fault", "client/internal/logs", "client/internal/traffic", "client/internal/nodes", "client/internal/links", "httpapi/wire", "internal/certs", "internal/sys/coalesce", "internal/sys/envproxy", "internal/sys/lookup"},
		// A server inside its users' tests. Nothing that is released imports it.
		"client/clienttest":            {"client", "cluster", "internal/lossy", "internal/server"},
		"examples":                     {"client", "httpapi/wire"},
		"internal/text/accessjson":     {"internal/text/jsonerror"},
		"internal/text/jsonerror":      {},
		"internal/state/accessinput":   {"fsm", "httpapi/wire"},
		"internal/ops/authority":       {"fsm", "internal/certs", "internal/sys/durable"},
		"internal/state/backupdir":     {"internal/sys/durable", "snapshot", "internal/state/backupfile", "internal/sys/keyfile"},
		"internal/state/backupfile":    {"internal/sys/keyfile"},
		"internal/certs":               {"internal/text/textfile"},
		"internal/ops/doctor":          {"fsm", "httpapi/wire", "internal/state/accessinput", "internal/state/epoch", "internal/state/jobs", "internal/ops/survey", "internal/sys/platform", "internal/trouble", "internal/text/shell"},
		"internal/ops/survey":          {"client", "httpapi/wire", "internal/sys/envproxy", "internal/trouble"},
		"internal/sys/bulk":            {},
		"internal/sys/durable":         {"internal/sys/platform"},
		"internal/sys/datadir":         {"internal/sys/durable", "internal/sys/platform", "internal/text/shell"},
		"internal/text/document":       {"internal/text/lazy"},
		"internal/text/lazy":           {},
		"internal/state/epoch":         {"fsm"},
		"internal/state/history":       {"fsm", "internal/text/document"},
		"internal/state/format1":       {"fsm", "snapshot"},
		"internal/ops/load":            {"client", "fsm", "httpapi/wire", "internal/sys/platform"},
		"internal/state/jobs":          {"internal/text/document"},
		"internal/state/storeid":       {},
		"internal/state/shortrecord":   {},
		"internal/state/briefid":       {},
		"internal/state/packing":       {},
		"internal/state/treediff":      {},
		"internal/sys/coalesce":        {},
		"internal/sys/coarse":          {},
		"internal/cacheorigin":         {},
		"internal/calltrace":           {},
		"internal/sys/envproxy":        {},
		"internal/ops/local":           {},
		"internal/lossy":               {"httpapi/wire"},
		"internal/sys/keyfile":         {"internal/sys/durable", "internal/text/textfile"},
		"internal/sys/dirkeys":         {"internal/sys/keyfile"},
		"internal/sys/memory":          {},
		"internal/sqlguard/mysqlguard": {"internal/certs", "internal/text/lazy", "internal/text/shell", "internal/text/textfile"},
		"internal/sqlguard/pgcheck":    {},
		"internal/sqlguard/pgguard":    {"client", "internal/sqlguard/pgcheck"},
		"internal/sys/platform":        {},
		"internal/sys/randomid":        {},
		"internal/text/redact":         {},
		"internal/text/shell":          {},
		"internal/state/rollouts":      {"fsm", "httpapi/wire", "internal/state/history"},
		"internal/state/canaries":      {"fsm", "httpapi/wire", "internal/state/history", "internal/state/rollouts"},
		"internal/state/steering":      {"httpapi/wire", "internal/state/rollouts"},
		"internal/server":              {"cluster", "fsm", "httpapi", "httpapi/wire", "internal/certs", "internal/sys/coalesce", "internal/sys/durable", "internal/sys/socket", "internal/text/textfile", "internal/sys/platform", "internal/trouble", "internal/text/shell"},
		"internal/text/yamlfile":       {"internal/text/textfile"},
		"internal/sys/lookup":          {},
		"internal/sys/socket":          {},
		"internal/sys/worker":          {},
		"internal/text/textfile":       {"internal/text/jsonerror"},
		"internal/trouble":             {},
		"internal/version":             {},
		"test":                         {"internal/sys/keyfile", "fsm", "snapshot", "cluster", "httpapi", "httpapi/wire", "client", "internal/ops/authority", "internal/sys/durable", "internal/ops/local"},
		"test/kit/sim":                 {"cluster/storage"},
		"test/kit/scenario":            {"internal/state/canaries", "fsm", "snapshot", "httpapi/wire", "internal/state/history", "internal/state/rollouts"},
		"test/kit/bubble":              {"client", "cluster", "cluster/storage", "cluster/transport", "httpapi/wire", "internal/lossy", "internal/server", "test", "test/kit/sim"},
		"test/kit/nodetest":            {"fsm", "snapshot", "cluster/storage", "cluster/transport"},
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

// groupsRule puts each entry of internal wholly below or wholly above cluster and httpapi.
func groupsRule() rule {
	below := []string{"sys", "text", "state", "cacheorigin", "calltrace", "certs", "compat", "trouble", "version"}
	above := []string{"ops", "sqlguard", "server", "lossy"}
	const main = 1
	height := func(dir string) (height int, known bool) {
		parts := strings.Split(dir+"/", "/")
		switch {
		case parts[0] == "internal" && slices.Contains(below, parts[1]):
			return main - 1, true
		case parts[0] == "internal":
			return main + 1, slices.Contains(above, parts[1])
		}
		return main, parts[0] == "cluster" || parts[0] == "httpapi" && parts[1] != "wire"
	}
	check := func(t tree) (found []string) {
		for _, f := range t.files {
			user, known := height(path.Dir(f.path))
			if !known && user != main {
				found = append(found, f.path+": put its package into a group of internal")
			}
			for _, imported := range f.imports {
				dir, ours := strings.CutPrefix(imported, module+"/")
				if used, ranked := height(dir); ours && known && ranked && !f.test() && used > user {
					found = append(found, fmt.Sprintf("%s: %s lies above it", f.path, dir))
				}
			}
		}
		return found
	}
	importing := func(dir string) string { return fmt.Sprintf("import _ %q", module+"/"+dir) }
	return rule{
		name: "groups", check: check,
		bad: map[string]string{
			"internal/misc/a.go":    "",
			"internal/sys/x/a.go":   importing("cluster/storage"),
			"internal/state/x/a.go": importing("internal/ops/load"),
			"httpapi/a.go":          importing("internal/ops/doctor"),
		},
		good: map[string]string{
			"internal/state/x/a.go": importing("httpapi/wire"),
			"internal/server/a.go":  importing("cluster"),
			"cluster/a.go":          importing("internal/sys/durable"),
		},
	}
}

// commandImports keeps the packages of the command line in layers. Those with commands import only
// the shared ones, and never each other.
func commandImports() rule {
	return layersRule("imports of commands", "cmd/fencekv/internal/", []string{"migrate", "term", "safefile", "proc", "cli", "masking", "sops", "help", "trees", "treefile", "treetypes", "treecheck", "runs", "plans", "follow", "templates", "rollout", "flagfile", "targets"})
}

// handlerImports does the same for httpapi, so that a handler for keys can't reach one for members.
func handlerImports() rule {
	return layersRule("imports of handlers", "httpapi/internal/", []string{"admit", "expiry", "login", "view", "problem", "call", "access", "metrics", "answer", "store", "unseen"})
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
			"fsm/a.go":                  `import _ "github.com/fencekv/fencekv/snapshot"`,
			"snapshot/a.go":             `import _ "github.com/fencekv/fencekv/cluster"`,
			"cluster/a.go":              `import _ "github.com/fencekv/fencekv/httpapi/wire"`,
			"cluster/storage/a.go":      `import _ "github.com/fencekv/fencekv/cluster/transport"`,
			"cluster/transport/a.go":    `import _ "github.com/fencekv/fencekv/cluster/storage"`,
			"httpapi/a.go":              `import _ "github.com/fencekv/fencekv/snapshot"`,
			"httpapi/wire/a.go":         `import _ "github.com/fencekv/fencekv/fsm"`,
			"client/a.go":               `import _ "github.com/fencekv/fencekv/fsm"`,
			"client/b.go":               `import _ "github.com/fencekv/fencekv/httpapi"`,
			"client/c.go":               `import _ "github.com/fencekv/fencekv/client/clienttest"`,
			"client/internal/ways/a.go": `import _ "github.com/fencekv/fencekv/client"`,
			"common/a.go":               ``,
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
		"httpapi/wire/":           {},
		"fsm/codec/":              {},
		"internal/certs/":         {},
		"internal/text/textfile/": {"golang.org/x/text/encoding/unicode", "golang.org/x/text/transform"},
		"client/":                 {"github.com/cenkalti/backoff/v5"},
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
		"github.com/hashicorp/raft": {"cluster", "cluster/storage", "cluster/transport", "cmd/fencekv/internal/migrate", "test/compat/freeze", "test/kit/nodetest", "test/kit/sim"}, // raft-wal and raft-boltdb as well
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
		good: map[string]string{exceptions: source, "cmd/fencekv/a_test.go": source, "internal/ops/survey/a.go": source},
	}
}
