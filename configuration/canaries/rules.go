package canaries

import (
	"cmp"
	"slices"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	beginWithin  = 30 * time.Second // after which a canary that has not reported on its values gives up its place
	acceptWithin = time.Minute      // the same for one that has neither accepted nor refused them
	// threeChecks passes from a first failed check to the third. Reports name only the first.
	threeChecks = 10 * time.Second
	// slowestStart is the longest time that a consumer allows for a first pass. New values restart its own clock.
	slowestStart = 5 * time.Minute
	// emptyFor is how long the place of a canary that has died stays empty, and waits for a process that replaces it.
	emptyFor = 30 * time.Second
	// restoreIsNewFor is how long consumers may still come with the values from before a restore.
	restoreIsNewFor = 24 * time.Hour
)

// clock is the leader's time.
type clock struct {
	now   time.Time
	since time.Time // of its election. Consumers could do nothing before
}

func (c clock) hasPassed(d time.Duration, sinceMs int64) bool {
	return c.now.Sub(time.UnixMilli(max(sinceMs, c.since.UnixMilli()))) >= d
}

// firstRecord returns the record of a service that has none. It begins with the values that have worked.
func (x *Index) firstRecord(s *fsm.State, service Service, members []*member, now time.Time) *record {
	r := &record{Sender: service.sender, Layers: service.Layers()}
	for _, m := range members {
		if !m.hasEnded && m.canTry() {
			r.Released = upTo(max(r.Released.complete(), m.passed(s).complete()))
		}
	}
	switch {
	case len(r.Released) > 0:
	case isNewlyRestored(s, now):
		r.Released = upTo(restoreOf(s) - 1)
	default:
		r.Released, r.Down = upTo(s.Revision()), true
		x.inheritFailures(s, service, r, now)
	}
	return r
}

func isNewlyRestored(s *fsm.State, now time.Time) bool {
	_, restore := s.Floor()
	return restore != nil && now.Sub(time.UnixMilli(restore.WallMs)).Abs() < restoreIsNewFor
}

// inheritFailures keeps the writes from a new service that have failed with the same principal and last layer. With a
// layer for each release of a program, each deployment is a new service.
func (x *Index) inheritFailures(s *fsm.State, service Service, r *record, now time.Time) {
	var failed []uint64
	var keys []string
	for e := range s.ScanEntries(service.siblings(), "") {
		if !mayHaveFailure(e.Now) {
			continue
		}
		sibling := readRecord(s, e)
		if sibling == nil || sibling.Sender != r.Sender || sibling.service() == service {
			continue
		}
		b := x.readBacklog(s, sibling)
		for _, k := range b.keys {
			writes := slices.DeleteFunc(slices.Clone(k.after(b.released)), func(write uint64) bool { return write > sibling.failedUpTo() })
			if len(writes) > 0 && slices.Contains(r.Layers, k.layer) {
				failed, keys = append(failed, writes...), append(keys, k.key)
			}
		}
	}
	if len(failed) == 0 {
		return
	}
	r.Trials = []trial{{
		Values: r.Released, SinceMs: now.UnixMilli(), Departure: &departure{AtMs: now.UnixMilli()},
		Failure: &failure{UpTo: slices.Max(failed), AtMs: now.UnixMilli(), Keys: marksOf(keys), IsReported: true},
	}}
	r.Released = r.Released.without(only(failed...))
}

// failedUpTo returns the newest revision that may be a failed write, or 0.
func (r *record) failedUpTo() (revision uint64) {
	for _, t := range r.Trials {
		if t.Failure != nil {
			revision = max(revision, t.Failure.UpTo)
		}
	}
	return revision
}

func marksOf(keys []string) (marks []uint16) {
	if len(keys) > maxMarks {
		return nil
	}
	for _, key := range keys {
		marks = append(marks, markOf(key))
	}
	return sortedSet(marks)
}

// round takes the record of one service forward.
type round struct {
	*backlog
	clock
	index *Index
	s     *fsm.State

	members []*member // also those that have ended lately
	running []*member // that can try values. If some have a health check, only those
}

