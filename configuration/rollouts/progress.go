package rollouts

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// cohort has the consumers of one service that use a change in stages.
type cohort struct {
	service  *service
	id       string
	admitted []*process // that run
	spent    int64      // that had the change, and have ended
	queue    []*process // the oldest first
	failing  bool       // one has tried the change, and fails for another reason
	sick     bool       // one that runs has tried the change, and still fails its health check
	healthy  int        // how many of the admitted ones are healthy with the change
	working  bool       // one passes its health check with the change, even if that makes no difference to it

	brokenMachines bool // see scope.hasBrokenMachines
}

// isPassedBy reports whether a waiting process is admitted without counting towards the size of the stage.
func (c *cohort) isPassedBy(p *process) bool { return c.brokenMachines && p.isUncured() }

// indexOf returns the place of p in the queue, or -1. p may be nil.
func (c *cohort) indexOf(p *process) int {
	if p == nil {
		return -1
	}
	if n, found := slices.BinarySearchFunc(c.queue, p, byAge); found && c.queue[n] == p {
		return n
	}
	return -1
}

// Progress returns wire.RolloutStatus.Stages.
func (f *Fleet) Progress(prefix string) *wire.StageProgress {
	sc := f.newScope(prefix)
	return sc.progress(sc.judgeAll(f.instances))
}

func (sc *scope) progress(all []judged) *wire.StageProgress {
	if sc.stage == nil {
		sc.stage = sc.findProgress(all)
	}
	return sc.stage
}

func (sc *scope) findProgress(all []judged) *wire.StageProgress {
	prefix := sc.prefix
	p := &wire.StageProgress{
		Obstacle: findObstacle(sc.s, prefix, all), Retained: hasRetention(sc.s, prefix),
		Trials: newTrials(sc.s), Services: &wire.StageServices{},
	}
	if sc.rollout.Policy() == records.SurvivorTrial {
		p.Trials.Survivors = []wire.Survivors{}
	}
	if !sc.rollout.holdsBack() {
		p.Recoveries = sc.findRecoveries(all)
		sc.addSurvivors(p, all)
		sc.addUntried(p, all)
		sc.addAudience(p, all)
		if places := sc.findPlaces(p, all); len(places) > 0 {
			sc.fillPlaces(p, places, admitAll(all))
		}
		return p
	}
	changes, err := sc.rollout.PlanUndo(sc.s, prefix, prefix)
	if err != nil {
		p.Failure = "the store has not kept the previous values, which the other consumers need: " + err.Error()
		return p
	}
	consumers := consumersOf(sc.s, sc.rollout.Revision, changes, slices.Clone(all))
	sc.addSurvivors(p, consumers)
	sc.addAudience(p, consumers)
	places := sc.findPlaces(p, consumers)
	cohorts := sc.countStage(p, consumers, places)
	if p.Failure != "" {
		return p
	}
	p.AwaitCorrection = sc.countAwaiting(consumers, cohorts)
	if sc.hasRelapse(consumers) {
		p.Untested = true
	} else {
		sc.fillStage(p, places, cohorts)
	}
	p.HoldsOnlySick = sc.holdsOnlySick(p, cohorts)
	return p
}

// fillStage adds to p who must be admitted next. Successors go first.
func (sc *scope) fillStage(p *wire.StageProgress, places []place, cohorts []*cohort) {
	switch findOutage(cohorts) {
	case outageUndecided:
		if p.Healthy == p.Admitted { // pipelines would pass the stage, so the failing canary counts again
			p.Admitted++
			p.Consumers++
			p.Unaffected = max(0, p.Unaffected-1)
		}
		return
	case outageRemains:
		p.Untested = true
		return
	}
	if sc.rollout.Policy().HasSuccessors() {
		if p.Untested {
			return
		}
		sc.fillPlaces(p, places, cohorts)
		if p.Trials.Unfilled > 0 {
			return
		}
	}
	sc.rollout.fill(p, cohorts)
}

