//go:build unix

package compat

import (
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// build is a version of fencekv: a release, or the one under test.
type build struct{ source, binary string }

// names is a set of things that programs rely on. Each is a line of words, such as "flag put --wait".
// The first word is its kind.
type names map[string]bool

func (n names) add(words ...string) { n[strings.Join(words, " ")] = true }

// listers find all names of a build. The key says which kinds.
var listers = map[string]func(*testing.T, build) names{
	"command flag":                 listCommands,
	"variable exit field json":     listSourceNames,
	"setting":                      listSettings,
	"code":                         listCodes,
	"route parameter metric label": listServerNames,
	"python":                       listPython,
	"javascript":                   listJavaScript,
	"java":                         listJava,
	"alert":                        listAlerts,
}

func listAllNames(t *testing.T, b build) names {
	all := names{}
	for _, list := range listers {
		maps.Copy(all, list(t, b))
	}
	return all
}

// TestNames looks for every name that a release had. If this fails, somebody's script, dashboard or
// program breaks. Keep the old name beside the new one. It may be hidden from the help.
func TestNames(t *testing.T) {
	newest := map[string]Release{} // that had the name
	for _, r := range Releases() {
		text, err := os.ReadFile(r.namesFile())
		if err != nil {
			t.Fatalf("%v. For a new release, run make campaign NAME=freeze", err)
		}
		for name := range lines(string(text)) {
			newest[name] = r
		}
	}
	wanted := slices.Sorted(maps.Keys(newest))
	finders := maps.Clone(listers)
	finders["command flag"] = func(t *testing.T, b build) names { return findCommands(t, b, wanted) }
	for kinds, find := range finders {
		t.Run(kinds, func(t *testing.T) {
			now := find(t, build{Root(t), thisBuild()})
			for _, name := range wanted {
				kind, _, _ := strings.Cut(name, " ")
				if slices.Contains(strings.Fields(kinds), kind) && !now[name] && !excepted(newest[name], name) {
					t.Errorf("gone since %s: %s", newest[name].Version, name)
				}
			}
		})
	}
}

// excepted reports whether a difference from a release is in the list of exceptions.
func excepted(r Release, what string) bool {
	flat := strings.NewReplacer("/", "|") // so that a star matches slashes, too
	for _, e := range exceptions[r.Version] {
		for _, pattern := range e.patterns {
			if matches, _ := path.Match(flat.Replace(pattern), flat.Replace(what)); matches {
				return true
			}
		}
	}
	return false
}
