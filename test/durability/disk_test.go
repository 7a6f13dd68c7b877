//go:build linux

package durability

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// onDisks starts three nodes, each with its data on a separate disk.
func onDisks(t *testing.T, megabytes int64, flags ...string) (*harness.Cluster, map[*harness.Node]*harness.Disk) {
	t.Helper()
	var made []*harness.Disk
	for range 3 {
		made = append(made, harness.NewDisk(t, megabytes))
	}
	c := harness.StartProtected(t, 3, flags...)
	return c, c.OnDisks(made...)
}

// leads waits for a leader among nodes and returns how long that took.
func leads(t *testing.T, nodes []*harness.Node) time.Duration {
	t.Helper()
	begun := time.Now()
	harness.Await(t, "one of the others to lead", func() bool {
		return slices.ContainsFunc(nodes, func(n *harness.Node) bool { return n.Role() == "leader" && n.Ready() })
	})
	return time.Since(begun)
}

// TestPowerCut cuts the power of one, two and all nodes under load, so that everything that was not
// synced is lost. If this test fails, a power cut loses acknowledged writes or issues tokens twice.
func TestPowerCut(t *testing.T) {
	rows := []*row{
		report.drill(t, "power cut of one node"), report.drill(t, "power cut of two nodes"), report.drill(t, "power cut of all nodes"),
	}
	c, disks := onDisks(t, 256)
	book := &ledger{}
	for round := range *rounds {
		for k, count := range rows {
			count.rounds++
			l := startLoad(t, c, fmt.Sprintf("cut-%d-%d", round, k))
			l.progress(t, 10)
			leader := c.Leader()
			out := append([]*harness.Node{leader}, c.Others(leader)...)[:k+1] // the leader among them
			if k == 0 && round%2 == 1 {
				out = c.Others(leader)[:1]
			}
			harness.CutPower(disks, out...)
			for _, n := range out {
				disks[n].Restore()
				n.Start()
			}
			c.AwaitReady()
			l.progress(t, 10)
			l.end(t, c, book, count)
		}
	}
}

// TestBrokenDisk makes every call to the leader's disk fail. The leader must stop by itself and say
// why. The others must continue, with all writes that it had acknowledged.
func TestBrokenDisk(t *testing.T) {
	count := report.drill(t, "every call to the leader's disk fails")
	c, disks := onDisks(t, 256)
	book := &ledger{}
	for round := range *rounds {
		count.rounds++
		l := startLoad(t, c, fmt.Sprint("broken-", round))
		l.progress(t, 10)
		leader := c.Leader()
		disks[leader].Break(leader)
		leads(t, c.Others(leader))
		l.progress(t, 10)
		refusal(t, leader, "input/output error")
		disks[leader].Restore()
		leader.Start()
		c.AwaitReady()
		l.progress(t, 10)
		l.end(t, c, book, count)
	}
}

// TestFailedSync makes only the leader's fsync fail. The leader must stop by itself and say why,
// because later calls of fsync can succeed although data is lost. The others must continue, with
// all writes that it had acknowledged.
func TestFailedSync(t *testing.T) {
	count := report.drill(t, "the leader's fsync fails")
	c := harness.StartProtected(t, 3)
	book := &ledger{}
	for round := range *rounds {
		count.rounds++
		l := startLoad(t, c, fmt.Sprint("sync-", round))
		l.progress(t, 10)
		leader := c.Leader()
		ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
		err := leader.FailSyncs(ctx)
		cancel()
		if err != nil {
			t.Skip(err)
		}
		refusal(t, leader, "input/output error")
		leads(t, c.Others(leader))
		l.progress(t, 10)
		leader.Start()
		c.AwaitReady()
		l.progress(t, 10)
		l.end(t, c, book, count)
	}
}

// TestHungDisk makes the leader's disk hang. Within 15 seconds another node must accept writes. The
// old leader must stop by itself, and rejoin when its disk works again.
func TestHungDisk(t *testing.T) {
	count := report.drill(t, "the leader's disk hangs")
	c, disks := onDisks(t, 256)
	hangLeader(t, c, disks, count, "disk stalled")
}

// TestHungDiskWithLog is TestHungDisk with the node's log on the same disk. The node must not wait
// for its log either. Its last lines may be lost.
func TestHungDiskWithLog(t *testing.T) {
	count := report.drill(t, "the leader's disk hangs, its log on it")
	c, disks := onDisks(t, 256)
	for _, n := range c.Nodes {
		n.Stop()
		disks[n].HoldLog(n)
		n.Start()
		n.AwaitReady()
	}
	hangLeader(t, c, disks, count, "")
}

func hangLeader(t *testing.T, c *harness.Cluster, disks map[*harness.Node]*harness.Disk, count *row, says string) {
	t.Helper()
	book := &ledger{}
	for round := range *rounds {
		count.rounds++
		l := startLoad(t, c, fmt.Sprint("hung-", round))
		l.progress(t, 10)
		leader := c.Leader()
		disks[leader].Freeze()
		took := leads(t, c.Others(leader))
		begun := time.Now()
		l.progress(t, 1)
		if took += time.Since(begun); took > 15*time.Second {
			t.Errorf("writes went on after %s", took)
		}
		t.Logf("writes went on after %s", took.Round(100*time.Millisecond))
		if c.Others(leader)[0].Runs() {
			l.progress(t, 10)
		}
		disks[leader].Thaw()
		refusal(t, leader, says)
		leader.Start()
		c.AwaitReady()
		l.progress(t, 10)
		l.end(t, c, book, count)
	}
}

