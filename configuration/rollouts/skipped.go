package rollouts

import (
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// sameDocument is the time within which a consumer may get further writes together with one.
const sameDocument = time.Second

// MaySkipTrying reports whether a consumer whose layers are in no rollout can use new keys without reporting that first.
// newestPart is the revision of their last write that is a part of a change. Its rollout begins only with the last part.
func MaySkipTrying(s *fsm.State, consumer string, newestPart uint64) bool {
	e := history.LiveEntry(s, consumer)
	if e == nil {
		return false
	}
	r, ok := readReport(s, e)
	return ok && canSkipTrying(s, &r.ConsumerReport) && r.Revision >= newestPart
}

// canSkipTrying is true only where addSkippedTrying can make up for it, which nodes below level 7 may lack. That takes a
// write after the last report, but a restore or the release of held keys is none. With a health check, "trying" lasts
// until the first pass anyway. After a refusal, it tells a crash with the new keys from the old failure.
func canSkipTrying(s *fsm.State, r *wire.ConsumerReport) bool {
	hasTheseKeys := history.LastRestore(s) <= r.Revision && r.Revision <= s.Revision()
	return s.Level() >= fsm.Level7 && r.State == wire.ConsumerHealthy && !r.HasCheck && len(r.Held) == 0 && hasTheseKeys
}

// addSkippedTrying makes up for the report that MaySkipTrying spares. A process that crashed right after a write,
// and had not answered it, counts as if it had been trying that write. Its crash would otherwise count against the
// good keys, and the loop that follows would have no suspect. x is the last failure of its instance, and may be nil.
func (f *Fleet) addSkippedTrying(x *failure, p *process) {
	if !f.mayHaveSkippedTrying(p) {
		return
	}
	w := f.past.firstWriteAfter(p.layers, p.Revision)
	mayHaveGot := func(w stamp) bool {
		mayHaveLived := w.revision < p.entry.Now.Revision && w.wallMs <= min(p.seenMs+reportTTL.Milliseconds()/2, p.latestEndMs(f.nowMs))
		return w.revision != 0 && mayHaveLived && !w.isPart
	}
	if !mayHaveGot(w) {
		return
	}
	for untilMs := w.wallMs + sameDocument.Milliseconds(); ; {
		next := f.past.firstWriteAfter(p.layers, w.revision)
		if !mayHaveGot(next) || next.wallMs >= untilMs {
			break
		}
		w = next
	}
	if f.wasInRollout(p.layers, w.revision) || f.wasInRollout(p.layers, p.entry.Now.Revision) {
		return // it would have said so, or may have waited for its turn. A guess must fail no rollout
	}
	if x != nil && (x.reported || x.endsInARow() > 1) && f.follows(x, p) && !f.hasRecovered(x, p) {
		return // it would have crashed anyway, and the write may be the correction
	}
	p.State, p.Reason, p.Revision, p.seenMs = wire.ConsumerTrying, "", w.revision, max(p.seenMs, w.wallMs)
}

// mayHaveSkippedTrying reports whether a process has crashed after a report of health, so that its keys are only a guess.
func (f *Fleet) mayHaveSkippedTrying(p *process) bool {
	return p.end.isCrash() && canSkipTrying(f.s, &p.last.ConsumerReport)
}

// wasInRollout reports whether a rollout around some layers was unfinished at a revision.
func (f *Fleet) wasInRollout(layers []string, at uint64) bool {
	for _, layer := range layers {
		for prefix := range recordedAround(f.s, layer) {
			if f.storedAt(prefix, at).isUnfinished() {
				return true
			}
		}
	}
	return false
}
