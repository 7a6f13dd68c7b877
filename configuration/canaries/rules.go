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
	beginWithin = 30 * time.Second // after which a canary that has not reported on its values gives up its place
	// acceptWithin is the same for one that has begun, and says no more. It leaves exec the minute after which that
	// refuses the values by itself, or each value that times out would reach two instances.
	acceptWithin = 90 * time.Second
	// threeChecks passes from a first failed check to the third. Reports name only the first.
	threeChecks = 10 * time.Second
	// usualStart is how long consumers allow for a first pass by default. Each later write restarts their own clock.
	usualStart = time.Minute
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
		r.Released = upTo(history.LastRestore(s) - 1)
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
	siblings := youngestSiblings(s, service)
	younger := siblings
	var releasedSince version
	seen := map[string]bool{} // many hosts fail alike, and the youngest speaks for all
	for _, e := range siblings {
		id := failureID(e.Now)
		if id == "" || seen[id] {
			continue
		}
		sibling := readRecord(s, e)
		if sibling == nil || sibling.Sender != r.Sender || sibling.service() == service {
			continue
		}
		seen[id] = true
		// A release that was given up keeps its failure, and must not pass that on if a younger one works with the write.
		for ; younger[0].CreateRevision > e.CreateRevision; younger = younger[1:] {
			if other := readRecord(s, younger[0]); other != nil && other.Sender == r.Sender {
				releasedSince = releasedSince.union(other.Released)
			}
		}
		b := x.readBacklog(s, sibling)
		mayWork := b.later(s).union(releasedSince)
		for _, k := range b.keys {
			writes := slices.DeleteFunc(slices.Clone(k.after(b.released)), mayWork.has)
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
		Failure: &failure{UpTo: slices.Max(failed), AtMs: now.UnixMilli(), Keys: marksOf(sortedSet(keys)), IsReported: true},
	}}
	r.Released = r.Released.without(only(failed...))
}

// youngestSiblings returns the records with the same principal and last layer, the youngest first. It returns none
// unless one of them has a failure.
func youngestSiblings(s *fsm.State, service Service) []*fsm.Entry {
	for e := range s.ScanEntries(service.siblings(), "") {
		if failureID(e.Now) != "" {
			return slices.SortedFunc(s.Entries(service.siblings(), ""), func(a, b *fsm.Entry) int {
				return cmp.Compare(b.CreateRevision, a.CreateRevision)
			})
		}
	}
	return nil
}

// hasFailedValue reports whether a key still has a value that has failed. Until that is replaced, even a job that runs
// once a week must not get it.
func (b *backlog) hasFailedValue(s *fsm.State) bool {
	mayWork := b.released.union(b.later(s).without(b.shelved))
	return b.hasFailure() && len(b.beyond(s, mayWork, everything)) > 0
}

// later returns the writes after the failed ones, without those that repeat a failed value.
func (b *backlog) later(s *fsm.State) version {
	v := between(b.failedUpTo(), fsm.MaxNumber)
	for i := range b.Trials {
		if t := &b.Trials[i]; t.Failure != nil {
			v = v.without(b.repeats(s, t))
		}
	}
	return v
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
	for _, m := range members {
		if m.canTry() && m.HasCheck == hasCheck && !m.hasEnded {
			n.running = append(n.running, m)
		}
	}
	n.backlog = x.readBacklog(s, r) // with Down as the nodes have seen it
	if !n.isEmpty() {
		n.release(func(m *member) bool { return m.canTry() && (m.HasCheck || !hasCheck) })
	}
	n.endTrials()
	r.Replaced = r.Replaced && len(r.Trials) > 0
	wasDown := r.Down
	n.noteHealth()
	r.Recovers = wasDown && !r.Down && r.revision != 0
	if r.Down && !wasDown {
		n.backlog = x.readBacklog(s, r)
	}
	for i := 0; i < len(r.Trials); i++ {
		if r.Trials[i].Values != nil { // nil ends a trial
			n.watch(i)
		}
	}
	watched := len(r.Trials)
	r.Trials = slices.DeleteFunc(r.Trials, func(t trial) bool { return t.Values == nil })
	if r.Down && len(r.Trials) < watched { // nobody tries those writes any more, so they need no canary
		n.backlog = x.readBacklog(s, r)
	}
	n.beginTrials()
	r.HasFleet = n.hasFleet()
}

// hasFleet stays true while the instances stop one by one, and for a while after that. Their successors are younger
// than the write, so jobs that run side by side miss it only once.
func (n *round) hasFleet() bool {
	if n.IdleMs != 0 {
		return n.HasFleet && !n.hasPassed(emptyFor, n.IdleMs)
	}
	older := 0
	if i := slices.IndexFunc(n.Trials, func(t trial) bool { return t.Failure == nil }); i >= 0 {
		writes := n.unreleased(n.s, n.Trials[i].Values)
		for _, m := range n.running {
			if len(writes) > 0 && m.created < writes[0] {
				older++
			}
		}
	}
	if n.HasFleet {
		return older > 0
	}
	return older > 1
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
		switch {
		case t.Rests, len(n.beyond(n.s, t.Values, n.free)) == 0:
		case n.wouldRefuse(t, n.free):
			t.Rests = true
		case n.canaryOf(t).refusesValues(): // for it these are later writes, which it gets after the released values
		default:
			n.extend(t, n.free)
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
	triesRestored := n.awaitsRestore() && m.Revision >= n.restore
	return triesRestored || slices.ContainsFunc(n.keys, func(k backlogKey) bool {
		return slices.ContainsFunc(k.after(n.released), func(write uint64) bool { return m.has(write) && !slices.Contains(n.unfinished, write) })
	})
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
