package storage

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"

	"github.com/fencekv/fencekv/internal/sys/durable"
)

// Scrub removes the snapshots from before a log entry, if a later one can be read. It reports whether all
// files are gone that have anything from before that entry. The log's go when Raft has removed all their
// entries.
func (s *Stores) Scrub(index uint64) (clean bool, err error) {
	if s.scrub == nil {
		return true, nil
	}
	if err := s.own.checkDir(); err != nil {
		return false, err
	}
	return s.scrub(index)
}

// RemoveOldSnapshots removes the snapshots before the newest one that can be read, and returns the index of that one.
// Their space is free when it returns.
func (s *Stores) RemoveOldSnapshots() (kept uint64, err error) {
	if s.snapshots == nil {
		return 0, nil
	}
	if err := s.own.checkDir(); err != nil {
		return 0, err
	}
	if kept, err = confirmDamage(s.snapshots.dir, s.snapshots.newestReadable); err != nil {
		return 0, err
	}
	defer s.pace.Flush()
	return kept, s.snapshots.removeBefore(kept)
}

func scrub(snapshots *sealedSnapshots, logDir string, index uint64) (clean bool, err error) {
	newest, err := confirmDamage(snapshots.dir, snapshots.newestReadable)
	if err != nil || newest < index {
		return false, err
	}
	if err := snapshots.removeBefore(index); err != nil {
		return false, fmt.Errorf("remove old snapshots: %w", err)
	}
	// raft-wal deletes a file some time after it has left the list of segments, and ignores a failure.
	firstIndexes, err := segment.NewFiler(logDir, fs.New()).List()
	if err != nil {
		return false, err
	}
	for _, first := range firstIndexes {
		if first <= index {
			return false, nil
		}
	}
	snapshots.pace.Flush()
	err = durable.SyncDir(logDir) // see walFiles.Delete
	return err == nil, err
}

// removeBefore removes the snapshots that end before index, damaged ones too.
func (s *sealedSnapshots) removeBefore(index uint64) error {
	for dir, end := range s.finished() {
		if end >= index {
			continue
		}
		// After a crash in between, the next start removes the rest.
		if err := os.Rename(dir, dir+snapshotTmp); err != nil {
			return err
		}
		release := s.hold(dir + snapshotTmp)
		err := os.RemoveAll(dir + snapshotTmp)
		release()
		if err != nil {
			return err
		}
	}
	return durable.SyncDir(s.dir)
}

// finished returns the index of each snapshot by its directory, even if it cannot be read. The name of the
// directory has it: term, index and time, separated by dashes.
func (s *sealedSnapshots) finished() map[string]uint64 {
	entries, _ := os.ReadDir(s.dir)
	return s.finishedAmong(entries)
}

func (s *sealedSnapshots) finishedAmong(entries []os.DirEntry) map[string]uint64 {
	indexes := make(map[string]uint64)
	for _, entry := range entries {
		name := entry.Name()
		var term, index, ms uint64
		if _, err := fmt.Sscanf(name, "%d-%d-%d", &term, &index, &ms); err == nil && filepath.Ext(name) != snapshotTmp {
			indexes[filepath.Join(s.dir, name)] = index
		}
	}
	return indexes
}
