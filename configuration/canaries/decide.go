package canaries

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// beginWithin is how long a canary has to begin, before the next one may begin too.
	beginWithin = 30 * time.Second
	// lostKeepsPlace is how long a canary that has ended keeps its place if nobody replaces it.
	lostKeepsPlace = 5 * time.Minute
	// reportsReturnWithin is how long running consumers need to report again after a restore.
	reportsReturnWithin = 10 * time.Second
)

// Decision says who may go ahead in one service. Several goroutines may use it. It serves all states with the same
// Stamp, and keeps none in memory.
type Decision struct {
	// Until is when time alone changes it. It is zero if that never happens.
	Until time.Time
	// Size is the number of reports that it has taken.
	Size int

	revision        uint64 // of its state
	tree            *tree  // nil if nobody takes part
	cohorts         map[string]*cohort
	awaitsReports   bool   // a restore has just ended them
	untestedRestore uint64 // see findUntestedRestore
}

// cohort has the members from which stages hold the same changes back. Usually that is the whole service.
type cohort struct {
	*target          // also holds the writes that those changes have replaced, unless they are known to work
	staged  []uint64 // those changes

	voucher    report  // is healthy with the target; zero if there is none
	proof      *gap    // of the newest keys that are known to work; may be nil
	proven     version // those keys
	isUnproven bool    // nobody has passed with the target, and somebody has had other values

	chosen []string // the reports of those who may begin
	canary *canary  // nil if nobody has to wait for one

	hasNobodyToTry bool // so all go ahead
	hasFailure     bool // with a write that nobody has passed, although the canary shows none
}

// report names one value of a report.
type report struct {
	key      string
	revision uint64
}

// canary is the member for which the others wait.
type canary struct {
	wire.Canary        // without the details of its failure
	key, detail string // of its report
}

// Decide walks over the reports of a service, and over its layers if a consumer has a health check.
func Decide(s *fsm.State, service Service, now time.Time) *Decision {
	running, ended := service.readReports(s)
	d := &Decision{Size: len(running) + len(ended), revision: s.Revision(), cohorts: map[string]*cohort{}}
	// A restore far in the future comes from a wrong clock, and must not hold up callers that may have no check.
	if _, restore := s.Floor(); restore != nil && time.UnixMilli(restore.WallMs).Sub(now) < reportsReturnWithin {
		d.awaitsReports = d.isBefore(now, restore.WallMs+reportsReturnWithin.Milliseconds())
	}
	if len(running) > 0 && refusesReports(s, running[0]) { // an old report would take a consumer back to old values
		return d
	}
	if d.untestedRestore = service.findUntestedRestore(s, running, now); len(running) == 0 {
		return d
	}
	layers := service.Layers()
	around := rollouts.FindAround(s, layers)
	d.tree = readTree(s, layers, around, sharedUpTo(s, running, around))

	endedSince := func(revision uint64) map[string][]rollouts.Report {
		var lately []rollouts.Report
		for _, e := range ended {
			if len(d.tree.writes) == 0 || e.Now.Revision < revision {
				continue
			}
			if r, ok := service.readReport(s, e, layers); ok {
				lately = append(lately, r)
			}
		}
		return d.tree.groupByStages(s, lately)
	}
	endedByStages := endedSince(d.tree.newest())
	for id, reports := range d.tree.groupByStages(s, running) {
		c, members := newCohort(s, d.tree, reports)
		d.cohorts[id] = c
		if c.voucher.key != "" {
			continue
		}
		d.chooseCanary(c, members, c.membersOf(s, endedByStages[id]), now)
		if c.canary != nil && !c.canary.Failing && slices.ContainsFunc(members, (*member).outlivesHistory) {
			c.hasFailure = c.findFailure(s, members, c.membersOf(s, endedSince(d.tree.after)[id]))
		}
	}
	return d
}

// sharedUpTo returns a revision up to which all processes have had all writes.
func sharedUpTo(s *fsm.State, all []rollouts.Report, around rollouts.Around) uint64 {
	upTo := version{s.Revision(), around.HeldFrom(s, nil)}.complete()
	for _, r := range all {
		upTo = min(upTo, presentOf(r).complete())
		if r.Running != 0 {
			upTo = min(upTo, passedOf(r).complete())
		}
	}
	return upTo
}

func (t *tree) groupByStages(s *fsm.State, all []rollouts.Report) map[string][]rollouts.Report {
	if len(all) > 0 && len(t.heldFrom(s, nil)) == 0 {
		return map[string][]rollouts.Report{cohortID(nil): all}
	}
	groups := map[string][]rollouts.Report{}
	for _, r := range all {
		id := cohortID(t.heldFrom(s, r.Entry))
		groups[id] = append(groups[id], r)
	}
	return groups
}

