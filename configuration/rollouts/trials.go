package rollouts

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A deployment and a bad value can end a process in the same way. In a SurvivorTrial, nobody guesses which
// it was:
//
//  1. A process that has tried the change, and ends without a reported failure, leaves its place vacant.
//  2. The instance's replacement takes the place. After SuccessorWait, the youngest consumer of the service that is
//     held back does, because a deployment is least likely to end that one. If none is held back, the others of
//     the service stand for the place. If there are none, the rollout waits.
//  3. The bake begins again.
//  4. A second such end of an instance, or that of a successor, fails the rollout.
//
// stops.go has the exceptions for orderly stops.

const (
	// SuccessorWait is how long a vacant place is kept for the instance's replacement.
	SuccessorWait = time.Minute
	// maxSuccessors limits the record, which must fit into one value.
	maxSuccessors = 2000
)

// place is that of a process that has ended on trial.
type place struct {
	judged
	ended   *process
	meaning endCase    // of that end
	id      uint64     // as in Stages.Successors: the revision at which the report of its first process was created
	earlier []*process // that had ended in it before; only in a records.SurvivorTrial
}

// newTrials returns wire.StageProgress.Trials, without any places.
func newTrials(s *fsm.State) *wire.Trials {
	if s.Settings().History == 0 {
		return &wire.Trials{Obstacle: "the store keeps no history, so it forgets how a consumer has ended"}
	}
	return &wire.Trials{}
}

// isSuccessor reports whether the record has admitted a process to a vacant place.
func (r *Live) isSuccessor(p *process) bool {
	return r.Stages != nil && r.Stages.HasSuccessor(p.entry.CreateRevision)
}

// isSilent reports whether a failure is known to consist of ends that nobody has explained.
func (x *failure) isSilent() bool {
	return !x.reported && x.last.said != nil && x.last.entry.Now.Reason != failedFarewell
}

// countsApart reports whether a process has ended in a rollout that repeats trials, and the failure before that
// rollout looks like one or two deployments. Together they would be a crash loop.
func (f *Fleet) countsApart(x *failure, p *process) bool {
	isBetween := func(r *rollout) bool {
		return r.Policy().HasSuccessors() && p.hasEndedSince(r.Revision) && !x.last.hasEndedSince(r.Revision)
	}
	soFar := *x // examine keeps its result
	return x.isSilent() && x.endsInARow() <= 2 && slices.ContainsFunc(f.unfinishedAround(p.layers...), isBetween) &&
		len(f.examine(&soFar).suspects) == 0
}

// endsOnTrial returns the processes of an instance that have had the change, and have ended without a reported
// failure. It leaves out those of a failure for which the rollout is not to blame.
func (sc *scope) endsOnTrial(i *instance, prefixes []string) (ends []*process) {
	var x *failure // the last one that has begun
	later := i.failures
	for _, p := range i.processes {
		if len(later) > 0 && later[0].first == p {
			x, later = later[0], later[1:]
		}
		switch {
		case !p.hasEndedSince(sc.rollout.Revision) || !sc.wasOnTrial(p, prefixes):
		case x == nil || byAge(x.last, p) < 0 && p.end == stopped:
			ends = append(ends, p)
		case p.end == stopped && p.State == wire.ConsumerTrying: // it was sick before, and the change may have cured it
			ends = append(ends, p)
		case x.isSilent() && sc.relate(sc.collectFailure(x), prefixes).blamesRollout():
			ends = append(ends, p)
		}
	}
	return ends
}

// wasOnTrial reports whether the change may have made a difference to a process.
func (sc *scope) wasOnTrial(p *process, prefixes []string) bool {
	change := sc.rollout.Revision
	switch {
	case sc.rollout.Changes == 0: // the pipeline only watches the keys as they are
		return !sc.anyChanges(prefixes, func(c *changes) bool { return c.since(p.Revision) })
	case !sc.concerns(prefixes):
		return false
	case p.version().has(change):
		return p.hasTried(change)
	}
	return p.end != stopped && sc.mayHaveChange(p)
}

// findFinalEnd returns the first of an instance's ends on trial that counts against the change, or nil.
func (sc *scope) findFinalEnd(ends []*process) *process {
	for n, p := range ends {
		if sc.rollout.judgeEnd(ends, n) == finalEnd {
			return p
		}
	}
	return nil
}

// provesNothing reports whether the rollout repeats the trial that a failure has ended.
func (sc *scope) provesNothing(x *failure, prefixes []string) bool {
	return sc.rollout.Policy().HasSuccessors() && x.isSilent() && x.first == x.last &&
		sc.findFinalEnd(sc.endsOnTrial(x.instance, prefixes)) == nil
}

// findPlaces returns the places in which a process has ended. For a second end, it sets p.Failure.
func (sc *scope) findPlaces(p *wire.StageProgress, all []judged) (places []place) {
	if !sc.rollout.Policy().HasSuccessors() {
		return nil
	}
	const second = "%s has ended with the new values, as did the consumer whose place it took"
	for _, j := range all {
		ends := sc.endsOnTrial(j.instance, j.prefixes)
		if again := sc.findFinalEnd(ends); again != nil {
			p.Failure = fmt.Sprintf(second, again.Name)
			continue
		}
		for n, ended := range ends {
			if sc.isOutsideStages(ended) {
				continue
			}
			places = append(places, place{judged: j, ended: ended, meaning: sc.rollout.judgeEnd(ends, n), id: ended.entry.CreateRevision})
		}
	}
	places = sc.mergePlaces(p, places)
	if p.Failure == "" && sc.rollout.Stages != nil && sc.missesSuccessor() {
		p.Failure = fmt.Sprintf(second, "a consumer")
	}
	return places
}

