package fsm_test

import (
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// The model's rules for what leased values mean to a tree. The journal checks what users see of that.

func momentOf(v *fsm.Value) fsm.Moment { return fsm.Moment{Revision: v.Revision, WallMs: v.WallMs} }

func isOrdinary(v *fsm.Value) bool { return !v.Leased }

// values returns all values of e that are kept, the newest first.
func (m *model) values(e *fsm.Entry) []*fsm.Value {
	all := append([]*fsm.Value{e.Now}, e.Earlier...)
	for _, r := range slices.Backward(m.retained[e.Key]) {
		all = append(all, r.Value)
	}
	return all
}

// endsWithLease reports whether key is that of a lock that is held.
func (m *model) endsWithLease(key string) bool {
	return slices.ContainsFunc(sorted(m.leaseKeys), func(k *fsm.LeaseKey) bool { return k.Key == key && m.holds(k.Resource, k.RequestID) })
}

// hasNoPast reports whether the store keeps nothing of key but leased values. Below level 3 it doesn't care.
func (m *model) hasNoPast(key string) bool {
	e := m.entries[key]
	if e == nil || m.header.Level < fsm.Level3 {
		return m.header.Level >= fsm.Level3
	}
	return !slices.ContainsFunc(m.values(e), isOrdinary) && (len(m.retained[key]) == 0 || e.Now.Origin == fsm.OriginUnknown)
}

// isNothingToTree reports whether v is a leased value that took no ordinary one away. before may be nil.
func (m *model) isNothingToTree(v, before *fsm.Value) bool {
	return m.header.Level >= fsm.Level3 && v.Leased && (v.NoPast || before != nil && before.Leased)
}

// thin drops such values, the oldest first, while a key with a past has too many earlier ones.
func (m *model) thin(e *fsm.Entry) {
	all := append(slices.Clone(e.Earlier), nil)
	for i := len(all) - 2; i >= 0 && !e.Now.NoPast; i-- {
		if int64(len(e.Earlier)) > m.header.Settings.History && m.isNothingToTree(all[i], all[i+1]) {
			e.Earlier = slices.Delete(e.Earlier, i, i+1)
		}
	}
}

// treeKnownFrom returns the oldest moment that is kept of e, or zero if the tree misses nothing before it.
func (m *model) treeKnownFrom(e *fsm.Entry) fsm.Moment {
	all := m.values(e)
	oldest := all[len(all)-1]
	leasedAtLevel2 := oldest.Leased && oldest.Origin == fsm.OriginUnknown
	if oldest.Version == 1 || oldest.NoPast || leasedAtLevel2 && (e.Now.Leased || e.Now.Deleted) {
		return fsm.Moment{}
	}
	return momentOf(oldest)
}

// treeChanged returns when e last changed its tree, or a later moment if that is not kept.
func (m *model) treeChanged(e *fsm.Entry) fsm.Moment {
	all := m.values(e)
	switch i := slices.IndexFunc(all, isOrdinary); {
	case i < 0:
		return m.treeKnownFrom(e)
	case i == 0 || all[i].Deleted:
		return momentOf(all[i])
	default:
		return momentOf(all[i-1])
	}
}