// advance applies the rules to a record, and changes it.
func (x *Index) advance(s *fsm.State, r *record, members []*member, c clock) {
	n := &round{clock: c, index: x, s: s, members: members}
	hasCheck := slices.ContainsFunc(members, func(m *member) bool { return m.HasCheck && m.canTry() && !m.hasEnded })
	isWitness := func(m *member) bool { return m.canTry() && m.HasCheck == hasCheck }
	for _, m := range members {
		if isWitness(m) && !m.hasEnded {
			n.running = append(n.running, m)
		}
	}
	n.backlog = x.readBacklog(s, r) // with Down as the nodes have seen it
	if !n.isEmpty() {
		n.release(func(m *member) bool { return m.canTry() && (m.HasCheck || !hasCheck) })
	}
	n.endTrials()
	wasDown := r.Down
	if n.noteHealth(); r.Down && !wasDown {
		n.backlog = x.readBacklog(s, r)
	}
	for i := 0; i < len(r.Trials); i++ {
		if r.Trials[i].Values != nil { // nil ends a trial
			n.watch(i)
		}
	}
	r.Trials = slices.DeleteFunc(r.Trials, func(t trial) bool { return t.Values == nil })
	n.beginTrials()
	r.Replaced = r.Replaced && len(r.Trials) > 0
}

// release adds all that anybody has passed with, and all that needs no canary.
func (n *round) release(isWitness func(*member) bool) {
	var passed version
	add := func(m *member, v version) {
		if slices.ContainsFunc(n.staged, m.hasPassedWith) { // that change may be the correction of a restored value
			v = v.without(upTo(n.restore))
		}
		passed = passed.union(v)
	}
	for _, m := range n.members {
		if isWitness(m) && m.Running > n.released.complete() {
			add(m, m.passed(n.s))
		}
	}
	for _, t := range n.Trials {
		m, writes := n.canaryOf(&t), n.unreleased(n.s, t.Values)
		if m != nil && len(writes) > 0 && all(writes, m.hasPassedWith) {
			add(m, t.Values)
		}
	}
	n.released = n.released.union(passed.without(n.shelved))
	if len(n.beyond(n.s, n.Released, n.released)) > 0 {
		n.Released = n.tidy(n.s, n.released)
	}
	for i := range n.Trials {
		t := &n.Trials[i]
		m := n.canaryOf(t)
		// For one that refuses its values these are later writes, which it gets after the released values.
		if isTrying := !t.Rests && (m == nil || !m.refusesValues()); isTrying && len(n.beyond(n.s, t.Values, n.free)) > 0 {
			t.Values = n.tidy(n.s, t.Values.union(n.free))
		}
	}
}

func all(writes []uint64, holds func(uint64) bool) bool {
	return !slices.ContainsFunc(writes, func(write uint64) bool { return !holds(write) })
}

// noteHealth says whether the service is idle or down.
func (n *round) noteHealth() {
	switch {
	case len(n.running) > 0:
		n.IdleMs = 0
	case n.IdleMs == 0:
		n.IdleMs = n.now.UnixMilli()
	}
	failsWithReleased := func(m *member) bool {
		return m.State == wire.ConsumerRefused && m.Revision >= n.restore && !n.awaitsRestore() && !n.isAhead(m)
	}
	if slices.ContainsFunc(n.running, (*member).isHealthy) {
		n.Down = false
	} else if !n.Down {
		n.Down = slices.ContainsFunc(n.running, failsWithReleased)
	}
}

// isAhead reports whether the state of a member is about a write that is not released.
func (n *round) isAhead(m *member) bool {
	if m.Revision <= n.released.complete() {
		return false
	}
	return slices.ContainsFunc(n.keys, func(k backlogKey) bool {
		return slices.ContainsFunc(k.after(n.released), func(write uint64) bool { return m.has(write) && !slices.Contains(n.unfinished, write) })
	}) || n.awaitsRestore() && m.Revision >= n.restore
}

// hasReplacedWrite reports whether a member still has a value that a change corrects, so that it may fail anyway.
func (n *round) hasReplacedWrite(m *member) bool {
	return slices.ContainsFunc(n.keys, func(k backlogKey) bool {
		lacking := k.after(n.released)
		own := slices.IndexFunc(lacking, m.has)
		return own >= 0 && n.shelved.has(lacking[own]) && !slices.Contains(n.unfinished, lacking[own])
	})
}

// endTrials ends those whose writes are released or replaced. A second canary then becomes the first.
func (n *round) endTrials() {
	n.Trials = slices.DeleteFunc(n.Trials, func(t trial) bool {
		if t.Failure == nil {
			return len(n.unreleased(n.s, t.Values)) == 0
		}
		_, gone := n.changesFor(n.s, n.released)
		return len(n.unreleased(n.s, t.failedValues())) == 0 && !slices.ContainsFunc(gone, t.Failure.suspects)
	})
}

func (t *trial) failedValues() version {
	return t.Values.without(between(t.Failure.UpTo, fsm.MaxNumber))
}

