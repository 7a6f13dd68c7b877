package wire

import (
	"maps"
	"slices"
	"strings"
)

// HasFailed reports whether the canary has refused its keys, is sick, or has ended. A few failed checks are not enough.
func (c *Canary) HasFailed() bool { return c.State == ConsumerRefused || c.State == ConsumerLost }

// IsAbout reports whether a cause explains the failure of a canary.
func (c *Cause) IsAbout(canary Canary) bool {
	isTried := func(s SuspectChange) bool {
		return slices.ContainsFunc(canary.Keys, func(k CanaryKey) bool { return slices.Contains(k.Writes, s.Revision) })
	}
	return c.First.Name == canary.Name || slices.ContainsFunc(c.Suspects, isTried)
}

const (
	maxListedWrites = 64  // in a CanaryKey
	maxUndone       = 100 // revisions of one Rollback
)

// UndoOf returns the rollbacks that take back the writes of the canaries' keys, and so lead to the released values.
// It returns nil if that is impossible, because a released value is gone, or the writes are too many.
func UndoOf(canaries ...Canary) (all []Undo) {
	byFolder := map[string][]uint64{}
	for _, c := range canaries {
		for _, k := range c.Keys {
			folder := k.Key[:strings.LastIndex(k.Key, "/")+1]
			if c.MoreKeys > 0 && strings.HasPrefix(k.Key, c.Prefix) && c.Prefix != "" {
				folder = c.Prefix // the same writes may have changed keys in other folders
			}
			if k.Gone || len(k.Writes) >= maxListedWrites || folder == "" {
				return nil
			}
			byFolder[folder] = append(byFolder[folder], k.Writes...)
		}
	}
	for _, folder := range slices.Sorted(maps.Keys(byFolder)) {
		all = append(all, Undo{folder, byFolder[folder]})
		for len(all) > 1 {
			joined, belongTogether := joinUndos(all[len(all)-2], all[len(all)-1])
			if !belongTogether {
				break
			}
			all = append(all[:len(all)-2], joined)
		}
	}
	for i := range all {
		all[i].Only = slices.Compact(slices.Sorted(slices.Values(all[i].Only)))
		if len(all[i].Only) > maxUndone {
			return nil
		}
	}
	return all
}

// joinUndos makes one rollback of two if the first covers the second, or if both take back the same transaction.
func joinUndos(a, b Undo) (Undo, bool) {
	common := a.Prefix
	for !strings.HasPrefix(b.Prefix, common) {
		common = common[:strings.LastIndex(common[:len(common)-1], "/")+1]
	}
	shareWrite := slices.ContainsFunc(a.Only, func(revision uint64) bool { return slices.Contains(b.Only, revision) })
	isOneChange := shareWrite && common != ""
	return Undo{common, slices.Concat(a.Only, b.Only)}, common == a.Prefix || isOneChange
}
