//go:build linux

package durability

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a node with an old stable.db deletes its log, and serves without acknowledged writes.
func TestOldStableFile(t *testing.T) {
	report.drill(t, "an old stable.db put back").rounds++
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	n := harness.Start(t, 1, "--history", "1").Nodes[0]
	path := filepath.Join(n.Data(), "raft", "stable.db")
	old, err := os.ReadFile(path)
	must(err)
	writeLarge(t, n, 120)
	n.Put(t, "last", "acknowledged", nil)
	n.Stop()
	segments := func() []string {
		names, err := filepath.Glob(filepath.Join(n.Data(), "raft", "wal", "*"))
		must(err)
		return names
	}
	before := segments()
	must(os.Rename(path, path+".newest"))
	must(os.WriteFile(path, old, 0o600))

	const says = "is older than the log"
	n.Start()
	harness.Await(t, "the node to end or to serve", func() bool { return !n.Runs() || n.Ready() })
	if n.Runs() {
		t.Fatalf("the node serves, and says of its last write: %s", n.Get(t, "last"))
	}
	refusal(t, n, says)
	if said, err := harness.Command("recover", "--name", n.Name, "--data", n.Data(), "--yes"); err == nil || !strings.Contains(said, says) {
		t.Errorf("recover: %v, %s", err, said)
	}
	if diff := cmp.Diff(before, segments()); diff != "" {
		t.Errorf("the files of the log (-before +after):\n%s", diff)
	}

	must(os.Rename(path+".newest", path))
	n.Start()
	n.AwaitReady()
	if a := n.Get(t, "last"); string(a.Body) != "acknowledged" {
		t.Errorf("with its own file, the node says %s", a)
	}
}
