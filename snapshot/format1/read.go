// Package format1 reads the backups of release 0.1.0, whose data format is 1.
//
// Such a file begins with the same nine bytes as a snapshot of level 1 and has the same frame, but
// its records have other numbers and fields. Only the header record tells the two apart. Read and
// Verify accept both. Nothing here writes the old layout, and it never enters a log: nodes of release
// 0.2.0 would refuse an image that the others restore.
package format1

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/snapshot"
)

// A file is the head and one zstd frame of records:
//
//	+------+-----------------+-------------+
//	| kind | length (varint) | fields ...  |
//	+------+-----------------+-------------+
//
// They come in order of kind. The last one has the number of records of each kind, and the CRC32C of
// everything before that sum, including the head.
const head = "fksnap\r\n\x01"

const (
	kindHeader = 1 + iota
	kindEntry
	kindFence
	kindAbsent
	kindRequest
	kindWaiter
	kindMember
	kindEvent
	kindPart
	kindEnd
)

var kindNames = map[byte]string{
	kindHeader: "header", kindEntry: "entry", kindFence: "fence", kindAbsent: "purged prefix",
	kindRequest: "request record", kindWaiter: "waiter", kindMember: "member", kindEvent: "event",
	kindPart: "part of an image", kindEnd: "end",
}

// Limits that keep a damaged file from using up the memory.
const (
	maxRecord = 32 << 20 // bytes of one record
	maxText   = 64 << 10 // bytes of a name, ID, key or the like
	maxWindow = 32 << 20 // bytes of zstd's window
	maxPeek   = 1 << 20  // bytes of the file that Detect reads; a block of zstd has at most 128 KiB
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Read is snapshot.Read for a backup of any release.
func Read(r io.Reader, limit int64) (*fsm.State, snapshot.Info, error) {
	r, old := Detect(r)
	if !old {
		return snapshot.Read(r, limit)
	}
	store, info, err := Decode(r, limit)
	if err != nil {
		return nil, snapshot.Info{}, err
	}
	state, err := store.State()
	if err != nil {
		return nil, snapshot.Info{}, err
	}
	info.Counts = state.Counts()
	info.Counts.Waiters = store.Waiters
	return state, info, nil
}

// Verify is snapshot.Verify for a backup of any release. It needs as much memory as Read if the
// backup has format 1.
func Verify(r io.Reader, limit int64) (snapshot.Info, error) {
	r, old := Detect(r)
	if !old {
		return snapshot.Verify(r, limit)
	}
	_, info, err := Read(r, limit)
	return info, err
}

// Peek is snapshot.Peek for a backup of any release. It reads the whole file if that has format 1.
func Peek(r io.Reader) (snapshot.Info, error) {
	r, old := Detect(r)
	if !old {
		return snapshot.Peek(r)
	}
	return Scan(r, func(*fsm.Entry) {})
}

// Scan is snapshot.Scan for a backup of any release. The entries of format 1 are not converted.
func Scan(r io.Reader, visit func(*fsm.Entry)) (snapshot.Info, error) {
	r, old := Detect(r)
	if !old {
		return snapshot.Scan(r, visit)
	}
	store := newStore()
	store.visit = visit
	return store.read(r, snapshot.NoLimit)
}

// Upgrade returns a backup of any release as one that package snapshot reads. Equal files give
// equal results, so a restore that is sent again is recognized.
func Upgrade(r io.Reader, limit int64) (io.Reader, error) {
	r, old := Detect(r)
	if !old {
		return r, nil
	}
	state, _, err := Read(r, limit)
	if err != nil {
		return nil, err
	}
	var converted bytes.Buffer
	_, err = snapshot.Write(&converted, state)
	return &converted, err
}

// Detect reports whether r begins like a backup of format 1. The reader that it returns has all bytes
// of r, and its error.
func Detect(r io.Reader) (io.Reader, bool) {
	var peeked bytes.Buffer
	rest := &source{r: r}
	old := hasOldHeader(io.TeeReader(io.LimitReader(rest, maxPeek), &peeked))
	return io.MultiReader(&peeked, rest), old
}

// hasOldHeader reports whether the first record has exactly the fields of an old header. Later
// headers have a number of several bytes, the size limit, where this one has a boolean.
func hasOldHeader(r io.Reader) bool {
	in, err := openFrame(r)
	if err != nil {
		return false
	}
	defer in.frame.Close()
	fields, err := in.next()
	if err != nil || in.kind != kindHeader {
		return false
	}
	d := codec.NewDecoder(fields)
	h := decodeHeader(d)
	return d.Close() == nil && (h.FloorSet == nil || h.FloorSet.Cause == fsm.CauseRestore)
}

// Decode reads a backup of format 1 and converts it. Its limit and errors are those of
// snapshot.Read. The Info describes the file, and has no Counts.
func Decode(r io.Reader, limit int64) (*Store, snapshot.Info, error) {
	store := newStore()
	info, err := store.read(r, limit)
	if err != nil {
		return nil, snapshot.Info{}, err
	}
	store.convert()
	return store, info, nil
}

func (s *Store) read(r io.Reader, limit int64) (snapshot.Info, error) {
	file := &source{r: r}
	sum, err := s.readRecords(file, limit)
	if file.err != nil {
		err = fmt.Errorf("read snapshot: %w", file.err)
	}
	if err != nil {
		return snapshot.Info{}, err
	}
	h := s.Header
	return snapshot.Info{
		Format: 1, ClusterID: h.ClusterID, Epoch: h.Epoch, Index: h.Index, Revision: h.Revision,
		Token: h.Token, ClockMs: h.ClockMs, Bytes: file.n, Checksum: sum,
	}, nil
}

func (s *Store) readRecords(r io.Reader, limit int64) (sum uint32, err error) {
	in, err := openFrame(r)
	if err != nil {
		return 0, err
	}
	defer in.frame.Close()
	for in.kind != kindEnd {
		damage := &snapshot.CorruptError{Record: in.records, Offset: in.offset}
		if damage.Err = in.readRecord(s); damage.Err != nil {
			damage.Kind = kindNames[in.kind]
			return 0, damage
		}
		if s.size > limit {
			return 0, snapshot.ErrTooLarge
		}
	}
	return in.sum, nil
}

// source counts the bytes of a file, and remembers an error of the disk or the network. That is no
// damage of the file.
type source struct {
	r   io.Reader
	n   int64
	err error
}

func (s *source) Read(b []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.r.Read(b)
	s.n += int64(n)
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
	}
	return n, err
}