// TestStorageLow fills the disk of one node under load, and then those of all nodes. Writes must be
// refused with storage_low before the disks are completely full. Locks can still be renewed and
// released. When there is free space again, the cluster must continue by itself.
func TestStorageLow(t *testing.T) {
	count := report.drill(t, "disks nearly full, then freed")
	c, disks := onDisks(t, 256, "--storage-low", fmt.Sprint(64<<20))
	book := &ledger{}
	for round := range *rounds {
		count.rounds++
		l := startLoad(t, c, fmt.Sprint("low-", round))
		l.progress(t, 10)
		leader := c.Leader()
		disks[leader].Fill(60)
		leads(t, c.Others(leader))
		l.progress(t, 10)

		held := harness.Decode[wire.Granted](t, c.Leader().Acquire(t, "held", nil, wire.Acquire{Holder: "h", TTLMs: 3_600_000}))
		for _, n := range c.Others(leader) {
			disks[n].Fill(60)
		}
		harness.Await(t, "writes to be refused", func() bool {
			a, err := c.Nodes[0].Try("PUT", harness.KV("free"), nil, "v")
			return err == nil && a.Status == 507 && a.Problem().Code == wire.CodeStorageLow
		})
		if a := c.Leader().Release(t, "held", nil, held.LeaseID); a.Status != 200 {
			t.Errorf("a release without room: %s", a)
		}
		for _, n := range c.Nodes {
			harness.Await(t, n.Name+" to say that its disk is nearly full", func() bool {
				s := n.Status(t)
				return s.StorageLow && s.FreeSpace > 0
			})
		}
		for _, n := range c.Nodes {
			disks[n].Empty()
		}
		l.progress(t, 10)
		l.end(t, c, book, count)
	}
}

// TestFullDisk switches the check for free space off and fills disks completely: that of a
// follower, that of the leader, and all. Nodes that end are restarted. The cluster must continue
// while a majority has free space. No acknowledged write may be lost, and all nodes must return
// when there is space again.
func TestFullDisk(t *testing.T) {
	rows := []*row{
		report.drill(t, "a follower's disk full, then freed"), report.drill(t, "the leader's disk full, then freed"), report.drill(t, "all disks full, then freed"),
	}
	c, disks := onDisks(t, 384, "--storage-low", "0")
	book := &ledger{}
	for round := range *rounds {
		for k, count := range rows {
			count.rounds++
			l := startLoad(t, c, fmt.Sprintf("full-%d-%d", round, k))
			l.progress(t, 10)
			leader := c.Leader()
			out := [][]*harness.Node{c.Others(leader)[:1], {leader}, c.Nodes}[k]
			for _, n := range out {
				disks[n].Fill(0)
			}
			stopsOrStalls(t, c, l, out)
			for _, n := range out {
				disks[n].Empty()
			}
			supervise(t, c, l.prefix+"-freed")
			l.progress(t, 10)
			l.end(t, c, book, count)
		}
	}
}

// supervise restarts the nodes that end, until all are ready and have stored a new key. Being ready is not
// enough. If a node couldn't begin a segment while its disk was full, it only ends at its next entry.
func supervise(t *testing.T, c *harness.Cluster, newKey string) {
	t.Helper()
	harness.Await(t, "all nodes to be ready and store "+newKey, func() bool {
		done := true
		for _, n := range c.Nodes {
			if !n.Runs() {
				n.AwaitEnd()
				n.Start()
			}
			done = done && n.Ready() && stores(n, newKey)
		}
		return done
	})
}

// stores writes key through n, and reports whether n has it in its own state.
func stores(n *harness.Node, key string) bool {
	_, _ = n.Try("PUT", harness.KV(key), nil, "v") // an earlier write will do
	a, err := n.Try("GET", harness.KV(key)+"?consistency=stale", nil, nil)
	return err == nil && a.Status == 200
}

// stopsOrStalls writes until the full disks have an effect: a node ends or falls behind, or the
// cluster acknowledges no more writes.
func stopsOrStalls(t *testing.T, c *harness.Cluster, l *load, full []*harness.Node) {
	t.Helper()
	big := make([]byte, 200<<10)
	sent, failed := 0, 0
	harness.Await(t, "full disks to be felt", func() bool {
		if slices.ContainsFunc(full, func(n *harness.Node) bool { return !n.Runs() }) {
			return true
		}
		a, err := c.Nodes[sent%len(c.Nodes)].Try("PUT", harness.KV("big"), nil, string(big))
		if sent++; err != nil || a.Status >= 500 {
			failed++
		}
		return len(full) == len(c.Nodes) && failed >= 2 || len(full) < len(c.Nodes) && sent > 200
	})
	if len(full) < len(c.Nodes) {
		l.progress(t, 10)
	}
}

// If this fails, a drill's disk stays dead after a power cut, because another test has started a machine.
func TestDiskReturnsBesideAMountNamespace(t *testing.T) {
	disk := harness.NewDisk(t, 16)
	other := exec.Command("cat")
	other.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	input, err := other.StdinPipe()
	if err = errors.Join(err, other.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(input.Close(), other.Wait()) })
	disk.Cut()
	disk.Restore()
	if err := os.WriteFile(filepath.Join(disk.Path(), "file"), nil, 0o600); err != nil {
		t.Error(err)
	}
}
