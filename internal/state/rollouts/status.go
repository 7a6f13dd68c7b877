package rollouts

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/history"
)

// worstFirst is the order of the consumers in a status.
var worstFirst = []string{
	wire.ConsumerRefused, wire.ConsumerLost, wire.ConsumerTrying, wire.ConsumerWaiting, wire.ConsumerGone, wire.ConsumerDropped, wire.ConsumerHealthy,
}

// MaxLag is how long a consumer may try the keys, or wait for them while no other one advances.
const MaxLag = 10 * time.Minute

// Status says which consumers run the keys under a prefix. It has the reasons of refusals only from
// keys for which mayRead is true.
func Status(s *fsm.State, prefix string, mayRead func(key string) bool) *wire.RolloutStatus {
	reports := readReports(s)
	status, failures := statusOf(s, prefix, reports, mayRead)
	status.Causes, status.Overlapping = findCauses(s, reports, failures, mayRead), Overlapping(s, prefix)
	return status
}

func statusOf(s *fsm.State, prefix string, reports []*report, mayRead func(key string) bool) (*wire.RolloutStatus, []failure) {
	status := &wire.RolloutStatus{Prefix: prefix, Rollout: latest(s, prefix)}
	f := fleet{s: s, prefix: prefix, changes: map[string]*changes{}, lagsBeforeMs: time.Now().Add(-MaxLag).UnixMilli()}
	if r := status.Rollout; r != nil {
		if IsUnfinished(r.Phase) {
			f.unfinished, f.stages = r, openStages(s, prefix)
		}
		if !mayRead(RecordKey(prefix)) {
			r.Failure = ""
		}
	}
	status.Revision, status.Consumers = f.changesUnder(prefix).newest, f.consumers(reports, mayRead)
	slices.SortStableFunc(status.Consumers, func(a, b wire.Consumer) int {
		return cmp.Or(slices.Index(worstFirst, a.State)-slices.Index(worstFirst, b.State), strings.Compare(a.Name, b.Name))
	})
	summarize(status)
	if v := f.changesUnder(prefix).ofTree; v != nil {
		status.Change = &wire.LatestChange{
			State: changeState(status), Revision: v.Revision, At: wire.FormatTime(v.WallMs),
			Author: v.Author, Holder: oneLine(v.Holder, maxName), Reason: oneLine(v.Reason, maxReason),
			Rollout: status.Rollout != nil && status.Rollout.Revision == v.Revision, Suspect: findSuspect(s, status),
		}
	}
	return status, f.failures
}

// findSuspect returns wire.LatestChange.Suspect.
func findSuspect(s *fsm.State, status *wire.RolloutStatus) *wire.SuspectChange {
	var healthy uint64
	for _, c := range status.Consumers[:status.Counts.Refused+status.Counts.Lost] {
		healthy = max(healthy, c.Running)
	}
	if healthy == 0 {
		return nil
	}
	var first *fsm.Value
	changes := 0
	for writes := range history.Tree.WholeChanges(s, status.Prefix, fsm.MaxNumber) {
		if writes[0].Value.Revision <= healthy {
			break
		}
		first, changes = writes[len(writes)-1].Value, changes+1
	}
	if changes < 2 {
		return nil
	}
	return &wire.SuspectChange{
		Revision: first.Revision, At: wire.FormatTime(first.WallMs),
		Author: first.Author, Holder: oneLine(first.Holder, maxName), Reason: oneLine(first.Reason, maxReason),
	}
}

// summarize counts the consumers, and sets the state of the prefix.
func summarize(status *wire.RolloutStatus) {
	n, lagging := map[string]int64{}, int64(0)
	for _, c := range status.Consumers {
		if n[c.State]++; c.Lagging {
			lagging++
		}
	}
	c := wire.ConsumerCounts{
		Healthy: n[wire.ConsumerHealthy], Trying: n[wire.ConsumerTrying], Waiting: n[wire.ConsumerWaiting],
		Refused: n[wire.ConsumerRefused], Lost: n[wire.ConsumerLost], Gone: n[wire.ConsumerGone],
		Dropped: n[wire.ConsumerDropped], Lagging: lagging,
	}
	status.Counts = c
	switch {
	case status.Rollout != nil && status.Rollout.Phase == wire.PhaseStuck:
		status.State = wire.RolloutStuck
	case c.Refused+c.Lost > 0:
		status.State = wire.RolloutRefused
	case c.Trying+c.Waiting > 0:
		status.State = wire.RolloutRolling
	case c.Healthy > 0:
		status.State = wire.RolloutHealthy
	default:
		status.State = wire.RolloutUnwatched
	}
}

// changeState returns the state of the newest change. That of the prefix can't say that consumers lag,
// because clients take stuck to mean that there is a Rollout.
func changeState(status *wire.RolloutStatus) string {
	switch {
	case status.State == wire.RolloutRolling && status.Counts.Lagging > 0:
		return wire.RolloutStuck
	case status.State != wire.RolloutRefused && status.Rollout != nil && IsUnderWay(status.Rollout.Phase):
		return wire.RolloutRolling // it may still be undone
	}
	return status.State
}

// fleet finds the consumers of one prefix in one state of the store.
type fleet struct {
	s            *fsm.State
	prefix       string
	unfinished   *wire.Rollout       // nil if there is none
	stages       *Stages             // of that rollout; nil unless they hold consumers back
	changes      map[string]*changes // by prefix, because many consumers follow the same one
	lagsBeforeMs int64               // MaxLag ago

	failures []failure // those of the consumers that have refused or are lost
}