// countStage counts the admitted consumers in p, and returns all by their service. The place of one that has
// ended with the change stays vacant, or a value that ends consumers would get one after the other.
func (sc *scope) countStage(p *wire.StageProgress, consumers []judged, places []place) (cohorts []*cohort) {
	st, change := sc.rollout.Stages, sc.rollout.Revision
	byService := map[*service]*cohort{}
	hasLeftPlace := map[*process]bool{}
	for _, pl := range places {
		hasLeftPlace[pl.ended] = true
		for _, earlier := range pl.earlier {
			hasLeftPlace[earlier] = true
		}
	}
	var freed int64
	for _, j := range consumers {
		c := byService[j.service]
		if c == nil {
			c = &cohort{service: j.service, id: serviceID(j.service.name)}
			byService[j.service], cohorts = c, append(cohorts, c)
		}
		for _, process := range j.processes {
			isNewest, hasChange := process == j.newest(), process.version().has(change)
			switch {
			case process.entry.CreateRevision > st.ThroughFor(c.id) && !sc.rollout.isSuccessor(process):
				if isNewest && !j.down {
					c.queue = append(c.queue, process)
				}
			case hasLeftPlace[process]:
			case process.hasStoppedWell() && hasChange && process.hasTried(change) && sc.needsPlaces(j.service):
				c.spent++
			case process.end != running: // if the change is to blame, the rollout fails anyway
				endedBadly := hasChange && !process.hasStoppedWell()
				c.failing = c.failing || endedBadly
				if process.hasEndedSince(st.Chosen + 1) {
					freed++
				}
			case isNewest && j.failsAnyway():
				staysSick := hasChange && process.Sick && process.hasTried(change)
				c.failing, c.sick = c.failing || hasChange, c.sick || staysSick
				p.Unaffected++
			case isNewest && j.state == wire.ConsumerHealthy && !process.hasTried(change):
				c.working = c.working || process.showsServiceWorks()
				p.Unaffected++
			case isNewest && j.state == wire.ConsumerHealthy:
				p.Healthy++
				c.healthy++
				c.working = c.working || process.showsServiceWorks()
				fallthrough
			default:
				p.Admitted++
				c.admitted = append(c.admitted, process)
			}
		}
	}
	hasStandIns := slices.ContainsFunc(consumers, func(j judged) bool { return j.standIn })
	p.Vacant = max(0, st.Places-p.Admitted-p.Unaffected-freed)
	for s, c := range byService {
		if c.failing && (hasStandIns || len(c.queue) > 0 && sc.staysBroken(s)) { // the others would fail like its canary
			p.Untested = true
		}
		slices.SortFunc(c.queue, byAge)
		c.brokenMachines = sc.hasBrokenMachines(c)
		p.Consumers += int64(len(c.admitted) + len(c.queue))
	}
	return cohorts
}

// staysBroken reports whether a service fails for an older change that the rollout doesn't correct.
func (sc *scope) staysBroken(s *service) bool {
	return sc.hasOlderCause(s, version{revision: sc.s.Revision()})
}

// isBlocked returns wire.RolloutStatus.Blocked.
func (sc *scope) isBlocked(all []judged) bool {
	failing := map[string]bool{} // by home, because those instances may share their turns
	for _, j := range all {
		if j.unrelated {
			failing[j.newest().home] = true
		}
	}
	return len(failing) > 0 && !slices.ContainsFunc(all, func(j judged) bool {
		p, r := j.newest(), sc.rollout
		switch {
		case j.unrelated || j.state == wire.ConsumerHealthy || !sc.concerns(j.prefixes):
			return false
		case j.state == wire.ConsumerWaiting && !p.version().has(r.Revision):
			return !failing[p.home] && !r.excludes(p)
		}
		return p.version().has(r.Revision) && (p.end == running || !j.service.working.has(r.Revision))
	})
}

func byAge(a, b *process) int { return cmp.Compare(a.entry.CreateRevision, b.entry.CreateRevision) }

// fill adds to p who must be admitted to complete the open stage, or why that can't be done.
func (r *Live) fill(p *wire.StageProgress, cohorts []*cohort) {
	st := r.Stages
	open := st.Sizes[:max(st.Number, 1)]
	spread := slices.Contains(open, wire.StageEach)
	lacksCanary := func(c *cohort) bool { return len(c.admitted) == 0 && len(c.queue) > 0 }
	switch {
	case p.Admitted == 0 && p.Vacant > 0:
		p.Failure = "all consumers that had the change have stopped"
		return
	case spread && slices.ContainsFunc(cohorts, func(c *cohort) bool { return lacksCanary(c) && c.spent > 0 }):
		p.Failure = "all consumers of a service that had the change have stopped"
		return
	case p.Untested, slices.ContainsFunc(cohorts, (*cohort).isAllSick),
		p.Consumers == 0 && slices.ContainsFunc(cohorts, func(c *cohort) bool { return c.failing && !c.working }):
		p.Untested = true
		return
	}
	through := map[string]uint64{}
	maps.Copy(through, st.Services)
	counted := p.Admitted
	admit := func(c *cohort) {
		next := c.queue[0]
		through[c.id], c.queue = next.entry.CreateRevision, c.queue[1:]
		p.More++
		if !c.isPassedBy(next) {
			c.admitted = append(c.admitted, next)
			counted++
		}
	}
	candidates := p.Consumers - countPassedBy(cohorts)
	for _, c := range cohorts {
		for spread && lacksCanary(c) {
			admit(c)
		}
	}
	size, _ := records.StageSize(open[len(open)-1], candidates) // the pipeline has checked it
	for counted < min(size-p.Vacant, candidates) {
		admit(nextCohort(cohorts, spread))
	}
	byService := slices.Contains(st.Sizes, wire.StageEach) // otherwise consumers can only be admitted in order of age
	for _, c := range cohorts {
		if c.needsSickCanary() && (byService || c == nextCohort(cohorts, false)) {
			admit(c)
		}
	}
	switch {
	case p.More == 0:
	case byService:
		p.Services = &wire.StageServices{Through: through}
	default:
		p.Through = slices.Max(slices.Collect(maps.Values(through)))
	}
	for _, c := range cohorts {
		if lacksCanary(c) {
			p.NoCanary++
			p.NoCanaryFor = min(cmp.Or(p.NoCanaryFor, c.queue[0].Name), c.queue[0].Name)
		}
	}
}

