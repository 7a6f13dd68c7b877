//go:build linux

package clients

import (
	"strings"
	"testing"
)

// If this fails, a Python program can't reach its cluster while a library mocks or traces HTTP.
func TestPythonMocks(t *testing.T) {
	for _, name := range []string{"vcrpy", "httpretty", "mocket", "pook", "pytest-socket", "sentry-sdk"} {
		t.Run(name, func(t *testing.T) {
			library := pinned(t, name)
			env := []string{"PYTHONPATH=../../clients/python/src:../../clients/python/tests"}
			output := drive(t, clientProgram(t, env, []string{library.Program("python"), "-B", "python/mocks.py", name}))
			lines := strings.Split(strings.TrimSpace(output), "\n") // warnings may come first
			library.Met(t, lines[len(lines)-1])
		})
	}
}
