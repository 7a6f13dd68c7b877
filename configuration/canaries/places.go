package canaries

import (
	"cmp"
	"slices"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file has the rules by which a canary gets, keeps and loses its place.

// valuesFor returns what the first or the second canary would get now.
func (n *round) valuesFor(place int) version {
	if place == 0 || n.Trials[0].Failure == nil {
		return n.newest(n.s, everything)
	}
	first := &n.Trials[0]
	v := n.newest(n.s, between(first.Failure.UpTo, fsm.MaxNumber).without(n.repeats(n.s, first)))
	if n.keepsSchemas(n.s, n.released, v) {
		return v
	}
	return n.released.union(n.thatFit(n.s, n.released, n.unreleased(n.s, v)))
}

// repeats returns the later writes of a failed value, as a job makes them that keeps a key in sync. It knows none if
// several keys have failed together, because writing one of those again is the way to free it.
func (b *backlog) repeats(s *fsm.State, t *trial) version {
	failed := slices.DeleteFunc(slices.Clone(b.keys), func(k backlogKey) bool {
		lacking := k.after(b.released)
		if len(lacking) == 0 || !t.Failure.suspects(k.key) {
			return true
		}
		_, isKnown := b.released.valueOf(s, s.Entry(k.key))
		return isKnown && lacking[len(lacking)-1] > t.Failure.UpTo
	})
	if len(failed) != 1 {
		return nil
	}
	e, lacking := s.Entry(failed[0].key), failed[0].after(b.released)
	bad, _ := s.TreeValueAt(e, max(t.Failure.UpTo, lacking[len(lacking)-1])) // or the oldest that is left
	return only(slices.DeleteFunc(slices.Clone(lacking), func(write uint64) bool {
		value, _ := s.TreeValueAt(e, write)
		return !history.IsSameValue(value, bad)
	})...)
}

func (n *round) hasLaterWrites(place int) bool {
	return len(n.beyond(n.s, n.Trials[place].Values, n.valuesFor(place))) > 0
}

// addLaterWrites reports whether there were any.
func (n *round) addLaterWrites(place int) bool {
	t, values := &n.Trials[place], n.valuesFor(place)
	if len(n.beyond(n.s, t.Values, values)) == 0 || n.wouldRefuse(t, values) {
		return false
	}
	n.extend(t, values)
	t.Rests = false
	if t.Failure != nil {
		t.Failure.IsRetried = true
	}
	return true
}

// wouldRefuse reports whether more adds only urgent writes of other keys to values that the canary has refused. A kill
// switch is no reason to crash a program again.
func (n *round) wouldRefuse(t *trial, more version) bool {
	if !t.Refused {
		return false
	}
	for k, write := range n.gains(n.s, t.Values, more) {
		value, _ := n.s.TreeValueAt(n.s.Entry(k.key), write)
		if !history.IsUrgent(value) || t.Failure.suspects(k.key) {
			return false
		}
	}
	return true
}

// extend gives a trial more writes. An unfinished change hides no write from a canary that stages hold back, so the gap
// of such a write must stay.
func (n *round) extend(t *trial, more version) {
	joined, others := t.Values.union(more), only(n.unfinished...).gaps()
	t.Values = n.tidy(n.s, joined.without(n.shelved)).union(joined.without(others))
	t.Refused = false
}

// watch follows the canary of a trial.
func (n *round) watch(place int) {
	t := &n.Trials[place]
	m := n.canaryOf(t)
	if m == nil || m.hasEnded {
		n.fillPlace(place, m)
		return
	}
	t.Departure = nil
	writes := n.unreleased(n.s, t.Values)
	hasBegun := n.hasBegun(m, t) || len(writes) == 0
	isBroken := t.Failure == nil && len(writes) > 0 && m.failedBefore(writes[0])
	if isBroken && n.replace(place, (*member).isHealthy) {
		return
	}
	fails := hasBegun && m.fails() && n.isUpToDate(m, t.Values)
	if fails {
		n.fail(t, true, m.State == wire.ConsumerRefused)
	}
	if fails && !t.Rests {
		t.Refused = m.refusesValues() && !n.awaitsRestore() && !n.lacksUrgent(m, t.Values)
	}
	if t.Failure != nil && t.Failure.IsRetried && n.hasPassed(usualStart, t.Failure.AtMs) {
		n.fail(t, false, true)
	}
	// A program that retries its values says nothing. Later writes must not wait for that, as one may be the correction.
	if hasBegun && !fails && !m.isHealthy() && n.hasPassed(beginWithin, max(t.SinceMs, m.writtenMs)) && n.hasLaterWrites(place) {
		n.fail(t, false, false)
		fails = true
	}
	switch {
	case n.trialOf(m.id) != t: // it is the second canary too
		if m.refusesValues() && n.isUpToDate(m, n.Trials[1].Values) && n.addLaterWrites(0) {
			n.Trials[1].Values = nil
		}
	case t.Rests:
		if m.isHealthy() {
			n.addLaterWrites(place)
		}
	case !hasBegun:
		n.addLaterWrites(place)
		if t.Failure == nil && n.hasPassed(beginWithin, t.SinceMs) {
			n.replace(place, anyone)
		}
	case t.Failure == nil:
		if n.hasPassed(acceptWithin, max(t.SinceMs, m.writtenMs)) && !n.replace(place, anyone) {
			n.fail(t, false, true)
		}
	case !fails: // it is still busy with the last writes
	case m.refusesValues() && !n.awaitsRestore() && n.lacksReleased(m):
		t.Rests = true
	case place == 0 && m.refusesValues() && n.beginSecond(m):
	default:
		n.addLaterWrites(place)
	}
}

// hasBegun reports whether the report of a canary is about the writes of its trial. A refusal is not if one of its
// values is from a write that the trial leaves out. That happens to an instance which becomes its own second canary.
func (n *round) hasBegun(m *member, t *trial) bool {
	if m.refusesValues() {
		leftOut := upTo(t.Values.newest()).without(t.Values.union(n.released, m.inUse(n.s)))
		for _, k := range n.keys {
			if own := slices.IndexFunc(k.writes, m.has); own >= 0 && leftOut.has(k.writes[own]) {
				return false
			}
		}
	}
	return slices.ContainsFunc(n.unreleased(n.s, t.Values), m.has)
}

// isUpToDate reports whether the report of a member is about some values, and not about earlier ones.
func (n *round) isUpToDate(m *member, values version) bool {
	values = values.without(n.shelved)
	for e := range n.index.changedEntries(n.s, n.Layers, slices.Min(append([]uint64{m.Revision + 1}, m.Held...))-1) {
		if value, _ := values.valueOf(n.s, e); value != nil && !m.has(value.Revision) {
			return false
		}
	}
	return true
}

// lacksReleased reports whether a member runs with other values than the released ones.
func (n *round) lacksReleased(m *member) bool {
	inUse := m.inUse(n.s)
	for e := range n.index.changedEntries(n.s, n.Layers, inUse.complete()) {
		own, isKnown := inUse.valueOf(n.s, e)
		released, _ := n.released.union(n.granted.without(only(m.Held...))).valueOf(n.s, e)
		if released != nil && !inUse.has(released.Revision) && !(isKnown && history.IsSameValue(own, released)) {
			return true
		}
	}
	return false
}

// lacksUrgent reports whether some values have an urgent write with which a member has never run.
func (n *round) lacksUrgent(m *member, values version) bool {
	inUse := m.inUse(n.s)
	for e := range n.index.changedEntries(n.s, n.Layers, inUse.complete()) {
		if value, _ := values.valueOf(n.s, e); value != nil && history.IsUrgent(value) && !inUse.has(value.Revision) {
			return true
		}
	}
	return false
}

// fail notes that the values of a trial have failed. Only the first failure says which writes those are.
func (n *round) fail(t *trial, isReported, isCertain bool) {
	f := failure{UpTo: t.Values.newest(), AtMs: n.now.UnixMilli()}
	if t.Failure != nil {
		f = *t.Failure
	} else {
		_, keys := n.changesFor(n.s, t.Values) // the history may have dropped the failed write already
		for k := range n.gains(n.s, n.released, t.Values) {
			keys = append(keys, k.key)
		}
		if writes := n.unreleased(n.s, t.Values); len(writes) > 0 {
			f.UpTo = slices.Max(writes)
		}
		f.Keys = marksOf(keys)
	}
	f.IsReported, f.IsCertain = f.IsReported || isReported, f.IsCertain || isCertain
	t.Failure = &f
}

// fillPlace is for a trial whose canary has ended. last is its last report, and may be nil.
func (n *round) fillPlace(place int, last *member) {
	t := &n.Trials[place]
	if t.Departure == nil {
		t.Departure = &departure{LastReport: n.s.Revision(), AtMs: n.now.UnixMilli(), IsSuspect: true}
		isReported := false
		if last != nil {
			hasBegun := n.hasBegun(last, t)
			isExplained := last.isOrderly || last.refusesValues()
			if isExplained && !hasBegun && t.Failure == nil { // it has tried nothing
				t.Values = nil
				return
			}
			t.Departure.LastReport, t.Departure.IsSuspect, isReported = last.written, hasBegun && !last.isOrderly, hasBegun && last.fails()
		}
		if isReported || t.Departure.IsSuspect {
			n.fail(t, isReported, true)
		}
	}
	left := t.Departure
	if left.IsSuspect && !n.hasPassed(emptyFor, left.AtMs) {
		return
	}
	successor := n.choose(func(m *member) bool {
		return m.created > left.LastReport && !m.hasReturned && m.State != wire.ConsumerRefused
	})
	switch {
	case successor != nil:
		n.give(place, successor)
	case t.Failure != nil && t.Failure.IsReported:
	case n.replace(place, anyone):
	case n.Replaced && last != nil && n.isOlder(last, t): // the write has ended two instances, even if they were the last
		n.fail(t, false, true)
	case t.Failure == nil && len(n.running) == 0: // a short job has ended, so the next one gets the writes
		t.Values = nil
	case t.Failure == nil && !n.hasPassed(emptyFor, left.AtMs) && n.haveAllStartedSince(t):
		// They may be short jobs that overlap. Those never live long enough to pass, and so to end a failure.
	default:
		n.fail(t, false, true)
	}
}

// haveAllStartedSince reports whether no running instance is older than the writes of a trial.
func (n *round) haveAllStartedSince(t *trial) bool {
	return len(n.unreleased(n.s, t.Values)) > 0 && !slices.ContainsFunc(n.running, func(m *member) bool { return n.isOlder(m, t) })
}

// isOlder reports whether a member has started before the writes of a trial.
func (n *round) isOlder(m *member, t *trial) bool {
	writes := n.unreleased(n.s, t.Values)
	return len(writes) > 0 && m.created < slices.Min(writes)
}

// replace gives a place to a running instance, which happens only once. A deadly value would otherwise kill one after
// another.
func (n *round) replace(place int, mayTake func(*member) bool) bool {
	if n.Replaced {
		return false
	}
	m := n.choose(mayTake)
	n.Replaced = m != nil
	if n.Replaced {
		n.give(place, m)
	}
	return n.Replaced
}

func (n *round) give(place int, m *member) {
	t := &n.Trials[place]
	t.Report, t.SinceMs, t.Departure = m.id, n.now.UnixMilli(), nil
	t.Rests, t.Refused = false, false
	n.addLaterWrites(place)
}

// beginTrials gives the writes that nobody tries to a canary.
func (n *round) beginTrials() {
	if len(n.Trials) == 1 {
		n.beginSecond(nil)
	}
	values := n.newest(n.s, everything)
	if len(n.Trials) > 0 || len(n.unreleased(n.s, values)) == 0 {
		return
	}
	m := n.choose(anyone)
	if m == nil {
		return
	}
	t := trial{Report: m.id, Values: values, SinceMs: n.now.UnixMilli()}
	if present := n.released.union(m.present().without(n.shelved)); len(n.unreleased(n.s, present)) > 0 {
		t.Values = present
		if m.fails() && n.isUpToDate(m, present) { // it has begun before the record knew it
			n.fail(&t, true, m.State == wire.ConsumerRefused)
		}
	}
	n.Trials = []trial{t}
}

// beginSecond gives the later writes to a second canary, if the first one fails. If there is nobody else, a first one
// that refuses its values can do that itself. self is that one, and may be nil.
func (n *round) beginSecond(self *member) bool {
	first := &n.Trials[0]
	isDue := first.Failure != nil && (first.Failure.IsCertain || n.hasPassed(threeChecks, first.Failure.AtMs))
	if !isDue || len(n.Trials) > 1 || n.awaitsRestore() {
		return false
	}
	values := n.valuesFor(1)
	writes := n.unreleased(n.s, values)
	if len(writes) == 0 {
		return false
	}
	m := n.choose(anyone)
	if m == nil && self != nil && slices.ContainsFunc(writes, first.Values.has) { // they have not corrected its failure
		m, first.Rests = self, true
	}
	if m == nil {
		return false
	}
	n.Trials = append(n.Trials, trial{Report: m.id, Values: values, SinceMs: n.now.UnixMilli()})
	return m == self
}

// choose returns the best instance that has no place, or nil.
func (n *round) choose(mayTake func(*member) bool) (best *member) {
	// A second canary must not have the failed writes, and a first one is better off having them already.
	isFirst := len(n.Trials) == 0
	lastCrash := lastCrashOf(n.members) // a machine in a crash loop always has the youngest process
	var bestFlaws []bool
	for _, m := range n.running {
		if n.trialOf(m.id) != nil || !mayTake(m) {
			continue
		}
		flaws := []bool{
			n.hasReplacedWrite(m), n.isAhead(m) != isFirst,
			!m.isHealthy(), slices.ContainsFunc(n.staged, m.has), lastCrash != 0 && m.created > lastCrash,
		}
		if best == nil || cmp.Or(slices.CompareFunc(flaws, bestFlaws, compareBools), cmp.Compare(best.created, m.created)) < 0 {
			best, bestFlaws = m, flaws
		}
	}
	return best
}

func anyone(*member) bool { return true }

// compareBools puts false first.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
