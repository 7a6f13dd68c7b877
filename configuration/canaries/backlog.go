package canaries

import (
	"iter"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// backlog has the writes of a service's layers that its record has not released. It holds no entry, so it keeps no
// state in memory. Its methods need a state in which those layers are the same.
type backlog struct {
	*record
	changes
	fits SchemaCheck

	keys    []backlogKey // in order
	restore uint64       // of the store; 0 if there is none

	released version // Released with the writes that need no canary, but without shelved ones
	free     version // those of them that a canary gets in the midst of its trial
}

// backlogKey is a key whose newest write some instance must not get.
type backlogKey struct {
	key, layer string
	writes     []uint64 // that the record or a canary lacks, the newest first; at most maxHeld
}

// SchemaCheck reports whether the trees of a store would still match their schemas after some changes.
type SchemaCheck func(s *fsm.State, changes []history.KeyChange) bool

// readBacklog takes time for the keys that were written since the release, and not for the others.
func (x *Index) readBacklog(s *fsm.State, r *record) *backlog {
	b := &backlog{record: r, changes: findChanges(s, r.Layers), fits: x.Fits, restore: history.LastRestore(s)}
	b.released = r.Released.without(b.shelved)
	base := b.released
	for _, t := range r.Trials {
		if t.Departure == nil { // its canary may lack released writes too
			base = base.without(t.Values.gaps())
		}
	}
	base = base.union(upTo(b.restore))
	for _, layer := range r.Layers {
		for _, key := range x.changedKeys(s, layer, base.complete()) {
			if writes := lackedWrites(s, s.Entry(key), base); len(writes) > 0 {
				b.keys = append(b.keys, backlogKey{key, layer, writes})
			}
		}
	}
	slices.SortFunc(b.keys, func(a, b backlogKey) int { return strings.Compare(a.key+"\x00"+b.layer, b.key+"\x00"+a.layer) })
	b.keys = slices.CompactFunc(b.keys, func(a, b backlogKey) bool { return a.key == b.key }) // the longest layer stays
	corrected := b.shelveReplaced()
	b.releaseWithoutCanary(s)
	b.grant(s, corrected)
	return b
}

// isConfiguration is false for the records of jobs and canaries. A service that waited for its own record would make
// the leader write for ever. e may be nil.
func isConfiguration(e *fsm.Entry) bool {
	return e != nil && !history.IsJob(e) && !fsm.IsCanaryRecord(e.Key)
}

// lackedWrites returns the writes of a key after its value in v. e may be nil.
func lackedWrites(s *fsm.State, e *fsm.Entry, v version) (writes []uint64) {
	if !isConfiguration(e) {
		return nil
	}
	value, _ := s.TreeValueAt(e, fsm.MaxNumber)
	for value != nil && !v.has(value.Revision) && len(writes) < maxHeld {
		writes = append(writes, value.Revision)
		value, _ = s.TreeValueAt(e, value.Revision-1)
	}
	return writes
}

// releaseWithoutCanary adds the writes that need none. Nodes do that by themselves, so these writes wait for no leader.
func (b *backlog) releaseWithoutCanary(s *fsm.State) {
	var exempt []uint64
	accepted := map[string]uint64{}
	for _, layer := range b.Layers {
		accepted[layer] = acceptedUpTo(s, layer)
		if accepted[layer] >= b.restore {
			b.free = upTo(b.restore)
		}
	}
	for _, k := range b.keys {
		e := s.Entry(k.key)
		for _, write := range k.after(b.released) {
			value, _ := s.TreeValueAt(e, write)
			isForced := history.IsUrgent(value) || write <= accepted[k.layer]
			passedRollout := b.done.has(write)
			// A service that is down has nothing to lose, unless a canary already tries the write.
			mayEndOutage := b.wasDownAt(write) && !b.isTried(write)
			if isForced || passedRollout || mayEndOutage {
				exempt = append(exempt, write)
			}
		}
	}
	b.free = b.free.union(b.thatFit(s, b.released, exempt)).without(only(b.unfinished...)).without(b.undone)
	b.released = b.released.union(b.free)

	changeNothing := b.writesWhere(s, func(e *fsm.Entry) bool {
		old, isKnown := b.released.valueOf(s, e)
		newest, _ := s.TreeValueAt(e, fsm.MaxNumber)
		if isKnown {
			return history.IsSameValue(old, newest)
		}
		// A full store drops all earlier values to make room for a rollback, and has no room to let a canary try it.
		return len(e.Earlier) == 0 && history.IsAnyRollback(e.Now.Reason, e.Now.Version)
	})
	for _, k := range b.keys { // a canary gets only the rollbacks, or a busy key would never let it finish a check
		if changeNothing.has(k.writes[0]) && (b.suspects(k.key) || slices.ContainsFunc(k.after(b.released), b.isTried)) {
			b.free = b.free.union(only(k.writes[0]))
		}
	}
	b.released = b.released.union(changeNothing)
	b.released = b.released.union(b.writesWhere(s, func(e *fsm.Entry) bool {
		_, isKnown := b.released.valueOf(s, e)
		return !isKnown && !b.suspects(e.Key)
	}))
}

// thatFit returns those writes that can be added to base without breaking a schema.
func (b *backlog) thatFit(s *fsm.State, base version, writes []uint64) (fitting version) {
	if all := only(writes...); b.keepsSchemas(s, base, base.union(all)) {
		return all
	}
	writes = sortedSet(writes)
	for _, write := range writes[max(0, len(writes)-maxHeld):] {
		if more := fitting.union(only(write)); b.keepsSchemas(s, base, base.union(more)) {
			fitting = more
		}
	}
	return fitting
}

// writesWhere returns the writes that are the newest of all their keys, if a condition holds for each of those.
func (b *backlog) writesWhere(s *fsm.State, holds func(*fsm.Entry) bool) version {
	var yes, no []uint64
	for _, k := range b.keys {
		lacking := k.after(b.released)
		if len(lacking) > 0 && holds(s.Entry(k.key)) {
			yes, lacking = append(yes, lacking[0]), lacking[1:]
		}
		no = append(no, lacking...)
	}
	return only(yes...).without(only(no...)).without(b.shelved)
}

// after returns the key's writes after its value in v, the newest first.
func (k backlogKey) after(v version) []uint64 {
	if n := slices.IndexFunc(k.writes, v.has); n >= 0 {
		return k.writes[:n]
	}
	return k.writes
}

func (b *backlog) isTried(write uint64) bool {
	return slices.ContainsFunc(b.Trials, func(t trial) bool { return t.Values.has(write) })
}

// acceptedUpTo returns the revision up to which somebody has forced the writes of a layer through.
func acceptedUpTo(s *fsm.State, layer string) (revision uint64) {
	for folder := range rollouts.FoldersOf(layer) {
		e := s.Entry(AcceptedKey(folder))
		if e == nil {
			continue
		}
		if upTo, err := wire.ParseNumber(strings.TrimSpace(string(e.Now.Data))); err == nil {
			revision = max(revision, min(upTo, e.Now.Revision)) // nobody can accept what is yet to be written
		}
	}
	return revision
}

// isEmpty reports whether the record has all writes.
func (b *backlog) isEmpty() bool { return len(b.keys) == 0 && b.Released.has(b.restore) }

// awaitsRestore reports whether the restored values still need their canary.
func (b *backlog) awaitsRestore() bool { return !b.released.has(b.restore) }

// gains yields the keys to which v gives other writes than base does, each with that write.
func (b *backlog) gains(s *fsm.State, base, v version) iter.Seq2[backlogKey, uint64] {
	return func(yield func(backlogKey, uint64) bool) {
		joined := base.union(v)
		for _, k := range b.keys {
			e := s.Entry(k.key)
			if e == nil {
				continue
			}
			if value, _ := joined.valueOf(s, e); value != nil && !base.has(value.Revision) && value.Revision > b.restore && !yield(k, value.Revision) {
				return
			}
		}
	}
}

// beyond returns the writes by which v goes beyond base, in order. A restore counts as one.
func (b *backlog) beyond(s *fsm.State, base, v version) (writes []uint64) {
	if v.has(b.restore) && !base.has(b.restore) {
		writes = append(writes, b.restore)
	}
	for _, write := range b.gains(s, base, v) {
		writes = append(writes, write)
	}
	return sortedSet(writes)
}

// unreleased returns the writes in v that a canary's pass would release, in order.
func (b *backlog) unreleased(s *fsm.State, v version) []uint64 {
	return b.beyond(s, b.released, v.without(b.shelved))
}

// newest returns the values for a canary that tries some writes, as far as the store has them.
func (b *backlog) newest(s *fsm.State, writes version) version {
	return b.released.union(writes.without(between(s.Revision(), fsm.MaxNumber).union(b.shelved)), only(b.unfinished...))
}

// changesFor returns how to turn the newest keys into those of v. gone has the keys whose values the store lacks.
func (b *backlog) changesFor(s *fsm.State, v version) (changes []history.KeyChange, gone []string) {
	v = v.union(upTo(b.restore))
	for _, k := range b.keys {
		e := s.Entry(k.key)
		if e == nil || v.has(k.writes[0]) {
			continue
		}
		if old, isKnown := v.valueOf(s, e); isKnown {
			changes = append(changes, changeTo(e, old))
		} else {
			gone = append(gone, k.key)
		}
	}
	return changes, gone
}

func changeTo(e *fsm.Entry, old *fsm.Value) history.KeyChange {
	return history.KeyChange{Key: e.Key, Old: e.Now, New: history.Existing(old)}
}

// keepsSchemas is false if the values of v break the schema of a tree, and those of base don't. Values without some
// write have never stood in the store together, so nobody has checked them.
func (b *backlog) keepsSchemas(s *fsm.State, base, v version) bool {
	fits := func(v version) bool {
		changes, _ := b.changesFor(s, v)
		return len(changes) == 0 || b.fits(s, changes)
	}
	return b.fits == nil || slices.Equal(base, v) || fits(v) || !fits(base)
}

// tidy fills the gaps of v that make no difference to any key, so that a record doesn't grow.
func (b *backlog) tidy(s *fsm.State, v version) version {
	if len(b.beyond(s, v, everything)) == 0 {
		return upTo(s.Revision())
	}
	gaps := v.gaps()
	for _, gap := range gaps[:max(0, len(gaps)-1)] {
		if len(b.beyond(s, v, version{gap})) == 0 {
			v = v.union(version{gap})
		}
	}
	return v
}
