//go:build linux

package durability

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, a campaign can hang when it ends a fault. strace forks a child while it starts, and that
// child outlives a kill of strace alone.
func TestFailSyncsEndsWithItsContext(t *testing.T) {
	n, dir := harness.Start(t, 1).Nodes[0], t.TempDir()
	strace := filepath.Join(dir, "strace")
	if err := os.WriteFile(strace, []byte("#!/bin/sh\nsleep 300 &\n: >\"$0.forked\"\nwait\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	returned := make(chan error, 1)
	go func() { returned <- n.FailSyncs(ctx) }()
	harness.Await(t, "strace to fork", func() bool {
		_, err := os.Stat(strace + ".forked")
		return err == nil
	})
	cancel()
	harness.Await(t, "FailSyncs to return", func() bool { return len(returned) > 0 })
}