func cohortID(staged []uint64) string {
	if len(staged) == 0 {
		return ""
	}
	return fmt.Sprint(staged)
}

// newCohort finds out what is known to work.
func newCohort(s *fsm.State, t *tree, reports []rollouts.Report) (*cohort, []*member) {
	c := &cohort{staged: t.heldFrom(s, reports[0].Entry)}
	c.target = newTarget(t, c.staged)
	members := c.membersOf(s, reports)
	// The value before a correction in stages is the bad one, so nobody must try that.
	if proof := findProof(members); proof != nil && len(proof.passed.replaced) > 0 && !proof.passed.isGone {
		c.target = newTarget(t, sortedSet(slices.Concat(c.staged, proof.passed.replaced)))
		members = c.membersOf(s, reports)
	}
	if proof := findProof(members); proof != nil {
		c.proof, c.proven = proof.passed, passedOf(proof.Report)
	}
	var hasPassed, hasHadOthers bool
	for _, m := range members {
		if c.voucher.key == "" && m.isHealthy() && m.present.isClosed() {
			c.voucher = report{m.Entry.Key, m.Value.Revision}
		}
		if m.passed == nil {
			hasHadOthers = hasHadOthers || m.StartedMs < t.restoreAtMs
		} else {
			hasHadOthers = hasHadOthers || m.passed.untried != 0
			hasPassed = hasPassed || m.checks() && m.passed.isClosed()
		}
	}
	c.isUnproven = c.voucher.key == "" && !hasPassed && hasHadOthers && slices.ContainsFunc(members, (*member).checks)
	return c, members
}

func (t *target) membersOf(s *fsm.State, reports []rollouts.Report) (members []*member) {
	for _, r := range reports {
		if !t.isForeign(s, r.Revision) {
			members = append(members, t.memberOf(s, r))
		}
	}
	return members
}

// candidate is a member that lacks the target.
type candidate struct {
	*member
	broken, goesAnyway bool
}

// chooseCanary is for a cohort in which nobody is healthy with the target.
func (d *Decision) chooseCanary(c *cohort, running, ended []*member, now time.Time) {
	var ahead, waiting []*member
	var candidates []candidate
	freeSinceMs := c.changedAtMs
	for _, m := range running {
		goesAnyway := m.present.untried == 0 || m.hasNothingToLose(c.tree, c.proof)
		if !goesAnyway {
			waiting = append(waiting, m)
		}
		switch broken := m.isBroken(c.proof); {
		case !m.checks():
		case !m.present.isClosed():
			candidates = append(candidates, candidate{m, broken, goesAnyway})
		case broken:
			freeSinceMs = max(freeSinceMs, m.Value.WallMs)
		default:
			ahead = append(ahead, m)
		}
	}
	if len(waiting) == 0 && (len(ahead) == 0 || !c.isUnproven) { // otherwise those without a report may have to wait
		return
	}
	if len(ahead) > 0 {
		first := slices.MaxFunc(ahead, func(a, b *member) int { return cmp.Or(compareBools(a.fails(), b.fails()), -byAge(a, b)) })
		c.canary = describe(first, first.State, waiting)
		return
	}
	for _, m := range ended {
		endMs := m.Entry.Now.WallMs
		if c.isLostCanary(m, running) {
			endMs += lostKeepsPlace.Milliseconds()
			if d.isBefore(now, endMs) {
				c.canary = describe(m, wire.ConsumerLost, waiting)
				return
			}
		}
		if m.passed != nil || m.present.isClosed() { // it may have had the place
			freeSinceMs = max(freeSinceMs, endMs)
		}
	}
	if c.hasNobodyToTry = len(candidates) == 0; c.hasNobodyToTry {
		return
	}
	slices.SortFunc(candidates, compareCandidates)
	for _, next := range candidates {
		if len(c.chosen) > 0 && d.isBefore(now, freeSinceMs) {
			break
		}
		c.chosen = append(c.chosen, next.Entry.Key)
		// Its time counts from its last report, because all may just have come back from an outage.
		freeSinceMs = max(freeSinceMs, next.Value.WallMs) + beginWithin.Milliseconds()
	}
	first := candidates[0]
	waiting = slices.DeleteFunc(waiting, func(m *member) bool { return slices.Contains(c.chosen, m.Entry.Key) })
	c.canary = describe(first.member, wire.ConsumerWaiting, waiting)
	c.canary.Failing = first.goesAnyway && !first.broken && first.fails()
}

// isLostCanary reports whether a process has ended with the target before it was healthy, and has no healthy successor.
func (c *cohort) isLostCanary(m *member, running []*member) bool {
	hasTarget := m.present.isClosed() && len(m.present.lacks) == 0
	if !m.checks() || !hasTarget || m.State == wire.ConsumerHealthy || m.isBroken(c.proof) {
		return false
	}
	return !slices.ContainsFunc(running, func(other *member) bool {
		return other.isHealthy() && other.Entry.CreateRevision > m.Value.Revision
	})
}

