package rollouts

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// worstFirst is the order of the consumers in a status.
var worstFirst = []string{
	wire.ConsumerRefused, wire.ConsumerLost, wire.ConsumerTrying, wire.ConsumerWaiting, wire.ConsumerGone, wire.ConsumerHealthy,
}

// Status says which consumers run the keys under a prefix. It has the reasons of refusals only from
// keys for which mayRead is true.
//
// It looks at all reports in the store, because a consumer of several prefixes reports under only one.
func Status(s *fsm.State, prefix string, mayRead func(key string) bool) *wire.RolloutStatus {
	status := &wire.RolloutStatus{Prefix: prefix, Consumers: []wire.Consumer{}, Rollout: latest(s, prefix)}
	f := fleet{s: s, prefix: prefix, changes: map[string]*changes{}}
	if r := status.Rollout; r != nil {
		if r.Phase == wire.PhaseRolling || r.Phase == wire.PhaseBaking || r.Phase == wire.PhaseStuck {
			f.unfinished = r
		}
		if !mayRead(RecordKey(prefix)) {
			r.Failure = ""
		}
	}
	status.Revision = f.changesUnder(prefix).newest
	for e := range s.Entries(wire.RolloutPrefix, "") {
		c, found := f.consumer(e)
		if !found {
			continue
		}
		if !mayRead(e.Key) {
			c.Reason = ""
		}
		status.Consumers = append(status.Consumers, c)
	}
	slices.SortStableFunc(status.Consumers, func(a, b wire.Consumer) int {
		return cmp.Or(slices.Index(worstFirst, a.State)-slices.Index(worstFirst, b.State), strings.Compare(a.Name, b.Name))
	})
	summarize(status)
	return status
}

