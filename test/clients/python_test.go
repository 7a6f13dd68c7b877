//go:build linux

package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If TestPython fails, the package that Python users install breaks a promise of the Go client. The
// stories run against the wheel, in an environment that has nothing else.
func TestPython(t *testing.T) {
	const source = "../../clients/python"
	tools, dir := counterparts.PythonWithLibraries(t), t.TempDir()
	if err := os.CopyFS(dir+"/source", os.DirFS(source)); err != nil { // a build leaves files behind
		t.Fatal(err)
	}
	run := func(t *testing.T, program string, args ...string) string {
		t.Helper()
		cmd := exec.Command(program, args...)
		cmd.Dir = dir
		cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { // the settings of whoever runs the test
			return strings.HasPrefix(v, "PYTHON") || strings.HasPrefix(v, "FENCEKV_") && !strings.HasPrefix(v, harness.BinaryVariable)
		})
		return drive(t, cmd)
	}
	installed := dir + "/venv/bin/python"
	run(t, "python3", "-m", "venv", "--without-pip", "venv")
	packages := strings.TrimSpace(run(t, installed, "-c", "import site; print(site.getsitepackages()[0])"))
	run(t, tools, "-m", "build", "--wheel", "--no-isolation", "--outdir", "wheels", "source")
	run(t, tools, "-m", "pip", "--isolated", "install", "--no-index", "--find-links", "wheels", "--target", packages, "fencekv")

	// The stories often wait, so run more of them at once than t.Parallel would. But each starts
	// processes, and all together would hold up each other for longer than their timeouts.
	var running sync.WaitGroup
	places := make(chan struct{}, 2*runtime.NumCPU())
	defer running.Wait()
	files, err := filepath.Abs(source + "/tests/test_*.py")
	stories, _ := filepath.Glob(files)
	if len(stories) == 0 {
		t.Fatalf("found no stories: %v", err)
	}
	for _, file := range stories {
		running.Go(func() {
			places <- struct{}{}
			defer func() { <-places }()
			t.Run(filepath.Base(file), func(t *testing.T) {
				output := run(t, installed, "-B", "-Wignore::ResourceWarning", "-m", "unittest", "discover", "-s", filepath.Dir(file), "-p", filepath.Base(file))
				t.Log(output)
				if !regexp.MustCompile(`Ran [1-9]`).MatchString(output) || strings.Contains(output, "Traceback") {
					t.Error("no story ran, or a thread crashed")
				}
			})
		})
	}
	t.Run("types", func(t *testing.T) {
		run(t, tools, "-m", "mypy", "--strict", "source/src")
		const user = "import fencekv; token: int = fencekv.Client().lock('k').token\n" + // fails without py.typed
			"def size() -> int: return fencekv.Client().config(['a/'], check=len).current"
		run(t, "env", "PYTHONPATH="+packages, tools, "-m", "mypy", "--strict", "-c", user)
	})
}
