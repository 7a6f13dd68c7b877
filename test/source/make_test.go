package source

import (
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// testedBy returns the packages whose tests make would run for these arguments, sorted.
func testedBy(t *testing.T, args ...string) (packages []string) {
	t.Helper()
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("needs make")
	}
	cmd := exec.Command("make", append([]string{"--dry-run", "-C", "../.."}, args...)...)
	cmd.Env = append(cmd.Environ(), "MAKEFLAGS=", "EXCEPT=", "SHORT=") // of the make that runs this test
	commands, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(commands)) {
		if !strings.Contains(line, " test -timeout ") || strings.Contains(line, " -run ") {
			continue
		}
		for word := range strings.FieldsSeq(strings.ReplaceAll(line, ";", " ")) {
			if strings.HasPrefix(word, "./") {
				packages = append(packages, word)
			}
		}
	}
	slices.Sort(packages)
	return packages
}

// If this fails, CI never runs the tests of a package, or runs them twice.
func TestEveryPackageIsTested(t *testing.T) {
	files := readTree(t, "../..").files
	for _, race := range []string{"RACE=", "RACE=1"} {
		all := testedBy(t, "test-all", race)
		if diff := cmp.Diff(all, testedBy(t, "test", "test-long", race)); diff != "" {
			t.Errorf("with %s (-test-all +test and test-long):\n%s", race, diff)
		}
		all = append(all, testedBy(t, "suite", "NAME=system", race)...)
		for _, f := range files {
			if f.test() && !slices.Contains(all, "./"+path.Dir(f.path)) {
				t.Errorf("with %s, neither make test-all nor the suite system runs %s", race, f.path)
			}
		}
	}
}

// If this fails, a test has dropped out of the quick run of CI unseen, because it was renamed or moved.
func TestShortFormsNameTests(t *testing.T) {
	text := strings.ReplaceAll(contents(t, "../short.mk"), "\\\n", " ")
	lists := regexp.MustCompile(`(?m)^ONLY_(\S+) :=(.*)`).FindAllStringSubmatch(text, -1)
	if len(lists) == 0 {
		t.Fatal("test/short.mk has no lists")
	}
	for _, list := range lists {
		dir, words := list[1], list[2]
		files, _ := filepath.Glob("../../" + dir + "/*_test.go") // the pattern is valid
		var source strings.Builder
		for _, name := range files {
			source.WriteString(contents(t, name))
		}
		for word := range strings.FieldsSeq(words) {
			if name, _, _ := strings.Cut(word, "/"); !strings.Contains(source.String(), "\nfunc Test"+name+"(") {
				t.Errorf("test/short.mk names Test%s, which %s lacks", name, dir)
			}
		}
	}
}
