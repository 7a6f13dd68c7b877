package canaries

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file finds the way back to the released values. It advises the rollback of a tree only after it has worked out
// that rollback, and has seen that it changes exactly the canary's keys. Otherwise the keys go back one by one.

// Values of wire.Canary.NoUndo.
const (
	whyRestored   = "no rollback undoes a restore"
	whyHidden     = "you may not read all keys of the change"
	whyRewritten  = "a later write of a failed key is yet to be tried, and may be the correction"
	whyUnfinished = "an unfinished rollout has changed one of the keys, and may be the correction"
)

// canary is a wire.Canary with all of its keys.
type canary struct {
	wire.Canary
	tried []triedKey
}

// triedKey is a key for which a canary has a write that is not released.
type triedKey struct {
	key, layer string
	writes     []uint64   // that are not released, the newest first; at most maxHeld
	released   *fsm.Value // nil if the key doesn't exist for the others
	isGone     bool       // the store has lost the released value
}

// advise adds the way back to some canaries. Those with a key or a write in common get the same, because separate
// rollbacks would refuse or undo each other.
func (l *lister) advise(all []canary) {
	isAdvised := make([]bool, len(all))
	for first := range all {
		if isAdvised[first] || all[first].NoUndo != "" {
			continue
		}
		group := []*canary{&all[first]}
		for next := 0; next < len(group); next++ {
			for n := first + 1; n < len(all); n++ {
				if !isAdvised[n] && all[n].NoUndo == "" && goBackTogether(group[next], &all[n]) {
					group, isAdvised[n] = append(group, &all[n]), true
				}
			}
		}
		keys := keysOf(group)
		undo, isExact := l.planRollbacks(keys)
		for _, c := range group {
			if c.Undo = undo; !isExact {
				c.UndoKeys, c.MoreUndoKeys = planKeys(l.s, keys)
			}
		}
	}
}

// goBackTogether never joins a canary that has failed with one that may still pass, whose writes may be harmless.
func goBackTogether(a, b *canary) bool {
	bothFailed := a.HasFailed() && b.HasFailed()
	bothTry := !a.HasFailed() && !b.HasFailed() && a.Second == b.Second
	if !bothFailed && !bothTry {
		return false
	}
	writes := map[uint64]bool{}
	for _, k := range a.tried {
		for _, write := range k.writes {
			writes[write] = true
		}
	}
	// Two lists of one key both have its newest write.
	return slices.ContainsFunc(b.tried, func(k triedKey) bool {
		return slices.ContainsFunc(k.writes, func(write uint64) bool { return writes[write] })
	})
}

// keysOf returns the keys of some canaries in order. If their services have released different values of a key, it
// takes the oldest, because one of them fails with the newer ones.
func keysOf(group []*canary) (keys []triedKey) {
	for _, c := range group {
		keys = append(keys, c.tried...)
	}
	slices.SortStableFunc(keys, func(a, b triedKey) int {
		return cmp.Or(strings.Compare(a.key, b.key), cmp.Compare(len(b.writes), len(a.writes)))
	})
	return slices.CompactFunc(keys, func(a, b triedKey) bool { return a.key == b.key })
}

// planRollbacks returns one rollback for each layer, so that what the same change has written for other services stays.
func (l *lister) planRollbacks(keys []triedKey) (all []wire.Undo, isExact bool) {
	folders := map[string]string{} // by layer
	for _, k := range keys {
		folder, isKnown := folders[k.layer]
		if !isKnown {
			folder = folderOf(k.key)
		}
		for !strings.HasPrefix(k.key, folder) {
			folder = folderOf(strings.TrimSuffix(folder, "/"))
		}
		folders[k.layer] = folder
	}
	for _, folder := range slices.Sorted(maps.Values(folders)) {
		if len(all) > 0 && strings.HasPrefix(folder, all[len(all)-1].Prefix) {
			continue
		}
		inside := slices.DeleteFunc(slices.Clone(keys), func(k triedKey) bool { return !strings.HasPrefix(k.key, folder) })
		undo := wire.Undo{Prefix: folder}
		for _, k := range inside {
			undo.Only = append(undo.Only, k.writes...)
		}
		if undo.Only = sortedSet(undo.Only); !l.isExact(undo, inside) {
			return nil, false
		}
		all = append(all, undo)
	}
	return all, true
}