// isOutsideStages reports whether a process had the change only because it could not start without it.
func (sc *scope) isOutsideStages(p *process) bool {
	return sc.rollout.excludes(p) && sc.rollout.admitsStarter(sc.s, sc.prefix, p.entry)
}

// missesSuccessor reports whether the report of a successor has expired and returned, or was forgotten. A restore
// ends all reports, and so proves nothing.
func (sc *scope) missesSuccessor() bool {
	missed := maps.Clone(sc.rollout.Stages.Successors)
	for e := range besideCanaryRecords(sc.s.ScanEntries) {
		if len(missed) == 0 {
			break
		}
		if _, isSuccessor := missed[e.CreateRevision]; !isSuccessor {
			continue
		}
		if r, ok := readReport(sc.s, e); ok && r.said != nil {
			delete(missed, e.CreateRevision)
		}
	}
	restored, _ := sc.s.Floor()
	maps.DeleteFunc(missed, func(created, _ uint64) bool { return created < restored })
	return len(missed) > 0
}

// trial has the consumers that can take a vacant place.
type trial struct {
	*scope
	progress *wire.StageProgress
	cohorts  map[*service]*cohort
	taken    map[uint64]bool // places that have a running successor, by their id
}

// fillPlaces adds to p which places lack a successor, and who must be admitted to them. cohorts have all consumers.
func (sc *scope) fillPlaces(p *wire.StageProgress, places []place, cohorts []*cohort) {
	t := &trial{scope: sc, progress: p, cohorts: map[*service]*cohort{}, taken: map[uint64]bool{}}
	isAdmitted := map[*process]bool{}
	for _, c := range cohorts {
		t.cohorts[c.service] = c
		for _, running := range c.admitted {
			isAdmitted[running] = true
			if sc.rollout.isSuccessor(running) {
				t.taken[sc.rollout.Stages.Successors[running.entry.CreateRevision]] = true
			}
		}
	}
	var vacant, afterStop []place
	for _, pl := range places {
		if pl.meaning == allowedStop {
			if !t.taken[pl.id] {
				afterStop = append(afterStop, pl)
			}
			continue
		}
		if isAdmitted[pl.newest()] {
			p.Trials.BakeFrom = max(p.Trials.BakeFrom, pl.newest().entry.CreateRevision)
		} else if !t.taken[pl.id] {
			vacant = append(vacant, pl)
		}
	}
	unexplained := p.Vacant - int64(len(vacant)+len(afterStop))
	p.Vacant = max(p.Vacant, int64(len(vacant)+len(afterStop)))

	// The replacements go first, so that no other place takes them.
	vacant = slices.DeleteFunc(vacant, func(pl place) bool { return t.admit(t.cohorts[pl.service], pl.newest(), pl.id) })
	t.fillAfterStops(afterStop)
	for _, pl := range vacant {
		c := t.cohorts[pl.service]
		if !t.isDue(pl.ended) || !t.admitYoungest(pl.id, c) && len(c.admitted) == 0 {
			p.Trials.Unfilled++
			p.Trials.UnfilledFor = pl.ended.Name
		}
	}
	for range unexplained { // a report that has expired and returned leaves no end, and is the youngest
		if !t.admitYoungest(0, cohorts...) && p.Admitted == 0 {
			p.Trials.Unfilled++
		}
	}
	if len(p.Trials.Successors) > maxSuccessors {
		p.Failure = fmt.Sprintf("more than %d canaries have ended", maxSuccessors)
	}
}

// isDue reports whether the place of a process has waited long enough for the instance's replacement.
func (sc *scope) isDue(ended *process) bool {
	return sc.nowMs-ended.entry.Now.WallMs >= SuccessorWait.Milliseconds()
}

// admit gives the place of an ended report to a process, and returns true, if that is held back.
func (t *trial) admit(c *cohort, p *process, ended uint64) bool {
	n, trials := c.indexOf(p), t.progress.Trials
	if n < 0 {
		return false
	}
	if trials.Successors == nil {
		trials.Successors = map[uint64]uint64{}
		maps.Copy(trials.Successors, t.rollout.Stages.Successors)
	}
	c.queue = slices.Delete(c.queue, n, n+1)
	trials.Successors[p.entry.CreateRevision] = ended
	trials.Unfilled++
	return true
}

// admitYoungest is admit for the youngest consumer that some services hold back.
func (t *trial) admitYoungest(ended uint64, cohorts ...*cohort) bool {
	var from *cohort
	var youngest *process
	for _, c := range cohorts {
		if last := len(c.queue) - 1; last >= 0 && (youngest == nil || byAge(youngest, c.queue[last]) < 0) {
			from, youngest = c, c.queue[last]
		}
	}
	return from != nil && t.admit(from, youngest, ended)
}

// admitAll returns the cohorts of a rollout that holds nobody back.
func admitAll(all []judged) (cohorts []*cohort) {
	byService := map[*service]*cohort{}
	for _, j := range all {
		c := byService[j.service]
		if c == nil {
			c = &cohort{service: j.service}
			byService[j.service] = c
			cohorts = append(cohorts, c)
		}
		if !j.down && !j.unrelated {
			c.admitted = append(c.admitted, j.newest())
		}
	}
	return cohorts
}
