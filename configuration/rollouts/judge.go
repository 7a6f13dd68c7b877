package rollouts

import "github.com/fencekv/fencekv/httpapi/wire"

// This file decides, and knows nothing but its arguments. DESIGN.md gives the reasons.

// facts is what is known about one instance, as far as it matters for one prefix.
type facts struct {
	// About its newest process:
	said           string // the state in its last report
	end            ending
	missed         bool // it has ended, and the store can tell that nobody has taken its place
	behind         bool // it lacks a change of the prefix
	heldBack       bool // stages are the only reason for that
	mayBeDead      bool // it is young, and its service keeps being killed with the same keys
	endedInRollout bool

	// About its last failure, unless that is over:
	open        *failureFacts
	stale       bool // the last crash is too long ago to expect a restart
	othersWork  bool // another instance of the service works with the same keys
	prefixWorks bool // a consumer of any service works with those under the prefix
	sameKeys    bool // its newest process has those keys. If none runs, the store has them
	someMended  bool // there, a suspect has another value
	allMended   bool // there, all suspects have other values

	// About the unfinished rollout of the prefix:
	rollout   bool            // there is one
	crashes   []*failureFacts // the failures with a crash during it
	untouched bool            // it has changed none of the instance's keys
}

// failureFacts is what is known about one failure.
type failureFacts struct {
	failure *failure // only passed on

	crashes   int
	kills     int  // as in failure
	reported  bool // a process has said that it fails
	late      bool // a process had been healthy with the keys with which it crashed
	suspected bool // some change may be the cause
	restored  bool // a restore may be the cause

	// About the change of the unfinished rollout:
	hasChange       bool // the first or the last process had it, or may have had it
	beganWithChange bool // the first had it, or it has replaced all that the first failed for
	otherSuspects   bool // there are suspects, and the change is none of them
	explained       bool // an older change that it still has makes its service fail
	cured           bool // it is only a sickness, and the change has cured its service
}

// verdict is the judgement of one instance.
type verdict struct {
	state     string   // empty if it doesn't count
	failure   *failure // why it has refused or is lost
	down      bool     // it doesn't stay up, so it can't be a canary
	unrelated bool     // it fails, or may still do so, and the unfinished rollout is not to blame
	spared    bool     // it fails, and is unrelated only because the change is a cure
	untouched bool     // it tries or lacks only other keys than those of that rollout
	standIn   bool     // it is in a crash loop, and may be a canary all the same
}

func (v verdict) fails() bool { return v.state == wire.ConsumerRefused || v.state == wire.ConsumerLost }

// failsAnyway reports whether the instance fails, and the unfinished rollout is not to blame.
func (v verdict) failsAnyway() bool { return v.unrelated && v.fails() }

// isPending reports whether the instance has yet to report a result for the newest keys.
func (v verdict) isPending() bool {
	return v.state == wire.ConsumerTrying || v.state == wire.ConsumerWaiting
}

// judge decides the state of an instance. Status, stages, advice and metrics all follow from it.
func judge(f *facts) verdict {
	for _, crash := range f.crashes {
		if crash.blamesRollout() {
			return verdict{state: wire.ConsumerLost, failure: crash.failure, down: f.end != running}
		}
	}
	v := verdict{state: f.stateIfRunning(), down: f.isCrashLoop()}
	if f.end != running {
		v = verdict{state: f.stateIfEnded(), down: true}
	}
	if v.fails() {
		v.failure = f.open.failure
	}
	v.unrelated = f.rollout && v.state != wire.ConsumerHealthy && f.isKnownToFail() && !f.open.blamesRollout()
	v.spared = v.failsAnyway() && f.open.followsChange()
	v.untouched = f.untouched && v.isPending()
	return v
}

func (f *facts) stateIfRunning() string {
	willGetOtherKeys := f.behind && !f.heldBack
	switch {
	case f.isCrashLoop() && f.sameKeys && !willGetOtherKeys:
		return wire.ConsumerRefused
	case f.behind:
		return wire.ConsumerWaiting
	case f.said == wire.ConsumerRefused:
		return wire.ConsumerRefused
	case f.said == wire.ConsumerHealthy && !f.isOnProbation():
		return wire.ConsumerHealthy
	}
	return wire.ConsumerTrying
}

func (f *facts) stateIfEnded() string {
	switch {
	case f.end == stopped:
		return ""
	case f.missed && f.wouldFailAgain():
		return wire.ConsumerLost
	case f.endedInRollout:
		return wire.ConsumerGone
	case f.missed && f.end == expired:
		return wire.ConsumerDropped
	}
	return ""
}

// isCrashLoop needs a third crash if the first two may have been two deployments.
func (f *facts) isCrashLoop() bool {
	x := f.open
	return x != nil && !f.allMended && (x.crashes > 0 && x.crashes+x.kills > 2 || x.crashes == 2 && x.reported)
}

// isKnownToFail leaves out an instance that has only been killed.
func (f *facts) isKnownToFail() bool { return f.isCrashLoop() || f.open != nil && f.open.reported }

// isOnProbation reports whether a process that says that it is healthy may crash like the one before it.
func (f *facts) isOnProbation() bool {
	crashedLate := f.isKnownToFail() && f.open.late
	keepsKeys := crashedLate && f.sameKeys
	keepsSuspects := crashedLate && f.open.suspected && !f.someMended
	return f.mayBeDead || f.isCrashLoop() || keepsKeys || keepsSuspects
}

// wouldFailAgain reports whether an instance is between two crashes, or stays down because of the keys in the store.
func (f *facts) wouldFailAgain() bool {
	exitedRefusing := f.end == exited && f.said == wire.ConsumerRefused
	switch {
	case f.isCrashLoop() && !f.stale:
		return true
	case !f.isCrashLoop() && !exitedRefusing, f.othersWork:
		return false
	case f.open.suspected:
		return !f.someMended
	}
	keysHaveWorked := f.open.late && !f.open.restored
	return f.sameKeys && !keysHaveWorked && !f.prefixWorks
}

// mayBeMeant reports whether nothing speaks against deployments as the reason for repeated crashes.
func (x *failureFacts) mayBeMeant() bool {
	return x.crashes > 1 && x.late && !x.reported && !x.suspected
}

func (x *failureFacts) blamesRollout() bool { return x.followsChange() && !x.cured }

// followsChange reports whether the rollout's change is the likely cause.
func (x *failureFacts) followsChange() bool {
	return x.hasChange && x.beganWithChange && !x.otherSuspects && !x.explained
}