// findFailure reports whether a process has failed or ended with a write that nobody has passed since. That outlasts
// its place, and its next try.
func (c *cohort) findFailure(s *fsm.State, running, ended []*member) bool {
	isUnpassed := func(m *member, g *gap) bool {
		return m.checks() && !m.isBroken(c.proof) && (c.proof == nil || !c.proof.covers(g))
	}
	for _, m := range running {
		for _, r := range m.Past() {
			if r.State == wire.ConsumerHealthy {
				break
			}
			hasFailed := r.State == wire.ConsumerRefused || r.CheckFailure != ""
			if hasFailed && isUnpassed(m, c.gapOf(s, version{r.Revision, r.Held})) {
				return true
			}
		}
	}
	return slices.ContainsFunc(ended, func(m *member) bool { return m.State != wire.ConsumerHealthy && isUnpassed(m, m.present) })
}

// compareCandidates puts the canary first.
func compareCandidates(a, b candidate) int {
	// The youngest is the process that has replaced a canary, and the last one that a deployment ends. But after a
	// restore all report anew, and each would displace the one before it.
	age := -byAge(a.member, b.member)
	if a.present.byRestore && b.present.byRestore {
		age = -age
	}
	return cmp.Or(
		compareBools(a.broken, b.broken),
		compareBools(b.goesAnyway, a.goesAnyway),
		compareBools(a.passed == nil, b.passed == nil),
		compareBools(a.present.byRestore, b.present.byRestore),
		len(a.present.lacks)-len(b.present.lacks),
		age,
	)
}

// byAge puts the oldest first.
func byAge(a, b *member) int { return cmp.Compare(a.Entry.CreateRevision, b.Entry.CreateRevision) }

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

// isBefore reports whether a moment is yet to come, and then lets the decision end there.
func (d *Decision) isBefore(now time.Time, wallMs int64) bool {
	moment := time.UnixMilli(wallMs)
	if !now.Before(moment) {
		return false
	}
	if d.Until.IsZero() || moment.Before(d.Until) {
		d.Until = moment
	}
	return true
}

// IsCurrent reports whether a new decision would give the same verdicts. Once somebody is healthy with the newest
// keys, only the report of that one counts.
func (d *Decision) IsCurrent(s *fsm.State) bool {
	if s.Revision() <= d.revision {
		return true
	}
	for _, c := range d.cohorts {
		e := s.Entry(c.voucher.key)
		if e == nil || e.Now.Revision != c.voucher.revision {
			return false
		}
	}
	return d.cohortOf(s, nil) != nil
}

// Overlooks reports whether a consumer has come after the decision, and nobody like it was there before. For all
// others, a decision that is not current is merely late.
func (d *Decision) Overlooks(s *fsm.State, key string) bool {
	e := s.Entry(key)
	return e != nil && e.CreateRevision > d.revision && d.cohortOf(s, e) == nil
}

// cohortOf returns that of a report, which may be nil. It returns nil if that cohort has no member.
func (d *Decision) cohortOf(s *fsm.State, report *fsm.Entry) *cohort {
	if d.tree == nil {
		return nil
	}
	return d.cohorts[cohortID(d.tree.heldFrom(s, report))]
}

// IsNewsSince reports whether a consumer may get another verdict than from an earlier decision with the same Stamp,
// although its own report is the same. Once a canary has begun, it is no news that it is not chosen any more.
func (d *Decision) IsNewsSince(earlier *Decision) bool {
	if d.awaitsReports != earlier.awaitsReports || d.untestedRestore != earlier.untestedRestore || len(d.cohorts) != len(earlier.cohorts) {
		return true
	}
	for id, c := range d.cohorts {
		old := earlier.cohorts[id]
		if old == nil || c.outline() != old.outline() || !slices.Equal(c.held, old.held) {
			return true
		}
		if slices.ContainsFunc(c.chosen, func(key string) bool { return !slices.Contains(old.chosen, key) }) {
			return true
		}
	}
	return false
}

func (c *cohort) canaryFails() bool { return c.hasFailure || c.canary != nil && c.canary.Failing }

// outline has what the verdicts of a cohort depend on.
type outline struct {
	isVouched, isUnproven, hasNobodyToTry, canaryFails bool
	provenLacks                                        int
}

func (c *cohort) outline() outline {
	o := outline{c.voucher.key != "", c.isUnproven, c.hasNobodyToTry, c.canaryFails(), -1}
	if c.proof != nil {
		o.provenLacks = len(c.proof.lacks)
	}
	return o
}
