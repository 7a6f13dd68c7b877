//go:build linux

package behavior

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a command can change its results without the gate noticing.
func TestEveryCommandHasACase(t *testing.T) {
	corpus, listed := readCorpus(t), readDifferences(t)
	for _, name := range listCommands(t) {
		if !slices.ContainsFunc(corpus, func(c corpusCase) bool { return c.covers(name, listed) }) {
			t.Errorf("%s has no case: add a step to testdata/corpus in which it succeeds, without quiet", name)
		}
	}
}

// listCommands returns this build's commands by the names of their man pages, such as fencekv-locks-ls.
// It leaves out those with subcommands, which only print their help.
func listCommands(t *testing.T) (names []string) {
	dir := t.TempDir()
	if output, succeeded := command(dir, os.Getenv(harness.BinaryVariable), "man", dir); !succeeded {
		t.Fatal(output)
	}
	pages, err := os.ReadDir(dir)
	check(t, err)
	for _, page := range pages {
		text, err := os.ReadFile(filepath.Join(dir, page.Name()))
		check(t, err)
		if !bytes.Contains(text, []byte("\n.SH COMMANDS\n")) {
			names = append(names, strings.TrimSuffix(page.Name(), ".1"))
		}
	}
	if !slices.Contains(names, "fencekv-access-issuer-ls") {
		t.Fatalf("the man pages don't show the whole tree of commands: %q", names)
	}
	return names
}

// invocation matches a command line of fencekv in a script, up to the next command.
var invocation = regexp.MustCompile(`(?m)(quiet )?\bfencekv .*?( -- |[;&|)]|$)`)

// covers reports whether a step that succeeds runs a command of this build, and keeps its output.
func (c corpusCase) covers(name string, listed differences) bool {
	for _, s := range c.steps {
		isNew := slices.ContainsFunc(listed, func(d difference) bool { return d.place == s.place && slices.Contains(d.lines, "+ exit 0") })
		if s.fails && !isNew || c.isSequence() && s.phase == "" {
			continue
		}
		for _, line := range invocation.FindAllString(s.script, -1) {
			words := strings.Fields(strings.TrimRight(line, ";&|)"))
			for i := range words {
				if strings.Join(words[:i+1], "-") == name && !slices.Contains(words, "--help") {
					return true
				}
			}
		}
	}
	return false
}

// If this fails, a step that shows nothing about a command passes for its case.
func TestCovers(t *testing.T) {
	listed := differences{{place: "a: fencekv locks ls new", lines: []string{"- exit 1", "+ exit 0"}}}
	for text, want := range map[string]bool{
		"$ fencekv locks ls":                              true,
		"$ quiet fencekv put a 1; fencekv locks ls; true": true,
		"$ fencekv lock a -- fencekv locks ls":            true,
		"! fencekv locks ls new":                          true,
		"$ true\nupgrade\n$ fencekv locks ls\nfinalize":   true,
		"$ fencekv locks ls\nupgrade\n$ true\nfinalize":   false,
		"! fencekv locks ls":                              false,
		"$ quiet fencekv locks ls":                        false,
		"$ released locks ls":                             false,
		"$ fencekv locks ls --help":                       false,
		"$ fencekv locks ls-all":                          false,
		"# fencekv locks ls\n$ fencekv locks show":        false,
	} {
		c, err := parseCase("a", txtar.Parse([]byte(text)))
		check(t, err)
		if got := c.covers("fencekv-locks-ls", listed); got != want {
			t.Errorf("%q covers the command: %t, want %t", text, got, want)
		}
	}
}
