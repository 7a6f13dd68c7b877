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
		changelog: "Read `onlyStops`",
		names:     []string{"field *.onlyStops", "json onlyStops", "go ./httpapi/wire.Trials.OnlyStops: removed"},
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
		changelog: "Still had `FENCEKV_COMPAT` set",
		names:     []string{"variable FENCEKV_COMPAT"},
	},
}

// privateEdits adapt the release's tests where they know more than a program may: internals of a
// client, or the words of a message. They must change nothing that the manual promises.
var privateEdits = []edit{
	// Python needs no such import any more. If this helper differed from today's, all tests would run twice.
	{"clients/python/tests/clocks.py", "from __future__ import annotations\n\n", ""},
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
