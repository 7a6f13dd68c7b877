package snapshot

import (
	"fmt"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/internal/state/shortrecord"
)

// Format 6 adds the hashes that request records have left, in runs, and the windows of the records.

// hashRun is valid until the next record is read.
type hashRun []shortrecord.Record

// maxWindowSteps is far above the few hundred that a store has.
const maxWindowSteps = 1 << 20

func (w *writer) writeHashes(s *fsm.State) {
	var run hashRun
	for r := range s.RequestHashes() {
		if w.backup && fsm.Kind(r.Op) == fsm.KindAcquire {
			continue
		}
		if len(run) == runLength {
			w.writeHashRun(run)
			run = run[:0]
		}
		run = append(run, *r)
	}
	if len(run) > 0 {
		w.writeHashRun(run)
	}
}

func (w *writer) writeHashRun(run hashRun) {
	coder := shortrecord.Coder{Bare: true}
	w.run = w.run[:0]
	for i := range run {
		w.run = coder.Append(w.run, &run[i])
	}
	w.startRecord()
	w.record.Blob(w.run)
	w.writeRecord(kindHashRun, run)
}

func decodeHashRun(d *codec.Decoder, reused *shortRun) hashRun {
	reused.records = decodeRun(d, shortrecord.Coder{Bare: true}, reused.records[:0])
	return reused.records
}

func (c *checker) checkHashRun(run hashRun) error {
	if c.short == nil || len(run) == 0 { // there is no key for them
		return errShape
	}
	return c.checkOrder(kindHashRun, fmt.Sprintf("%016x", c.state.RequestBytes)) // which rises with each run
}

func (w *writer) writeWindows(windows fsm.Windows) {
	sample := windows.Sample
	if len(windows.Steps) == 0 && sample == (fsm.WindowSample{}) {
		return
	}
	w.startRecord()
	for _, n := range [...]int64{sample.BeganMs, sample.EndsMs, sample.Count, sample.Short, sample.Bytes} {
		w.record.Int(n)
	}
	w.record.Uint(uint64(len(windows.Steps)))
	for _, step := range windows.Steps {
		w.record.Uint(step.From)
		w.record.Int(step.Ms)
	}
	w.writeRecord(kindWindows, windows)
}

func decodeWindows(d *codec.Decoder) fsm.Windows {
	windows := fsm.Windows{Sample: fsm.WindowSample{BeganMs: d.Int(), EndsMs: d.Int(), Count: d.Int(), Short: d.Int(), Bytes: d.Int()}}
	for range d.Count(maxWindowSteps) {
		windows.Steps = append(windows.Steps, fsm.WindowStep{From: d.Uint(), Ms: d.Int()})
	}
	return windows
}

func (c *checker) checkWindows(windows fsm.Windows) error {
	var from uint64
	for _, step := range windows.Steps {
		switch {
		case step.From > c.header.Revision:
			return errNumber
		case step.From < from:
			return errOrder
		case step.Ms < 0:
			return errShape
		}
		from = step.From
	}
	return c.checkOrder(kindWindows, "the only one")
}
