//go:build linux

package clients

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
)

// If this fails, a program whose tests mock HTTP can't reach a cluster that has its own CA.
func TestHTTPMocks(t *testing.T) {
	try := func(t *testing.T, args ...string) {
		program := scriptProgram(t, nil, append([]string{"mocks.js"}, args...)...)
		program.Dir = newNodeProject(t).dir
		drive(t, program)
	}
	t.Run("wrapper", func(t *testing.T) { try(t, "wrapper") })
	for _, name := range []string{"nock", "msw"} {
		t.Run(name, func(t *testing.T) {
			library := pinned(t, name)
			folder := filepath.Join(library.Bin, "../lib")
			text, err := os.ReadFile(filepath.Join(folder, "node_modules", name, "package.json"))
			if err != nil {
				t.Fatal(err)
			}
			var manifest struct{ Version string }
			if err := json.Unmarshal(text, &manifest); err != nil {
				t.Fatal(err)
			}
			library.Met(t, manifest.Version)
			try(t, name, folder+"/")
		})
	}
}
