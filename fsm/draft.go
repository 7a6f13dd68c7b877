package fsm

import "strings"

// draft is the next state while a command changes it. Its methods check the limits of the store and
// keep its parts consistent. Whatever depends on the command's request is in Batch.
type draft struct {
	s      *State
	wallMs int64 // wall clock of the command, only shown

	changes []Change // see Batch.Changes
	ended   []Wait   // see Batch.EndedWaits
	served  int      // steps of this log entry, see mayServe

	trial Trial // zero, except in a dry run

	activity   Activity
	attributes AttributeCache
}

// Activity counts what a Batch has done since Begin. It is only for metrics. It is not part of the
// state, and differs between replicas.
type Activity struct {
	TokensIssued   uint64
	TokensEnforced uint64 // times that a maxToken rose
	LeasesExpired  uint64
}

func (d *draft) nextRevision() uint64 {
	d.s.revision++
	return d.s.revision
}

// applied returns the decision on an operation that takes no revision.
func (d *draft) applied(code Code) Decision {
	return Decision{Outcome: OutcomeApplied, Code: code, Revision: d.s.revision}
}

func (d *draft) refuse(code Code) *Decision {
	return &Decision{Outcome: OutcomeRefused, Code: code, Revision: d.s.revision}
}

func (d *draft) refuseLimit(name string, bound int64) *Decision {
	refusal := d.refuse(LimitExceeded)
	refusal.Limit, refusal.Bound = name, bound
	return refusal
}

// checkNumbersLeft refuses when revisions or tokens are almost used up. What is left is for
// releases, and for leases and waits that end: they are never refused, and need at most one
// revision for each lock, waiter and lifetime.
func (d *draft) checkNumbersLeft() *Decision {
	if d.s.revision > MaxNumber-reservedNumbers-2*uint64(d.s.lifetimes.Len()) || d.s.token > MaxNumber-reservedNumbers {
		return d.refuseLimit("number", MaxNumber)
	}
	return nil
}

const reservedNumbers = 2 * (MaxLocks + MaxWaitersTotal)

// checkStoreSize refuses to let the store grow by growth bytes if it would be larger than limit.
func (d *draft) checkStoreSize(growth, limit int64) *Decision {
	if growth > 0 && d.s.size()+d.trial.StoreBytes+growth > limit {
		return d.refuseLimit(LimitSize, d.s.settings.MaxSize)
	}
	return nil
}

// successor returns the entry of key after v was written with a. old is the entry before, or nil.
func (d *draft) successor(old *Entry, key string, v Value, a Attributes) *Entry {
	v.Version, v.WallMs = 1, d.wallMs
	if old != nil {
		v.Version = old.Now.Version + 1
	}
	if d.s.level >= Level3 {
		a.Leased = a.Leased || a.Deleted && old != nil && old.Now.Leased
		a.NoPast = (a.Leased || old != nil) && (!d.s.keepsTreePast(old) || d.s.wasOnlyLeasedAtLevel2(old))
	}
	history := d.s.settings.History
	if d.s.belongsToCluster(key) {
		a.NoPast, history = true, 0
	}
	v.Attributes = d.attributes.Share(a)
	next := old.successor(key, v, history)
	if !a.Deleted {
		return next
	}
	next.DeletedMs = d.s.clockMs
	// It looks older, so that it also goes before all others. But a report shows who has dropped out.
	if a.NoPast && d.s.Lifetime(key) != nil && !strings.HasPrefix(key, "rollouts/") {
		next.DeletedMs -= DeletedKeptMs - ExpiredKeptMs
	}
	return next
}

// setEntry replaces the entry of a key.
func (d *draft) setEntry(e *Entry) {
	if l := d.s.Lifetime(e.Key); l != nil && l.Token != e.Now.Token {
		d.removeLifetime(l)
	}
	if e.Now.NoPast {
		if !d.s.belongsToCluster(e.Key) {
			d.s.noteLostPast(e.Key)
		}
		d.s.dropRetained(e.Key) // see wasOnlyLeasedAtLevel2
	}
	if d.s.retains(e) {
		d.s.retainDropped(e)
	}
	if d.s.setEntry(e) {
		d.updateIdleFences(e.Key)
	}
	d.changes = append(d.changes, d.s.entries.changeOf(e))
}

// setFence replaces the fence of a resource.
func (d *draft) setFence(f *Fence) {
	before := d.s.fenceBytes
	old := d.s.putFence(f)
	d.s.chargeLocks(f.Resource, d.s.fenceBytes-before)
	if f.MaxToken > 0 && (old == nil || old.MaxToken < f.MaxToken) {
		d.activity.TokensEnforced++
	}
	if old != nil && old.KeptUntilMs != f.KeptUntilMs {
		d.s.idle.Delete(deadline{atMs: old.KeptUntilMs, resource: f.Resource})
	}
	if old == nil || old.KeptUntilMs != f.KeptUntilMs || (old.Lock == nil) != (f.Lock == nil) {
		d.updateIdleFences(f.Resource)
	}
}

// updateIdleFences updates fenceTable.idle for all fences that cover resource. It must be called
// whenever a key or fence at resource begins or ceases to exist.
func (d *draft) updateIdleFences(resource string) {
	for r := range covering(resource) {
		f := d.s.storedFence(r)
		if f == nil {
			continue
		}
		end := deadline{atMs: f.KeptUntilMs, resource: r}
		if d.s.fenceInUse(f) {
			d.s.idle.Delete(end)
		} else {
			d.s.idle.Set(end)
		}
	}
}

// fenceInUse reports whether f must be kept even after its KeptUntilMs. That is so while its
// resource is locked, and while there is a key at its resource or under it, or another fence
// under it. A key with a TTL keeps its own fence only while that has to refuse its token.
func (s *State) fenceInUse(f *Fence) bool {
	if f.Lock != nil {
		return true
	}
	if !isPrefix(f.Resource) {
		if l := s.Lifetime(f.Resource); l != nil {
			return l.Token < f.Issued
		}
		return s.entries.has(f.Resource)
	}
	return hasPrefix(s.lifetimes, f.Resource, "") || s.entries.hasPrefix(f.Resource) ||
		hasPrefix(s.fences, f.Resource, f.Resource)
}
