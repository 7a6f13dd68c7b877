//go:build unix

package compat

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/internal/version"
)

// intendedBreak is a change that stops a program of the last release from working.
type intendedBreak struct {
	changelog string   // words from its entry in the changelog
	names     []string // what TestNames finds. A star stands for any text
	edits     []edit   // the upgrade step, as it applies to the pages and tests of the release
	files     []string // of the release, which test only what is gone
	tests     []string // the same for single tests in Go
}

// breaks is the one list of intended breaks. Each release begins with an empty one.
var breaks = []intendedBreak{
	{
		changelog: "Used an older Go, Java, Python or Node.js",
		edits: []edit{
			{"test/clients/javascript/main.js", `Reflect.deleteProperty(globalThis, "crypto");`, ""},
			{"test/kit/jvm/jvm.go", `"--release", "17"`, `"--release", "25"`},
		},
	},
	{
		changelog: "`adopt` in an acquire, `POST /v1/purge`",
		names:     []string{"route POST /v1/purge", "parameter POST /v1/purge *", "field Purged.*", "json remaining", "field Acquire.adopt", "json adopt"},
	},
	{
		changelog: "Used `fencekv_decisions_total`",
		names:     []string{"metric fencekv_decisions_total*", "label fencekv_decisions_total *"},
	},
	{
		changelog: "Read `oldest` of the decisions, `issuer` of a lock, `logStore`, `externalTokens` or `olderNodes`",
		names: []string{
			"field Decisions.oldest", "field Lock*.issuer", "field Status.logStore", "field Settings.externalTokens", "field Rollout.olderNodes",
			"field Changed.key", "field Changed.version", "field Changed.created",
			"json oldest", "json logStore", "json externalTokens", "json olderNodes", "go ./httpapi/wire.Rollout.OlderNodes: removed",
		},
		edits: []edit{{"docs/ten-minutes/curl.md", `,"oldest":1}`, "}"}},
	},
	{
		changelog: "Used a deprecated Go name, `wire.Rollout.OlderNodes`, `tree.LoadExact` or `tree.WriteTyped`",
		names: slices.Concat(
			removedFrom("client", "(?Client).Request", "Call.Identified", "Call.Once", "Call.Open", "ExternallyFencedError",
				"LockOptions.Adopt", "Op.As", "Retry", "*Error.Count", "*Error.Fingerprint", "*Error.Remaining"),
			removedFrom("client/fencesql", "Table"),
			removedFrom("client/publish", "ErrCollected"),
			removedFrom("client/tree", "LoadExact", "Tree.KeepTypes", "WriteTyped"),
			removedFrom("httpapi/wire", "Acquire.Adopt", "Changed.Created", "Changed.Key", "Changed.Version", "CodeExternallyFenced",
				"Decisions.Oldest", "HeaderForwarded", "Lock*.Issuer", "PointsPrefix", "Purged", "RoutePurge", "Settings.ExternalTokens",
				"Status.LogStore", "Enforcement.RequestID", "Lock*.RequestID", "Waiter.RequestID",
				"Decision.Count", "Facts.Count", "Problem.Count", "*.Fingerprint", "*.Remaining"),
		),
		edits: []edit{
			{"client/tree/parse_test.go", "tree.LoadExact(", "tree.Reader{Files: tree.ExactValues}.Load("},
			{"client/tree/write_test.go", "tree.WriteTyped(", "tree.Write("}, // so that the file compiles
		},
		files: []string{"client/deprecated_test.go", "client/test/deprecated_test.go"},
		tests: []string{"TestWriteTyped"},
	},
	{
		changelog: "Set `FENCEKV_COMPAT` to 0.2, 0.3, 0.4 or 0.5",
		edits: []edit{
			{"client/test/history_test.go", `"github.com/fencekv/fencekv/internal/compat"`, ""},
			{"client/test/history_test.go", `t.Setenv(compat.Variable, "0.3")`, ""},
			{"clients/java/src/test/java/io/fencekv/Programs.java", ".filter(Compat::hasAtomicBatches)", ""},
		},
		files: []string{"client/tree/compat_test.go"},
	},
	{
		changelog: "Used nodes, commands or clients of 0.10.0 or earlier",
		edits:     []edit{{"client/login_test.go", `wire.CodeRouteNotFound, false, "too old"}`, `wire.CodeRouteNotFound, false, ""}`}},
		tests:     []string{"TestConfigAtNodeWhoseLinksLackIt", "TestIncludeLeasedOnOlderNode"},
	},
	{
		changelog: "in UTF-32, or in UTF-16 without a byte order mark",
		edits: []edit{
			{"clients/python/tests/test_access.py", `, "utf-32-le", "utf-32-be":`, ":"},
			{"clients/python/tests/test_access.py", `for text in f"{secret}\r\n", `, `for text in f"\ufeff{secret}\r\n", `},
			{"clients/java/src/test/java/io/fencekv/SettingsTest.java", `, "UTF-32LE", "UTF-32BE"`, ""},
			{"clients/java/src/test/java/io/fencekv/SettingsTest.java", `List.of("", Character.toString(0xfeff))`, "List.of(Character.toString(0xfeff))"},
		},
	},
	{
		changelog: "Wrote with `--fence-token ''`",
		edits: []edit{{
			"test/system/testdata/guides/lock.sh",
			`fencekv put other x $(span "--fence-token ''")`, "env -u FENCEKV_FENCE_TOKEN fencekv put other x",
		}},
	},
	{
		changelog: "Gave `put` or `publish` an empty file or empty standard input",
		edits:     []edit{{"test/system/company_test.go", "webhook/key -   # fails", "webhook/key - --allow-empty   # fails"}},
	},
	{
		changelog: "Go's `Collect` with a `Grace` of 0",
		edits: []edit{
			{"client/publish/test/drill_test.go", "CollectOptions{}", "CollectOptions{Grace: publish.NoGrace}"},
			{"client/publish/test/stall_test.go", "CollectOptions{}", "CollectOptions{Grace: publish.NoGrace}"},
			{"client/publish/test/publish_test.go", "CollectOptions{}", "CollectOptions{Grace: publish.NoGrace}"},
			{"client/publish/test/publish_test.go", "CollectOptions{Dry:", "CollectOptions{Grace: publish.NoGrace, Dry:"},
			{"client/publish/test/references_test.go", "CollectOptions{}", "CollectOptions{Grace: publish.NoGrace}"},
			{"client/publish/test/references_test.go", "CollectOptions{Adopt:", "CollectOptions{Grace: publish.NoGrace, Adopt:"},
			{"client/publish/test/random_test.go", "Grace: s.grace}", "Grace: s.grace + publish.NoGrace}"}, // that is -1 ns
		},
	},
	{
		changelog: "Ran a node on loopback without access control",
		edits:     []edit{{"test/system/metrics_test.go", `"--allow-hosts", "kv.example",`, `"--allow-hosts", "kv.example", "--insecure-allow-plaintext",`}},
	},
	{
		changelog: "Ran Terraform's `force-unlock`",
		edits:     []edit{{"test/system/terraform_test.go", `{"UNLOCK", "", forceUnlock, 200`, `{"UNLOCK", "?require-id=false", forceUnlock, 200`}},
	},
	{
		changelog: "Repeated `issuer set` without `--keys` or `--ca`",
		edits:     []edit{{"test/system/login_test.go", "--audience fencekv --ca bundle 2>", "--audience fencekv --keys none --ca bundle 2>"}},
	},
	{
		changelog: "Where `apply` only writes, a note says why",
		edits: []edit{
			{"docs/configure/files.md", "3 changes applied", "…\n3 changes applied"},
			{"docs/migrate/consul.md", "1 change applied", "…\n1 change applied"},
		},
	},
	{
		changelog: "Ran `apply --rollout` without `--stages`, `--bake` or `--repeat-trial`",
		edits: []edit{
			{"test/system/drain_test.go", `--yes --rollout")`, `--yes --rollout --stages= --bake 0s --repeat-trial=false")`},
			{"test/system/testdata/shop.sh", "--rollout --bake 1h", "--rollout --stages= --repeat-trial=false --bake 1h"},
			{"examples/company/pipeline.sh", "staging --yes --rollout", "staging --yes --rollout --stages="},
		},
	},
	{
		changelog: "Killed `apply` to stop its rollout",
		edits: []edit{
			{"test/system/testdata/shop.sh", "--bake 1h", "--bake 1h --unattended=false"},
			{"test/system/howto_test.go", "--bake 1h --reason paused", "--bake 1h --unattended=false --reason paused"},
		},
	},
	{
		changelog: "Ran `apply` or `diff` over a hotfix without a target",
		edits: []edit{
			{"test/system/company_test.go", "$ export BAKE=0s; ", "$ echo 'db: {user: web, pool: 4}' >config/web.yaml; export BAKE=0s; "},
			{"test/system/company_test.go", "host='db.prod.example', pool=8)\ntimeout=20", "host='db.prod.example', pool=4)\ntimeout=20"},
			{"test/system/people_test.go", "inGit, 0, `have changed:\\n  host: by \\S+, \\S+\\n`+hotfixes)", "inGit, 1, byKim)"},
		},
	},
	{
		changelog: "Pruned two or more keys with a file that has none of the stored ones",
		edits: []edit{
			{"test/system/migrate_test.go", "apply - app/ --prune --yes >", "apply - app/ --prune --yes --accept-file - >"},
			{"test/system/migrate_test.go", "--in-parts --prune --yes", "--in-parts --prune --yes --accept-file big.json"},
		},
	},
	{
		changelog: "Ran `export` without `--typed`",
		edits:     []edit{{"test/system/configuration_test.go", `"export", "app/web/")`, `"export", "app/web/", "--typed=false")`}},
	},
	{
		changelog: "Set `StrictCache` or `Convert` in Go's `ConfigOptions`",
		names:     removedFrom("client", "ConfigOptions*.Convert", "ConfigOptions*.StrictCache"),
		edits: []edit{
			{"test/clients/config_programs_test.go", ` StrictCache: os.Getenv("STRICT") != "",`, ""},
			{"client/test/convert_test.go", " Convert: convert,", ""},
			{"client/test/convert_test.go", " Convert: true,", ""},
			{"client/test/liveconfig_test.go", "\t\tsetMode(t, c, \"42\")\n\t\tcheckMode(t, config.Load(), \"swordfish\", \"cannot unmarshal number\")\n", ""},
		},
	},
	{
		changelog: "Compared Go's `wire.FollowedTree` or `wire.StageProgress` with `==`",
		names:     []string{"go ./httpapi/wire.FollowedTree: old is comparable*", "go ./httpapi/wire.StageProgress: old is comparable*"},
	},
	{
		changelog: "Had a duration such as `30` for a `time.Duration` in Go",
		tests:     []string{"TestConvert", "TestTreeConvert"},
	},
	{
		changelog: "Let a health check in Python or JavaScript return a response",
		edits: []edit{
			{"clients/python/tests/test_health_effects.py", "def test_result_that_cannot_fail_warns_once", "def result_that_cannot_fail_warns_once"},
			{"test/clients/javascript/healthprograms.js", "    [() => new EventEmitter(), 60_000, /^fencekv: health has returned work .*$/],\n", ""},
			{"test/clients/javascript/healthprograms.js", "    [() => () => false, 60_000, /^fencekv: health has returned work .*$/],\n", ""},
			{"test/clients/javascript/healthprograms.js", "    [function* () { yield false; }, 60_000, /^fencekv: health has returned work .*$/],\n", ""},
		},
	},
	{
		changelog: "Passed anything but an object as the options of a JavaScript call",
		edits: []edit{
			{"test/clients/javascript/conditions.js", `[0, false, ""]`, `[false, ""]`},
			{"test/clients/javascript/conditions.js", "{ token }, 7)", "{ token })"},
			{"test/clients/javascript/conditions.js", `only gives one warning"() {`, `only gives one warning"() { return;`},
		},
	},
	{
		changelog: "Passed an option that a call of Go or Java dropped",
		edits:     []edit{{"client/test/conditions_test.go", "client.If(client.Condition{}), client.AsRollback())", "client.If(client.Condition{}))"}},
	},
}

