//go:build linux

package behavior

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/fencekv/fencekv/test/compat"
)

// corpusCase is a file of the corpus.
type corpusCase struct {
	name     string
	releases []compat.Release // to compare with
	oldCLI   bool
	needs    []string // names of fixtures
	steps    []step
	files    *txtar.Archive
}

// step is a command line of a case.
type step struct {
	place   string // the case, the phase and the first line, as the list of differences names the step
	script  string
	fails   bool // with the oldest release
	offline bool // the node is stopped meanwhile
	phase   phase
}

// phase says how far a sequence has got. It is empty before the upgrade, and in other cases.
type phase string

const (
	upgraded  phase = "upgraded"
	finalized phase = "finalized"
)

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
	c, err := parseCase(strings.TrimSuffix(filepath.Base(path), ".txtar"), archive)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return c
}

func parseCase(name string, archive *txtar.Archive) (corpusCase, error) {
	c := corpusCase{name: name, releases: releases(), files: archive}
	var now phase
	for line := range strings.SplitSeq(string(archive.Comment), "\n") {
		switch word, rest, _ := strings.Cut(line, " "); {
		case line == "" || word == "#":
		case line == "old-cli":
			c.oldCLI = true
		case word == "since":
			first := slices.IndexFunc(c.releases, func(r compat.Release) bool { return r.Version == rest })
			if first < 0 {
				return c, fmt.Errorf("%s is no release to compare with", rest)
			}
			c.releases = c.releases[first:]
		case word == "needs" && fixtures[rest] != nil:
			c.needs = append(c.needs, rest)
		case line == "upgrade" && now == "" && len(c.steps) > 0:
			now = upgraded
		case line == "finalize" && now == upgraded && c.isSequence():
			now = finalized
			for _, s := range c.steps {
				if s.phase == upgraded {
					s.phase = finalized
					c.steps = append(c.steps, s)
				}
			}
		case word == "$" || word == "!" || word == "offline":
			c.steps = append(c.steps, step{script: rest, fails: word == "!", offline: word == "offline", phase: now})
		case word == "" && len(c.steps) > 0:
			c.steps[len(c.steps)-1].script += "\n" + rest
		default:
			return c, fmt.Errorf("%q is no comment, step or setting, or is in the wrong place", line)
		}
	}
	switch {
	case len(c.steps) == 0:
		return c, errors.New("has no steps")
	case now == upgraded:
		return c, errors.New("has upgrade without finalize")
	}
	c.nameSteps()
	return c, nil
}

func (c corpusCase) nameSteps() {
	seen := map[string]int{}
	for i, s := range c.steps {
		firstLine, _, _ := strings.Cut(s.script, "\n")
		place := strings.TrimSpace(c.name+" "+string(s.phase)) + ": " + firstLine
		if seen[place]++; seen[place] > 1 {
			place += fmt.Sprintf(" #%d", seen[place])
		}
		c.steps[i].place = place
	}
}

// isSequence reports whether the case begins with the release, and upgrades from it.
func (c corpusCase) isSequence() bool {
	return slices.ContainsFunc(c.steps, func(s step) bool { return s.phase == upgraded })
}

// mixesBuilds reports whether the case runs the release in all its runs.
func (c corpusCase) mixesBuilds() bool {
	return c.isSequence() || slices.ContainsFunc(c.steps, func(s step) bool { return strings.Contains(s.script, "released ") })
}

// If this fails, a sequence doesn't read again after finalize, or two of its steps have one name.
func TestParseSequence(t *testing.T) {
	c, err := parseCase("a", txtar.Parse([]byte("$ put\nupgrade\n$ get\n more\nfinalize\n$ get\n")))
	check(t, err)
	want := []step{
		{place: "a: put", script: "put"},
		{place: "a upgraded: get", script: "get\nmore", phase: upgraded},
		{place: "a finalized: get", script: "get\nmore", phase: finalized},
		{place: "a finalized: get #2", script: "get", phase: finalized},
	}
	if wrong := cmp.Diff(want, c.steps, cmp.AllowUnexported(step{})); wrong != "" {
		t.Error(wrong)
	}
	for _, text := range []string{"$ put\nfinalize", "$ put\nupgrade\n$ get", "$ put\nupgrade\nfinalize", "upgrade\n$ get\nfinalize", "needs oracle\n$ get"} {
		if _, err := parseCase("a", txtar.Parse([]byte(text))); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