// consumers returns what the reports mean for the prefix.
func (f *fleet) consumers(reports []*report, mayRead func(key string) bool) []wire.Consumer {
	all, works, advances := []wire.Consumer{}, false, false
	var failed []wire.Consumer
	for _, r := range reports {
		c := wire.Consumer{ConsumerReport: r.ConsumerReport}
		if c.Prefixes = f.sharedPrefixes(r.Prefixes); len(c.Prefixes) == 0 {
			continue
		}
		if c.State = f.stateOf(r, c.Prefixes); c.State == "" {
			continue
		}
		c.At, c.Lagging = wire.FormatTime(r.now.WallMs), f.isLate(r, &c)
		if !mayRead(r.key) {
			c.Reason = ""
		}
		if (c.Held != nil || c.RunningHeld != nil || c.Tried != nil) && !r.followsOnly(mayRead) { // they may be about its other prefixes
			c.Held, c.RunningHeld, c.Tried = nil, nil, nil
		}
		if c.State == wire.ConsumerRefused || c.State == wire.ConsumerLost {
			f.failures = append(f.failures, failure{r, f.prefix, c})
		}
		works = works || c.State == wire.ConsumerHealthy
		advances = advances || f.isAdvance(r, c.State)
		if c.State == wire.ConsumerLost && !f.hasEndedInRollout(r) {
			failed = append(failed, c)
		} else {
			all = append(all, c)
		}
	}
	for i := range all { // a large fleet takes its turns for hours
		all[i].Lagging = all[i].Lagging && !(advances && all[i].State == wire.ConsumerWaiting)
	}
	if works { // then the keys are not the reason why others have failed
		f.failures = slices.DeleteFunc(f.failures, func(c failure) bool { return c.hasEnded() && !f.hasEndedInRollout(c.report) })
		return all
	}
	return append(all, failed...)
}

// stateOf returns what a report means for some of its prefixes, or "" if it doesn't count.
func (f *fleet) stateOf(r *report, prefixes []string) string {
	differs := func(revision uint64) bool {
		return revision > f.s.Revision() || // that is a revision of another store
			slices.ContainsFunc(prefixes, func(prefix string) bool { return f.changesUnder(prefix).since(revision) })
	}
	if r.hasEnded() && !r.isMissed() && !f.hasEndedInRollout(r) {
		return ""
	}
	behind := differs(r.Revision) || f.isHeldBack(r, prefixes)
	// The rollout has changed none of its keys, so it is not to blame for the consumer's problems.
	untouched := !behind && f.unfinished != nil && f.unfinished.Changes > 0 && r.Revision < f.unfinished.Revision
	switch {
	case f.hasEndedInRollout(r) && !r.unknown && (behind && !f.hasLostCanary(r) || untouched):
		return wire.ConsumerGone
	case f.hasEndedInRollout(r): // if its last report is unknown, it may have had the new values
		return wire.ConsumerLost
	case r.hasEnded() && r.now.Origin == fsm.OriginExpiry:
		return wire.ConsumerDropped
	case r.hasEnded() && r.State == wire.ConsumerRefused && !behind && f.unfinished == nil && differs(r.Running):
		return wire.ConsumerLost // it has never worked with these keys
	case r.hasEnded():
		return ""
	case behind:
		return wire.ConsumerWaiting
	case r.State == wire.ConsumerHealthy:
		return r.State
	case untouched:
		return ""
	case r.State == wire.ConsumerRefused:
		return r.State
	}
	return wire.ConsumerTrying
}

func (f *fleet) hasEndedInRollout(r *report) bool {
	return r.hasEnded() && !r.hasStopped() && f.unfinished != nil && r.now.Revision >= f.unfinished.Revision
}

// isLate reports whether a consumer has been trying or waiting for longer than MaxLag.
func (f *fleet) isLate(r *report, c *wire.Consumer) bool {
	if r.now.WallMs >= f.lagsBeforeMs {
		return false
	}
	return c.State == wire.ConsumerTrying || c.State == wire.ConsumerWaiting && slices.ContainsFunc(c.Prefixes, func(prefix string) bool {
		first := f.changesUnder(prefix).firstAfter(r.Revision)
		return first != 0 && first < f.lagsBeforeMs
	})
}

// isAdvance reports whether a report shows that consumers still take their turns. If the keys have changed
// lately, a healthy one doesn't, because it may only have followed that change.
func (f *fleet) isAdvance(r *report, state string) bool {
	newest := f.changesUnder(f.prefix).ofTree
	return r.now.WallMs >= f.lagsBeforeMs &&
		(state == wire.ConsumerTrying || state == wire.ConsumerHealthy && newest != nil && newest.WallMs < f.lagsBeforeMs)
}

// maxPrefixes is how many prefixes of a report count. Each can cost a walk over keys.
const maxPrefixes = 64

// sharedPrefixes returns those of a consumer's prefixes that can have keys in common with the fleet's.
func (f *fleet) sharedPrefixes(prefixes []string) (shared []string) {
	for _, prefix := range prefixes {
		if len(shared) < maxPrefixes && (strings.HasPrefix(prefix, f.prefix) || strings.HasPrefix(f.prefix, prefix)) {
			shared = append(shared, prefix)
		}
	}
	return shared
}

// changesUnder returns the changes of the keys that are under both prefix and the fleet's prefix.
func (f *fleet) changesUnder(prefix string) *changes {
	if len(prefix) < len(f.prefix) {
		prefix = f.prefix
	}
	if f.changes[prefix] == nil {
		f.changes[prefix] = findChanges(f.s, prefix)
	}
	return f.changes[prefix]
}
