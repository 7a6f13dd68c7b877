package storage

import (
	"path/filepath"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// walSegments is raft-wal's access to its segments. It marks those of earlier runs for ownFiles, and ends a newest
// segment that is lost.
type walSegments struct {
	types.SegmentFiler
	dir        string
	own        *ownFiles
	checkSpace func() error // for the next segment
}

// List implements types.SegmentFiler. It names no file, because raft-wal only asks in order to delete those that its
// list lacks, before anybody has checked that list. removeUnlistedSegments does that later.
func (s walSegments) List() (map[uint64]uint64, error) { return nil, nil }

// Open implements types.SegmentFiler. The index was the last thing written, so no older copy has it.
func (s walSegments) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	reader, err := s.SegmentFiler.Open(info)
	if err == nil {
		s.held(info).markAt(int64(info.IndexStart) - walFrameHeader)
	}
	return reader, err
}

// RecoverTail implements types.SegmentFiler.
func (s walSegments) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	writer, err := s.SegmentFiler.RecoverTail(info)
	if err != nil {
		return nil, err
	}
	if offset, err := writer.(*segment.Writer).OffsetForFrame(writer.LastIndex()); err == nil { // unless it is empty
		s.held(info).markAt(int64(offset))
	}
	return walTailWriter{writer, s.held(info), s}, nil
}

// Create implements types.SegmentFiler.
func (s walSegments) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	writer, err := s.SegmentFiler.Create(info)
	if err != nil {
		return nil, err
	}
	return walTailWriter{writer, s.held(info), s}, nil
}

func (s walSegments) held(info types.SegmentInfo) *heldFile {
	return s.own.segment(filepath.Join(s.dir, segment.FileName(info)))
}

// walTailWriter is the newest segment.
type walTailWriter struct {
	types.SegmentWriter
	held     *heldFile
	segments walSegments
}

// Sealed implements types.SegmentWriter. raft-wal asks after each append, and has no other way to begin a segment early.
//
// A lost segment can only leave the log once a snapshot has all its entries, so it must get no more. But the log
// would end here if the next one could not be created.
func (w walTailWriter) Sealed() (bool, uint64, error) {
	if w.held.lost.Swap(false) && w.segments.own.checkDir() == nil && w.segments.checkSpace() == nil {
		if _, err := w.ForceSeal(); err != nil {
			return false, 0, nil // this append has succeeded, and the next one fails
		}
	}
	return w.SegmentWriter.Sealed()
}