// canaryOf returns nil if the store has no report of it any more.
func (n *round) canaryOf(t *trial) *member {
	if i := slices.IndexFunc(n.members, func(m *member) bool { return m.id == t.Report }); i >= 0 {
		return n.members[i]
	}
	return nil
}

// valuesFor returns what the first or the second canary would get now. It returns nil if that breaks a schema.
func (n *round) valuesFor(place int) version {
	if place == 0 || n.Trials[0].Failure == nil {
		return n.newest(n.s, 0)
	}
	if v := n.newest(n.s, n.Trials[0].Failure.UpTo); n.keepsSchemas(n.s, n.released, v) {
		return v
	}
	return nil
}

// addLaterWrites reports whether there were any.
func (n *round) addLaterWrites(place int) bool {
	t, newest := &n.Trials[place], n.valuesFor(place)
	if len(n.beyond(n.s, t.Values, newest)) == 0 {
		return false
	}
	t.Values, t.Rests = n.tidy(n.s, t.Values.union(newest)), false
	return true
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
	hasBegun := slices.ContainsFunc(writes, m.has) || len(writes) == 0
	isBroken := t.Failure == nil && len(writes) > 0 && m.failedBefore(writes[0])
	if isBroken && n.replace(place, (*member).isHealthy) {
		return
	}
	fails := hasBegun && m.fails() && n.isUpToDate(m, t.Values)
	if fails {
		n.fail(t, true, m.State == wire.ConsumerRefused)
	}
	if t.Failure != nil && n.hasPassed(slowestStart, t.Failure.AtMs) {
		n.fail(t, false, true)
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
			n.replace(place, nil)
		}
	case t.Failure == nil:
		if n.hasPassed(acceptWithin, t.SinceMs) && !n.replace(place, nil) {
			n.fail(t, false, false)
		}
	case !fails: // it is still busy with the last writes
	case m.refusesValues() && n.lacksReleased(m):
		t.Rests = true
	case place == 0 && m.refusesValues() && n.beginSecond(m):
	default:
		n.addLaterWrites(place)
	}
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
			hasBegun := slices.ContainsFunc(n.unreleased(n.s, t.Values), last.has)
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
	case n.replace(place, nil):
	case t.Failure == nil && len(n.running) == 0: // a short job has ended, so the next one gets the writes
		t.Values = nil
	default:
		n.fail(t, false, true)
	}
}

// replace gives a place to a running instance, which happens only once. A deadly value would otherwise kill one after
// another. mayTake may be nil.
func (n *round) replace(place int, mayTake func(*member) bool) bool {
	if n.Replaced {
		return false
	}
	m := n.choose(mayTake)
	if n.Replaced = m != nil; n.Replaced {
		n.give(place, m)
	}
	return n.Replaced
}

func (n *round) give(place int, m *member) {
	t := &n.Trials[place]
	t.Report, t.SinceMs, t.Rests, t.Departure = m.id, n.now.UnixMilli(), false, nil
	n.addLaterWrites(place)
}

// beginTrials gives the writes that nobody tries to a canary.
func (n *round) beginTrials() {
	if len(n.Trials) == 1 {
		n.beginSecond(nil)
	}
	values := n.newest(n.s, 0)
	if len(n.Trials) > 0 || len(n.unreleased(n.s, values)) == 0 {
		return
	}
	m := n.choose(nil)
	if m == nil {
		return
	}
	t := trial{Report: m.id, Values: values, SinceMs: n.now.UnixMilli()}
	if present := n.released.union(m.present().without(n.shelved)); len(n.unreleased(n.s, present)) > 0 {
		if t.Values = present; m.fails() && n.isUpToDate(m, present) { // it has begun before the record knew it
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
	m := n.choose(nil)
	if m == nil && self != nil && slices.ContainsFunc(writes, first.Values.has) { // they have not corrected its failure
		m, first.Rests = self, true
	}
	if m == nil {
		return false
	}
	n.Trials = append(n.Trials, trial{Report: m.id, Values: values, SinceMs: n.now.UnixMilli()})
	return m == self
}

// choose returns the best instance that has no place, or nil. mayTake may be nil.
func (n *round) choose(mayTake func(*member) bool) (best *member) {
	// A second canary must not have the failed writes, and a first one is better off having them already.
	isFirst := len(n.Trials) == 0
	lastCrash := lastCrashOf(n.members) // a machine in a crash loop always has the youngest process
	var bestFlaws []bool
	for _, m := range n.running {
		if n.trialOf(m.id) != nil || mayTake != nil && !mayTake(m) {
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
