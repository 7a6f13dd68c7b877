package rollouts

import (
	"slices"
	"strings"
	"sync"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// scope collects facts for one prefix.
type scope struct {
	*Fleet
	prefix  string
	rollout *Live // nil unless one is unfinished

	older    map[*service][]*comparison // results of olderCauses
	stops    map[*service]*serviceStops // results of stopsOf
	released map[serviceChange]bool     // results of isReleased
	works    func() bool                // some consumer works with the keys under the prefix
	stage    *wire.StageProgress        // result of progress
}

func (f *Fleet) newScope(prefix string) *scope {
	sc := &scope{
		Fleet: f, prefix: prefix,
		older: map[*service][]*comparison{}, stops: map[*service]*serviceStops{}, released: map[serviceChange]bool{},
	}
	if r := Read(f.s, prefix); r.isUnfinished() {
		sc.rollout = r
	}
	sc.works = sync.OnceValue(func() bool {
		return slices.ContainsFunc(f.instances, func(i *instance) bool {
			prefixes, keys := sc.shared(i.service.layers), i.service.working
			return len(prefixes) > 0 && keys.revision != 0 && !sc.anyChanges(prefixes, func(c *changes) bool { return c.since(keys.revision) })
		})
	})
	return sc
}

// unfinished returns the rollout of the scope, which must have one.
func (sc *scope) unfinished() *rollout { return &rollout{Live: sc.rollout, prefix: sc.prefix} }

// judged is an instance with its verdict for one prefix.
type judged struct {
	*instance
	verdict
	prefixes []string // its layers that can have keys in common with that prefix
}

// judgeAll returns those of some instances that follow keys under the prefix.
func (sc *scope) judgeAll(instances []*instance) []judged {
	all := make([]judged, 0, len(instances))
	for _, i := range instances {
		if prefixes := sc.shared(i.newest().Prefixes); len(prefixes) > 0 {
			f := sc.collect(i, prefixes)
			all = append(all, judged{i, judge(&f), prefixes})
		}
	}
	if !slices.ContainsFunc(all, func(j judged) bool { return !j.down }) {
		sc.chooseStandIns(all)
	}
	return all
}

// chooseStandIns is for consumers of which none stays up. Those that may only have been deployed are the canaries
// then, and stages judge them as if they had never ended.
func (sc *scope) chooseStandIns(all []judged) {
	for n, j := range all {
		f := sc.collect(j.instance, j.prefixes)
		if f.end != running || !f.open.mayBeMeant() {
			continue
		}
		if sc.rollout != nil && sc.rollout.Stages != nil {
			f.open = nil
		}
		all[n].verdict = judge(&f)
		all[n].standIn = true
	}
}

// shared returns the prefixes that overlap that of the scope. The result may be part of its argument.
func (sc *scope) shared(prefixes []string) (shared []string) {
	for i, prefix := range prefixes {
		switch {
		case len(shared) == maxPrefixes || !overlaps(prefix, sc.prefix):
		case shared == nil:
			shared = prefixes[i : i+1 : i+1]
		default:
			shared = append(shared, prefix)
		}
	}
	return shared
}

// overlaps reports whether two prefixes can have keys in common.
func overlaps(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }

// anyChanges reports whether test is true for the keys that one of some prefixes shares with the scope.
func (sc *scope) anyChanges(prefixes []string, test func(*changes) bool) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return test(sc.changesUnder(max(prefix, sc.prefix))) })
}

// collect returns the facts about an instance that shares some prefixes with the scope.
func (sc *scope) collect(i *instance, prefixes []string) facts {
	f, p := sc.collectOwn(i), i.newest()
	if p.end == running {
		lacksRestore := i.service.restored && sc.isDiscarded(p.Revision)
		outdated := p.Revision > sc.s.Revision() || lacksRestore || sc.anyChanges(prefixes, func(c *changes) bool { return c.since(p.Revision, p.Held...) })
		f.behind = outdated || sc.lacksHeld(i, prefixes)
		f.heldBack = f.behind && !outdated && sc.rollout.holdsBack()
	}
	f.prefixWorks = f.open != nil && sc.works()
	r := sc.rollout
	if r == nil {
		return f
	}
	f.rollout, f.untouched = true, !sc.concerns(prefixes)
	f.endedInRollout = p.hasEndedSince(r.Revision)
	if f.open != nil {
		sc.relate(f.open, prefixes)
	}
	for _, x := range slices.Backward(i.failures) {
		if x.last.hasEndedSince(r.Revision) && !sc.provesNothing(x, prefixes) {
			f.crashes = append(f.crashes, sc.relate(sc.collectFailure(x), prefixes))
		}
	}
	return f
}