func folderOf(key string) string { return key[:strings.LastIndex(key, "/")+1] }

// isExact reports whether a rollback would give some keys their released values, and change no other key.
func (l *lister) isExact(undo wire.Undo, keys []triedKey) bool {
	if undo.Prefix == "" || !rollouts.IsPrintablePrefix(undo.Prefix) || !l.mayRead(undo.Prefix) {
		return false
	}
	if len(undo.Only) > history.MaxReverted || slices.ContainsFunc(keys, func(k triedKey) bool { return k.isGone }) {
		return false
	}
	changes, isPossible := l.revert(undo)
	differing := slices.DeleteFunc(slices.Clone(keys), func(k triedKey) bool { return k.isBack(l.s) })
	return isPossible && slices.EqualFunc(changes, differing, func(c history.KeyChange, k triedKey) bool {
		return c.Key == k.key && history.IsSameValue(c.New, k.released)
	})
}

// isBusy reports whether a key of the folder has been written several times since the writes to undo. A rollback of
// the folder would never find it unchanged, and its lock would make that key's writer need a token from then on.
func isBusy(s *fsm.State, undo wire.Undo) bool {
	const several = 4
	for e := range history.ScanEntries(s, undo.Prefix) {
		if !e.Now.Leased && len(e.Earlier) >= several && e.Earlier[several-1].Revision > slices.Max(undo.Only) {
			return true
		}
	}
	return false
}

// reverted is a result of history.Revert.
type reverted struct {
	changes    []history.KeyChange
	isPossible bool
}

// revert walks over a folder only once for all the services that share it.
func (l *lister) revert(undo wire.Undo) (changes []history.KeyChange, isPossible bool) {
	id := fmt.Sprint(undo)
	if _, isKnown := l.reverts[id]; !isKnown {
		changes, err := history.Revert(l.s, undo.Prefix, undo.Only)
		l.reverts[id] = reverted{changes, err == nil && !isBusy(l.s, undo)}
	}
	return l.reverts[id].changes, l.reverts[id].isPossible
}

// isBack reports whether the key has its released value, as after a transaction that has written it unchanged.
func (k triedKey) isBack(s *fsm.State) bool {
	newest, _ := s.TreeValueAt(s.Entry(k.key), fsm.MaxNumber)
	return !k.isGone && history.IsSameValue(newest, k.released)
}

// planKeys returns what the first keys must go back to, and how many others remain.
func planKeys(s *fsm.State, keys []triedKey) (first []wire.KeyUndo, more int64) {
	for _, k := range keys {
		switch {
		case k.isBack(s):
		case len(first) == maxListedKeys:
			more++
		default:
			first = append(first, wire.KeyUndo{Key: k.key, Version: k.releasedVersion(), Gone: k.isGone})
		}
	}
	return first, more
}

func (k triedKey) releasedVersion() uint64 {
	if k.released == nil {
		return 0
	}
	return k.released.Version
}

// withoutOverridden leaves out the writes that can't have made a canary fail, because a later layer overrides all of
// their keys, before and after. Their undo would only hurt the other services. If no other write is left, they stay.
func (n *round) withoutOverridden(keys []triedKey, released version) []triedKey {
	lasts := func(key string) bool {
		e := n.s.Entry(key)
		if e == nil {
			return false
		}
		old, _ := released.valueOf(n.s, e)
		newest, _ := n.s.TreeValueAt(e, fsm.MaxNumber)
		return history.Existing(old) != nil && history.Existing(newest) != nil
	}
	suspects := map[uint64]bool{}
	for _, k := range keys {
		if rollouts.IsUsed(k.key, n.Layers, lasts) {
			for _, write := range k.writes {
				suspects[write] = true
			}
		}
	}
	if len(suspects) == 0 {
		return keys
	}
	return slices.DeleteFunc(keys, func(k triedKey) bool {
		return !slices.ContainsFunc(k.writes, func(write uint64) bool { return suspects[write] })
	})
}
