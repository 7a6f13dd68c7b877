//go:build unix

package compat

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestSkipReleases follows the steps for users who skip releases, from the first release of each level: back up,
// stop all three nodes, start them with this build, and finalize. If it fails, such an upgrade loses a write, or
// gives away a lock that a worker still holds.
func TestSkipReleases(t *testing.T) {
	firstOfEachLevel := slices.CompactFunc(sameFormat(), func(a, b Release) bool { return a.Level == b.Level })
	if testing.Short() {
		firstOfEachLevel = []Release{firstOfEachLevel[0], Last()}
	}
	for _, r := range firstOfEachLevel {
		t.Run(r.Version, func(t *testing.T) { startUpgrade(t, r).skipReleases() })
	}
}

func (u *upgrade) skipReleases() {
	t, n := u.t, u.Nodes[0]
	u.load = startLoad(t, u.connect())
	if u.from.Level > 1 {
		u.load.addLeaseKeys()
	}
	late := harness.Decode[wire.Granted](t, n.Acquire(t, "job", nil, wire.Acquire{Holder: "worker", TTLMs: time.Hour.Milliseconds()}))
	harness.Decode[wire.Changed](t, n.Release(t, "job", nil, late.LeaseID))
	held := harness.Decode[wire.Granted](t, n.Acquire(t, "job", nil, wire.Acquire{Holder: "worker", TTLMs: time.Hour.Milliseconds()}))
	c := u.connect()
	defer c.Close()
	checkAll := func(level uint64) {
		t.Helper()
		u.load.awaitMore()
		u.load.check(u.Nodes)
		if got := n.Status(t).Level; got != level {
			t.Fatalf("the cluster is at level %d, want %d", got, level)
		}
		if a := n.Acquire(t, "job", nil, wire.Acquire{Holder: "worker", TTLMs: 1000}); a.Problem().Code != wire.CodeLockHeld {
			t.Fatalf("another worker asks for the held lock: %s", a)
		}
		_, err := c.Put(context.Background(), "job", []byte("done"), client.Fence(held.Token))
		check(t, err)
		if a := n.Put(t, "job", "late", harness.Header{wire.HeaderToken: fmt.Sprint(late.Token)}); a.Problem().Code != wire.CodeStaleOwner {
			t.Fatalf("the earlier holder writes: %s", a)
		}
	}

	backup := filepath.Join(t.TempDir(), "backup.fksnap")
	u.mustRun(u.old, "backup", backup)
	for _, n := range u.Nodes {
		n.Stop()
	}
	for _, n := range u.Nodes {
		n.Binary = thisBuild()
		n.Start()
	}
	u.AwaitReady()
	checkAll(u.from.Level)

	u.finalize()
	checkAll(n.Status(t).KnownLevel)
	verify := []string{"verify", backup}
	if u.key != "" { // from 0.12.0 on, such a cluster encrypts the backup
		verify = append(verify, "--encryption-key-file", u.key)
	}
	u.mustRun(thisBuild(), verify...)
	u.load.stop()
}