// removedFrom returns the patterns for names that a Go package has lost.
func removedFrom(pkg string, names ...string) (patterns []string) {
	for _, name := range names {
		patterns = append(patterns, "go ./"+pkg+"."+name+": removed")
	}
	return patterns
}

// privateEdits adapt the release's tests where they know more than a program may: internals of a
// client, or the words of a message. They must change nothing that the manual promises.
var privateEdits = []edit{
	// Python's libraries come from a pin, whose setuptools builds wheels by itself.
	{"test/clients/python_test.go", "setuptools, pip, wheel", "setuptools, pip"},
	{"test/system/env_test.go", "/usr/bin/python3", "python3"},
	// The folder of the JavaScript client also has the Go package that embeds it.
	{"console/console.go", "javascript.Source", "javascript.Source()"},
	{"test/clients/contract/clients_test.go", "javascript.Source", "javascript.Source()"},
	{"test/clients/javascript_test.go", "javascript.Source", "javascript.Source()"},
	// The Go client's tests run in this build's tree, in which their helpers have moved.
	{"client/main_test.go", "internal/ops/local", "internal/local"},
	{"client/site_test.go", "internal/ops/authority", "cmd/fencekv/authority"},
	{"client/tls_test.go", "internal/ops/authority", "cmd/fencekv/authority"},
	{"client/test/lategrant_test.go", "internal/server", "httpapi/server"},
	{"client/test/listforms_test.go", "internal/server", "httpapi/server"},
	// Programs must accept the fields and values that a release adds. Its own tests don't.
	{"test/kit/apicheck/check.go", "if Exempt(r.Method) {", "if true {"},
	{"test/kit/harness/client.go", "d.DisallowUnknownFields()", ""},
	{"client/tree/parse_test.go", "f.env:2: B has a zero byte", "f.env:2: has a zero byte"},
	{"test/system/howto_test.go", "stage 1 of 3: one instance of each service\n1 of 1 admitted consumer healthy, 1 held back, baking for 1s\nwith", "…\nwith"},
	{"test/system/company_test.go", "stage 1 of … (each)", "stage 1 of …"},
	{"clients/python/tests/test_health_effects.py", "def test_forks_after_a_check_warn_once", "def forks_after_a_check_warn_once"},
}

