//go:build unix

package compat

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var plant = flag.Bool("plant", false, "plant incompatible builds, and run the gate on each")

// edit replaces a text that occurs once in a file.
type edit struct{ file, old, with string }

const javaSources = "clients/java/src/main/java/io/fencekv/"

// plantedBuilds are mistakes that a later build could make. Each must fail some tests of the gate,
// with output that matches the patterns. So a test that fails for another reason has found nothing.
var plantedBuilds = []struct {
	name  string
	edits []edit
	fails map[string][]string
}{
	{
		"raises the format of directories",
		[]edit{{"cluster/identity.go", "identityFormat  = 10", "identityFormat  = 11"}},
		map[string][]string{
			"TestFrozenData": {"n1 exited before it was ready", "format 10"},
			"TestUpgrade":    {"n1 exited before it was ready", "format 10"},
		},
	},
	{
		"changes a rule", // a token ends with its lease, so the write of a slow holder is lost
		[]edit{{"fsm/lock_lease.go", "next.Tokens[i].EndMs = d.s.clockMs + TokenLifeMs", "next.Tokens[i].EndMs = d.s.clockMs"}},
		map[string][]string{
			"TestStoredLog":  {`decision.Code was "written" and is "token_retired"`},
			"TestFrozenData": {"PUT /v1/kv/lapsed: the release answered 201"},
		},
	},
	{
		"adds a field to the snapshot", // in a new format, and still reads the old ones
		[]edit{
			{"snapshot/write.go", "byte(s.Level()))", "99)"},
			{"snapshot/records.go", "\te.Uint(h.AccessRevision)\n", "\te.Uint(h.AccessRevision)\n\te.Uint(h.Level)\n"},
			{"snapshot/read.go", "format > fsm.KnownLevel()", "format > 99"},
			{"snapshot/read.go", "h.Level = r.format\n", "if h.Level = r.format; r.format == 99 {\nh.Level = d.Uint()\n}\n"},
		},
		map[string][]string{
			"TestStoredLog":            {"differs in record 0"},
			"TestBackupsDuringUpgrade": {"newer format"},
			"TestUpgrade":              {"n3 exited before it was ready", "newer format"},
		},
	},
	{
		"changes the files of users",
		[]edit{
			{"cmd/fencekv/internal/plans/saved_sum.go", `o.addIf(f.InParts, "inParts", "true")`, `o.addIf(f.InParts, "parts", "true")`},
			{"cmd/fencekv/internal/follow/cache.go", `json:"prefix"`, `json:"prefixes"`},
			{"cmd/fencekv/internal/cli/context_file.go", `yaml:"production,omitempty"`, `yaml:"ask,omitempty"`},
		},
		map[string][]string{
			"TestKeptFiles":           {"parts.plan is damaged", "values of another prefix", "field production not found"},
			"TestPlansForLastRelease": {"parts.plan is damaged"},
		},
	},
	{
		"changes what 0.4.0 has stored",
		[]edit{
			{"client/publish/owner.go", "hex.EncodeToString(sum[:])", "hex.EncodeToString(sum[1:])"},
			{"cmd/fencekv/internal/cli/login.go", `yaml:"login-token-command,`, `yaml:"login-command,`},
			{"cmd/fencekv/internal/follow/cache.go", `json:"kind,`, `json:"type,`},
			{"internal/sqlguard/mysqlguard/script.go", "sum[:6]", "sum[1:7]"},
			{"internal/sqlguard/pgguard/sql/holders.sql", "WHERE resource = '/fencekv/cluster/'", "WHERE resource = '/fencekv/store/'"},
			{"snapshot/records.go", `if a.Kind = in.string(d); a.Kind == "" {`, `if in.string(d) == "" {`},
			{javaSources + "Request.java", "serialVersionUID = 1;", "serialVersionUID = 2;"},
		},
		map[string][]string{
			"TestFrozenData/0.4.0/backup": {`/v1/document/typed/: .zip was "10115" and is 10115`},
			"TestKeptFiles/0.4.0": {
				`the bucket after gc is "first second`, "field login-token-command not found", "the file from the cache is",
				`--mysql=.* want a failure with "wrong_cluster"`, `--postgres=.* want a failure with "wrong_cluster"`, "InvalidClassException",
			},
		},
	},
	{
		"changes what 0.5.0 has stored",
		[]edit{
			{"cluster/storage/cipher.go", "stored[size:], head)", "stored[size:], head[1:])"},
			{"cluster/storage/cipher.go", "sealed, head[:])", "sealed, head[1:])"},
			{"internal/text/document/configuration.go", "fencekv.job+json", "fencekv.run+json"},
			{"internal/state/rollouts/records/record.go", `json:"stages,`, `json:"steps,`},
		},
		map[string][]string{
			"TestKeptFiles/0.5.0/(encrypted|jobs|stages)": {"can't be decrypted", "jobs.json.jobs", `held back is "2`},
		},
	},
	{
		"breaks the programs of 0.4.0",
		[]edit{
			{javaSources + "LockOptions.java", "withHolder(String holder)", "withHolder(String holder, String... more)"}, // still compiles
			{javaSources + "Fencekv.java", "getStale(String key)", "getStale(String key) throws Exception"},              // still links
			{javaSources + "MysqlGuard.java", "formatHex(digest, 0, 6)", "formatHex(digest, 1, 7)"},
			{"clients/python/src/fencekv/postgres.py", "def register(lease:", "def register(held:"},
			{"deploy/prometheus/alerts.yaml", "alert: FencekvIssuerFailing", "alert: FencekvIssuerDown"},
			{"httpapi/routes_gen.go", `"/v1/document/"`, `"/v1/typed/"`},
		},
		map[string][]string{
			"TestNames/(java|python|alert)": {
				"java LockOptions.withHolder", "java Fencekv.getStale", "python postgres.register takes lease", "alert FencekvIssuerFailing",
			},
			"TestKeptFiles/0.4.0/mysqlguard": {"SQLException: the lock protects no table"},
			"TestUpgrade$/.*/before/java.*":  {"NoSuchMethodError.*withHolder", "at io.fencekv.Fencekv.load"},
		},
	},
	{
		"renames things",
		[]edit{
			{"client/clienttest/server.go", ") LoseAnswers(", ") DropAnswers("},
			{"clients/javascript/fencekv.d.ts", "  fenced(key", "  isFenced(key"},
			{"clients/python/src/fencekv/_lease.py", "def touch(", "def enforce("},
			{"cluster/internal/measure/metrics.go", `"fencekv_elections_total"`, `"fencekv_votes_total"`},
			{"cmd/fencekv/internal/cli/app.go", `"FENCEKV_LOCK"`, `"FENCEKV_RESOURCE"`},
			{"cmd/fencekv/internal/proc/exitcodes.go", "= 124", "= 119"},
			{"cmd/fencekv/root.go", `"curl", false`, `"as-curl", false`},
			{"cmd/fencekv/root.go", " keys.HistoryCommand(a),", ""},
			{"httpapi/wire/codes_gen.go", `"stale_owner"`, `"stale_token"`},
			{"httpapi/wire/lock.go", `json:"continuity,omitempty"`, `json:"unbroken,omitempty"`},
			{"httpapi/routes_gen.go", `"/v1/fenced/"`, `"/v1/guarded/"`},
		},
		map[string][]string{
			"TestNames": {
				"javascript Client.fenced", "python Lease.touch", "metric fencekv_elections_total", "exit 124", "variable FENCEKV_LOCK",
				"flag --curl", "command history", "code stale_owner", "field Granted.continuity", "route GET /v1/fenced/",
			},
			"TestGoAPI": {`since 0.2.0: .*LoseAnswers: removed`},
			"TestExamples/0.2.0/client/example_test.go": {"LoseAnswers undefined"},
		},
	},
	{
		"breaks what 0.3.0 broke", // each edit shows in a step of its own
		[]edit{
			{"cmd/fencekv/internal/plans/changes_earlier.go", `if w.Dir == "" {`, "if true {"},
			{"internal/text/textfile/decode.go", "err != nil || exact || !utf8.Valid(text)", "err != nil"},
			{"cmd/fencekv/internal/templates/null.go", `case w.read != "":`, "case false:"},
			{"cmd/fencekv/internal/templates/keys.go", `"keyJSON"`, `"keyAsJSON"`},
			{"cmd/fencekv/internal/consumers/exec_environment.go", "x.keepInherited(inherited, set)", ""},
			{
				"cmd/fencekv/internal/consumers/exec_names.go", "\t\taddSecondNames(set, keys, prefix)",
				`if addSecondNames(set, keys, prefix); len(exact) < len(keys) && !exact[""] { return nil, fmt.Errorf("two keys have one name") }`,
			},
			{"client/tree/env.go", "case strings.ContainsRune(s, 0):", "case strings.ContainsRune(s, 0), envReference.MatchString(s):"},
			{"fsm/lock_acquire.go", "if op.Replace && b.s.level >= Level3 {", "if false {"},
			{"httpapi/internal/locks/terraform.go", "if t.isFromTool() {", "if true {"},
			{"httpapi/internal/admin/oldbackup.go", "return nil, errOldCommand", "return to, nil"},
			{"cmd/fencekv/internal/access/access.go", "expiries = a.Flags.Output", "expiries = true || a.Flags.Output"},
			{"cmd/fencekv/internal/keys/get.go", "!compat.VersionNames.On()", "compat.VersionNames != nil"},
		},
		map[string][]string{
			"behavior.TestCorpus/^(directory_again|render|exec|export|reports|terraform|backup|access|history)": {
				`\+ key app/crlf v2`, `\+ key app/DB.BAK is gone`,
				`- file latin.conf`, `\+ file crlf.conf .*"name=web\\nend`, `listed but does not occur:\s+@ render: .* --keep-newline`,
				`listed but does not occur:\s+@ render: .*\s+\+ out a warning names the key`, `listed but does not occur:\s+@ render: .* typed.tmpl`,
				`\+ out stored stored`, `- out nested flat`,
				`- out http://\$\{host\}/`,
				`- out locked`, `\+ file limited.conf .*"one`,
				`\+ json .ID="1f3a\\nThe lock is held`,
				`@ backup: .*\s+\+ exit 124`,
				`\+ out CREDENTIAL`,
				`with FENCEKV_COMPAT=0.2, .*\s+@ history: fencekv get actions/checkout@v1\s+- exit 3`,
			},
		},
	},
}

