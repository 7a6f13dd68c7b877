package counterparts

import (
	"path/filepath"
	"testing"
)

// pythonPin has the packages from PyPI that the suites and the linters need outside the matrix.
const pythonPin = "pytest-9"

// PythonWithLibraries returns a Python that can import the pinned drivers, frameworks and build tools.
// If they are missing, the test skips. A test that needs only the standard library runs python3.
func PythonWithLibraries(t testing.TB) string {
	t.Helper()
	libraries := Need(t, pythonPin)
	found, err := filepath.Glob(libraries.Bin + "/../lib/python3*/site-packages/pytest-*.dist-info")
	if len(found) != 1 {
		t.Fatalf("want one pytest in %s, got %q: %v", libraries.Name, found, err)
	}
	libraries.Met(t, filepath.Base(found[0]))
	return libraries.Program("python3")
}

// PythonTool returns the path of a program that comes with [PythonWithLibraries], such as mypy or python3.
func PythonTool(name string) (string, error) {
	pin, err := named(pythonPin)
	if err != nil {
		return "", err
	}
	libraries, err := pin.find()
	if err != nil {
		return "", err
	}
	return libraries.Program(name), nil
}
