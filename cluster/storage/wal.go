package storage

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// openWAL opens the segments of the log in dir, or creates the first one. The caller holds the
// lock of the stable store.
func openWAL(dir string, stable *checkedStable, cfg Config, files *walFiles) (log *wal.WAL, err error) {
	defer containDamage(dir, &err)
	meta := walMeta{stable: stable}
	if err := prepareWALTail(dir, meta); err != nil {
		return nil, err
	}
	log, err = wal.Open(dir,
		wal.WithMetaStore(countedMeta{meta, files.steps}),
		wal.WithSegmentFiler(walSegments{segment.NewFiler(dir, files), dir, files.own, cfg.checkSpace}),
		wal.WithLogger(cfg.Logger.Named("wal")),
		wal.WithSegmentSize(cfg.segmentSize))
	if errors.Is(err, wal.ErrCorrupt) || errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s is %w: %w; %s", dir, ErrDamaged, err, RejoinAdvice)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return log, nil
}

// walMeta keeps raft-wal's list of segments in the stable store, which has checksums. In
// raft-wal's own file, one flipped bit can rename the last segment. raft-wal would then create a
// new one and delete the real one.
type walMeta struct {
	stable *checkedStable
}

// Load implements types.MetaStore.
func (m walMeta) Load(dir string) (types.PersistentState, error) {
	var state types.PersistentState
	encoded, err := m.stable.Get([]byte(keyWALMeta))
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return state, nil
	}
	if err != nil {
		return state, fmt.Errorf("read list of segments: %w", err)
	}
	if err := json.Unmarshal(encoded, &state); err != nil {
		return state, fmt.Errorf("decode list of segments of %s: %w", dir, err)
	}
	return state, nil
}

// CommitState implements types.MetaStore.
func (m walMeta) CommitState(state types.PersistentState) error {
	encoded, err := json.Marshal(state)
	if err != nil {
		return fmt.Errorf("encode list of segments: %w", err)
	}
	return m.stable.Set([]byte(keyWALMeta), encoded)
}

// GetStable implements types.MetaStore; raft has the stable store itself.
func (m walMeta) GetStable([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }

// SetStable implements types.MetaStore; raft has the stable store itself.
func (m walMeta) SetStable([]byte, []byte) error { return errors.ErrUnsupported }

// Close implements types.MetaStore; Stores closes the stable store.
func (m walMeta) Close() error { return nil }

// The format of a segment of raft-wal: a file header, then frames. A frame has a header of 8
// bytes (type, three zero bytes, and a length or CRC32C) and its content, padded to a multiple of
// 8. A commit frame ends a batch. It has the CRC32C of all bytes since the last commit frame.
const (
	walFileHeader  = 32
	walFrameHeader = 8
)

// prepareWALTail does for the last segment what raft-wal leaves out after a crash:
//
//  1. It refuses damage in the middle. raft-wal takes any damage for an incomplete last write. It cuts
//     the log off there, and so loses acknowledged entries. But only the last batch can be incomplete.
//  2. It erases an incomplete last batch. If that has an index, raft-wal would take the segment for full.
//  3. It syncs the last complete batch. The process may have ended before its fsync, and Raft
//     acknowledges entries that it finds in the log without writing them again.
//  4. It begins the next segment if this one is full. raft-wal would refuse all entries for ever.
func prepareWALTail(dir string, meta walMeta) error {
	state, err := meta.Load(dir)
	if err != nil || len(state.Segments) == 0 {
		return err
	}
	last := &state.Segments[len(state.Segments)-1]
	if !last.SealTime.IsZero() {
		return nil
	}
	path := filepath.Join(dir, segment.FileName(*last))
	end, _ := meta.stable.GetUint64([]byte(keyLogEnd))
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		if last.BaseIndex <= end {
			return fmt.Errorf("%s is gone, but had entry %d when the node stopped: the log is %w; %s", path, end, ErrDamaged, RejoinAdvice)
		}
		return nil // crashed before the file was created; raft-wal creates it
	}
	if err != nil {
		return fmt.Errorf("read last segment: %w", err)
	}
	tail := readWALTail(data)
	if tail.endsAtDamage(data) {
		return fmt.Errorf("%s is %w behind byte %d, and committed entries follow; %s", path, ErrDamaged, tail.end, RejoinAdvice)
	}
	next := last.BaseIndex + uint64(len(tail.entries))
	if next <= end {
		return nil // the last batch is damaged, not incomplete. checkLogReaches says so
	}
	if err := tail.rewrite(path, data); err != nil {
		return fmt.Errorf("sync last segment: %w", err)
	}
	if tail.index == 0 {
		return nil
	}
	last.SealTime, last.MaxIndex, last.IndexStart = time.Now(), next-1, tail.index
	state.Segments = append(state.Segments, types.SegmentInfo{
		ID: state.NextSegmentID, BaseIndex: next, MinIndex: next, SizeLimit: last.SizeLimit, Codec: last.Codec, CreateTime: last.SealTime,
	})
	state.NextSegmentID++
	return meta.CommitState(state)
}

