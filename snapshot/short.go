package snapshot

import (
	"fmt"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/internal/state/shortrecord"
)

// Format 5 adds short request records: the key of their hashes, their writers, and the records in runs.
// Within each kind, lasting ones come before brief ones.

// runLength is how many short records one record of the file has at most.
const runLength = 1024

type shortWriter struct {
	brief bool
	shortrecord.Writer
}

type shortRun struct {
	brief   bool
	records []shortrecord.Record
}

func (w *writer) writeShort(s *fsm.State) {
	key := s.HashKey()
	if key != (shortrecord.Key{}) {
		w.startRecord()
		w.record.Blob(key[:])
		w.writeRecord(kindHashKey, key)
	}
	for _, brief := range []bool{false, true} {
		for one := range s.ShortWriters(brief) {
			w.startRecord()
			w.record.Bool(brief)
			w.record.String(one.Principal)
			w.record.Uint(one.Number)
			w.record.String(one.First)
			w.record.String(one.Last)
			w.writeRecord(kindShortWriter, one)
		}
	}
	for _, brief := range []bool{false, true} {
		run := &shortRun{brief: brief}
		for r := range s.ShortRecords(brief) {
			if len(run.records) == runLength {
				w.writeRun(run)
				run.records = run.records[:0]
			}
			run.records = append(run.records, *r)
		}
		if len(run.records) > 0 {
			w.writeRun(run)
		}
	}
}

func (w *writer) writeRun(run *shortRun) {
	var coder shortrecord.Coder
	w.run = w.run[:0]
	for i := range run.records {
		w.run = coder.Append(w.run, &run.records[i])
	}
	w.startRecord()
	w.record.Bool(run.brief)
	w.record.Blob(w.run)
	w.writeRecord(kindShortRun, run)
}

func decodeHashKey(d *codec.Decoder) (key shortrecord.Key) {
	if copy(key[:], d.View(len(key))) < len(key) {
		d.Fail(errLength)
	}
	return key
}

func decodeShortWriter(d *codec.Decoder) shortWriter {
	return shortWriter{d.Bool(), shortrecord.Writer{
		Principal: d.String(fsm.MaxKeyBytes), Number: d.Uint(), First: d.String(fsm.MaxKeyBytes), Last: d.String(fsm.MaxKeyBytes),
	}}
}

// decodeShortRun returns a run that is valid until the next call.
func decodeShortRun(d *codec.Decoder, run *shortRun) *shortRun {
	run.brief = d.Bool()
	run.records = decodeRun(d, shortrecord.Coder{}, run.records[:0])
	return run
}

// decodeRun appends the records of a run.
func decodeRun(d *codec.Decoder, coder shortrecord.Coder, records []shortrecord.Record) []shortrecord.Record {
	for rest := d.View(maxRecord); len(rest) > 0; {
		records = append(records, shortrecord.Record{})
		length, err := coder.Next(rest, &records[len(records)-1])
		if err != nil || len(records) > runLength {
			d.Fail(shortrecord.ErrMalformed)
			break
		}
		rest = rest[length:]
	}
	return records
}

// shortChecks is what a checker knows about the lasting or the brief short records so far.
type shortChecks struct {
	writers      map[uint64]bool // by number
	lastRevision uint64
}

func (c *checker) checkHashKey(key shortrecord.Key) error {
	if key == (shortrecord.Key{}) {
		return errShape
	}
	c.short = map[bool]*shortChecks{false: {writers: map[uint64]bool{}}, true: {writers: map[uint64]bool{}}}
	return c.checkOrder(kindHashKey, "the only one")
}

func (c *checker) checkShortWriter(w shortWriter) error {
	list := c.short[w.brief]
	if list == nil || list.writers[w.Number] || w.First > w.Last {
		return errShape
	}
	list.writers[w.Number] = true
	if len(list.writers) > fsm.MaxPrincipals { // removed principals may have records too, so that is no damage
		c.upload += int64(128 + len(w.Principal) + len(w.First) + len(w.Last))
	}
	return c.checkOrder(kindShortWriter, fmt.Sprintf("%t/%s", w.brief, w.Principal))
}

func (c *checker) checkShortRun(run *shortRun) error {
	list := c.short[run.brief]
	if list == nil || len(run.records) == 0 {
		return errShape
	}
	for i := range run.records {
		r := &run.records[i]
		switch {
		case !list.writers[r.Writer] || !fsm.Kind(r.Op).HasShortRecords():
			return errShape
		case r.Revision > c.header.Revision:
			return errNumber
		case r.Revision <= list.lastRevision:
			return errOrder
		}
		list.lastRevision = r.Revision
	}
	return c.checkOrder(kindShortRun, fmt.Sprintf("%t/%016x", run.brief, list.lastRevision))
}
