package storage

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// unlistedSegments returns the list of segments, and the files of the log that it doesn't name.
func unlistedSegments(cfg Config, stable *checkedStable) (list types.PersistentState, unlisted []types.SegmentInfo, err error) {
	dir := cfg.raftPath("wal")
	if list, err = (walMeta{stable}).Load(dir); err != nil {
		return list, nil, err
	}
	baseByID, err := segment.NewFiler(dir, fs.New()).List()
	if errors.Is(err, types.ErrCorrupt) {
		return list, nil, fmt.Errorf("%s is %w, because a file there has a wrong name; %s", dir, ErrDamaged, RejoinAdvice)
	}
	for id, base := range baseByID {
		if !slices.ContainsFunc(list.Segments, func(s types.SegmentInfo) bool { return s.ID == id && s.BaseIndex == base }) {
			unlisted = append(unlisted, types.SegmentInfo{ID: id, BaseIndex: base})
		}
	}
	return list, unlisted, err
}

// checkSegmentList refuses a stable.db that doesn't know a segment of the log. The node would run without those entries.
//
// No power cut looks like that, because raft-wal syncs the list with a new ID before it creates that file. It only
// takes an ID back if it could not give the file its full size.
func checkSegmentList(cfg Config, stable *checkedStable) error {
	list, unlisted, err := unlistedSegments(cfg, stable)
	if err != nil {
		return err
	}
	for _, file := range unlisted {
		idIsTaken := slices.ContainsFunc(list.Segments, func(s types.SegmentInfo) bool { return s.ID == file.ID })
		if file.ID < list.NextSegmentID && !idIsTaken {
			continue // the log has dropped it
		}
		path := cfg.raftPath("wal", segment.FileName(file))
		unfinished, err := isUnfinishedSegment(path, cfg.segmentSize)
		if err != nil {
			return err
		}
		if !unfinished {
			return fmt.Errorf("%s is older than the log, or from another directory: it doesn't list %s. Nothing was deleted. "+
				"Put back the stable.db that the node used last. If that is lost, %s", stable.name, path, RejoinAdvice)
		}
	}
	return nil
}

// isUnfinishedSegment reports whether a file has neither the size of a segment nor an entry.
func isUnfinishedSegment(path string, segmentSize int) (bool, error) {
	content, err := os.ReadFile(path)
	return len(content) < segmentSize && len(trimZeros(content)) == 0, err
}

// removeUnlistedSegments deletes the files that a crash has left. Call it only when the log has passed all checks.
func removeUnlistedSegments(cfg Config, stable *checkedStable, files *walFiles) error {
	_, unlisted, err := unlistedSegments(cfg, stable)
	for _, file := range unlisted {
		name := segment.FileName(file)
		if err := files.Delete(cfg.raftPath("wal"), name); err != nil { // the next start tries again
			cfg.Logger.Warn("an old file of the log can't be deleted", "file", cfg.raftPath("wal", name), "error", err)
		}
	}
	return err
}
