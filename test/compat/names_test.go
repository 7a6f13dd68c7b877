//go:build unix

package compat

import (
	"maps"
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

// comparison returns the names of the release that this build lacks, or has changed.
type comparison func(t *testing.T, released, today build) []string

// comparisons has the kinds of names as its keys.
var comparisons = map[string]comparison{
	"command flag":                 missing(listCommands),
	"variable exit field json":     missing(listSourceNames),
	"setting":                      missing(listSettings),
	"code":                         missing(listCodes),
	"route parameter metric label": missing(listServerNames),
	"python":                       missing(listPython),
	"javascript":                   missing(listJavaScript),
	"java":                         missing(listJava),
	"alert":                        missing(listAlerts),
	"go":                           compareGoAPI,
	"typescript":                   compareTypeScript,
}

// TestNames compares the public names with those of the last release. If this fails, somebody's script,
// dashboard or program breaks. Keep the name, or add it to breaks and to the changelog.
func TestNames(t *testing.T) {
	released, today := build{Last().Source(t), Last().Binary(t)}, build{Root(t), thisBuild()}
	var listed []string
	for _, b := range breaks {
		listed = append(listed, b.names...)
	}
	for kinds, compare := range comparisons {
		t.Run(kinds, func(t *testing.T) {
			broken := compare(t, released, today)
			for _, name := range broken {
				if !slices.ContainsFunc(listed, func(pattern string) bool { return matches(pattern, name) }) {
					t.Errorf("not a listed break: %s", name)
				}
			}
			for _, pattern := range listed {
				kind, _, _ := strings.Cut(pattern, " ")
				isBroken := slices.ContainsFunc(broken, func(name string) bool { return matches(pattern, name) })
				if slices.Contains(strings.Fields(kinds), kind) && !isBroken {
					t.Errorf("listed as a break, but unchanged: %s", pattern)
				}
			}
		})
	}
}

// missing compares the names that list finds in each build.
func missing(list func(*testing.T, build) names) comparison {
	return func(t *testing.T, released, today build) []string {
		had, has := list(t, released), list(t, today)
		if len(had) == 0 {
			t.Fatal("found no names in the release")
		}
		return slices.DeleteFunc(slices.Sorted(maps.Keys(had)), func(name string) bool { return has[name] })
	}
}

// matches lets a star match slashes, too.
func matches(pattern, name string) bool {
	flat := strings.NewReplacer("/", "|")
	same, _ := path.Match(flat.Replace(pattern), flat.Replace(name)) // a bad pattern matches nothing, which fails the test
	return same
}
