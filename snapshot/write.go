package snapshot

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"

	"github.com/klauspost/compress/zstd"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// Write writes s to w, one record at a time. It copies nothing, and the store can continue meanwhile.
func Write(w io.Writer, s *fsm.State) (Info, error) { return write(w, s, contents{}) }

// WriteBackup writes what a restore of s needs. It leaves out the locks, the waiters and the requests
// of both. Whoever can read a backup could otherwise take over a lock that is still held. Keys that
// expire and the records of canaries are left out too, see State.LeavesOut.
func WriteBackup(w io.Writer, s *fsm.State) (Info, error) { return write(w, s, contents{backup: true}) }

// WriteMarkedBackup is WriteBackup for a node that encrypts its disk. The file says so, and a restore can keep
// its values off a plain disk. Below format 7 it has no mark, because older builds must read it.
func WriteMarkedBackup(w io.Writer, s *fsm.State) (Info, error) {
	return write(w, s, contents{backup: true, marked: s.Level() >= kindEncryptedSource.format()})
}

// contents says how a file differs from a snapshot.
type contents struct{ backup, marked bool }

func write(w io.Writer, s *fsm.State, c contents) (Info, error) {
	file := &countingWriter{w: w}
	head := append(magic[:len(magic):len(magic)], byte(s.Level()))
	if _, err := file.Write(head); err != nil {
		return Info{}, fmt.Errorf("write snapshot head: %w", err)
	}
	// One goroutine compresses, so that equal states give equal bytes.
	frame, err := zstd.NewWriter(file, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return Info{}, fmt.Errorf("begin snapshot frame: %w", err)
	}
	out := &writer{w: bufio.NewWriterSize(frame, 256<<10), sum: crc32.Update(0, castagnoli, head), contents: c}
	out.writeState(s)
	out.writeEnd()
	err = errors.Join(out.err, out.flush(), frame.Close())
	if err != nil {
		return Info{}, fmt.Errorf("write snapshot: %w", err)
	}
	return makeInfo(s.Header(), fsm.Counts(out.state), &out.counts, file.n, out.sum), nil
}

type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}

// writer writes records. After its first error it does nothing.
type writer struct {
	contents
	w      *bufio.Writer
	sum    uint32
	counts recordCounts
	state  stateCounts
	record codec.Encoder // reused
	head   []byte        // reused
	run    []byte        // reused
	err    error
}

func (w *writer) flush() error { return w.w.Flush() }

// writeState writes all records but the end. The iterators of fsm.State are sorted as the format
// requires.
func (w *writer) writeState(s *fsm.State) {
	w.startRecord()
	encodeHeader(&w.record, s.Header())
	w.writeRecord(kindHeader, nil)
	for e := range s.ScanEntries("", "") {
		if w.backup && s.LeavesOut(e, s.Level()) {
			continue
		}
		w.startRecord()
		encodeEntry(&w.record, e)
		w.writeRecord(kindEntry, e)
	}
	for f := range s.ScanFences() {
		if w.backup && f.Lock != nil {
			unlocked := *f
			unlocked.Lock = nil
			f = &unlocked
		}
		w.startRecord()
		encodeFence(&w.record, f)
		w.writeRecord(kindFence, f)
	}
	for resource := range s.Required("", "") {
		w.startRecord()
		w.record.String(resource)
		w.writeRecord(kindRequired, required(resource))
	}
	w.writeRequests(kindRequest, s.LastingRecords())
	if !w.backup {
		for one := range s.Waiters() {
			w.startRecord()
			encodeWaiter(&w.record, one)
			w.writeRecord(kindWaiter, one)
		}
	}
	for m := range s.Members() {
		w.startRecord()
		fsm.EncodeMember(&w.record, m)
		w.writeRecord(kindMember, m)
	}
	for p := range s.Principals() {
		w.startRecord()
		fsm.EncodePrincipal(&w.record, p)
		w.writeRecord(kindPrincipal, p)
	}
	for c := range s.Credentials() {
		w.startRecord()
		fsm.EncodeCredential(&w.record, c)
		w.writeRecord(kindCredential, c)
	}
	for e := range s.Events(0) {
		w.startRecord()
		encodeEvent(&w.record, e)
		w.writeRecord(kindEvent, e)
	}
	if !w.backup {
		for _, p := range s.Staged() {
			w.startRecord()
			encodePart(&w.record, p)
			w.writeRecord(kindPart, p)
		}
		for a := range s.Absences() {
			w.startRecord()
			encodeAbsence(&w.record, a)
			w.writeRecord(kindAbsence, a)
		}
		for k := range s.LeaseKeys() {
			w.startRecord()
			encodeLeaseKey(&w.record, k)
			w.writeRecord(kindLeaseKey, k)
		}
		for c := range s.SlotChoices() {
			w.startRecord()
			encodeSlotChoice(&w.record, c)
			w.writeRecord(kindSlotChoice, c)
		}
	}
	for i := range s.Issuers() {
		w.startRecord()
		fsm.EncodeIssuer(&w.record, i)
		w.writeRecord(kindIssuer, i)
	}
	if !w.backup { // workloads log in again, and a restore keeps the uses of the running store
		for l := range s.Logins() {
			w.startRecord()
			fsm.EncodeLogin(&w.record, l)
			w.writeRecord(kindLogin, l)
		}
		for u := range s.Uses() {
			w.startRecord()
			fsm.EncodeUse(&w.record, u)
			w.writeRecord(kindUse, u)
		}
	}
	w.writeHistory(s)
	if !w.backup { // a restore does all work at once
		w.writeSweeps(s)
	}
	w.writeLeased(s)
	w.writeLoginLimits(s)
	w.writeBrief(s)
	w.writeShort(s)
	w.writeSignOns(s)
	if !w.backup { // people go with their sessions
		w.writePeople(s)
	}
	w.writeHashes(s)
	w.writeWindows(s.Windows())
	w.writeSource(s)
	if !w.backup { // a restore ends all that was begun in a principal's name
		w.writeCreations(s)
	}
	if !w.backup { // after a restore, the audits start over
		w.writeAuditFrom(s)
	}
}

func (w *writer) writeRequests(k kind, records iter.Seq[*fsm.Record]) {
	for r := range records {
		if w.backup && r.Op == fsm.KindAcquire {
			continue
		}
		w.startRecord()
		encodeRequest(&w.record, r)
		w.writeRecord(k, r)
	}
}

// writeEnd writes the last record.
func (w *writer) writeEnd() {
	w.startRecord()
	w.counts.encode(&w.record)
	w.head = append(w.head[:0], byte(kindEnd))
	w.head = binary.AppendUvarint(w.head, uint64(len(w.record.Bytes)+4))
	w.write(w.head)
	w.write(w.record.Bytes)
	w.write(binary.BigEndian.AppendUint32(nil, w.sum))
}

// startRecord empties w.record for the fields of the next record.
func (w *writer) startRecord() { w.record.Bytes = w.record.Bytes[:0] }

// writeRecord writes a record with the fields that were encoded since startRecord. record is what
// they were encoded from.
func (w *writer) writeRecord(k kind, record any) {
	w.head = append(w.head[:0], byte(k))
	w.head = binary.AppendUvarint(w.head, uint64(len(w.record.Bytes)))
	w.write(w.head)
	w.write(w.record.Bytes)
	w.counts[k]++
	w.state.add(record)
}

func (w *writer) write(b []byte) {
	if w.err != nil {
		return
	}
	w.sum = crc32.Update(w.sum, castagnoli, b)
	_, w.err = w.w.Write(b)
}
