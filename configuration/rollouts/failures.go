package rollouts

import (
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// minProbation is the least time that a process must live before earlier crashes count as over.
	minProbation = 30 * time.Second
	// maxCrashInterval is the longest life, and the longest pause, between two crashes of one failure.
	maxCrashInterval = 10 * time.Minute
)

// failure is a series of refusals and crashes of one instance, with no recovery between them.
type failure struct {
	instance      *instance
	first, last   *process
	began, latest version // the keys with which it failed first and last

	crashes  int
	kills    int           // crashes right before it, silent ones or with the same values. They make a loop, but excuse no change
	reported bool          // a process has said that it fails. An end without that may have been meant
	rejected bool          // that was about its keys or its program, and not only about its health check
	late     bool          // a process has crashed with keys with which it had been healthy
	longest  time.Duration // life of a process between two crashes

	finding *finding // result of Fleet.examine
}

// isSickness reports whether only health checks have failed.
func (x *failure) isSickness() bool { return x.reported && !x.rejected && x.crashes == 0 }

// isEstablished is false for a single silent crash, which may have been a deployment.
func (x *failure) isEstablished() bool { return x.reported || x.crashes > 1 }

// endsInARow counts its crashes, and the kills right before it.
func (x *failure) endsInARow() int { return x.kills + x.crashes }

// probation returns how long a process must live to show that it doesn't have this failure.
func (x *failure) probation() time.Duration {
	return min(max(3*x.longest, minProbation), maxCrashInterval).Round(10 * time.Second)
}

// noteFailure adds the newest process of an instance to its failures, if it has refused keys or crashed.
func (f *Fleet) noteFailure(i *instance, p *process) {
	refusedEarlier := p.Failed != 0 && p.end != stopped && !p.hasDiedTrying()
	// A sickness counts even after an orderly stop, because the next process may continue that failure.
	refused := p.State == wire.ConsumerRefused || refusedEarlier || p.countsAsSick()
	if !p.end.isCrash() && !refused {
		return
	}
	began, latest := f.firstFailed(p), p.version()
	triesNewerKeys := !p.end.isCrash() && p.State != wire.ConsumerRefused
	if triesNewerKeys || latest.revision < began.revision { // it may also be back at older keys
		latest = began
	}
	x := i.lastFailure()
	if x != nil && !refused && f.countsApart(x, p) {
		x = nil
	}
	if x == nil || !f.continues(x, p, began) || refused && f.isFirstRefusal(x, p, began) {
		x = &failure{instance: i, first: p, began: began, kills: f.killsBefore(x, p, began)}
		i.failures = append(i.failures, x)
	} else if p.end != running {
		x.longest = max(x.longest, p.lifetime(f.nowMs))
	}
	x.last, x.latest = p, latest
	x.reported = x.reported || refused
	x.rejected = x.rejected || refused && !p.isUncured()
	x.late = x.late || f.isLate(p, latest)
	if p.end.isCrash() {
		x.crashes++
	}
}

// firstFailed returns the first keys with which a process has failed since it was healthy. Not all clients say
// that, but their earlier reports do. A sickness doesn't excuse a later refusal of keys, or a health check would
// weaken the protection. A failure that began with a value that was undone begins anew when that is written again.
func (f *Fleet) firstFailed(p *process) version {
	first, repeats := f.traceRefusals(p)
	for _, keys := range repeats {
		if f.past.isWrittenAgain(p.layers, first, keys) && !f.isSickAfterRepeated(p, first, keys) {
			return keys
		}
	}
	return first
}

// isSickAfterRepeated reports whether a process has passed with a value that is written again, and got sick only with
// a later write. Its sickness then says nothing about that value.
func (f *Fleet) isSickAfterRepeated(p *process, began, keys version) bool {
	passed := p.lastHealthy()
	return p.Sick && f.past.isWrittenAgain(p.layers, passed, keys) && !f.past.isSame(p.layers, passed, began)
}

// traceRefusals returns the first keys of the latest series of refusals, and those in it that repeat an undone value,
// the newest first.
func (f *Fleet) traceRefusals(p *process) (first version, repeats []version) {
	first = p.version()
	if p.hasDiedTrying() { // that is worse than an earlier refusal, which therefore doesn't excuse it
		return first, nil
	}
	rejects, hasRefused := p.rejectsKeys(), false
	for _, r := range p.history(anyValue) {
		if r.State == wire.ConsumerHealthy && r.Failed == 0 {
			break
		}
		if r.Sick && rejects {
			return first, repeats
		}
		if r.State != wire.ConsumerRefused {
			continue
		}
		keys := newVersion(r.Revision, r.Held)
		if hasRefused && f.past.isWrittenAgain(p.layers, keys, first) {
			repeats = append(repeats, first)
		}
		first, hasRefused = keys, true
	}
	if p.Failed != 0 && p.Running <= p.Failed {
		first.revision = p.Failed
	}
	return first, repeats
}

