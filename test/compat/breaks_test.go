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
		changelog: "If you compare Go's `wire.SuspectChange` with `==`",
		names:     []string{"go ./httpapi/wire.SuspectChange: old is comparable, new is not"},
	},
	{
		changelog: "The stored record of a rollout has lost `allowsStops` and `passed`",
		names:     []string{"json allowsStops", "json passed"},
	},
}

// privateEdits adapt the release's tests where they know more than a program may: internals of a
// client, or the words of a message. They must change nothing that the manual promises.
var privateEdits = []edit{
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
