package test

import (
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// If this fails, make help hides a target, leaves one unexplained, or is too wide for a terminal.
func TestMakeHelp(t *testing.T) {
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("needs make")
	}
	for target, file := range map[string]string{"help": "../Makefile", "suite": "suites.mk", "campaign": "campaigns.mk"} {
		t.Run(target, func(t *testing.T) { checkList(t, target, file) })
	}
}

// If this fails, CI never runs the tests of a package.
func TestEveryPackageIsTested(t *testing.T) {
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("needs make")
	}
	for _, race := range []string{"RACE=", "RACE=1"} {
		commands, err := exec.Command("make", "--dry-run", "-C", "..", "test", "suite", "NAME=system", race).Output()
		if err != nil {
			t.Fatal(err)
		}
		named := strings.Fields(strings.ReplaceAll(string(commands), ";", " "))
		for _, f := range readTree(t, "..").files {
			dir := path.Dir(f.path)
			if f.test() && !slices.Contains(named, "./"+dir) {
				t.Errorf("with %s, neither make test nor the suite system runs %s", race, f.path)
			}
		}
	}
}

// checkList compares the list that a target prints with the targets in a file.
func checkList(t *testing.T, target, file string) {
	help, err := exec.Command("make", "--no-print-directory", "-C", "..", target, "NAME=").Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(help)) {
		if len(strings.TrimSuffix(line, "\n")) > 80 {
			t.Errorf("wider than 80 columns: %s", line)
		}
	}
	names := func(pattern, text string) (found []string) {
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			found = append(found, match[1])
		}
		slices.Sort(found)
		return found
	}
	targets := names(`(?m)^([a-z0-9-]+):`, contents(t, file))
	if diff := cmp.Diff(targets, names(`(?m)^  (\S+)`, string(help))); diff != "" {
		t.Errorf("each target needs a description after ## (-file +list):\n%s", diff)
	}
}
