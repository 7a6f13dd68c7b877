package source

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// If this fails, scanners report the server's dependencies in programs that only use the client.
// go mod tidy follows the tests of every imported package, so tests that need a node belong in a
// folder test/ below the package.
func TestClientBringsNoServer(t *testing.T) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	program := "package main\n"
	for _, name := range []string{"client", "client/tree", "client/fencesql", "client/publish", "client/effects"} {
		program += "import _ \"" + module + "/" + name + "\"\n"
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":  "module example.com/user\ngo 1.27.0\nrequire " + module + " v0.0.0\nreplace " + module + " => \"" + root + "\"\n",
		"go.sum":  contents(t, "../../go.sum"), // tidy removes what it doesn't need, and has nothing to look up
		"main.go": program + "func main() {}\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	tidy := exec.Command("go", "mod", "tidy")
	tidy.Dir, tidy.Env = dir, append(os.Environ(), "GOWORK=off")
	if output, err := tidy.CombinedOutput(); err != nil {
		t.Fatalf("go mod tidy: %v\n%s", err, output)
	}

	sums := contents(t, filepath.Join(dir, "go.sum"))
	t.Logf("go.sum:\n%s", sums)
	if !strings.Contains(sums, "github.com/cenkalti/backoff") {
		t.Error("go.sum lacks the client's own dependency")
	}
	for _, server := range []string{"hashicorp/raft", "bolt", "etcd"} {
		for line := range strings.Lines(sums) {
			if name, _, _ := strings.Cut(line, " "); strings.Contains(name, server) {
				t.Errorf("go.sum has %s", name)
				break
			}
		}
	}
}

func contents(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
