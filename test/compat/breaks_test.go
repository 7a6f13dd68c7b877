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

const (
	fleetTest   = "test/system/fleet_test.go"
	retryTest   = "client/test/liveconfig_retry_test.go"
	serviceTest = "test/system/service_test.go"
	javaTests   = "clients/java/src/test/java/io/fencekv/"

	// urgentBadWrite has the words of today's script, so that this slow guide doesn't run twice.
	urgentBadWrite = `# Both commands are one service, so only an urgent write reaches both. put --now would wait for
# a minute after their refusals.
curl -sSf -X PUT -H 'Change-Now: true' "$FENCEKV_ADDR/v1/kv/app/web/limits/rps" -d "it's broken"`
)

// breaks is the one list of intended breaks. Each release begins with an empty one.
var breaks = []intendedBreak{
	{
		changelog: "Counted on one connection for each Go consumer",
		edits: []edit{
			{"client/report_busy_test.go", `(time.Minute, "n1", 1)`, `(2*time.Minute, "n1", 2)`},
			{"client/report_busy_test.go", `(time.Minute, "n2", 2)`, `(2*time.Minute, "n2", 3)`},
		},
	},
	{
		changelog: "Read `onlyStops`",
		names:     []string{"field *.onlyStops", "json onlyStops", "go ./httpapi/wire.Trials.OnlyStops: removed"},
	},
	{
		changelog: "Read `waitsForPlace`",
		names:     []string{"field *.waitsForPlace", "json waitsForPlace", "go ./httpapi/wire.Rollout.WaitsForPlace: removed"},
	},
	{
		changelog: "Counted on a running rollout to refuse a write of a single key",
		edits: []edit{{
			"docs/how-to/bad-change.md",
			"$ fencekv put shop/timeout 10s   # fails\n…for a rollout of \"shop/\" by ci (\"faster\"), which is baking…\n", "",
		}},
	},
	{
		changelog: "Read the text that `rollout status` or `apply` prints",
		edits: []edit{
			{"docs/how-to/bad-change.md", "suspect      revision … of shop/ by dev, … quick fix", "cause        shop/timeout, written … ago by dev: quick fix"},
			{"docs/configure/files.md", "because no instance reports", "because no consumer reports"},
			{"examples/migrate/consul.md", "because no instance reports", "because no consumer reports"},
			{"test/system/company_test.go", ": one instance of each service", ": one consumer of each service"},
			{"test/system/company_test.go", "admitted consumers healthy, 3 held back", "consumers in this stage healthy, 3 in later stages"},
			{"test/system/howto_test.go", ": one instance of each service", ": one consumer of each service"},
			{"test/system/howto_test.go", "admitted consumer healthy, 1 held back", "consumer in this stage healthy, 1 in later stages"},
			{"test/system/releases_page_test.go", ": one instance of each service", ": one consumer of each service"},
		},
	},
	{
		changelog: "Read `skipsIdleBakes`",
		names:     []string{"json skipsIdleBakes"},
	},
	{
		changelog: "Passed one `--run` number from several commits",
		edits:     []edit{{"test/system/trailers_test.go", `pipeline := "("`, `pipeline := "RUN_NUMBER=$(git reflog | wc -l)\n("`}},
	},
	{
		changelog: "Your listener counted on getting no call after its own failure",
		edits: []edit{
			{"client/test/liveconfig_test.go", "\t\t\tconfig.Load().Close()\n", "if s.Mode == \"last\" { config.Load().Close() }\n"},
			{"clients/python/tests/test_config.py", "SystemExit(1)\n            config.close()", "SystemExit(1)\n            if value[\"n\"] == 3: config.close()"},
			{"test/clients/javascript/config.js", `if (n === 2) throw new RangeError("no");`, `if (n === 2) throw new RangeError("no"); if (n === 1) return;`},
		},
	},
	{
		changelog: "Files were refused although their usual readers agree on them",
		edits: []edit{
			{"client/tree/parse_test.go", `{"a=1,\\\n", "f.properties:1: is cut off"},`, ""},
			{"client/tree/tree_test.go", `\n0x10]`, `\n010]`},
			{"client/tree/tree_test.go", `C:\\path`, `C:\\bin`},
		},
	},
	{
		changelog: "Compared Go's `wire.Canary` with `==`",
		names:     []string{"go ./httpapi/wire.Canary: old is comparable, new is not"},
	},
	{
		changelog: "Wrote a key that consumers without a health check follow",
		edits: []edit{
			{"docs/how-to/bad-change.md", "0 of 2 consumers healthy, …", "0 of 2 consumers healthy with the new values, …"},
			{"docs/how-to/bad-change.md", "invalid value …\n", "invalid value …\n…\n"},
			// The release's client can't skip the canary, so only one replica sees a bad value.
			{fleetTest, `variable", *replicas)`, `variable", 1)`},
			{fleetTest, "\"fleet/\"`, *replicas)", "\"fleet/\"`, 1)"},
			{fleetTest, `f.awaitLogged("new values wait for their turn", *replicas-1)`, ""},
			// Only the canary's check is held. Another replica doesn't get the write that would end its earlier one.
			{serviceTest, "\tgoodSince time.Time", "heldAfter string; goodSince time.Time"},
			{serviceTest, "f.held = held", "f.held, f.heldAfter = held, f.good"},
			{serviceTest, "&& !f.held &&", "&& !(f.held && configuration != f.heldAfter) &&"},
			{"test/system/testdata/guides/exec-render.sh", `fencekv put app/web/limits/rps "it's broken"`, urgentBadWrite},
			{"test/system/testdata/guides/exec-render.sh", "'test failed'\n", "'test failed'\nawait 'cat exec.log' 'does not work'\n"},
			{javaTests + "ShortageTest.java", "::failFor2);\n    other.put(key + 2, \"2\"", "::failFor2);\n    other.put(key + 2, \"2\", WriteOption.now()"},
			{"client/test/convert_test.go", "time.Sleep(time.Second)\n\t\t}\n\t\tvar changes", "time.Sleep(2 * time.Second) // the cache gets a value only after the canary's second\n\t\t}\n\t\tvar changes"},
			// The clock of these two stands still, so a canary's second would never pass.
			{javaTests + "TrafficTest.java", `awaitReport(other.put(key, "2")`, `awaitReport(other.put(key, "2", WriteOption.now())`},
			{"test/clients/javascript/counted.js", `second = await direct.put("app/n", "2")`, `second = await direct.put("app/n", "2", { now: true })`},
		},
	},
	{
		changelog: "Wrote again while a canary was failing",
		edits:     []edit{{fleetTest, "for try := range 2 {", "for try := range 1 {"}, {fleetTest, "starts + 4", "starts + 2"}},
	},
	{
		changelog: "Wrote a key, and then called Java's `refresh`",
		edits: []edit{
			{javaTests + "ConfigTest.java", `other.put(key, "" + k)`, `other.put(key, "" + k, WriteOption.now())`},
			{javaTests + "ConfigTest.java", `other.put(key, "20")`, `other.put(key, "20", WriteOption.now())`},
			{javaTests + "ConfigTest.java", "checked.get());\n    other.put(key, \"2\"", "checked.get());\n    other.put(key, \"2\", WriteOption.now()"},
			{javaTests + "RefreshTest.java", `"" + next)`, `"" + next, WriteOption.now())`},
			{javaTests + "RefreshTest.java", `"3")`, `"3", WriteOption.now())`},
			{javaTests + "RefreshTest.java", `"4")`, `"4", WriteOption.now())`},
			{"clients/python/tests/test_config.py", "\"2\")\n                        print(", "\"2\", now=True)\n                        print("},
		},
	},
	{
		changelog: "Wrote again while a canary was still trying or retrying a value",
		edits: []edit{
			// A service has no canary before its first healthy report.
			{retryTest, "setMode(t, c, \"bad\")\n\t\tbad :=", "time.Sleep(time.Second); setMode(t, c, \"bad\"); bad :="},
			{javaTests + "ConfigTest.java", "    config.subscribe(seen::add);\n    config.subscribe(k -> {\n      if (Objects", `awaitConsumer("healthy", ""); config.subscribe(seen::add); config.subscribe(k -> { if (Objects`},
			{retryTest, "if got := checkState(t, c, wire.ConsumerRefused).Failed", "if got := checkState(t, c, wire.ConsumerTrying).Failed"},
			{retryTest, `setMode(t, c, "corrected")`, `time.Sleep(25 * time.Second); setMode(t, c, "corrected"); time.Sleep(time.Second)`},
		},
	},
	{
		changelog: "Expected a response or a report to have exactly the revision of your write",
		edits: []edit{{
			"clients/python/tests/test_traffic.py",
			`revision in [e.json()["running"] for`, `True in [e.json()["running"] >= revision for`,
		}},
	},
	{
		changelog: "Still had `FENCEKV_COMPAT` set",
		names:     []string{"variable FENCEKV_COMPAT"},
	},
}

// privateEdits adapt the release's tests where they know more than a program may: internals of a
// client, or the words of a message. They must change nothing that the manual promises.
var privateEdits = []edit{
	// Python needs no such import any more. If this helper differed from today's, all tests would run twice.
	{"clients/python/tests/clocks.py", "from __future__ import annotations\n\n", ""},
	// The release also prints this line, but only on a slow machine.
	{"test/system/pages_test.go", `\(\S+\)|opening`, `\(\S+\)( on .+)?|opening`},
	// Programs must accept the fields and values that a release adds. Its own tests don't.
	{"test/kit/apicheck/check.go", "if Exempt(r.Method) {", "if true {"},
	{"test/kit/harness/client.go", "d.DisallowUnknownFields()", ""},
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
