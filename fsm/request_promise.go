package fsm

import (
	"math"
	"slices"
	"sort"

	"github.com/fencekv/fencekv/internal/state/briefid"
)

// From Level6 on, the log gives each request record a window, in which its request never runs again.
//
//  1. The window is the time for which the record will stay, if the writes continue as in the sample before.
//  2. A record that goes before the end of its window leaves its hash (request_hashes.go), or a gap.
//  3. If those hashes get many, new windows shrink down to nothing. So the hashes always fit, and slow nobody.

// Windows says which window each request record was given.
type Windows struct {
	Steps  []WindowStep // in order of revision; copies of the state share it, so it never changes in place
	Sample WindowSample
}

// WindowStep is the window of the records from a revision on, up to the next step.
type WindowStep struct {
	From uint64
	Ms   int64
}

// WindowSample counts the lasting records since the window was last chosen. The zero value is over.
type WindowSample struct {
	BeganMs, EndsMs     int64
	Count, Short, Bytes int64
}

// Windows returns the windows of the request records. There are none below Level6.
func (t *recordTable) Windows() Windows { return t.windows }

// SetWindows sets State.Windows. w must not be changed afterwards.
func (b *Builder) SetWindows(w Windows) { b.s.windows = w }

// longestWindows is for records from before Level6. Nobody knows what the nodes have announced for them.
func longestWindows(limits *Settings) Windows {
	return Windows{Steps: []WindowStep{{Ms: limits.RequestRetentionMs}}}
}

// of returns the window of the record with a revision.
func (w *Windows) of(revision uint64, brief bool) int64 {
	next := sort.Search(len(w.Steps), func(i int) bool { return w.Steps[i].From > revision })
	switch {
	case next == 0:
		return 0
	case brief:
		return min(w.Steps[next-1].Ms, BriefRecordMs)
	}
	return w.Steps[next-1].Ms
}

func (w *Windows) newest() int64 { return w.of(math.MaxUint64, false) }

func (s *WindowSample) use() recordUse { return recordUse{s.Count, s.Short, s.Bytes} }

// giveWindow gives a window to the record with a revision, which is about to be added to l and takes use.
func (s *State) giveWindow(l *recordList, revision uint64, use recordUse) {
	if s.level < Level6 {
		return
	}
	if s.isSampleOver() {
		s.beginSample(WindowStep{revision, s.nextWindowMs()})
	}
	if l == &s.lasting {
		sample := &s.windows.Sample
		sample.Count += use.count
		sample.Short += use.short
		sample.Bytes += use.bytes
	}
}

// beginSample also drops the steps whose records are gone.
func (s *State) beginSample(step WindowStep) {
	w := &s.windows
	w.Sample = WindowSample{BeganMs: s.clockMs, EndsMs: s.clockMs + 1_000 + step.Ms/16}
	if step.Ms != w.newest() {
		w.Steps = append(slices.Clip(w.Steps), step)
	}
	oldest := min(s.lasting.oldestRevision(), s.brief.oldestRevision())
	for len(w.Steps) > 1 && w.Steps[1].From <= oldest {
		w.Steps = w.Steps[1:]
	}
}

// isSampleOver reports whether the sample is old or large enough. A large store needs a smaller part of its space
// for that, but not so small that it would have thousands of steps.
func (s *State) isSampleOver() bool {
	sample := &s.windows.Sample
	load := sample.use().load(&s.settings)
	return s.clockMs >= sample.EndsMs || load >= fullLoad/8 || load >= fullLoad/256 && sample.Count >= rateSample
}

// nextWindowMs returns the window that a new record would get.
func (s *State) nextWindowMs() int64 {
	if !s.isSampleOver() {
		return s.windows.newest()
	}
	sample, windowMs := &s.windows.Sample, s.settings.RequestRetentionMs
	if load := sample.use().load(&s.settings); load > 0 {
		tookMs := min(max(1, s.clockMs-sample.BeganMs), math.MaxInt64/fullLoad)
		windowMs = min(windowMs, tookMs*(fullLoad-briefReserve)/load)
	}
	limit := s.settings.hashLimit()
	percent := min(100, 200*max(0, limit-s.hashes.Len())/limit) // it falls once half of the limit is reached
	return windowMs * percent / 100
}

// promisedUntil returns Decision.PromisedUntilMs for the command.
func (b *Batch) promisedUntil(d *Decision) int64 {
	switch {
	case b.s.level < Level6 || b.key == "":
		return 0
	case d.Outcome == OutcomeApplied && d.Op.HasShortRecords(): // saves most writes the search for their record
		return b.s.clockMs + b.s.windows.of(d.Revision, briefid.Is(b.id))
	}
	return b.s.promisedUntil(b.key, &b.hash, d)
}

// promisedUntil returns the end of the window of the request with a Record.Key. A hash comes before a record,
// because the seal of a request that has left one can't leave another.
func (s *State) promisedUntil(key string, hash *lazyHash, d *Decision) int64 {
	if untilMs, found := s.findHash(key, hash); found {
		return max(s.clockMs, untilMs)
	}
	if r := s.findHashed(key, hash); r != nil {
		return max(s.clockMs, r.AtMs+s.windows.of(r.Revision, briefid.Is(r.RequestID())))
	}
	if d.Outcome == OutcomeReplayed || d.Applied != nil || d.Code == Granted { // known from a lock, which may end at any time
		return s.clockMs
	}
	return 0
}