func countPassedBy(cohorts []*cohort) (n int64) {
	for _, c := range cohorts {
		for _, p := range c.queue {
			if c.isPassedBy(p) {
				n++
			}
		}
	}
	return n
}

// nextCohort returns the service with the oldest consumer that waits. With spread, the service goes first
// that would then have the smallest share of its consumers admitted.
func nextCohort(cohorts []*cohort, spread bool) (next *cohort) {
	share := func(c *cohort) float64 {
		if !spread {
			return 0
		}
		return float64(len(c.admitted)+1) / float64(len(c.admitted)+len(c.queue))
	}
	for _, c := range cohorts {
		if len(c.queue) > 0 && (next == nil || cmp.Or(cmp.Compare(share(c), share(next)), byAge(c.queue[0], next.queue[0])) < 0) {
			next = c
		}
	}
	return next
}

// consumersOf returns those who take part in stages, and use a key of changes. A key that one of their later
// prefixes overrides doesn't count, unless other stages keep that override from them. An override that is newer than
// the revision of the changes takes nobody out of a stage.
func consumersOf(s *fsm.State, revision uint64, changes []history.KeyChange, all []judged) []judged {
	uses := map[[2]string]bool{} // by service and held changes, which most instances share
	return slices.DeleteFunc(all, func(j judged) bool {
		p := j.newest()
		id := [2]string{p.service, encodeRevisions(p.Held)}
		if _, known := uses[id]; !known {
			has := func(key string) bool {
				e := history.LiveEntry(s, key)
				return e != nil && e.CreateRevision <= revision && !slices.Contains(p.Held, e.Now.Revision)
			}
			uses[id] = slices.ContainsFunc(changes, func(c history.KeyChange) bool { return IsUsed(c.Key, p.layers, has) })
		}
		return !p.Stages || !uses[id]
	})
}

func encodeRevisions(revisions []uint64) string {
	var encoded []byte
	for _, revision := range revisions {
		encoded = binary.AppendUvarint(encoded, revision)
	}
	return string(encoded)
}

// maxUntried limits wire.UntriedKeys.Keys.
const maxUntried = 20

// addUntried adds the keys of an unfinished rollout's change that no healthy consumer has tried.
func (sc *scope) addUntried(p *wire.StageProgress, all []judged) {
	r := sc.rollout
	if r == nil {
		return
	}
	services := map[*service]*process{}
	for _, j := range all {
		isHealthy := j.state == wire.ConsumerHealthy && j.newest().hasTried(r.Revision)
		if isHealthy || sc.stopsOf(j.service).hasEnded {
			services[j.service] = j.newest()
		}
	}
	tried := slices.Collect(maps.Values(services))
	for e := range r.ownKeys(sc.s, sc.prefix) {
		uses := func(c *process) bool { // only with stages does a later layer override
			return IsUsed(e.Key, c.layers, func(key string) bool { return c.Stages && history.LiveEntry(sc.s, key) != nil })
		}
		switch {
		case slices.ContainsFunc(tried, uses):
		case p.Untried == nil:
			p.Untried = &wire.UntriedKeys{Keys: []string{e.Key}}
		case len(p.Untried.Keys) < maxUntried:
			p.Untried.Keys = append(p.Untried.Keys, e.Key)
		default:
			p.Untried.More++
		}
	}
}

// findObstacle returns wire.StageProgress.Obstacle.
func findObstacle(s *fsm.State, prefix string, all []judged) string {
	var names []string
	for _, j := range all {
		if p := j.newest(); p.end == running && !p.Stages {
			names = append(names, p.Name)
		}
	}
	const advice = "Give programs that follow keys the option for stages"
	switch {
	case s.Settings().History == 0 && !hasRetention(s, prefix):
		return "the store keeps no previous values, which consumers need until their stage begins. Give the prefix a retention"
	case len(names) > 1:
		return fmt.Sprintf("%s and %d more would take the change at once. %s", slices.Min(names), len(names)-1, advice)
	case len(names) == 1:
		return fmt.Sprintf("%s would take the change at once. %s", names[0], advice)
	case slices.ContainsFunc(all, judged.fails) && !slices.ContainsFunc(all, func(j judged) bool { return !j.down || j.standIn }):
		return "no consumer stays up, so none can be the canary. " + AdvicePlainApply
	}
	return ""
}

// AdvicePlainApply says how to get a change to a fleet that is down.
const AdvicePlainApply = "To correct the values, run a plain apply, without --rollout and its flags"

func hasRetention(s *fsm.State, prefix string) bool {
	for p := range s.Policies() {
		if p.RetentionMs > 0 && strings.HasPrefix(prefix, p.Prefix) {
			return true
		}
	}
	return false
}