// collectOwn returns the facts about an instance that depend on no prefix.
func (f *Fleet) collectOwn(i *instance) facts {
	p, x := i.newest(), i.lastFailure()
	own := facts{said: p.State, end: p.end, missed: p.end != running && p.startMs != 0 && p.next == nil, mayBeDead: f.mayBeDead(i)}
	if x == nil || p.end == stopped || x.last != p && f.isOver(x) {
		return own
	}
	keys, layers := p.version(), i.service.layers
	if p.end != running {
		keys.revision = f.s.Revision()
	}
	own.open = f.collectFailure(x)
	own.stale = f.isStale(x)
	own.othersWork = f.past.covers(layers, i.service.working, x.latest)
	own.sameKeys = f.past.isSame(layers, x.latest, keys)
	own.someMended, own.allMended = f.past.areMended(f.examine(x).comparison, keys)
	return own
}

func (f *Fleet) collectFailure(x *failure) *failureFacts {
	found := f.examine(x)
	return &failureFacts{
		failure: x, crashes: x.crashes, kills: x.kills, reported: x.reported,
		late: x.late, suspected: len(found.suspects) > 0, restored: found.doubt == doubtRestored,
	}
}

// lacksHeld reports whether stages keep keys under the prefix from an instance. Its refusal still counts if those
// keys have changed again.
func (sc *scope) lacksHeld(i *instance, prefixes []string) bool {
	p, r := i.newest(), sc.rollout
	return slices.ContainsFunc(p.version().held, func(revision uint64) bool {
		changeCameFirst := r != nil && r.Changes > 0 && revision < r.Revision && p.version().has(r.Revision)
		if changeCameFirst && !sc.isReleased(i.service, revision) {
			return false // the write has failed at its canary, and the rollout judges only its own change
		}
		return sc.anyChanges(prefixes, func(c *changes) bool {
			_, isCurrent := c.current()[revision]
			refusalCounts := p.State == wire.ConsumerRefused && c.newest != revision
			return isCurrent && !refusalCounts
		})
	})
}

// isReleased reports whether a canary has passed with a write, so that the rest of its service is about to get it.
// That is rule 2 in the design of canaries.
func (sc *scope) isReleased(s *service, write uint64) bool {
	released, known := sc.released[serviceChange{s, write}]
	if !known {
		needsCheck := slices.ContainsFunc(s.instances, func(i *instance) bool { return i.newest().end == running && i.newest().checksItself() })
		hasPassed := func(p *process) bool {
			counts := p.checksItself() || !needsCheck
			return counts && p.Stages && !p.OnlyForks && !sc.isForeign(p) && p.lastHealthy().has(write)
		}
		released = slices.ContainsFunc(s.instances, func(i *instance) bool { return slices.ContainsFunc(i.processes, hasPassed) })
		sc.released[serviceChange{s, write}] = released
	}
	return released
}

// relate adds what a failure has to do with the unfinished rollout, and returns f.
func (sc *scope) relate(f *failureFacts, prefixes []string) *failureFacts {
	x, r := f.failure, sc.rollout
	f.cured = sc.isSparedByCure(x, sc.unfinished())
	if r.Changes == 0 { // the pipeline only watches the keys as they are
		f.hasChange = x.last.said == nil || !sc.anyChanges(prefixes, func(c *changes) bool { return c.since(x.latest.revision) })
		f.beganWithChange = sc.isWatchedFailure(f)
		return f
	}
	found, isUnsure := sc.examine(x), sc.mayHaveChange(x.last)
	mayHaveGotIt := x.began.has(r.Revision) || x.latest.has(r.Revision) || isUnsure
	f.hasChange = sc.concerns(prefixes) && mayHaveGotIt
	// A canary can die before it reports that it has the change.
	diedSilently := isUnsure && x.first == x.last && !x.reported
	f.beganWithChange = x.began.has(r.Revision) || diedSilently || sc.isFailedCorrection(x)
	f.otherSuspects = f.suspected && !slices.ContainsFunc(found.suspects, func(s suspect) bool { return s.value.Revision == r.Revision })
	isWorse := x.first.hasDiedTrying() && x.instance.service.crashing == nil
	f.explained = !isWorse && sc.hasOlderCause(x.instance.service, x.latest)
	return f
}

