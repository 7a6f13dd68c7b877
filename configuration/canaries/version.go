package canaries

import (
	"cmp"
	"slices"

	"github.com/fencekv/fencekv/fsm"
)

// version is a set of writes. Each key has the value of its newest write in the set. The spans are in order, and
// don't touch. No method changes a version.
type version []span

// span has the revisions above its first number, and up to its second.
type span [2]uint64

// everything has all writes, also future ones.
var everything = upTo(fsm.MaxNumber)

func upTo(revision uint64) version { return between(0, revision) }

func between(after, upTo uint64) version {
	if upTo <= after {
		return nil
	}
	return version{{after, upTo}}
}

// only returns the version with exactly these writes.
func only(writes ...uint64) (v version) {
	for _, write := range writes {
		v = append(v, between(max(write, 1)-1, write)...)
	}
	return v.union()
}

// newestUpTo returns the highest revision in v that is not above a limit, or 0.
func (v version) newestUpTo(limit uint64) uint64 {
	n, _ := slices.BinarySearchFunc(v, limit, func(s span, limit uint64) int { return cmp.Compare(s[0], limit) })
	if n == 0 {
		return 0
	}
	return min(v[n-1][1], limit)
}

func (v version) newest() uint64 { return v.newestUpTo(fsm.MaxNumber) }

func (v version) has(write uint64) bool { return v.newestUpTo(write) == write }

// complete returns the revision up to which v has all writes.
func (v version) complete() uint64 {
	if len(v) == 0 || v[0][0] > 0 {
		return 0
	}
	return v[0][1]
}

// union also puts spans into order.
func (v version) union(others ...version) (joined version) {
	all := slices.Concat(v, slices.Concat(others...))
	slices.SortFunc(all, func(a, b span) int { return cmp.Compare(a[0], b[0]) })
	for _, s := range all {
		switch last := len(joined) - 1; {
		case s[1] <= s[0]:
		case last >= 0 && s[0] <= joined[last][1]:
			joined[last][1] = max(joined[last][1], s[1])
		default:
			joined = append(joined, s)
		}
	}
	return joined
}

// gaps returns all writes that v lacks.
func (v version) gaps() (lacking version) {
	var after uint64
	for _, s := range v {
		lacking, after = append(lacking, between(after, s[0])...), s[1]
	}
	return append(lacking, between(after, fsm.MaxNumber)...)
}

func (v version) without(other version) version {
	if len(other) == 0 {
		return v
	}
	return v.gaps().union(other).gaps()
}

// valueOf returns the value or tombstone of a key in v, which may be nil, and whether the store still knows that.
func (v version) valueOf(s *fsm.State, e *fsm.Entry) (*fsm.Value, bool) {
	value, known := s.TreeValueAt(e, v.newest())
	for value != nil && !v.has(value.Revision) {
		value, known = s.TreeValueAt(e, v.newestUpTo(value.Revision))
	}
	return value, known
}

func sortedSet[T cmp.Ordered](items []T) []T {
	slices.Sort(items)
	return slices.Compact(items)
}
