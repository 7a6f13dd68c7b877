package canaries

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// version names the keys that a process has: those at a revision, without some writes.
type version struct {
	revision uint64
	held     []uint64
}

func (v version) has(write uint64) bool {
	return write <= v.revision && !slices.Contains(v.held, write)
}

func (v version) without(writes []uint64) version {
	if len(writes) == 0 {
		return v
	}
	return version{v.revision, sortedSet(slices.Concat(v.held, writes))}
}

// complete returns a revision up to which v has all writes.
func (v version) complete() uint64 {
	for _, write := range v.held {
		v.revision = min(v.revision, max(write, 1)-1)
	}
	return v.revision
}

// valueOf returns the value or tombstone of a key in v, which may be nil, and whether that is known.
func (v version) valueOf(s *fsm.State, e *fsm.Entry) (*fsm.Value, bool) {
	value, known := s.TreeValueAt(e, v.revision)
	for value != nil && !v.has(value.Revision) {
		value, known = s.TreeValueAt(e, value.Revision-1)
	}
	return value, known
}

// tree has the writes of some layers after a revision. It holds no entry, so it keeps no state in memory.
type tree struct {
	layers  []string
	after   uint64
	around  rollouts.Around
	keys    []string // that were written
	writes  []uint64 // the kept ones, and a restore, in order
	current []uint64 // those that a key still has, in order

	restore     uint64 // revision of the last one; 0 if there is none
	restoreAtMs int64
	changedAtMs int64 // of the newest write, restore or record of a rollout
}

func readTree(s *fsm.State, layers []string, around rollouts.Around, after uint64) *tree {
	t := &tree{layers: layers, after: after, around: around}
	if _, restore := s.Floor(); restore != nil {
		t.restore, t.restoreAtMs = restore.Revision, restore.WallMs
	}
	if t.restore > after { // what came before it can't be compared
		t.writes, t.changedAtMs, after = []uint64{t.restore}, t.restoreAtMs, t.restore
	}
	if record := around.Recorded(); record != nil {
		t.changedAtMs = max(t.changedAtMs, record.WallMs)
	}
	for e := range configuration(s, layers) {
		if e.Now.Revision <= after {
			continue
		}
		t.keys, t.current = append(t.keys, strings.Clone(e.Key)), append(t.current, e.Now.Revision)
		t.changedAtMs = max(t.changedAtMs, e.Now.WallMs)
		for v := range s.Values(e) {
			if v.Revision <= after {
				break
			}
			if !v.Leased {
				t.writes = append(t.writes, v.Revision)
			}
		}
	}
	t.keys, t.writes, t.current = sortedSet(t.keys), sortedSet(t.writes), sortedSet(t.current)
	return t
}

// newest returns 0 if there is no write.
func (t *tree) newest() uint64 {
	if len(t.writes) == 0 {
		return 0
	}
	return t.writes[len(t.writes)-1]
}

// lackedBy returns the writes that v doesn't have.
func (t *tree) lackedBy(v version) (writes []uint64) {
	from, _ := slices.BinarySearch(t.writes, v.complete()+1)
	for _, write := range t.writes[from:] {
		if !v.has(write) {
			writes = append(writes, write)
		}
	}
	return writes
}

// heldFrom returns the changes of these layers that stages keep from a consumer, whose report may be nil.
func (t *tree) heldFrom(s *fsm.State, report *fsm.Entry) []uint64 {
	return sortedSet(slices.DeleteFunc(t.around.HeldFrom(s, report), func(change uint64) bool {
		_, isCurrent := slices.BinarySearch(t.current, change)
		return !isCurrent
	}))
}

// Stamp returns the revision of the last write that a decision depends on, apart from reports. It walks over the layers.
func (v Service) Stamp(s *fsm.State) (stamp uint64) {
	if _, restore := s.Floor(); restore != nil {
		stamp = restore.Revision
	}
	layers := v.Layers()
	if record := rollouts.FindAround(s, layers).Recorded(); record != nil {
		stamp = max(stamp, record.Revision)
	}
	for e := range configuration(s, layers) {
		stamp = max(stamp, e.Now.Revision)
	}
	for _, layer := range layers {
		for folder := range rollouts.FoldersOf(layer) {
			if e := s.Entry(AcceptedKey(folder)); e != nil {
				stamp = max(stamp, e.Now.Revision)
			}
		}
	}
	return stamp
}

// isAccepted reports whether somebody has forced a write of a layer through.
func isAccepted(s *fsm.State, layer string, write uint64) bool {
	for folder := range rollouts.FoldersOf(layer) {
		e := s.Entry(AcceptedKey(folder))
		if e == nil {
			continue
		}
		upTo, err := wire.ParseNumber(strings.TrimSpace(string(e.Now.Data)))
		if err == nil && write <= min(upTo, e.Now.Revision) { // nobody can accept what is yet to be written
			return true
		}
	}
	return false
}

func isRestoreAccepted(s *fsm.State, layers []string, restore uint64) bool {
	return slices.ContainsFunc(layers, func(layer string) bool { return isAccepted(s, layer, restore) })
}

// layerOf returns the longest layer that has a key.
func (t *tree) layerOf(key string) (found string) {
	for _, layer := range t.layers {
		if strings.HasPrefix(key, layer) {
			found = max(found, layer)
		}
	}
	return found
}

// configuration yields the keys of some layers, without those that expire and the records of jobs. The loop must
// keep no entry.
func configuration(s *fsm.State, layers []string) iter.Seq[*fsm.Entry] {
	return func(yield func(*fsm.Entry) bool) {
		for _, layer := range layers {
			for e := range history.ScanEntries(s, layer) {
				if !e.Now.Leased && !yield(e) {
					return
				}
			}
		}
	}
}

func sortedSet[T cmp.Ordered](items []T) []T {
	slices.Sort(items)
	return slices.Compact(items)
}
