package fsm

import (
	"cmp"
	"slices"
)

// A leased value belongs to a key that expires: with a Lifetime, or with the lease of a lock. It is not part
// of the key's tree. For the tree, the first leased value after an ordinary one is a delete, and the others
// don't exist. From Level3 on, the store keeps the past by that view:
//
//  1. A key that must drop earlier values first drops the leased ones that mean nothing to the tree. So its
//     versions may have a gap, but only after a leased value.
//  2. A retention doesn't keep those, and a backup has only keys with an ordinary past.
//  3. A value says if there is no such past before it (Attributes.NoPast). So the tree misses nothing when the
//     values before it are dropped, or its key is forgotten.

// leaseEnded is the reason of a deletion by the end of a lease.
const leaseEnded = "the lease has ended"

func isLeased(v *Value) bool   { return v.Leased }
func isOrdinary(v *Value) bool { return !v.Leased }

// leasedEntry returns the entry of key after the store has written v for a lease. The value has no request ID,
// because that of the acquire is secret.
func (d *draft) leasedEntry(key string, v Value, a Attributes) *Entry {
	a.Leased, a.Origin = true, cmp.Or(a.Origin, d.s.originOf(nil))
	return d.successor(d.s.Entry(key), key, v, a)
}

// deleteLeased deletes key at the newest revision, unless its holder has done that.
func (d *draft) deleteLeased(key string, token uint64, holder string, expired bool) {
	if !d.s.entries.has(key) {
		return
	}
	a := Attributes{Deleted: true, Holder: holder, Reason: leaseEnded}
	if expired && d.s.level >= Level3 {
		a.Origin = OriginExpiry
	}
	d.setEntry(d.leasedEntry(key, Value{Revision: d.s.revision, Token: token}, a))
	d.s.limitDeleted(d.s.settings.deletedShare(), 1)
}

// TreeValueAt is ValueAt as the tree sees it. The value is the key's newest change of the tree up to revision.
// It is nil if there is none, or if that is no longer kept and the key was leased.
func (t *keyTable) TreeValueAt(e *Entry, revision uint64) (*Value, bool) {
	v := t.keptAt(e, revision)
	if v == nil {
		return nil, t.TreeKnownFrom(e).Revision == 0
	}
	for v != nil && v.Leased {
		if v.NoPast {
			return nil, true
		}
		before := t.keptAt(e, v.Revision-1)
		if before != nil && !before.Leased && !before.Deleted {
			a, deletion := *v.Attributes, *v
			a.Deleted, a.ContentType, a.Kind = true, "", ""
			deletion.Attributes, deletion.Data = &a, nil
			return &deletion, true
		}
		v = before
	}
	return v, true
}

// TreeKnownFrom returns the moment from which on the store knows what a key meant to its tree. It is zero if
// nothing is missing, or if TreeForgotten says so.
func (t *keyTable) TreeKnownFrom(e *Entry) Moment {
	v := t.Oldest(e)
	// Level2 has no NoPast, and its leased keys soon outrun their history. They count as having none.
	if v.Version == 1 || v.NoPast || v.Leased && v.Origin == OriginUnknown && (e.Now.Leased || e.Now.Deleted) {
		return Moment{}
	}
	return Moment{v.Revision, v.WallMs}
}

// TreeChanged returns the moment of the key's newest change of its tree. If that is no longer kept, the moment is a
// later one. It is zero if the key was never part of its tree.
func (t *keyTable) TreeChanged(e *Entry) Moment {
	if v, _ := t.TreeValueAt(e, MaxNumber); v != nil {
		return Moment{v.Revision, v.WallMs}
	}
	return t.TreeKnownFrom(e)
}

// keepsTreePast reports whether the key of e, which may be nil, has an ordinary or retained value.
func (t *keyTable) keepsTreePast(e *Entry) bool {
	if e == nil || !e.Now.Leased {
		return e != nil
	}
	return !e.Now.NoPast && (slices.ContainsFunc(e.Earlier, isOrdinary) || t.oldestRetained(e.Key) != nil)
}

// wasOnlyLeasedAtLevel2 reports whether all values of e are leased and from Level2, which retained those too.
// The next value drops them. Otherwise their expiry would look like the loss of an ordinary past.
func (t *keyTable) wasOnlyLeasedAtLevel2(e *Entry) bool {
	for v := range t.Values(e) {
		if !v.Leased || v.Origin != OriginUnknown {
			return false
		}
	}
	return true
}

// noteLostPast notes what the tree has lost of key, before a value with NoPast hides that.
func (t *keyTable) noteLostPast(key string) {
	if old := t.Entry(key); old != nil && !old.Now.NoPast {
		t.noteTreeForgotten(key, t.TreeKnownFrom(old))
	}
}

// LeavesOut reports whether a backup, or a restore into a store of that level, leaves out a key of s. A restore
// deletes the leased keys that it doesn't leave out.
func (s *State) LeavesOut(e *Entry, level uint64) bool {
	if level < Level3 {
		return s.LeaseOfKey(e.Key) != nil
	}
	if isKeptRecord(e, level) {
		return true
	}
	return !s.keepsTreePast(e) && s.TreeKnownFrom(e).Revision == 0
}

// meansNothing reports whether the tree would not miss v. before is the value before it, or nil if that is gone.
func meansNothing(v, before *Value) bool {
	return v.Leased && (v.NoPast || before != nil && before.Leased)
}

// thinned drops values that mean nothing to the tree, the oldest first, until the rest fits the limits of
// earlierValues. It changes values, which begin with the newest.
func thinned(values []*Value, history int64) []*Value {
	bytes := 0
	for _, v := range values {
		bytes += len(v.Data)
	}
	var before *Value
	for i, v := range slices.Backward(values) {
		if (int64(len(values)) > history || bytes > MaxEarlierBytes) && meansNothing(v, before) {
			values, bytes = slices.Delete(values, i, i+1), bytes-len(v.Data)
		}
		before = v
	}
	return values
}
