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
			{"cmd/fencekv/mysqlguard/script.go", "sum[:6]", "sum[1:7]"},
			{"cmd/fencekv/pgguard/sql/holders.sql", "WHERE resource = '/fencekv/cluster/'", "WHERE resource = '/fencekv/store/'"},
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
			{"configuration/rollouts/records/record.go", `json:"stages,`, `json:"steps,`},
		},
		map[string][]string{
			"TestKeptFiles/0.5.0/(encrypted|jobs|stages)": {"can't be decrypted", "jobs.json.jobs", `held back is "2`},
		},
	},
	{
		"changes what 0.13.0 has stored",
		[]edit{
			{"configuration/canaries/record.go", `json:"failed,`, `json:"broken,`},
			{"internal/state/jobs/record.go", `json:"commit,`, `json:"sha,`},
		},
		map[string][]string{"TestKeptFiles/0.13.0/(canaries|commits)": {`for 2 consumers to have "100 debug closed"`, `"deploy/".* want a failure`}},
	},
	{
		"breaks programs for Java and Python",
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
			"TestUpgrade$/before/java.*":     {"NoSuchMethodError.*withHolder", "at io.fencekv.Fencekv.load"},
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
				"go .*LoseAnswers: removed",
			},
			"TestExamples/client/example_test.go": {"LoseAnswers undefined"},
		},
	},
	{
		"changes a result that the manual shows",
		[]edit{{"httpapi/wire/codes_gen.go", `"stale_owner"`, `"stale_token"`}},
		map[string][]string{"TestReleasedTests/manual": {"FAIL: TestTenMinutes"}},
	},
	{
		"keeps a break from users",
		[]edit{{"test/compat/breaks_test.go", "var breaks = []intendedBreak{", `var breaks = []intendedBreak{{changelog: "a planted break"},`}},
		map[string][]string{"TestBreaksAreInChangelog": {`lacks "a planted break"`}},
	},
}

// TestPlantedBuilds shows that each check of the gate can fail.
func TestPlantedBuilds(t *testing.T) {
	if !*plant {
		t.Skip("only make campaign NAME=planted-builds runs it")
	}
	for _, r := range Releases() {
		r.Source(t) // into the cache, because the copies below have no history
	}
	for _, planted := range plantedBuilds {
		t.Run(planted.name, func(t *testing.T) {
			source, built := copyOfThisBuild(t), t.TempDir()
			for _, e := range planted.edits {
				e.apply(t, source)
			}
			run(t, source, "go", "build", "-trimpath", "-o", built, "./cmd/fencekv")
			for test, patterns := range planted.fails {
				t.Run(test, func(t *testing.T) {
					pkg := filepath.Join(source, "test/compat")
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