// summarize counts the consumers, and sets the state of the prefix.
func summarize(status *wire.RolloutStatus) {
	n := map[string]int64{}
	for _, c := range status.Consumers {
		n[c.State]++
	}
	c := wire.ConsumerCounts{
		Healthy: n[wire.ConsumerHealthy], Trying: n[wire.ConsumerTrying], Waiting: n[wire.ConsumerWaiting],
		Refused: n[wire.ConsumerRefused], Lost: n[wire.ConsumerLost], Gone: n[wire.ConsumerGone],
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

// fleet finds the consumers of one prefix in one state of the store.
type fleet struct {
	s          *fsm.State
	prefix     string
	unfinished *wire.Rollout       // nil if there is none
	changes    map[string]*changes // by prefix, because many consumers follow the same one
}

// consumer returns what an entry says about a consumer of the prefix, and whether it says anything.
func (f *fleet) consumer(e *fsm.Entry) (c wire.Consumer, found bool) {
	end := strings.LastIndex(e.Key, wire.ConsumerInfix)
	if end < 0 {
		return c, false
	}
	home := e.Key[len(wire.RolloutPrefix):end]
	report, died := e.Now, e.Now.Deleted
	switch {
	case !died && f.s.LeaseOfKey(e.Key) == nil:
		return c, false // it would never end
	case died && (f.unfinished == nil || e.Now.Revision < f.unfinished.Revision || e.Now.Reason == wire.ConsumerStopped):
		return c, false
	case died && (len(e.Earlier) == 0 || e.Earlier[0].Deleted):
		// The store has not kept its last report. It may have had the new values.
		c.Name, c.Prefixes = oneLine(e.Now.Holder, maxName), f.sharedPrefixes([]string{home}, home, "")
		if c.State, c.At = wire.ConsumerLost, wire.FormatTime(e.Now.WallMs); f.gaveWay(e) {
			c.State = wire.ConsumerWaiting
		}
		return c, len(c.Prefixes) > 0
	case died:
		report = e.Earlier[0]
	}
	if json.Unmarshal(report.Data, &c.ConsumerReport) != nil {
		return c, false
	}
	if c.Prefixes = f.sharedPrefixes(c.Prefixes, home, report.Author); len(c.Prefixes) == 0 {
		return c, false
	}
	c.Name, c.Reason, c.At = oneLine(c.Name, maxName), oneLine(c.Reason, maxReason), wire.FormatTime(e.Now.WallMs)
	if c.State = f.stateOf(&c.ConsumerReport, died); died && f.gaveWay(e) {
		c.State = wire.ConsumerWaiting
	}
	return c, c.State != ""
}

// gaveWay reports whether a lock above a deleted report has taken over. Its consumer may well be alive, and
// reports again when that lock is released.
func (f *fleet) gaveWay(e *fsm.Entry) bool {
	enforced, by := f.s.Enforced(e.Key)
	return f.s.Level() >= fsm.Level3 && enforced > e.Now.Token && by.Resource != e.Key
}

// stateOf returns what a report means for the prefix, or "" if it doesn't count.
func (f *fleet) stateOf(r *wire.ConsumerReport, died bool) string {
	behind := r.Revision > f.s.Revision() || // that is a revision of another store
		slices.ContainsFunc(r.Prefixes, func(prefix string) bool { return f.changesUnder(prefix).since(r.Revision) })
	// The rollout has changed none of its keys, so it is not to blame for the consumer's problems.
	untouched := !behind && f.unfinished != nil && f.unfinished.Changes > 0 && r.Revision < f.unfinished.Revision
	switch {
	case died && (behind || untouched):
		return wire.ConsumerGone
	case died:
		return wire.ConsumerLost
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

// maxPrefixes is how many prefixes of a report count. Each can cost a walk over keys.
const maxPrefixes = 64

// sharedPrefixes returns those of a consumer's prefixes that can have keys in common with the fleet's.
//
// A refusal rolls a change back. So a report counts only for the prefix under which it is stored, and
// for others that its author may read.
func (f *fleet) sharedPrefixes(prefixes []string, home, author string) (shared []string) {
	for _, prefix := range prefixes {
		if len(shared) == maxPrefixes || !strings.HasPrefix(prefix, f.prefix) && !strings.HasPrefix(f.prefix, prefix) {
			continue
		}
		if prefix != home && author != "" && f.s.AccessControl() {
			need := fsm.PrefixNeed(fsm.RightRead, prefix)
			if p := f.s.Principal(author); p == nil || p.GrantFor(need.Right, need.Key) == nil {
				continue
			}
		}
		shared = append(shared, prefix)
	}
	return shared
}

// changes says when the keys under a prefix last changed.
type changes struct {
	newest  uint64       // revision of the newest write or delete
	written uint64       // revision of the newest key that exists
	deleted []*fsm.Entry // after that
}

// changesUnder returns the changes of the keys that are under both prefix and the fleet's prefix.
func (f *fleet) changesUnder(prefix string) *changes {
	if len(prefix) < len(f.prefix) {
		prefix = f.prefix
	}
	if c := f.changes[prefix]; c != nil {
		return c
	}
	c := &changes{}
	for e := range f.s.Entries(prefix, "") {
		c.newest = max(c.newest, e.Now.Revision)
		if !e.Now.Deleted {
			c.written = max(c.written, e.Now.Revision)
		} else if e.Now.Revision > c.written {
			c.deleted = append(c.deleted, e)
		}
	}
	c.deleted = slices.DeleteFunc(c.deleted, func(e *fsm.Entry) bool { return e.Now.Revision <= c.written })
	f.changes[prefix] = c
	return c
}

// since reports whether the keys differ from those at a revision. A key that was added and deleted again
// makes no difference, and Follow may never show it.
func (c *changes) since(revision uint64) bool {
	if revision >= c.newest {
		return false
	}
	return c.written > revision || slices.ContainsFunc(c.deleted, func(e *fsm.Entry) bool {
		if v, kept := e.At(revision); kept {
			return !v.Deleted
		}
		return e.CreateRevision <= revision
	})
}
