//go:build linux

package compat

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
)

var (
	readsPages   = regexp.MustCompile(`docs/|README|Page\(`)
	externalTest = regexp.MustCompile(`(?m)^package \w+_test$`)
	testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Example|Fuzz)\w*)\(`)
)

// TestReleasedTests runs the last release's tests of its manual and its clients, with this build's binary and
// clients. If it fails, somebody has changed a result together with its test or page. Undo that, or add the
// upgrade step to breaks and to the changelog.
//
// It leaves out the tests that read no page and are the same today, because CI runs those anyway.
func TestReleasedTests(t *testing.T) {
	released := upgradedRelease(t)
	t.Run("manual", func(t *testing.T) {
		t.Parallel() // it mostly waits, so the others can run beside it
		const system = "test/system/*_test.go"
		files := slices.Concat(filesWith(t, released, system, readsPages), changedFiles(t, released, glob(t, released, system)))
		goTest(t, released, "test/system", testsIn(t, released, files))
	})
	t.Run("clients", func(t *testing.T) {
		t.Parallel()
		t.Run("go", func(t *testing.T) { runGoClientTests(t, released) })
		t.Run("python", func(t *testing.T) { runPythonTests(t, released) })
		t.Run("javascript", func(t *testing.T) {
			if len(changedFiles(t, released, glob(t, released, "test/clients/javascript/*.js"))) > 0 {
				goTest(t, released, "test/clients", "^TestJavaScript$")
			}
		})
		t.Run("java", func(t *testing.T) {
			if len(changedFiles(t, released, glob(t, released, "clients/java/src/test/java/io/fencekv/*.java"))) > 0 {
				goTest(t, released, "test/clients", "^TestJava$/^JUnit$")
			}
		})
	})
}

func runPythonTests(t *testing.T, released string) {
	var stories []string
	for _, file := range changedFiles(t, released, glob(t, released, "clients/python/tests/*.py")) {
		story := path.Base(file)
		if !strings.HasPrefix(story, "test_") {
			story = "test_.*" // all of them use it
		}
		stories = append(stories, story)
	}
	if len(stories) > 0 {
		goTest(t, released, "test/clients", "^TestPython$/"+anyOf(stories))
	}
}

// runGoClientTests puts the release's tests into today's source, because the release's nodes need its own
// packages to compile. It takes only those that see a package from outside, as its users do.
func runGoClientTests(t *testing.T, released string) {
	var files []string
	for _, pattern := range []string{"client/*_test.go", "client/*/*_test.go", "client/*/test/*_test.go"} {
		files = append(files, filesWith(t, released, pattern, externalTest)...)
	}
	changed := map[string][]string{} // by package
	for _, file := range changedFiles(t, released, files) {
		changed[path.Dir(file)] = append(changed[path.Dir(file)], file)
	}
	today := copyOfThisBuild(t)
	for dir, chosen := range changed {
		for _, file := range filesWith(t, today, dir+"/*_test.go", externalTest) {
			check(t, os.Remove(filepath.Join(today, file)))
		}
		for _, file := range filesWith(t, released, dir+"/*_test.go", externalTest) {
			run(t, released, "cp", file, filepath.Join(today, file))
		}
		goTest(t, today, dir, testsIn(t, released, chosen))
	}
}

// goTest runs the tests of a package that match a pattern. They inherit the path of this build's binary.
func goTest(t *testing.T, source, pkg, pattern string) {
	gone := []string{"TestRollingUpgrade"} // it makes up the next build from the release's own source
	for _, b := range breaks {
		gone = append(gone, b.tests...)
	}
	command := exec.Command("go", "test", "-count=1", "-vet=off", "-timeout=20m", "-run", pattern, "-skip", anyOf(gone))
	// The release's tests look for Python's libraries with the python3 in the PATH. Nobody would see them skip.
	programs := "PATH=" + filepath.Dir(counterparts.PythonWithLibraries(t)) + ":" + os.Getenv("PATH")
	command.Dir, command.Env = filepath.Join(source, pkg), append(os.Environ(), "CGO_ENABLED=0", goFlags(), programs)
	if output, err := command.CombinedOutput(); err != nil || bytes.Contains(output, []byte("no tests to run")) {
		t.Errorf("the tests of %s in %s: %v\n%s", Last().Version, pkg, err, output)
	}
}

// testsIn returns a pattern for the tests in some files.
func testsIn(t *testing.T, source string, files []string) string {
	var tests []string
	for _, file := range files {
		for _, function := range testFunction.FindAllSubmatch(readFile(t, source, file), -1) {
			tests = append(tests, string(function[1]))
		}
	}
	if len(tests) == 0 {
		return "." // the files have helpers, which any test may use
	}
	return anyOf(tests)
}

func anyOf(names []string) string { return "^(" + strings.Join(names, "|") + ")$" }

// changedFiles returns those files of the release that differ from today's.
func changedFiles(t *testing.T, released string, files []string) []string {
	root := Root(t)
	changed := slices.DeleteFunc(files, func(file string) bool {
		return exists(filepath.Join(root, file)) && bytes.Equal(readFile(t, released, file), readFile(t, root, file))
	})
	t.Logf("changed since %s: %q", Last().Version, changed)
	return changed
}

func filesWith(t *testing.T, source, pattern string, text *regexp.Regexp) []string {
	return slices.DeleteFunc(glob(t, source, pattern), func(file string) bool { return !text.Match(readFile(t, source, file)) })
}

// glob fails if nothing matches, so that a move of the release's tests doesn't leave them out unseen.
func glob(t *testing.T, source, pattern string) []string {
	files, err := fs.Glob(os.DirFS(source), pattern)
	if len(files) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	return files
}

func readFile(t *testing.T, source, file string) []byte {
	text, err := os.ReadFile(filepath.Join(source, file))
	check(t, err)
	return text
}