// If this fails, users upgrade without learning that their programs will break.
func TestBreaksAreInChangelog(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(Root(t), "CHANGELOG.md"))
	check(t, err)
	_, section, found := strings.Cut(string(text), "\n## "+version.Number+" ")
	if !found {
		t.Fatalf("the changelog has no section for %s", version.Number)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	section = strings.Join(strings.Fields(section), " ")
	for _, b := range breaks {
		if b.changelog == "" || !strings.Contains(section, b.changelog) {
			t.Errorf("the changelog of %s lacks %q", version.Number, b.changelog)
		}
	}
}

// clientSources are the folders in which the release's tests find the clients for other languages.
var clientSources = []string{"clients/python/src", "clients/javascript", "clients/java/src/main"}

// upgradedRelease returns a copy of the last release's source in which a user has taken the upgrade steps.
func upgradedRelease(t *testing.T) string {
	source := t.TempDir()
	check(t, os.CopyFS(source, os.DirFS(Last().Source(t))))
	for _, dir := range clientSources {
		check(t, os.RemoveAll(filepath.Join(source, dir)))
		check(t, os.CopyFS(filepath.Join(source, dir), os.DirFS(filepath.Join(Root(t), dir))))
	}
	edits := slices.Clone(privateEdits)
	for _, b := range breaks {
		edits = append(edits, b.edits...)
		for _, file := range b.files {
			check(t, os.Remove(filepath.Join(source, file)))
		}
	}
	for _, e := range edits {
		e.applyEverywhere(t, source)
	}
	return source
}
