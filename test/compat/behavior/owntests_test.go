//go:build linux

package behavior

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/format"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/test/compat"
)

// files has the contents of files by their paths in the source.
type files map[string][]byte

// suite is one kind of a release's tests.
type suite struct {
	name  string
	globs []string
	// whole is true if the files are one program, so that a change in one of them repeats all tests.
	whole bool
	// failure matches the output of a test that has run and failed, and not that of a broken setup.
	failure string
	// run runs the tests of the chosen files on this build. all has the whole suite.
	run func(t *testing.T, all files, chosen []string) (output string, passed bool)
}

var suites = []suite{
	{"scripts", []string{"cmd/fencekv/testdata/script/*.txtar"}, false, `FAIL: \S+\.txtar:`, runScripts},
	{"go", []string{"client/*_test.go", "client/*/*_test.go", "client/*/*/*_test.go", "client/*/*/*/*_test.go"}, false, `--- FAIL|_test\.go:\d+:\d+: `, runGoTests},
	{"python", []string{"clients/python/tests/*.py"}, false, `FAILED \((failures|errors)=`, runPythonTests},
	{"javascript", []string{"test/clients/javascript/*.js"}, true, `FAILED: `, runJavaScriptTests},
}

// TestOwnTests runs the tests of the last release on this build. If it fails, somebody has changed a
// result together with its test. Files that are the same today are left out, because CI runs them
// anyway. With -short, so are the files of a whole suite that have only gained lines.
//
// A listed difference is an edit of a test. The test must pass with it, so the rest of the test still
// counts. It must also fail without the edit, which -short doesn't check.
func TestOwnTests(t *testing.T) {
	last := compat.Last()
	source, listed := last.Source(t), readDifferences(t)
	for _, d := range listed {
		isTest := func(s suite) bool { return s.read(t, source)[d.place] != nil }
		if slices.Contains(d.against, last.Version+"-tests") && !slices.ContainsFunc(suites, isTest) {
			t.Errorf("%s has no tests in %s", last.Version, d.place)
		}
	}
	for _, s := range suites {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			released, today := s.read(t, source), s.read(t, compat.Root(t))
			if len(released) == 0 {
				t.Fatalf("%s has no files %q", last.Version, s.globs)
			}
			edited := maps.Clone(released)
			var changed []string
			for _, name := range slices.Sorted(maps.Keys(released)) {
				edits := listed.at(last.Version+"-tests", name)
				released[name] = followMoves(t, name, released[name])
				edited[name] = edits.applyTo(t, released[name])
				grown := testing.Short() && s.whole && hasAllLines(today[name], edited[name])
				if !grown && !bytes.Equal(edited[name], today[name]) {
					changed = append(changed, name)
				}
			}
			t.Logf("%d of %d files differ from today's: %q", len(changed), len(released), changed)
			if len(changed) > 0 {
				if output, passed := s.run(t, edited, changed); !passed {
					t.Errorf("tests of %s fail, and %s has no edit for that:\n%s", last.Version, differencesFile, output)
				}
			}
			if testing.Short() {
				return
			}
			for name, text := range released {
				edits := listed.at(last.Version+"-tests", name)
				for i, d := range edits {
					without := maps.Clone(edited)
					without[name] = slices.Delete(slices.Clone(edits), i, i+1).applyTo(t, text)
					if output, failed := s.canFail(t, without, name); !failed {
						t.Errorf("this is listed, but no test fails without it:\n@ %s\n%s\n%s", name, strings.Join(d.lines, "\n"), output)
					}
				}
			}
		})
	}
}

// hasAllLines reports whether text has all lines of earlier, in their order.
func hasAllLines(text, earlier []byte) bool {
	missing := slices.Collect(bytes.Lines(earlier))
	for line := range bytes.Lines(text) {
		if len(missing) > 0 && bytes.Equal(line, missing[0]) {
			missing = missing[1:]
		}
	}
	return len(missing) == 0
}

