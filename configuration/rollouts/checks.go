package rollouts

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file says what people should know about health checks. It changes no verdict.

// findSickServices returns wire.RolloutStatus.SickServices.
func findSickServices(all []judged) (found []wire.SickService) {
	sick := map[*service]wire.SickService{}
	for _, j := range all {
		if p := j.newest(); p.end == running && p.isUncured() {
			known := sick[j.service]
			sick[j.service] = wire.SickService{Name: min(cmp.Or(known.Name, p.Name), p.Name), Sick: known.Sick + 1}
		}
	}
	for s, w := range sick {
		if !slices.ContainsFunc(s.instances, func(i *instance) bool { return i.newest().isPassing() }) {
			found = append(found, w)
		}
	}
	slices.SortFunc(found, func(a, b wire.SickService) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(a.Sick, b.Sick))
	})
	return firstOf(found, maxNamed)
}

// findFailingChecks returns the rows for wire.FailingChecks. It leaves out those that try a change of another prefix.
func findFailingChecks(rows []*row) (failing []*row) {
	for _, r := range rows {
		isChanged := func(c *changes) bool { return c.since(r.process.lastHealthy().complete()) }
		if r.state == wire.ConsumerTrying && r.process.CheckFailure != "" && r.scope.anyChanges(r.prefixes, isChanged) {
			failing = append(failing, r)
		}
	}
	return failing
}

// countAwaiting returns wire.StageProgress.AwaitCorrection.
func (sc *scope) countAwaiting(consumers []judged, cohorts []*cohort) (n int64) {
	failing, works := map[*service][]judged{}, map[*service]bool{}
	for _, j := range consumers {
		p := j.newest()
		switch {
		case j.state == "" || sc.rollout.hasAdmitted(p):
		case j.fails(), j.unrelated && p.State != wire.ConsumerHealthy:
			failing[j.service] = append(failing[j.service], j)
		case !j.down && p.State == wire.ConsumerHealthy && !p.OnlyForks:
			works[j.service] = true
		}
	}
	for _, c := range cohorts {
		if !works[c.service] && sc.isCorrected(c, failing[c.service]) {
			n += int64(len(failing[c.service]))
		}
	}
	return n
}

// isCorrected reports whether the canaries of a service show that its failing instances need the change.
func (sc *scope) isCorrected(c *cohort, failing []judged) bool {
	if slices.ContainsFunc(failing, func(j judged) bool { return j.newest().isUncured() }) {
		// A few broken machines are no outage, and only a check shows that one is over.
		if !c.working || sc.collectCure(c.service, sc.rollout.Revision).oldWork {
			return false
		}
	}
	if c.healthy == 0 {
		return false
	}
	isMended := func(j judged) bool {
		some, _ := sc.past.areRewritten(sc.examine(j.lastFailure()).suspects, version{revision: sc.rollout.Revision})
		return some
	}
	// Unless the change replaces a suspect, an outage may have ended. The others then recover soon after the canary.
	sinceMs := sc.nowMs - healingTime.Milliseconds()
	isSteady := func(p *process) bool { return p.State == wire.ConsumerHealthy && p.advancedAtMs() <= sinceMs }
	return slices.ContainsFunc(failing, isMended) || slices.ContainsFunc(c.admitted, isSteady)
}

// lateSickness is how long after its first pass with some keys a sickness still casts doubt on them.
const lateSickness = 2 * time.Minute

// addUnproven is for a cause whose failures began with keys that had worked. For its sick instances, it adds the
// writes that no health check has vouched for since. Other rules never see those suspects. Otherwise a harmless put
// before an outage would stop or undo the next rollout.
func (f *Fleet) addUnproven(c *cause) {
	type keysOfService struct {
		service  *service
		revision uint64
		held     string
	}
	done := map[keysOfService]bool{}
	for _, x := range c.failures() {
		s := x.instance.service
		id := keysOfService{s, f.past.lastWriteUpTo(s.layers, x.latest.revision), encodeRevisions(x.latest.held)}
		if !x.isSickness() || done[id] {
			continue
		}
		done[id] = true
		for _, suspect := range f.findUnproven(x) {
			if f.hasWorked(s, suspect) {
				continue
			}
			c.suspects[suspect.key] = suspect
			if x.began.has(suspect.value.Revision) {
				c.NoUndo = whyLateSickness
			} else if c.NoUndo == whySameKeys {
				c.NoUndo = whySickBefore
			}
		}
	}
}

func (f *Fleet) findUnproven(x *failure) []suspect {
	s := x.instance.service
	passes := func(i *instance) bool {
		return i.newest().isPassing() && f.past.covers(s.layers, i.newest().lastHealthy(), x.latest)
	}
	if slices.ContainsFunc(s.instances, passes) {
		return nil
	}
	good := f.provenFor(s).without(x.latest.held...)
	good.revision = min(good.revision, x.latest.revision)
	if good.revision == 0 {
		return nil
	}
	return f.compare(window{layers: s.layers, overrides: x.last.Stages, good: good, began: x.latest, latest: x.latest}).suspects
}

// provenFor returns the newest keys with which a process of a service stayed healthy for lateSickness. In a service
// that is younger than that, it returns the first with which one was healthy.
func (f *Fleet) provenFor(s *service) version {
	if s.proven != nil {
		return *s.proven
	}
	var best version
	for _, i := range s.instances {
		for _, p := range i.processes {
			if !f.isForeign(p) {
				best = newest(best, p.provenKeys(f.nowMs))
			}
		}
	}
	if best.revision == 0 && len(f.everHealthy(s)) > 0 {
		best = f.everHealthy(s)[0]
	}
	s.proven = &best
	return best
}

// provenKeys is provenFor for one process. If the store has lost the proof, the oldest kept report has to do.
func (p *process) provenKeys(nowMs int64) version {
	var oldest version
	untilMs := p.livedUntilMs(nowMs)
	for v, r := range p.history(anyValue) {
		oldest = newVersion(r.Running, r.RunningHeld)
		if r.Failed != 0 {
			untilMs = v.WallMs
		} else if untilMs-v.WallMs >= lateSickness.Milliseconds() {
			return oldest
		}
	}
	if p.hasLostReports() {
		return oldest
	}
	return version{}
}