// continues reports whether a process that fails with some keys has the failure of the one before it.
func (f *Fleet) continues(x *failure, p *process, keys version) bool {
	if !f.follows(x, p) || f.beginsAnew(x, p, keys) {
		return false
	}
	isSame := f.past.isSame(p.layers, x.latest, keys)
	switch {
	case isSame && x.crashes < 2: // how long it takes to crash is not known yet
		return p.Running == 0 || p.lifetime(f.nowMs) < maxCrashInterval
	case isSame:
		return !f.hasRecovered(x, p)
	}
	// One kill must not excuse the next change.
	return x.isEstablished() && !f.hasRecovered(x, p) && !f.wasCorrected(x, p, keys)
}

// beginsAnew reports whether a process fails with a value that was undone during a failure, and is written again.
// A sickness that is older than that value just goes on.
func (f *Fleet) beginsAnew(x *failure, p *process, keys version) bool {
	staysSick := x.isSickness() && p.isUncured() && !p.end.isCrash()
	return f.past.isWrittenAgain(p.layers, x.latest, keys) && (!staysSick || f.past.isWrittenAgain(p.layers, x.began, keys))
}

// isFirstRefusal reports whether a refusal of some keys is news, because they differ from those with which
// processes have only been sick, or may only have been deployed.
func (f *Fleet) isFirstRefusal(x *failure, p *process, keys version) bool {
	if x.reported {
		return !x.rejected && x.crashes < 2 && p.rejectsKeys() && !f.past.isSame(x.last.layers, x.latest, keys)
	}
	soFar := *x // examine keeps its result
	return !f.past.isSame(x.last.layers, x.latest, keys) && f.collectFailure(&soFar).mayBeMeant()
}

// follows reports whether a process has soon taken the place of the last one of a failure.
func (f *Fleet) follows(x *failure, p *process) bool {
	staysSick := p.Sick && p.Running == 0 && x.last.countsAsSick() // orderly restarts have cured nothing
	isPassedOver := func(between *process) bool {
		if between.end == running { // its report has not expired yet
			return true
		}
		return staysSick && between.hasStoppedUnproven()
	}
	before := p.previous
	for before != x.last && isPassedOver(before) {
		before = before.previous
	}
	if before.end == stopped && !staysSick {
		return false
	}
	return before == x.last && p.startMs-x.last.latestEndMs(f.nowMs) <= maxCrashInterval.Milliseconds()
}

// killsBefore returns failure.kills for the failure that begins with a process and some keys after x, which may be nil.
func (f *Fleet) killsBefore(x *failure, p *process, keys version) int {
	if x == nil || !f.follows(x, p) || f.hasRecovered(x, p) {
		return 0
	}
	if x.isEstablished() && !f.past.isWrittenAgain(p.layers, x.latest, keys) {
		return 0
	}
	return x.endsInARow()
}

// wasCorrected reports whether a process was healthy with a correction of a failure, and fails with a further change.
func (f *Fleet) wasCorrected(x *failure, p *process, keys version) bool {
	soFar := *x // examine keeps its result
	isMended := func(in version) bool {
		some, _ := f.past.areMended(f.examine(&soFar).comparison, in)
		return some
	}
	for _, v := range f.healthyVersions(p) {
		if !f.past.covers(p.layers, v, keys) && isMended(v) {
			return isMended(keys)
		}
	}
	return false
}

// hasRecovered reports whether a later process has come further than those of a failure.
func (f *Fleet) hasRecovered(x *failure, p *process) bool {
	mayBeLate := x.late || f.mayHaveSkippedTrying(x.last)
	isOnProbation := mayBeLate && p.livedUntilMs(f.nowMs)-p.startMs < x.probation().Milliseconds()
	return p.Running != 0 && !isOnProbation
}

// isOver reports whether a failure, which may be nil, is a matter of the past.
func (f *Fleet) isOver(x *failure) bool {
	if x == nil || x.last.end == stopped {
		return true
	}
	for p := x.last.next; p != nil; p = p.next {
		if p.end == stopped || f.hasRecovered(x, p) {
			return true
		}
	}
	return false
}

// isAcute reports whether a failure, which may be nil, shows that a report of health proves little at present.
func (f *Fleet) isAcute(x *failure) bool {
	return !f.isOver(x) && x.late && x.isEstablished() && !f.isStale(x)
}

// isStale reports whether the last crash is too long ago to expect a restart.
func (f *Fleet) isStale(x *failure) bool {
	return f.nowMs-x.last.entry.Now.WallMs > maxCrashInterval.Milliseconds()
}

// isLate reports whether a process has crashed with keys with which it had been healthy.
func (f *Fleet) isLate(p *process, keys version) bool {
	return p.end.isCrash() && f.past.covers(p.layers, p.lastHealthy(), keys)
}