// If this fails, the short form overlooks that a test of the release was changed or removed.
func TestHasAllLines(t *testing.T) {
	for text, want := range map[string]bool{
		"a\nb\n": true, "x\na\ny\nb\nz\n": true, "": false, "a\n": false, "b\na\n": false, "a\n// b\n": false,
	} {
		if got := hasAllLines([]byte(text), []byte("a\nb\n")); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
}

// privateImport matches the import of a package that no user may rely on.
var privateImport = regexp.MustCompile(`"(github\.com/fencekv/fencekv/)(internal|test)/([\w/]+)"`)

// topPage matches the address of a page from before the manual had folders.
var topPage = regexp.MustCompile(`docs/[\w.-]+\.md`)

// followMoves points a file's addresses of pages, and a Go file's imports, at the folders that those
// are in today.
func followMoves(t *testing.T, name string, text []byte) []byte {
	source := os.DirFS(compat.Root(t))
	text = topPage.ReplaceAllFunc(text, func(old []byte) []byte {
		moved, err := fs.Glob(source, "docs/*/"+path.Base(string(old)))
		check(t, err)
		if len(moved) != 1 {
			return old
		}
		return []byte(moved[0])
	})
	if path.Ext(name) != ".go" {
		return text
	}
	text, err := format.Source(privateImport.ReplaceAllFunc(text, func(old []byte) []byte {
		parts := privateImport.FindStringSubmatch(string(old))
		moved, err := fs.Glob(source, parts[2]+"/*/"+parts[3])
		check(t, err)
		if _, err := fs.Stat(source, parts[2]+"/"+parts[3]); err == nil || len(moved) != 1 {
			return old
		}
		return fmt.Appendf(nil, "%q", parts[1]+moved[0])
	}))
	check(t, err)
	return text
}

// canFail reports whether the tests of a file fail in one of a few runs. A test may accept a second result
// for a machine that stalls, and never reach the edited one in such a run.
func (s suite) canFail(t *testing.T, all files, name string) (output string, failed bool) {
	for run := 0; run < 3 && !failed; run++ {
		output, _ = s.run(t, all, []string{name})
		failed = regexp.MustCompile(s.failure).MatchString(output)
	}
	return output, failed
}

// externalTest matches a Go file that tests a package from outside, as its users see it.
var externalTest = regexp.MustCompile(`(?m)^package \w+_test$`)

func (s suite) read(t *testing.T, root string) files {
	all := files{}
	for _, glob := range s.globs {
		paths, err := filepath.Glob(filepath.Join(root, glob))
		check(t, err)
		for _, file := range paths {
			text, err := os.ReadFile(file)
			check(t, err)
			if path.Ext(file) != ".go" || externalTest.Match(text) {
				all[strings.TrimPrefix(file, root+"/")] = text
			}
		}
	}
	return all
}

// applyTo returns text in which the lines with + of each difference replace those with -.
func (all differences) applyTo(t *testing.T, text []byte) []byte {
	for _, d := range all {
		sides := map[byte][]byte{'-': []byte("\n"), '+': []byte("\n")}
		for _, line := range d.lines {
			sides[line[0]] = append(sides[line[0]], strings.TrimPrefix(line[1:], " ")+"\n"...)
		}
		if count := bytes.Count(text, sides['-']); count != 1 {
			t.Fatalf("%s has these lines %d times, but an edit needs them once:%s", d.place, count, sides['-'])
		}
		text = bytes.Replace(text, sides['-'], sides['+'], 1)
	}
	return text
}

func runScripts(t *testing.T, all files, chosen []string) (string, bool) {
	scripts := files{}
	for _, name := range chosen {
		scripts[name] = all[name]
	}
	return runAmong(t, scripts, "cmd/fencekv", "^TestScripts$", "examples")
}

func runPythonTests(t *testing.T, all files, chosen []string) (string, bool) {
	var names []string
	for _, name := range chosen {
		if name = path.Base(name); !strings.HasPrefix(name, "test_") {
			name = "test_.*" // all of them use it
		}
		names = append(names, name)
	}
	return runAmong(t, all, "test/clients", "^TestPython$/^("+strings.Join(names, "|")+")$", "clients/python", "docs")
}

// runJavaScriptTests runs all stories, because they are one program.
func runJavaScriptTests(t *testing.T, all files, _ []string) (string, bool) {
	return runAmong(t, all, "test/clients", "^TestJavaScript$", "clients/javascript", "docs")
}

// runAmong runs tests of a package of this build in a tree that has some of today's directories, and
// the given files in the place of today's.
func runAmong(t *testing.T, given files, pkg, pattern string, directories ...string) (string, bool) {
	tree := t.TempDir()
	for _, dir := range directories {
		check(t, os.CopyFS(filepath.Join(tree, dir), os.DirFS(filepath.Join(compat.Root(t), dir))))
	}
	for name := range given {
		check(t, os.RemoveAll(filepath.Join(tree, path.Dir(name))))
	}
	given.write(t, tree)
	check(t, os.MkdirAll(filepath.Join(tree, pkg), 0o700))
	output, passed := command(filepath.Join(tree, pkg), compile(t, pkg), "-test.v", "-test.run="+pattern)
	if strings.Contains(output, "no tests to run") || strings.Contains(output, "\n--- SKIP") {
		t.Fatalf("no test has run:\n%s", output)
	}
	return output, passed
}

// compiled has the test binary of each suite, by its subtest. It takes seconds to link.
var compiled sync.Map

func compile(t *testing.T, pkg string) string {
	path, known := compiled.LoadOrStore(t, filepath.Join(t.TempDir(), "tests"))
	if !known {
		if output, built := command(compat.Root(t), "go", "test", "-vet=off", "-c", "-o", path.(string), "./"+pkg); !built {
			t.Fatal(output)
		}
	}
	return path.(string)
}

var testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Example|Fuzz)\w*)\(`)

// runGoTests compiles the release's tests in the place of today's. The tests inside a package stay,
// because they know what no program can.
func runGoTests(t *testing.T, all files, chosen []string) (output string, passed bool) {
	root, tree := compat.Root(t), t.TempDir()
	all.write(t, tree)
	replace, tests := map[string]string{}, map[string][]string{}
	for _, name := range chosen {
		dir := path.Dir(name)
		for today := range (suite{globs: []string{dir + "/*_test.go"}}).read(t, root) {
			replace[filepath.Join(root, today)] = ""
		}
		found := testFunction.FindAllSubmatch(all[name], -1)
		for _, function := range found {
			tests[dir] = append(tests[dir], string(function[1]))
		}
		if found == nil {
			tests[dir] = append(tests[dir], ".*") // any test may use the file
		}
	}
	for name := range all {
		replace[filepath.Join(root, name)] = filepath.Join(tree, name)
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	check(t, err)
	files{"overlay.json": overlay}.write(t, tree)
	passed = true
	for dir, names := range tests {
		text, ok := command(filepath.Join(root, dir), "go", "test", "-count=1", "-vet=off", "-overlay", tree+"/overlay.json", "-run", "^("+strings.Join(names, "|")+")$")
		output, passed = output+text, passed && ok
	}
	return output, passed
}

func (all files) write(t *testing.T, root string) {
	for name, text := range all {
		check(t, os.MkdirAll(filepath.Join(root, path.Dir(name)), 0o700))
		check(t, os.WriteFile(filepath.Join(root, name), text, 0o600))
	}
}

func command(dir, program string, args ...string) (output string, succeeded bool) {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	text, err := cmd.CombinedOutput()
	if err != nil {
		text = fmt.Appendln(text, err)
	}
	return string(text), err == nil
}
