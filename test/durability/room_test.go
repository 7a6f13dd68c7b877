//go:build linux

package durability

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

const largeValue = 256 << 10

// lowMark is below the size of a snapshot. With so many entries, a node takes its first snapshot after 64 MiB of log,
// and no smaller one before it.
var lowMark = []string{"--storage-low", "32MiB", "--snapshot-entries", "100000000"}

// writeLarge writes so many megabytes that can't be compressed, to the same keys at each call. It waits while
// the store may not grow.
func writeLarge(t *testing.T, n *harness.Node, megabytes int) {
	t.Helper()
	value := make([]byte, largeValue)
	for i := range megabytes << 20 / largeValue {
		rand.Read(value)
		harness.Await(t, "a large write", func() bool {
			a, err := n.Try("PUT", harness.KV(fmt.Sprint("large/", i)), nil, string(value))
			if !n.Runs() {
				_, said := n.AwaitEnd()
				t.Fatalf("%s has ended:\n%s", n.Name, said)
			}
			return err == nil && a.Status/100 == 2
		})
	}
}

func awaitSnapshot(t *testing.T, n *harness.Node) {
	t.Helper()
	harness.Await(t, "a snapshot of "+n.Name, func() bool {
		found, _ := filepath.Glob(filepath.Join(n.Data(), "raft/snapshots/*[0-9]"))
		return len(found) > 0
	})
}

func lacksSnapshot(t *testing.T, n *harness.Node) bool {
	t.Helper()
	return slices.ContainsFunc(n.Status(t).Troubles, func(c wire.Trouble) bool { return c.Kind == "snapshot" })
}

// checkRoom fails if a disk has no space for the next file of the log.
func checkRoom(t *testing.T, n *harness.Node, disk *harness.Disk) {
	t.Helper()
	if free := disk.Free(); free < 16<<20 {
		t.Fatalf("%s has only %d MiB free", n.Name, free>>20)
	}
}

// If this fails, a snapshot that doesn't fit fills all disks, so that writes fail and the nodes can exit together.
func TestSnapshotDoesNotFit(t *testing.T) {
	report.drill(t, "no disk has space for a snapshot").rounds++
	c, disks := onDisks(t, 512, lowMark...)
	writeLarge(t, c.Leader(), 120)
	for _, n := range c.Nodes {
		awaitSnapshot(t, n)
	}
	for _, n := range c.Nodes {
		n.Stop()
		disks[n].Fill(42)
		n.SetFlag("--snapshot-entries", "1")
		n.Start()
		n.AwaitReady()
	}
	leader := c.Leader()
	harness.Await(t, "two failed snapshots on each node", func() bool {
		for range 5 {
			if a := leader.Put(t, "small", "v", nil); a.Status/100 != 2 {
				t.Fatalf("a small write: %s", a)
			}
			for n, disk := range disks {
				checkRoom(t, n, disk)
			}
		}
		return !slices.ContainsFunc(c.Nodes, func(n *harness.Node) bool { return n.Metrics(t)["snapshot_failures_total"] < 2 })
	})
	for _, n := range c.Nodes {
		if !lacksSnapshot(t, n) {
			t.Errorf("%s does not report its failed snapshots", n.Name)
		}
		disks[n].Empty()
	}
	for _, n := range c.Nodes {
		harness.Await(t, n.Name+" to take its snapshot", func() bool { return !lacksSnapshot(t, n) })
	}
}

// If this fails, old snapshots and the log leave no space for a new snapshot. The log is then never freed, and the
// node refuses writes for good.
func TestSnapshotsMakeRoom(t *testing.T) {
	report.drill(t, "a disk of five times the store").rounds++
	disk := harness.NewDisk(t, 360)
	c := harness.Start(t, 1, "--history", "1", "--storage-low", "64MiB")
	c.OnDisks(disk)
	for range 14 {
		writeLarge(t, c.Nodes[0], 30) // with one earlier value of each key, the store has 60 MiB
	}
	c.Nodes[0].Kill()
	c.Nodes[0].Start()
	c.AwaitReady()
	if a := c.Nodes[0].Get(t, "large/119"); len(a.Body) != largeValue {
		t.Errorf("the last value has %d bytes after a restart", len(a.Body))
	}
}

// If this fails, a member that returns fills its disk with the leader's snapshot, again and again.
func TestReceivedSnapshotDoesNotFit(t *testing.T) {
	report.drill(t, "no space for the leader's snapshot").rounds++
	disk := harness.NewDisk(t, 256)
	c := harness.Start(t, 3, lowMark...)
	late := c.Others(c.Leader())[0]
	late.Stop()
	disk.Hold(late)
	late.Start()
	late.AwaitReady()
	late.Pause()
	disk.Fill(50)
	writeLarge(t, c.Others(late)[0], 100)
	for _, n := range c.Others(late) {
		awaitSnapshot(t, n)
	}
	late.Resume()
	harness.Await(t, "the member to refuse the snapshot", func() bool {
		checkRoom(t, late, disk)
		return lacksSnapshot(t, late)
	})
	disk.Empty()
	late.AwaitReady()
	if lacksSnapshot(t, late) {
		t.Error("the member still reports the snapshot")
	}
}