// isWatchedFailure reports whether a failure counts against a pipeline that has written nothing itself. A broken
// machine must not fail each run.
func (sc *scope) isWatchedFailure(f *failureFacts) bool {
	x := f.failure
	if !x.isSickness() && !sc.leavesSickMachine(x) {
		return true
	}
	if change := sc.writeOf(sc.unfinished()); change != 0 {
		return x.began.has(change)
	}
	if !x.isSickness() { // its suspects are those of the crash, and others work with them
		return x.last.Running != 0 && sc.fellSickInRollout(x.last)
	}
	return sc.fellSickInRollout(x.first) || f.suspected
}

func (sc *scope) fellSickInRollout(p *process) bool {
	onset := p.firstSickReport()
	return onset != nil && onset.Revision > sc.rollout.Revision
}

// leavesSickMachine reports whether the crashes of a failure are older than the rollout, and the instance is now only
// sick, with keys that work for another one.
func (sc *scope) leavesSickMachine(x *failure) bool {
	s := x.instance.service
	if x.last.end.isCrash() || !x.last.isUncured() || !sc.past.covers(s.layers, s.working, x.latest) {
		return false
	}
	for p := x.first; p != x.last; p = p.next {
		// The store notices a kill only later, so the start of the next process may tell more.
		if p.end.isCrash() && p.hasEndedSince(sc.rollout.Revision) && p.next.entry.CreateRevision > sc.rollout.Revision {
			return false
		}
	}
	return true
}

// concerns reports whether the rollout is about keys under some prefixes.
func (sc *scope) concerns(prefixes []string) bool {
	return sc.rollout.Changes == 0 || sc.anyChanges(prefixes, func(c *changes) bool { return c.newest >= sc.rollout.Revision })
}

// isFailedCorrection reports whether it is the rollout's change that has replaced all that a failure began with. It is
// false if the failure is the instance's own.
func (sc *scope) isFailedCorrection(x *failure) bool {
	found := sc.examine(x)
	_, anyway := sc.past.areRewritten(found.earlier, x.latest.without(sc.rollout.Revision))
	return found.renewed && !found.own && !anyway
}

// mayHaveChange reports whether a process may have died of the rollout's change, although no report says that it
// had it. That is so if the report is lost, or if it was a canary that outlived the write and then fell silent.
func (sc *scope) mayHaveChange(p *process) bool {
	r := sc.rollout
	if p.said == nil {
		return true
	}
	return r.holdsBack() && p.Stages && p.end == expired && r.hasAdmitted(p) && p.hasEndedSince(r.Stages.Chosen+1) &&
		p.earliestEndMs() > sc.changesUnder(sc.prefix).current()[r.Revision]
}

// hasOlderCause reports whether some keys still have a suspect for which a service fails without the rollout's change.
func (sc *scope) hasOlderCause(s *service, keys version) bool {
	return slices.ContainsFunc(sc.olderCauses(s), func(older *comparison) bool {
		_, all := sc.past.areRewritten(older.suspects, keys)
		return !all
	})
}

// olderCauses returns the suspects for which instances of a service fail without the rollout's change.
func (sc *scope) olderCauses(s *service) []*comparison {
	causes, known := sc.older[s]
	if known {
		return causes
	}
	for _, i := range s.instances {
		f := sc.collectOwn(i)
		if !f.isKnownToFail() || !f.open.suspected || f.open.failure.began.has(sc.rollout.Revision) {
			continue
		}
		// A machine that broke during an earlier change has suspects too, but the rest of its service works with them.
		if f.open.failure.isSickness() && sc.collectCure(s, sc.rollout.Revision).oldWork {
			continue
		}
		if found := sc.examine(f.open.failure); !found.own && !sc.isFailedCorrection(f.open.failure) && !slices.Contains(causes, found.comparison) {
			causes = append(causes, found.comparison)
		}
	}
	sc.older[s] = causes
	return causes
}
