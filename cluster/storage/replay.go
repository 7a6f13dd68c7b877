package storage

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/fencekv/fencekv/internal/sys/memory"
)

// segmentScan is a view of the log for reading many entries in order, while nothing is written. It
// reads each segment at once. raft-wal would make two system calls and copy 64 KiB for each entry.
// If anything about a segment is wrong, it leaves that segment to raft-wal, so the errors are the
// same.
type segmentScan struct {
	codedLog
	dir      string
	segments []types.SegmentInfo // that were not read yet

	// The current segment.
	data    bytes.Buffer
	base    uint64 // index of its first entry
	entries []int  // positions of their frames in data
}

// GetLog implements raft.LogStore. The log must have the entry.
func (s *segmentScan) GetLog(index uint64, log *raft.Log) error {
	begun := 0
	for begun < len(s.segments) && s.segments[begun].BaseIndex <= index {
		begun++
	}
	if begun > 0 {
		s.load(s.segments[begun-1], index)
		s.segments = s.segments[begun:]
	}
	if index < s.base || index-s.base >= uint64(len(s.entries)) {
		return s.codedLog.GetLog(index, log)
	}
	frame := s.data.Bytes()[s.entries[index-s.base]:]
	content := frame[walFrameHeader:][:binary.LittleEndian.Uint32(frame[4:])]
	if err := new(wal.BinaryCodec).Decode(content, log); err != nil {
		return err
	}
	return s.decode(log)
}

// load makes a segment the current one, to read it from the entry at from. It has no entries if it cannot be read.
// A full segment also has none unless its checksums are right up to its index, which raft-wal is going to use later.
func (s *segmentScan) load(info types.SegmentInfo, from uint64) {
	s.base, s.entries = info.BaseIndex, nil
	if last, _ := s.LastIndex(); last-from < uint64(info.SizeLimit)/(8<<10) {
		return // the file has its full size from the beginning, so reading a few entries is cheaper
	}
	file, err := os.Open(filepath.Join(s.dir, segment.FileName(info)))
	if err != nil {
		return
	}
	defer file.Close()
	s.data.Reset()
	s.data.Grow(int(info.SizeLimit + info.SizeLimit/8)) // the last batch and the index exceed the limit
	if _, err := s.data.ReadFrom(file); err != nil {
		return
	}
	if intact := readWALTail(s.data.Bytes()); intact.index == info.IndexStart {
		s.entries = intact.entries
	}
}

// maxReplayBytes limits the memory of a replayCache. Raft reads further entries from the disk.
const maxReplayBytes = 256 << 20

// replayCache has the entries after the newest snapshot, as Open has read and verified them. Raft
// needs them twice more: to find the members, and to apply them.
type replayCache struct {
	entries []raft.Log // without gaps
	bytes   int        // of all that were offered to add
	most    int        // bytes; set by reserve
}

// replayOverhead is about how many bytes an entry takes besides its data.
const replayOverhead = 128

// reserve makes space for n entries.
func (c *replayCache) reserve(n uint64) {
	c.most = int(memory.Share(maxReplayBytes, 16))
	c.entries = make([]raft.Log, 0, min(n, uint64(c.most)/replayOverhead/4))
}

// add keeps the next entry, unless the cache is full.
func (c *replayCache) add(entry *raft.Log) {
	if c.bytes += replayOverhead + len(entry.Data); c.bytes <= c.most {
		c.entries = append(c.entries, *entry)
	}
}

// get returns an entry, or nil.
func (c *replayCache) get(index uint64) *raft.Log {
	if len(c.entries) == 0 || index < c.entries[0].Index || index > c.entries[len(c.entries)-1].Index {
		return nil
	}
	return &c.entries[index-c.entries[0].Index]
}

// forgetFrom forgets the entry at index and all after it.
func (c *replayCache) forgetFrom(index uint64) {
	switch {
	case len(c.entries) == 0 || index <= c.entries[0].Index:
		c.entries = nil
	case c.get(index) != nil:
		c.entries = c.entries[:index-c.entries[0].Index]
	}
}
