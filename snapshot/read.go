package snapshot

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/maphash"
	"io"
	"math"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/internal/state/shortrecord"
)

// NoLimit accepts a snapshot of any size.
const NoLimit = math.MaxInt64

// Read returns the state in a snapshot after checking the whole file. A small file can unpack to more
// than fits into memory. So Read stops as soon as the contents are larger than limit, in bytes as
// fsm.Counts counts them. Errors are ErrNotSnapshot, ErrNewer, ErrTooLarge, a *CorruptError, or those
// of r.
func Read(r io.Reader, limit int64) (*fsm.State, Info, error) {
	var builder *fsm.Builder
	// In a damaged file, an entry can come before the header.
	intern := &interner{isCopied: func(e *fsm.Entry) bool { return builder != nil && builder.Copies(e) }}
	info, err := read(r, limit, intern, func(h fsm.Header) { builder = fsm.NewBuilder(h) }, func(record any) {
		switch record := record.(type) {
		case *fsm.Entry:
			builder.LoadEntry(record) // the checker has seen to their order
		case *fsm.RetainedValue:
			builder.AddRetained(record)
		case fsm.Policy:
			builder.AddPolicy(record)
		case fsm.Forgetting:
			builder.AddForgetting(record)
		case erasure:
			builder.SetErasedIndex(uint64(record))
		case fsm.Sweep:
			builder.AddSweep(record)
		case leasedForgetting:
			builder.AddLeasedForgetting(fsm.Forgetting(record))
		case *fsm.Lifetime:
			builder.AddLifetime(record)
		case *fsm.Fence:
			builder.AddFence(record)
		case required:
			builder.AddRequired(string(record))
		case *fsm.Record:
			builder.AddRecord(record)
		case briefRecord:
			builder.AddBriefRecord(record.Record)
		case fsm.RecordGap:
			builder.AddRecordGap(record)
		case shortrecord.Key:
			builder.SetHashKey(record)
		case shortWriter:
			builder.AddShortWriter(record.brief, record.Writer)
		case *shortRun:
			for i := range record.records {
				builder.AddShortRecord(record.brief, &record.records[i])
			}
		case hashRun:
			for i := range record {
				builder.AddRequestHash(&record[i])
			}
		case fsm.Windows:
			builder.SetWindows(record)
		case firstRevision:
			builder.SetFirstRevision(uint64(record))
		case auditFrom:
			builder.SetAuditFrom(string(record))
		case *fsm.Waiter:
			builder.AddWaiter(record)
		case *fsm.Member:
			builder.AddMember(record)
		case *fsm.Event:
			builder.AddEvent(record)
		case *fsm.Part:
			builder.AddPart(record)
		case *fsm.Absence:
			builder.AddAbsence(record)
		case *fsm.LeaseKey:
			builder.AddLeaseKey(record)
		case *fsm.SlotChoice:
			builder.AddSlotChoice(record)
		case *fsm.Person:
			builder.AddPerson(record)
		case *fsm.Login:
			builder.AddLogin(record)
		case *fsm.Use:
			builder.AddUse(record)
		default:
			addAccess(builder, record)
		}
	})
	if err != nil {
		return nil, Info{}, err
	}
	state, err := builder.State()
	if err != nil {
		return nil, Info{}, &CorruptError{Kind: kindRequest.String(), Err: err}
	}
	return state, info, nil
}

// required is a resource that was marked by an fsm.Require.
type required string

// Verify checks everything that Read checks, without building the state. The only memory that grows
// with the file is a hash for each whole request record, to find two with the same key. Only Read finds two
// short ones with the same hash, because that takes about as much memory as to keep them.
func Verify(r io.Reader, limit int64) (Info, error) {
	seed := maphash.MakeSeed()
	var keys []uint64
	info, err := read(r, limit, &interner{discard: true}, func(fsm.Header) {}, func(record any) {
		if brief, ok := record.(briefRecord); ok {
			record = brief.Record
		}
		if record, ok := record.(*fsm.Record); ok {
			if len(keys) == cap(keys) {
				keys = slices.Grow(keys, 2*len(keys)) // append grows in small steps, with much garbage
			}
			keys = append(keys, maphash.String(seed, record.Key))
		}
	})
	slices.Sort(keys)
	if err == nil && len(slices.Compact(keys)) < len(keys) {
		return Info{}, &CorruptError{Kind: kindRequest.String(), Err: fsm.ErrRecordTwice}
	}
	return info, err
}

