package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/internal/local"
)

// dataDir is the data directory of a node of fencekv.
type dataDir string

func dataDirOf(node *local.Process) dataDir { return dataDir(*flagOf(node, "--data")) }

func (d dataDir) log() string { return filepath.Join(string(d), "raft", "wal") }

// snapshots returns the names of the finished snapshots, and whether the node is writing one.
func (d dataDir) snapshots() (finished []string, writing bool) {
	all := namesIn(filepath.Join(string(d), "raft", "snapshots"))
	finished = slices.DeleteFunc(slices.Clone(all), func(name string) bool { return strings.HasSuffix(name, ".tmp") })
	return finished, len(finished) < len(all)
}

// writesSnapshot reports whether s is fencekv, and one of its nodes is writing a snapshot.
func writesSnapshot(s store) bool {
	_, ours := s.(*fencekv)
	return ours && slices.ContainsFunc(s.processes(), func(node *local.Process) bool {
		_, writing := dataDirOf(node).snapshots()
		return writing
	})
}

// namesIn returns nothing if dir is missing.
func namesIn(dir string) (names []string) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// diskWork is what a node did in its data directory.
type diskWork struct {
	snapshots int   // finished
	segments  int   // deleted
	logBytes  int64 // the most at any time
}

// diskWatch looks into data directories. That works with every release, and the nodes don't notice it.
type diskWatch struct {
	stopped  chan struct{}
	watchers sync.WaitGroup

	mu   sync.Mutex // guards work
	work []diskWork // by node
}

func watchDisks(nodes []*local.Process) *diskWatch {
	w := &diskWatch{stopped: make(chan struct{}), work: make([]diskWork, len(nodes))}
	for i, node := range nodes {
		w.watchers.Go(func() { w.watch(dataDirOf(node), &w.work[i]) })
	}
	return w
}

func (w *diskWatch) watch(dir dataDir, work *diskWork) {
	snapshots, _ := dir.snapshots()
	segments := namesIn(dir.log())
	for {
		select {
		case <-w.stopped:
			return
		case <-time.After(200 * time.Millisecond):
		}
		snapshotsNow, _ := dir.snapshots()
		segmentsNow, size := namesIn(dir.log()), sizeOf(dir.log())
		w.mu.Lock()
		work.snapshots += countMissing(snapshotsNow, snapshots)
		work.segments += countMissing(segments, segmentsNow)
		work.logBytes = max(work.logBytes, size)
		w.mu.Unlock()
		snapshots, segments = snapshotsNow, segmentsNow
	}
}

// soFar returns the work of each node.
func (w *diskWatch) soFar() []diskWork {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.work)
}

func (w *diskWatch) stop() []diskWork {
	close(w.stopped)
	w.watchers.Wait()
	return w.soFar()
}

// countMissing returns how many of names are not in others.
func countMissing(names, others []string) (count int) {
	for _, name := range names {
		if !slices.Contains(others, name) {
			count++
		}
	}
	return count
}

// allCompacted reports whether each node has finished a snapshot and deleted segments.
func allCompacted(nodes []diskWork) bool {
	return !slices.ContainsFunc(nodes, func(n diskWork) bool { return n.snapshots == 0 || n.segments == 0 })
}

// totalOf adds up the counts, and has the largest log.
func totalOf(all []diskWork) (total diskWork) {
	for _, work := range all {
		total.snapshots += work.snapshots
		total.segments += work.segments
		total.logBytes = max(total.logBytes, work.logBytes)
	}
	return total
}

// sizeOf returns the bytes of all files under dir.
func sizeOf(dir string) (sum int64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			if info, err := entry.Info(); err == nil {
				sum += info.Size()
			}
		}
		return nil
	})
	return sum
}
