package storage

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/fencekv/fencekv/internal/sys/diskid"
	"github.com/fencekv/fencekv/internal/sys/platform"
)

// tightLogSegments is how many segments the log of a node with little space may have. One stays behind the newest
// snapshot, two more make the next one due, and a segment is only partly used at each end.
const tightLogSegments = 5

// Usage says what a node has on its disk, in bytes. The zero value needs no space.
type Usage struct {
	Disk           string // see diskid.Of
	Free, Mark     uint64
	Segment        uint64 // the size of one
	Log, Snapshots uint64
}

// Usage measures the node's files. It is zero if nothing limits them.
func (r *Room) Usage() Usage {
	if r == nil {
		return Usage{}
	}
	free, err := platform.FreeSpace(r.dir)
	if err != nil {
		return Usage{}
	}
	return Usage{
		Disk: diskid.Of(r.dir), Free: free, Mark: r.mark, Segment: r.segment,
		Log: sizeOf(filepath.Join(r.dir, "wal")), Snapshots: sizeOf(filepath.Join(r.dir, "snapshots")),
	}
}

// sizeOf adds up the files under dir. It skips those that are deleted meanwhile.
func sizeOf(dir string) (bytes uint64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() {
			bytes += uint64(info.Size())
		}
		return nil
	})
	return bytes
}

// restOfSnapshot returns the bytes that the node needs to finish a snapshot of a size, and for the log meanwhile. It is
// 0 unless one is being written.
func (r *Room) restOfSnapshot(size uint64) uint64 {
	dir := filepath.Join(r.dir, "snapshots")
	entries, _ := os.ReadDir(dir) // the next snapshot reports a failure
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == ".tmp" {
			return lacking(sizeOf(filepath.Join(dir, entry.Name())), size) + r.logReserve(size)
		}
	}
	return 0
}

// Reserve returns the bytes that must stay free on a disk, so that the nodes on it can keep overwriting a store whose
// snapshot has a size. Each needs two snapshots and its log. What it has of those already needs no more space, because
// it removes the surplus once space is tight.
func Reserve(nodes []Usage, snapshot uint64) uint64 {
	var mark, growth uint64
	for _, n := range nodes {
		if n == (Usage{}) {
			continue
		}
		mark = max(mark, n.Mark)
		log := tightLogSegments*n.Segment + snapshot/2 // the log also grows while a snapshot is written
		growth += max(n.Segment, lacking(n.Log, log)) + lacking(n.Snapshots, 2*snapshot)
	}
	return mark + mark/4 + growth // a node that was below its mark counts as full until it has a quarter more
}

func lacking(has, needs uint64) uint64 { return needs - min(has, needs) }
