//go:build linux

package behavior

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/fencekv/fencekv/test/compat"
)

// corpusCase is a file of the corpus.
type corpusCase struct {
	name     string
	releases []compat.Release // to compare with
	oldCLI   bool
	steps    []step
	files    *txtar.Archive
}

// step is a command line of a case.
type step struct {
	place  string // the case and the first line, as the list of differences names the step
	script string
	fails  bool // with the oldest release
}

func readCorpus(t *testing.T) (corpus []corpusCase) {
	paths, err := filepath.Glob("testdata/corpus/*.txtar")
	if len(paths) == 0 {
		t.Fatalf("found no cases: %v", err)
	}
	for _, path := range paths {
		corpus = append(corpus, readCase(t, path))
	}
	return corpus
}

func readCase(t *testing.T, path string) corpusCase {
	archive, err := txtar.ParseFile(path)
	check(t, err)
	c := corpusCase{name: strings.TrimSuffix(filepath.Base(path), ".txtar"), releases: releases(), files: archive}
	seen := map[string]int{}
	for line := range strings.SplitSeq(string(archive.Comment), "\n") {
		switch word, rest, _ := strings.Cut(line, " "); {
		case line == "" || word == "#":
		case line == "old-cli":
			c.oldCLI = true
		case word == "since":
			first := slices.IndexFunc(c.releases, func(r compat.Release) bool { return r.Version == rest })
			if first < 0 {
				t.Fatalf("%s: %s is no release to compare with", path, rest)
			}
			c.releases = c.releases[first:]
		case word == "$" || word == "!":
			place := c.name + ": " + rest
			if seen[rest]++; seen[rest] > 1 {
				place += fmt.Sprintf(" #%d", seen[rest])
			}
			c.steps = append(c.steps, step{place, rest, word == "!"})
		case word == "" && len(c.steps) > 0:
			c.steps[len(c.steps)-1].script += "\n" + rest
		default:
			t.Fatalf("%s: %q is no comment, step or setting", path, line)
		}
	}
	if len(c.steps) == 0 {
		t.Fatalf("%s has no steps", path)
	}
	return c
}

// mixesBuilds reports whether the case runs the release in all its runs.
func (c corpusCase) mixesBuilds() bool {
	return slices.ContainsFunc(c.steps, func(s step) bool { return strings.Contains(s.script, "released ") })
}
