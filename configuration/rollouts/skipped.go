package rollouts

import "github.com/fencekv/fencekv/httpapi/wire"

// addSkippedTrying makes up for the report that MaySkipTrying spares. A process that crashed right after a write,
// and had not answered it, counts as if it had been trying that write. Its crash would otherwise count against the
// good keys, and the loop that follows would have no suspect. x is the last failure of its instance, and may be nil.
func (f *Fleet) addSkippedTrying(x *failure, p *process) {
	if !p.mayHaveSkippedTrying() || len(p.Held) > 0 {
		return
	}
	w := f.past.firstWriteAfter(p.layers, p.Revision)
	mayHaveLived := w.revision < p.entry.Now.Revision && w.wallMs <= min(p.seenMs+reportTTL.Milliseconds()/2, p.latestEndMs(f.nowMs))
	if w.revision == 0 || !mayHaveLived || w.isPart {
		return
	}
	if f.wasInRollout(p.layers, w.revision) || f.wasInRollout(p.layers, p.entry.Now.Revision) {
		return // it would have said so, or may have waited for its turn. A guess must fail no rollout
	}
	if x != nil && (x.reported || x.crashes+x.kills > 1) && f.follows(x, p) && !f.hasRecovered(x, p) {
		return // it would have crashed anyway, and the write may be the correction
	}
	p.State, p.Reason, p.Revision, p.seenMs = wire.ConsumerTrying, "", w.revision, max(p.seenMs, w.wallMs)
}

// mayHaveSkippedTrying reports whether it has crashed after a report of health, so that its keys are only a guess.
func (p *process) mayHaveSkippedTrying() bool {
	return p.end.isCrash() && canSkipTrying(&p.last.ConsumerReport)
}

// canSkipTrying is the part of MaySkipTrying that depends only on the last report.
func canSkipTrying(r *wire.ConsumerReport) bool {
	return r.State == wire.ConsumerHealthy && !r.HasCheck
}

// wasInRollout reports whether a rollout around some layers was unfinished at a revision.
func (f *Fleet) wasInRollout(layers []string, at uint64) bool {
	for _, layer := range layers {
		for prefix := range recordedAround(f.s, layer) {
			if r := f.storedAt(prefix, at); r != nil && IsUnfinished(r.Phase) {
				return true
			}
		}
	}
	return false
}
