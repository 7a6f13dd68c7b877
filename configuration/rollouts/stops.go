package rollouts

import (
	"cmp"
	"slices"

	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Cron tasks, migrations and recycled workers stop in good order all the time. So does a service whose liveness
// probe fails with a bad value. In a SurvivorTrial, time tells them apart:
//
//  1. An orderly stop is never a second end, and doesn't begin the bake again.
//  2. In each admitted service that ran before the change, one process must outlast the bake. Nodes list the
//     candidates, and the pipeline times them.
//  3. After its first successor, a place goes only to processes that have started since the change, and only
//     if the service has no other canary.
//  4. A service that has passed a bake may end altogether, as a job does, unless a further process has had the change.

// isExempt reports whether the stops of a service mean nothing to the rollout.
func (sc *scope) isExempt(s *service) bool {
	return sc.rollout.Policy() == records.SurvivorTrial && !sc.stopsOf(s).needsSurvivor
}

// serviceStops says what the orderly stops of one service mean.
type serviceStops struct {
	first         *process // that has stopped on trial; may be nil
	processes     int64    // that have had the change
	needsSurvivor bool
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
	found := &serviceStops{needsSurvivor: true}
	for _, p := range all {
		isDuring := p.end == running || p.hasEndedSince(sc.rollout.Revision)
		if isDuring && sc.wasOnTrial(p, sc.shared(s.layers)) {
			found.processes++
		}
	}
	if stops := slices.DeleteFunc(ends, func(p *process) bool { return p.end != stopped }); len(stops) > 0 {
		found.first = slices.MinFunc(stops, byEnd)
		found.needsSurvivor = !sc.hasFinished(s, found.processes) && sc.needsSurvivor(all, found.first)
	}
	sc.stops[s] = found
	return found
}

// hasFinished reports whether a service has passed a bake with all its processes, and none of it runs any more.
func (sc *scope) hasFinished(s *service, processes int64) bool {
	runs := func(i *instance) bool { return i.newest().end == running }
	return processes <= sc.rollout.Passed[serviceID(s.name)] && !slices.ContainsFunc(s.instances, runs)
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

// addSurvivors adds the services that have tried the change, and need a process that outlasts the bake.
func (sc *scope) addSurvivors(p *wire.StageProgress, all []judged) {
	if sc.rollout.Policy() != records.SurvivorTrial {
		return
	}
	reports, tried := map[*service][]uint64{}, map[*service]bool{}
	for _, j := range all {
		stops, newest := sc.stopsOf(j.service), j.newest()
		isOnTrial := !j.down && !j.unrelated && sc.wasOnTrial(newest, j.prefixes)
		if isOnTrial || stops.first != nil {
			tried[j.service] = true
		}
		usesChange := isOnTrial || sc.isNew(newest) // a render that restarts tries nothing if its file has the change
		if j.state == wire.ConsumerHealthy && usesChange {
			reports[j.service] = append(reports[j.service], newest.entry.CreateRevision)
		}
	}
	for s := range tried {
		if sc.isExempt(s) {
			continue
		}
		survivors := wire.Survivors{Service: serviceID(s.name), Reports: reports[s], Processes: sc.stopsOf(s).processes}
		if first := sc.stopsOf(s).first; first != nil && !sc.staysBroken(s) {
			survivors.Stopped = cmp.Or(first.Name, "a consumer")
		}
		p.Trials.Survivors = append(p.Trials.Survivors, survivors)
	}
	slices.SortFunc(p.Trials.Survivors, func(a, b wire.Survivors) int { return cmp.Compare(a.Service, b.Service) })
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
		return pl.meaning == allowedStop && (!sc.rollout.holdsBack() || sc.isExempt(pl.service))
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
	if t.isDue(pl) && len(c.queue) > 0 {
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
	case t.isDue(pl):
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