// read calls begin with the header and add with each other record. It returns an error of r as it is,
// and not as damage: a lost connection is no reason to throw a good snapshot away.
func read(r io.Reader, limit int64, intern *interner, begin func(fsm.Header), add func(any)) (Info, error) {
	file := &countingReader{r: r}
	info, err := readFile(file, limit, intern, begin, add)
	if file.err != nil {
		return Info{}, fmt.Errorf("read snapshot: %w", file.err)
	}
	return info, err
}

func readFile(file *countingReader, limit int64, intern *interner, begin func(fsm.Header), add func(any)) (Info, error) {
	var head [headSize]byte
	if _, err := io.ReadFull(file, head[:]); err != nil {
		return Info{}, fmt.Errorf("%w: %w", ErrNotSnapshot, err)
	}
	format := uint64(head[len(magic)])
	switch {
	case [8]byte(head[:len(magic)]) != magic, format == 0:
		return Info{}, ErrNotSnapshot
	case format > fsm.KnownLevel():
		return Info{}, fmt.Errorf("%w (format %d)", ErrNewer, format)
	}
	frame, err := zstd.NewReader(file, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return Info{}, fmt.Errorf("open snapshot frame: %w", err)
	}
	defer frame.Close()
	in := &reader{r: bufio.NewReaderSize(frame, 256<<10), sum: crc32.Update(0, castagnoli, head[:]), begin: begin, add: add, intern: intern}
	in.format, in.check.limit = format, limit
	for !in.done {
		if err := in.readRecord(); errors.Is(err, ErrTooLarge) {
			return Info{}, err
		} else if err != nil {
			return Info{}, &CorruptError{Kind: in.kind.String(), Record: in.number, Offset: in.start, Err: err}
		}
	}
	if _, err := in.r.ReadByte(); !errors.Is(err, io.EOF) {
		return Info{}, &CorruptError{Kind: in.kind.String(), Record: in.number, Offset: in.offset, Err: errTrailing}
	}
	return makeInfo(in.check.header, fsm.Counts(in.check.state), &in.counts, file.n, in.sum), nil
}

type countingReader struct {
	r   io.Reader
	n   int64
	err error // the error of r, unless it is the end of the file
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	c.n += int64(n)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		c.err = err
	}
	return n, err
}

var (
	errTrailing = errors.New("bytes after the end")
	errKind     = errors.New("unknown kind")
	errLength   = errors.New("length out of bounds")
	errSum      = errors.New("checksum differs")
	errCounts   = errors.New("number of records differs")
)

// reader reads one record after another.
type reader struct {
	r      *bufio.Reader
	format uint64
	sum    uint32
	offset int64
	buffer []byte                          // reused
	head   [1 + binary.MaxVarintLen64]byte // reused
	run    shortRun                        // reused

	// The current record.
	kind   kind
	number uint64
	start  int64 // its offset
	done   bool  // it was the end

	begin  func(fsm.Header)
	add    func(any)
	counts recordCounts
	check  checker
	intern *interner
}

func (r *reader) readRecord() error {
	r.start = r.offset
	fields, err := r.readFields()
	if err != nil {
		return err
	}
	if r.kind == kindEnd {
		r.done = true
		return r.checkEnd(fields)
	}
	r.sum = crc32.Update(r.sum, castagnoli, fields)
	if err := r.decode(fields); err != nil {
		return err
	}
	r.counts[r.kind]++
	r.number++
	return nil
}

// readFields reads a record's kind and length, and returns its encoded fields.
func (r *reader) readFields() ([]byte, error) {
	head, n := &r.head, 0
	for {
		b, err := r.r.ReadByte()
		if err != nil {
			return nil, unexpectedEOF(err)
		}
		head[n] = b
		n++
		if n == 1 {
			r.kind = kind(b)
			continue
		}
		if b < 0x80 {
			break
		}
		if n == len(head) {
			return nil, errLength
		}
	}
	length, used := binary.Uvarint(head[1:n])
	if used != n-1 || length > maxRecord || used > 1 && head[n-1] == 0 {
		return nil, errLength
	}
	r.sum = crc32.Update(r.sum, castagnoli, head[:n])
	r.offset += int64(n) + int64(length)
	return r.readBytes(int(length))
}

// readBytes reads the next length bytes. The buffer grows only as bytes arrive, so that a damaged
// length costs no memory.
func (r *reader) readBytes(length int) ([]byte, error) {
	const step = 1 << 20
	r.buffer = r.buffer[:0]
	for len(r.buffer) < length {
		part := min(step, length-len(r.buffer))
		have := len(r.buffer)
		if cap(r.buffer) < have+part {
			grown := make([]byte, have, max(have+part, 2*cap(r.buffer)))
			copy(grown, r.buffer)
			r.buffer = grown
		}
		r.buffer = r.buffer[:have+part]
		if _, err := io.ReadFull(r.r, r.buffer[have:]); err != nil {
			return nil, unexpectedEOF(err)
		}
	}
	return r.buffer, nil
}