// TestPlantedBuilds shows that each check of the gate can fail.
func TestPlantedBuilds(t *testing.T) {
	if !*plant {
		t.Skip("only make campaign NAME=planted-builds runs it")
	}
	for _, r := range Releases() {
		r.Binary(t) // into the cache, because the copies below have no history
	}
	for _, planted := range plantedBuilds {
		t.Run(planted.name, func(t *testing.T) {
			source, built := t.TempDir(), t.TempDir()
			run(t, Root(t), "sh", "-c", `git ls-files -z --cached --others --exclude-standard | xargs -0 cp --parents -t "$0"`, source)
			for _, e := range planted.edits {
				e.apply(t, source)
			}
			run(t, source, "go", "build", "-trimpath", "-o", built, "./cmd/fencekv")
			for test, patterns := range planted.fails {
				t.Run(test, func(t *testing.T) {
					pkg := filepath.Join(source, "test/compat")
					if name, found := strings.CutPrefix(test, "behavior."); found {
						pkg, test = filepath.Join(pkg, "behavior"), name
					}
					tests := filepath.Join(built, filepath.Base(pkg)+".test")
					run(t, pkg, "go", "test", "-trimpath", "-vet=off", "-c", "-o", tests)
					gate := exec.Command(tests, "-releases", "-test.run=^"+test+"$")
					gate.Dir, gate.Env = pkg, append(os.Environ(), "FENCEKV_BINARY="+filepath.Join(built, "fencekv"))
					output, err := gate.CombinedOutput()
					if err == nil {
						t.Fatal("the test passes")
					}
					for _, pattern := range patterns {
						found := regexp.MustCompile(".*" + pattern + ".*").Find(output)
						if found == nil {
							t.Fatalf("the test fails, but without %q:\n%s", pattern, output)
						}
						t.Logf("%.200s", strings.TrimSpace(string(found)))
					}
				})
			}
		})
	}
}

// TestPlantedEditsFit notices in a quick run that a change to the source has outdated a planted build.
func TestPlantedEditsFit(t *testing.T) {
	root := Root(t)
	for _, planted := range plantedBuilds {
		for _, e := range planted.edits {
			t.Run(e.file, func(t *testing.T) { e.result(t, root) })
		}
	}
}

func (e edit) apply(t *testing.T, source string) {
	check(t, os.WriteFile(filepath.Join(source, e.file), e.result(t, source), 0o600))
}

// result returns the edited file.
func (e edit) result(t *testing.T, source string) []byte {
	text, err := os.ReadFile(filepath.Join(source, e.file))
	check(t, err)
	if count := strings.Count(string(text), e.old); count != 1 {
		t.Fatalf("%s has %q %d times: adapt the edit", e.file, e.old, count)
	}
	return []byte(strings.Replace(string(text), e.old, e.with, 1))
}
