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

// findFlapping returns the rows for wire.Flapping.
func (sc *scope) findFlapping(rows []*row) (flapping []*row) {
	if sc.rollout == nil {
		return nil
	}
	for _, r := range rows {
		if r.isFlapping() && sc.concerns(r.prefixes) && r.process.hasTried(sc.writeOf(sc.unfinished())) {
			flapping = append(flapping, r)
		}
	}
	return flapping
}

func (r *row) isFlapping() bool {
	return r.state == wire.ConsumerHealthy && r.process.CheckFailure != ""
}

// countAwaiting returns wire.StageProgress.AwaitCorrection.
func (sc *scope) countAwaiting(consumers []judged, cohorts []*cohort) (n int64) {
	failing, sick, works := map[*service]int64{}, map[*service]bool{}, map[*service]bool{}
	for _, j := range consumers {
		p := j.newest()
		switch {
		case j.state == "" || sc.rollout.hasAdmitted(p):
		case j.fails(), j.unrelated && p.State != wire.ConsumerHealthy:
			failing[j.service]++
			sick[j.service] = sick[j.service] || p.Sick
		case !j.down && p.State == wire.ConsumerHealthy && !p.OnlyForks:
			works[j.service] = true
		}
	}
	for _, c := range cohorts {
		isCorrected := c.healthy > 0
		if sick[c.service] { // a few broken machines are no outage, and only a check shows that one is over
			isCorrected = c.working && !sc.collectCure(c.service, sc.rollout.Revision).oldWork
		}
		if isCorrected && !works[c.service] {
			n += failing[c.service]
		}
	}
	return n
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