// unexpectedEOF returns err for a file that ends before its last record.
func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (r *reader) decode(fields []byte) error {
	if r.kind.format() > r.format {
		return errKind
	}
	d := codec.NewDecoder(fields)
	var record any
	switch r.kind {
	case kindHeader:
		h := decodeHeader(d)
		h.Level = r.format
		if err := errors.Join(d.Close(), r.check.checkHeader(h)); err != nil {
			return err
		}
		r.intern.horizon = h.Horizon
		r.begin(h)
		return nil
	case kindEntry:
		record = decodeEntry(d, r.intern)
	case kindRetained:
		record = decodeRetained(d, r.intern)
	case kindPolicy:
		record = decodePolicy(d)
	case kindForgetting:
		record = decodeForgetting(d)
	case kindErasure:
		record = erasure(d.Uint())
	case kindSweep:
		record = decodeSweep(d)
	case kindLeasedForgetting:
		record = leasedForgetting(decodeForgetting(d))
	case kindLifetime:
		record = decodeLifetime(d, r.intern)
	case kindFence:
		record = decodeFence(d, r.intern)
	case kindRequired:
		record = required(d.String(maxText))
	case kindRecordGap:
		record = decodeRecordGap(d)
	case kindRequest, kindBriefRequest:
		record = decodeRequest(d, r.intern)
	case kindHashKey:
		record = decodeHashKey(d)
	case kindShortWriter:
		record = decodeShortWriter(d)
	case kindShortRun:
		record = decodeShortRun(d, &r.run)
	case kindHashRun:
		record = decodeHashRun(d, &r.run)
	case kindWindows:
		record = decodeWindows(d)
	case kindFirstRevision:
		record = firstRevision(d.Uint())
	case kindCreation:
		record = creation{d.String(fsm.MaxKeyBytes), d.Uint()}
	case kindAuditFrom:
		record = auditFrom(d.String(maxText))
	case kindEncryptedSource:
		record = encryptedSource{}
	case kindWaiter:
		record = decodeWaiter(d, r.intern)
	case kindMember:
		m := fsm.DecodeMember(d)
		record = &m
	case kindPrincipal:
		p := fsm.DecodePrincipal(d)
		record = &p
	case kindCredential:
		c := fsm.DecodeCredential(d)
		record = &c
	case kindEvent:
		record = decodeEvent(d)
	case kindPart:
		record = decodePart(d)
	case kindAbsence:
		record = decodeAbsence(d)
	case kindLeaseKey:
		record = decodeLeaseKey(d)
	case kindSlotChoice:
		record = decodeSlotChoice(d)
	case kindIssuer:
		record = new(fsm.DecodeIssuer(d))
	case kindLoginLimit:
		record = loginLimit{issuer: d.String(maxText), maxTTLMs: d.Int()}
	case kindSignOn:
		record = decodeSignOn(d)
	case kindPerson:
		record = new(fsm.DecodePerson(d))
	case kindUse:
		record = new(fsm.DecodeUse(d))
	case kindLogin:
		record = new(fsm.DecodeLogin(d))
	default:
		return errKind
	}
	if err := d.Close(); err != nil {
		return err
	}
	if r.kind >= kindMember && r.kind <= kindEvent && len(fields) > maxSmallRecord {
		return errLength
	}
	if err := r.check.checkRecord(r.kind, record); err != nil {
		return err
	}
	if r.kind == kindBriefRequest {
		record = briefRecord{record.(*fsm.Record)}
	}
	r.add(record)
	return nil
}

// checkEnd compares the counts and the sum in the last record with those of the file.
func (r *reader) checkEnd(fields []byte) error {
	if len(fields) < 4 {
		return errLength
	}
	counts, sum := fields[:len(fields)-4], fields[len(fields)-4:]
	r.sum = crc32.Update(r.sum, castagnoli, counts)
	if binary.BigEndian.Uint32(sum) != r.sum {
		return errSum
	}
	var want codec.Encoder
	r.counts.encode(&want)
	if !bytes.Equal(counts, want.Bytes) {
		return errCounts
	}
	r.sum = crc32.Update(r.sum, castagnoli, sum)
	return r.check.checkEnd()
}
