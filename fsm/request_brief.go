package fsm

import (
	"iter"

	"github.com/fencekv/fencekv/internal/state/briefid"
)

// From Level4 on, a fast writer gives up its own request records early, instead of pushing out those of
// others. That concerns only requests whose ID declares it, see package briefid.
//
//  1. Such a record is an ordinary, lasting one while its principal has few of those. Otherwise it is brief.
//  2. A brief record is dropped after BriefRecordMs, if the store is full. Level4 keeps only few any longer.
//  3. That leaves a RecordGap, which refuses every resend. So no request runs twice that a lasting record
//     would have replayed, even if the resend has no base.

const (
	// BriefRecordMs is how long a brief record stays at least. Clients retry for 10 s, with a base that is up to 5 s old.
	BriefRecordMs = 15_000

	// MaxRecordGaps limits the principals with their own RecordGap. All others share one more.
	MaxRecordGaps = 1_000
)

// RecordGap stands for the brief records of one principal that were dropped early. It names their scopes, so
// that the seals of those who work elsewhere still give a verdict.
type RecordGap struct {
	Principal   string
	First, Last string // the lowest and the highest scope
	Horizon     uint64 // revision of the newest record
	AtMs        int64  // when that was recorded
}

// BriefRecords yields those of Records that may be dropped after BriefRecordMs.
func (t *recordTable) BriefRecords() iter.Seq[*Record] { return t.brief.byAge.all() }

// RecordGaps yields the gaps in order of principal.
func (t *recordTable) RecordGaps() iter.Seq[RecordGap] { return withPrefix(t.gaps, "", "") }

// HorizonOf is Horizon for one request, whoever has sent it.
func (t *recordTable) HorizonOf(scope, id string) uint64 {
	return max(t.horizon, t.gapAfter("", scope, id, t.horizon))
}

// MayHaveForgotten reports whether a request without a record may have had one. One without a base is
// taken for a new one, unless it falls into a gap. At Level4, a request with an author misses the gaps of others.
func (s *State) MayHaveForgotten(scope string, r *Request) bool {
	return s.hasHash(recordKey(scope, r.ID), new(lazyHash)) || s.mayHaveForgotten(scope, r, s.level >= Level5)
}

func (s *State) mayHaveForgotten(scope string, r *Request, everyGap bool) bool {
	author := r.Author
	if everyGap || r.Credential == SocketCredential {
		author = ""
	}
	if !r.HasBase {
		return s.gapAfter(author, scope, r.ID, 0) != 0
	}
	return r.Base < s.horizon || s.gapAfter(author, scope, r.ID, r.Base) != 0
}

// KeptUntilMs returns until when a record of s stays, unless there are too many.
func (s *State) KeptUntilMs(r *Record) int64 {
	if s.findIn(&s.brief, r.Key, new(lazyHash)) != nil {
		return r.AtMs + s.settings.briefMs()
	}
	return r.AtMs + s.settings.RequestRetentionMs
}

func (s *Settings) briefMs() int64 { return min(BriefRecordMs, s.RequestRetentionMs) }

// hasSpareRecord reports whether a brief record has stayed for as long as it must.
func (s *State) hasSpareRecord() bool { return s.brief.reachesBack(s.clockMs - BriefRecordMs) }

// staysBriefly reports whether a new record is brief. A seal never is, because its caller relies on it.
func (s *State) staysBriefly(r *Record) bool {
	return s.level >= Level4 && briefid.Is(r.RequestID()) && !r.isSealed() &&
		s.lasting.useOf(r.Principal).load(&s.settings) >= s.allowance(&s.settings)
}

// allowance returns the load up to which records are few. It shrinks with the free space, so that many fast
// writers together don't fill the store either.
func (t *recordTable) allowance(limits *Settings) int64 {
	return max((fullLoad-t.lasting.total.load(limits))/16, fullLoad/1024)
}

// gapAfter returns the highest horizon above base of the gaps that a request may be in, or 0.
func (t *recordTable) gapAfter(author, scope, id string, base uint64) uint64 {
	if base >= t.gapHorizon || !briefid.Is(id) {
		return 0
	}
	own, _ := t.gaps.Get(author)
	shared, _ := t.gaps.Get("")
	gaps := []RecordGap{own, shared}
	if author == "" {
		gaps = t.gaps.Values()
	}
	var horizon uint64
	for _, gap := range gaps {
		if gap.Horizon > base && gap.First <= scope && scope <= gap.Last {
			horizon = max(horizon, gap.Horizon)
		}
	}
	return horizon
}

// widenGap adds the gap of a record that was dropped early to that of its principal.
func (t *recordTable) widenGap(gap RecordGap) {
	old, found := t.gaps.Get(gap.Principal)
	if !found && t.gaps.Len() >= MaxRecordGaps {
		gap.Principal = ""
		old, found = t.gaps.Get("")
	}
	if found {
		gap.First, gap.Last = min(gap.First, old.First), max(gap.Last, old.Last)
		gap.Horizon = max(gap.Horizon, old.Horizon)
	}
	t.putGap(gap)
}

func (t *recordTable) putGap(gap RecordGap) {
	t.gaps.Set(gap.Principal, gap)
	t.gapHorizon = max(t.gapHorizon, gap.Horizon)
}

// closeGaps drops the gaps whose records would all have expired by now. Only ticks do that, because a gap
// that stays longer does no harm.
func (s *State) closeGaps() {
	keptMs := s.settings.RequestRetentionMs
	if s.level >= Level6 { // their windows may be from a longer retention
		keptMs = max(keptMs, BriefRecordMs)
	}
	for _, gap := range s.gaps.Values() {
		if gap.AtMs+keptMs <= s.clockMs {
			s.horizon = max(s.horizon, gap.Horizon)
			s.gaps.Delete(gap.Principal)
		}
	}
}