// walTail describes the complete batches of a segment.
type walTail struct {
	start, end int    // of the last batch
	entries    []int  // positions of their frames, in all batches
	index      uint64 // position of the index that ends a full segment; 0 for none
}

func readWALTail(data []byte) (tail walTail) {
	for {
		end, frames, whole := readWALBatch(data, tail.end)
		if !whole {
			return tail
		}
		tail.start, tail.end = tail.end, end
		for _, at := range frames {
			switch data[at] {
			case segment.FrameEntry:
				tail.entries = append(tail.entries, at)
			case segment.FrameIndex:
				tail.index = uint64(at + walFrameHeader)
			}
		}
	}
}

// rewrite writes the last batch again, erases what follows it, and syncs the file. After a failed fsync,
// another one alone would not write the batch.
func (t walTail) rewrite(path string, data []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	torn := trimZeros(data[t.end:])
	clear(torn)
	_, err = file.WriteAt(data[t.start:t.end+len(torn)], int64(t.start))
	return errors.Join(err, file.Sync(), file.Close())
}

// endsAtDamage reports whether a complete batch follows the first unreadable one.
func (t walTail) endsAtDamage(data []byte) bool {
	_, frames, _ := readWALBatch(data, t.end)
	// Either the damaged frame ends this batch, and the next batch begins after it …
	for _, frame := range frames {
		if _, _, whole := readWALBatch(data, frame+walFrameHeader); whole {
			return true
		}
	}
	// … or it still shows where the next batch begins.
	used := len(trimZeros(data)) + walFrameHeader // a commit frame may end in zeros
	return findWALBatch(data[:min(used, len(data))], t.end)
}

// trimZeros cuts the zeros off the end of data. Most of a new segment is zeros, so it skips whole pages first.
func trimZeros(data []byte) []byte {
	var page [4096]byte
	for bytes.HasSuffix(data, page[:]) {
		data = data[:len(data)-len(page)]
	}
	return bytes.TrimRight(data, "\x00")
}

// readWALBatch reads the batch at start. It returns the end of the batch, the positions of its
// frames, and whether it is complete.
func readWALBatch(data []byte, start int) (end int, frames []int, whole bool) {
	at := start
	if start == 0 {
		at = walFileHeader // the checksum of the first batch covers it
	}
	for at+walFrameHeader <= len(data) {
		frames = append(frames, at)
		kind, word := data[at], binary.LittleEndian.Uint32(data[at+4:])
		switch kind {
		case segment.FrameCommit:
			whole = at > start && crc32.Checksum(data[start:at], castagnoli) == word
			return at + walFrameHeader, frames, whole
		case segment.FrameEntry, segment.FrameIndex:
			at += walFrameHeader + (int(word)+7)&^7
		default:
			return 0, frames, false
		}
	}
	return 0, frames, false
}

// findWALBatch looks after from for two commit frames, of which the second has the checksum of
// the bytes between them.
func findWALBatch(data []byte, from int) bool {
	start, sum := from, uint32(0)
	for at := from; at+walFrameHeader <= len(data); at += walFrameHeader {
		frame := data[at : at+walFrameHeader]
		if frame[0] != segment.FrameCommit || frame[1] != 0 || frame[2] != 0 || frame[3] != 0 {
			sum = crc32.Update(sum, castagnoli, frame)
			continue
		}
		if at > start && sum == binary.LittleEndian.Uint32(frame[4:]) {
			return true
		}
		start, sum = at+walFrameHeader, 0
	}
	return false
}
