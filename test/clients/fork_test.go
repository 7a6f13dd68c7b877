//go:build linux

package clients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, each worker of gunicorn with gevent and --preload runs its master's loops. It then
// applies changes that are held back, and keeps a dead master's locks.
func TestPythonForkWithGevent(t *testing.T) {
	python := counterparts.PythonWithLibraries(t)
	node := harness.Start(t, 1).Nodes[0]
	harness.Await(t, "cluster level 4", func() bool { return node.Status(t).Level >= 4 })
	output := drive(t, clientProgram(t, []string{"FENCEKV_ADDR=" + node.URL}, []string{python, "-B", "consumers/fork.py"}))
	if strings.Contains(output, "src/fencekv/") { // some releases of gevent print their own tracebacks after a fork
		t.Errorf("a thread has crashed:\n%s", output)
	}
}

// If this fails, the Python client has a thread that would continue in the child of a fork.
func TestPythonThreadsComeFromOnePlace(t *testing.T) {
	files, err := filepath.Glob("../../clients/python/src/fencekv/*.py")
	if len(files) == 0 {
		t.Fatalf("found no source: %v", err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(source), "Thread(") && filepath.Base(file) != "_fork.py" {
			t.Errorf("%s makes a thread. Use _fork.thread", file)
		}
	}
}
