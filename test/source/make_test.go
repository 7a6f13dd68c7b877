package source

import (
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

// If this fails, CI never runs the tests of a package.
func TestEveryPackageIsTested(t *testing.T) {
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("needs make")
	}
	for _, race := range []string{"RACE=", "RACE=1"} {
		commands, err := exec.Command("make", "--dry-run", "-C", "../..", "test", "suite", "NAME=system", race).Output()
		if err != nil {
			t.Fatal(err)
		}
		named := strings.Fields(strings.ReplaceAll(string(commands), ";", " "))
		for _, f := range readTree(t, "../..").files {
			dir := path.Dir(f.path)
			if f.test() && !slices.Contains(named, "./"+dir) {
				t.Errorf("with %s, neither make test nor the suite system runs %s", race, f.path)
			}
		}
	}
}