var (
	errOrder    = errors.New("out of order")
	errLength   = errors.New("length out of bounds")
	errSum      = errors.New("checksum differs")
	errCounts   = errors.New("number of records differs")
	errTrailing = errors.New("bytes after the end")
)

// reader reads one record after another.
type reader struct {
	frame  *zstd.Decoder
	r      *bufio.Reader
	buffer bytes.Buffer // reused

	kind    byte // of the current record
	sum     uint32
	offset  int64
	records uint64
	counts  [kindEnd]uint64
}

func openFrame(r io.Reader) (*reader, error) {
	found := make([]byte, len(head))
	if _, err := io.ReadFull(r, found); err != nil || string(found) != head {
		return nil, snapshot.ErrNotSnapshot
	}
	frame, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return nil, fmt.Errorf("open snapshot frame: %w", err)
	}
	return &reader{frame: frame, r: bufio.NewReader(frame), sum: crc32.Checksum(found, castagnoli)}, nil
}

func (in *reader) readRecord(into *Store) error {
	before := in.kind
	fields, err := in.next()
	switch {
	case errors.Is(err, io.EOF):
		return io.ErrUnexpectedEOF
	case err != nil:
		return err
	case in.kind < before || in.kind > kindEnd || (in.kind == kindHeader) != (in.records == 0):
		return errOrder
	case in.kind == kindEnd:
		return in.checkEnd(fields)
	}
	in.sum = crc32.Update(in.sum, castagnoli, fields)
	in.counts[in.kind]++
	in.records++
	return into.add(in.kind, fields)
}

// next returns the fields of the next record, which are valid until the next call.
func (in *reader) next() (fields []byte, err error) {
	if in.kind, err = in.r.ReadByte(); err != nil {
		return nil, err
	}
	length, err := binary.ReadUvarint(in.r)
	if err != nil {
		return nil, err
	}
	if length > maxRecord {
		return nil, errLength
	}
	start := binary.AppendUvarint([]byte{in.kind}, length)
	in.sum = crc32.Update(in.sum, castagnoli, start)
	in.offset += int64(len(start)) + int64(length)
	in.buffer.Reset()
	_, err = io.CopyN(&in.buffer, in.r, int64(length))
	return in.buffer.Bytes(), err
}

func (in *reader) checkEnd(fields []byte) error {
	if len(fields) < crc32.Size {
		return errLength
	}
	counts, sum := fields[:len(fields)-crc32.Size], fields[len(fields)-crc32.Size:]
	if in.sum = crc32.Update(in.sum, castagnoli, counts); in.sum != binary.BigEndian.Uint32(sum) {
		return errSum
	}
	in.sum = crc32.Update(in.sum, castagnoli, sum)
	d := codec.NewDecoder(counts)
	for _, count := range in.counts[kindHeader:] {
		if d.Uint() != count {
			return errCounts
		}
	}
	if _, err := in.r.ReadByte(); !errors.Is(err, io.EOF) {
		return errTrailing
	}
	return d.Close()
}
