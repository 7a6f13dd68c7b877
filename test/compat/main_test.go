//go:build linux

package compat

import (
	"os"
	"testing"

	"github.com/fencekv/fencekv/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }

// TestReleasesBuild checks that every release can still be built. The other tests need that.
func TestReleasesBuild(t *testing.T) {
	for _, r := range Releases() {
		t.Run(r.Commit, func(t *testing.T) { run(t, ".", r.Binary(t), "version") })
	}
}
