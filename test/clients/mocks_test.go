//go:build linux

package clients

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
)

// If this fails, a program whose tests mock HTTP can't reach a cluster, or the client goes around a mock or a proxy.
func TestHTTPMocks(t *testing.T) {
	try := func(t *testing.T, args ...string) {
		program := scriptProgram(t, nil, args...)
		program.Dir = newNodeProject(t).dir
		drive(t, program)
	}
	t.Run("wrapper", func(t *testing.T) { try(t, "mocks.js", "wrapper") })
	for _, name := range []string{"nock", "msw"} {
		t.Run(name, func(t *testing.T) {
			folder := npmFolder(t, name)
			try(t, "mocks.js", name, folder)
			try(t, "wrappers.js", name, folder)
		})
	}
	t.Run("undici", func(t *testing.T) { try(t, "wrappers.js", "undici", npmFolder(t, "undici")) })
}

// If this fails, a lock has two holders in Next.js, passwords land in its cache, a static page no longer builds,
// or a health check gets its responses from a cache.
func TestNext(t *testing.T) {
	folder := npmFolder(t, "next")
	p := newNodeProject(t)
	p.check(os.CopyFS(filepath.Join(p.dir, "app"), os.DirFS("testdata/next")))
	for _, name := range []string{"next", "react", "react-dom"} {
		p.check(os.Symlink(filepath.Join(folder, "node_modules", name), filepath.Join(p.dir, "node_modules", name)))
	}
	program := scriptProgram(t, append([]string{"NEXT_TELEMETRY_DISABLED=1"}, counterparts.Offline...), "next.js")
	program.Dir = p.dir
	drive(t, program)
}

// npmFolder returns the folder whose node_modules has a pinned package. It ends in a slash.
func npmFolder(t *testing.T, name string) string {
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
	return folder + "/"
}
