package rollouts

import (
	"cmp"
	"slices"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Cron tasks, migrations and recycled workers stop in good order all the time. So does a service whose liveness
// probe fails with a bad value. In a SurvivorTrial, time tells them apart:
//
//  1. An orderly stop is never a second end, and doesn't begin the bake again.
//  2. Each admitted service that ran before the change must be healthy for the time of a bake. Nodes say when its
//     processes were, and the pipeline compares that with its bake.
//  3. The times add up, unless processes live less than half as long as without the change.
//  4. After its first successor, a place goes only to processes that have started since the change, and only
//     if the service has no other canary.
//  5. A service may end altogether, as a job does. It then gives up its places.

// serviceStops says what the orderly stops of one service mean.
type serviceStops struct {
	first     *process // that has stopped on trial; may be nil
	processes int64    // that have had the change
	isExempt  bool     // its stops mean nothing to the rollout
	addsUp    bool     // as in wire.Survivors
	hasEnded  bool     // the same
}

// needsPlaces reports whether the place of a process that has stopped is kept for a successor.
func (sc *scope) needsPlaces(s *service) bool {
	if sc.rollout.Policy() != records.SurvivorTrial {
		return true
	}
	stops := sc.stopsOf(s)
	return !stops.isExempt && !stops.hasEnded
}

func (sc *scope) stopsOf(s *service) *serviceStops {
	if known := sc.stops[s]; known != nil {
		return known
	}
	var all, ends []*process
	for _, i := range s.instances {
		all = append(all, i.processes...)
		ends = append(ends, sc.endsOnTrial(i, sc.shared(s.layers))...)
	}
	found := &serviceStops{}
	for _, p := range all {
		if sc.hasHadChange(p) {
			found.processes++
		}
	}
	if stops := slices.DeleteFunc(ends, func(p *process) bool { return p.end != stopped }); len(stops) > 0 {
		withChange, longest := sc.longestLives(all)
		found.first = slices.MinFunc(stops, byEnd)
		found.addsUp = withChange >= longest/2
		found.hasEnded = sc.hasEnded(s, withChange > 0 && !found.addsUp)
		found.isExempt = !sc.needsSurvivor(all, found.first)
	}
	sc.stops[s] = found
	return found
}

// longestLives returns for how long a process that started since the change has run with it, and the longest life of any
// process since then.
func (sc *scope) longestLives(all []*process) (withChange, longest time.Duration) {
	hasChange := func(r *wire.ConsumerReport) bool { return sc.hasChange(newVersion(r.Revision, r.Held)) }
	for _, p := range all {
		if p.ranSince(sc.rollout.changedAt()) {
			longest = max(longest, p.lifetime(sc.nowMs))
		}
		if sc.isNew(p) && hasChange(&p.ConsumerReport) {
			withChange = max(withChange, time.Duration(p.latestEndMs(sc.nowMs)-p.reportsSinceMs(hasChange))*time.Millisecond)
		}
	}
	return withChange, longest
}

// hasEnded reports whether no instance of a service runs, and each that has had the change has stopped after it was
// healthy with that. It first waits for a restart if their lives have become short. It also waits if their places would
// go to other services, which the change might then stop one after another.
func (sc *scope) hasEnded(s *service, livesHaveShrunk bool) bool {
	sharesPlaces := sc.rollout.holdsBack() && !slices.Contains(sc.rollout.Stages.Sizes, wire.StageEach)
	awaitsRestart := livesHaveShrunk || sharesPlaces
	for _, i := range s.instances {
		switch p := sc.lastOnTrial(i); {
		case i.newest().end == running:
			return false
		case p == nil:
		case !p.hasStoppedWell(), !sc.hasWorked(&p.ConsumerReport):
			return false
		case awaitsRestart && !sc.isDue(p):
			return false
		}
	}
	return true
}

// lastOnTrial returns nil if no process of an instance has had the change.
func (sc *scope) lastOnTrial(i *instance) *process {
	for _, p := range slices.Backward(i.processes) {
		if sc.hasHadChange(p) {
			return p
		}
	}
	return nil
}

func (sc *scope) hasHadChange(p *process) bool {
	return p.ranSince(sc.rollout.Revision) && sc.wasOnTrial(p, sc.shared(p.layers))
}

// hasWorked reports whether a report says that its process has been healthy with the change.
func (sc *scope) hasWorked(r *wire.ConsumerReport) bool {
	return sc.hasChange(newVersion(r.Running, r.RunningHeld))
}

func (sc *scope) hasChange(keys version) bool {
	if sc.rollout.Changes == 0 { // the pipeline only watches the keys as they are
		return keys.revision != 0
	}
	return keys.has(sc.rollout.Revision)
}

// needsSurvivor decides for the processes of a service, given the first that has stopped on trial.
func (sc *scope) needsSurvivor(all []*process, first *process) bool {
	var ranBefore, indifferent, staysUp bool
	for _, p := range all {
		switch {
		case !sc.ranBefore(p):
			staysUp = staysUp || p.end == running && first.hasEndedSince(p.entry.CreateRevision)
		case sc.wasOnTrial(p, sc.shared(p.layers)):
			return true
		case p.end == running && p.version().has(sc.rollout.Revision) && sc.rollout.Changes > 0:
			indifferent = true
		default:
			ranBefore = true
		}
	}
	if indifferent { // all keys are new to a task, even those that make no difference to its service
		return false
	}
	return ranBefore || staysUp // a new service may be more than a series of tasks
}

func byEnd(a, b *process) int { return cmp.Compare(a.entry.Now.Revision, b.entry.Now.Revision) }

// changedAt returns the revision of the change. A pipeline that resumes it without stages knows only one before it.
func (r *Live) changedAt() uint64 {
	if r.Changes == 0 {
		return cmp.Or(r.Previous, r.Revision)
	}
	return r.Revision
}

// isNew reports whether a process has started since the change. A report that expires and returns is not new.
func (sc *scope) isNew(p *process) bool {
	return min(p.entry.CreateRevision, oldestValue(p.entry).Revision) > sc.rollout.changedAt()
}

// ranBefore reports whether a process was running, or being restarted, when the change was written.
func (sc *scope) ranBefore(p *process) bool {
	switch {
	case sc.isNew(p):
		return false
	case p.end == running || p.hasEndedSince(sc.rollout.changedAt()+1):
		return true
	case p.end == stopped && p.lifetime(sc.nowMs) < SuccessorWait: // an earlier run of a task
		return false
	}
	return p.next != nil && sc.isNew(p.next) && p.next.startMs-p.seenMs < SuccessorWait.Milliseconds()
}

// addSurvivors adds the services that have tried the change, and must be healthy for the time of a bake.
func (sc *scope) addSurvivors(p *wire.StageProgress, all []judged) {
	if sc.rollout.Policy() != records.SurvivorTrial {
		return
	}
	reports, spans, tried := map[*service][]uint64{}, map[*service][]wire.HealthySpan{}, map[*service]bool{}
	starting := map[*service]int64{}
	for _, j := range all {
		newest := j.newest()
		isOnTrial := !j.down && !j.unrelated && sc.wasOnTrial(newest, j.prefixes)
		if isOnTrial || sc.stopsOf(j.service).first != nil {
			tried[j.service] = true
		}
		usesChange := isOnTrial || sc.isNew(newest) // a render that restarts tries nothing if its file has the change
		if j.state == wire.ConsumerHealthy && usesChange {
			reports[j.service] = append(reports[j.service], newest.entry.CreateRevision)
			spans[j.service] = append(spans[j.service], sc.healthySpan(newest))
		}
		if isOnTrial && sc.isStartingWorker(j) {
			starting[j.service]++
		}
		for _, ended := range j.processes {
			if ended.hasStoppedWell() && sc.hasWorked(&ended.ConsumerReport) && sc.wasOnTrial(ended, j.prefixes) {
				spans[j.service] = append(spans[j.service], sc.healthySpan(ended))
			}
		}
	}
	for s := range tried {
		stops := sc.stopsOf(s)
		if stops.isExempt {
			continue
		}
		survivors := wire.Survivors{
			Service: serviceID(s.name), Reports: reports[s], Processes: stops.processes,
			Healthy: joinSpans(spans[s], stops.addsUp), AddsUp: stops.addsUp, Starting: starting[s], Ended: stops.hasEnded,
		}
		if stops.first != nil && !sc.staysBroken(s) {
			survivors.Stopped = cmp.Or(stops.first.Name, "a consumer")
		}
		p.Trials.Survivors = append(p.Trials.Survivors, survivors)
	}
	slices.SortFunc(p.Trials.Survivors, func(a, b wire.Survivors) int { return cmp.Compare(a.Service, b.Service) })
}

// isStartingWorker reports whether an instance counts for wire.Survivors.Starting.
func (sc *scope) isStartingWorker(j judged) bool {
	return !sc.rollout.excludes(j.newest()) && sc.stopsOf(j.service).addsUp && j.state == wire.ConsumerTrying && sc.isNew(j.newest())
}

// healthySpan is for a process that has been healthy with the change.
func (sc *scope) healthySpan(p *process) (span wire.HealthySpan) {
	if p.end != running {
		span.ToMsAgo = max(1, sc.nowMs-p.seenMs)
	}
	span.FromMsAgo = max(span.ToMsAgo, sc.nowMs-p.reportsSinceMs(sc.hasWorked))
	return span
}

// reportsSinceMs returns since when all its reports pass a test.
func (p *process) reportsSinceMs(test func(*wire.ConsumerReport) bool) int64 {
	sinceMs := p.entry.Now.WallMs
	for v, r := range p.history(anyValue) {
		if !test(r) {
			return sinceMs
		}
		sinceMs = v.WallMs
	}
	return p.startMs // otherwise a busy key, whose reports push out the older ones, would keep a bake from ending
}

// joinSpans sorts spans, and drops each that lies within another. With addsUp, it also joins those that overlap,
// because processes that run side by side don't shorten a bake.
func joinSpans(spans []wire.HealthySpan, addsUp bool) (joined []wire.HealthySpan) {
	slices.SortFunc(spans, func(a, b wire.HealthySpan) int {
		return cmp.Or(cmp.Compare(b.FromMsAgo, a.FromMsAgo), cmp.Compare(a.ToMsAgo, b.ToMsAgo))
	})
	for _, span := range spans {
		switch last := len(joined) - 1; {
		case last < 0:
			joined = append(joined, span)
		case span.ToMsAgo >= joined[last].ToMsAgo:
		case addsUp && span.FromMsAgo >= joined[last].ToMsAgo:
			joined[last].ToMsAgo = span.ToMsAgo
		default:
			joined = append(joined, span)
		}
	}
	return joined
}

// mergePlaces takes a place for each end, and returns each place once, with its last end. It leaves out those that
// need no successor.
func (sc *scope) mergePlaces(p *wire.StageProgress, ends []place) (places []place) {
	slices.SortStableFunc(ends, func(a, b place) int { return byEnd(b.ended, a.ended) })
	index := map[uint64]int{}
	for _, pl := range ends {
		if pl.meaning == firstEnd {
			p.Trials.BakeFrom = max(p.Trials.BakeFrom, pl.ended.entry.Now.Revision)
		}
		id := pl.processes[0].entry.CreateRevision // if nobody is held back, each instance is a place
		if sc.rollout.holdsBack() {
			pl.id = cmp.Or(sc.rollout.Stages.Successors[pl.id], pl.id)
			id = pl.id
		}
		if n, known := index[id]; known {
			places[n].earlier = append(places[n].earlier, pl.ended)
			continue
		}
		index[id] = len(places)
		places = append(places, pl)
	}
	return slices.DeleteFunc(places, func(pl place) bool {
		needsSuccessor := sc.rollout.holdsBack() && sc.needsPlaces(pl.service)
		return pl.meaning == allowedStop && !needsSuccessor
	})
}

// fillAfterStops finds successors for places whose last process has stopped. The stage waits for them only if their
// service has no other canary.
func (t *trial) fillAfterStops(vacant []place) {
	refilled := map[*cohort]bool{}
	for _, pl := range vacant {
		c := t.cohorts[pl.service]
		hasCanary := len(c.admitted) > 0 || refilled[c]
		var next *process
		if !t.rollout.isSuccessor(pl.ended) {
			next = t.firstSuccessor(pl, c)
		} else if !hasCanary {
			next = t.laterSuccessor(pl, c)
		}
		if t.admit(c, next, pl.id) {
			refilled[c] = true
		} else if !hasCanary {
			t.progress.Trials.Unfilled++
			t.progress.Trials.UnfilledFor = pl.ended.Name
		}
	}
}

// firstSuccessor may return nil. A deployment can start the replacement before the stop, so no new process waits.
func (t *trial) firstSuccessor(pl place, c *cohort) *process {
	if c.indexOf(pl.newest()) >= 0 {
		return pl.newest()
	}
	if t.isDue(pl.ended) && len(c.queue) > 0 {
		return c.queue[len(c.queue)-1]
	}
	return t.youngestNew(c.queue)
}

// laterSuccessor may return nil. It prefers a process that has outlived the last successor, or the runs of a cron
// task would hand the place to each other. All but a replacement must wait, so that a bad value moves slowly.
func (t *trial) laterSuccessor(pl place, c *cohort) *process {
	older, _ := slices.BinarySearchFunc(c.queue, pl.ended, byAge)
	steadier := t.youngestNew(c.queue[:older])
	switch {
	case steadier == nil && c.indexOf(pl.newest()) >= 0:
		return pl.newest()
	case t.isDue(pl.ended):
		return cmp.Or(steadier, t.youngestNew(c.queue))
	}
	return nil
}

// youngestNew returns the youngest consumer in a queue that has started since the change, or nil.
func (t *trial) youngestNew(queue []*process) *process {
	for _, p := range slices.Backward(queue) {
		if p.entry.CreateRevision <= t.rollout.changedAt() {
			break
		}
		if t.isNew(p) {
			return p
		}
	}
	return nil
}
