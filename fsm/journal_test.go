package fsm_test

import (
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"

	pasts "github.com/fencekv/fencekv/internal/history"
)

// journal has every write of a history, and forgets none. What a store says about the past of a tree is
// checked against it. It never changes, it is replaced.
type journal struct {
	from   uint64 // it knows the keys from this revision on
	writes []fsm.Change
	erased map[string]uint64 // revision of the newest erasure, by key
}

// newJournal returns a journal that begins with the entries at a revision.
func newJournal(revision uint64, entries map[string]*fsm.Entry) journal {
	j := journal{from: revision}
	for _, e := range sorted(entries) {
		j = j.add(e.Key, e.Now)
	}
	return j
}

func (j journal) add(key string, v *fsm.Value) journal {
	j.writes = append(slices.Clip(j.writes), fsm.Change{Key: key, Value: v})
	return j
}

func (j journal) erase(key string, revision uint64) journal {
	erased := map[string]uint64{}
	maps.Copy(erased, j.erased)
	j.erased, erased[key] = erased, revision
	return j
}

// restore returns the journal after the restore of a backup of its time. A backup leaves out the keys of
// leases, with all their past.
func (j journal) restore(backup *fsm.State) journal {
	j.writes = slices.DeleteFunc(slices.Clone(j.writes), func(c fsm.Change) bool { return backup.Entry(c.Key) == nil && j.wasLeased(c.Key) })
	return j
}

// treeAt returns the values of the keys that existed under prefix at a revision.
func (j journal) treeAt(prefix string, revision uint64) map[string]*fsm.Value {
	tree := map[string]*fsm.Value{}
	for _, c := range j.writes {
		if c.Value.Revision <= revision && strings.HasPrefix(c.Key, prefix) {
			if tree[c.Key] = c.Value; c.Value.Deleted {
				delete(tree, c.Key)
			}
		}
	}
	return tree
}

// check compares the journal with what s says about one earlier revision, which depends on its index.
// The store may say that it doesn't know any more. The model decides whether it must.
func (j journal) check(h *history, s *fsm.State) {
	for key, revision := range j.erased {
		if e := s.Entry(key); e != nil {
			kept := slices.Collect(s.Values(e))
			if n := len(kept); n > 1 && kept[n-2].Revision < revision {
				h.fatalf("%s has a value that was erased at revision %d: %+v", key, revision, kept[n-1])
			}
		}
	}
	if len(j.writes) == 0 {
		return
	}
	revision := max(j.from, j.writes[int(s.Index())*7%len(j.writes)].Value.Revision)
	for _, prefix := range []string{"app/", "app/db/"} {
		want, now := j.treeAt(prefix, revision), j.treeAt(prefix, fsm.MaxNumber)
		changes, err := pasts.Diff(s, prefix, "", s.Revision(), revision, len(j.writes))
		if err == nil {
			h.same("tree by a diff", texts(afterChanges(now, changes), nil), texts(want, nil))
		} else if pasts.CompleteFrom(s, prefix).Revision <= revision {
			h.fatalf("the past of %s is said to be complete at revision %d, but %v", prefix, revision, err)
		}
		if changes, err = pasts.Rollback(s, prefix, revision); err == nil {
			h.same("tree after a rollback", texts(afterChanges(now, changes), j.wasLeased), texts(want, j.wasLeased))
		}
	}
}

// wasLeased reports whether key ever ended with a lease. A rollback has other rules for those.
func (j journal) wasLeased(key string) bool {
	return slices.ContainsFunc(j.writes, func(c fsm.Change) bool { return c.Key == key && c.Value.Leased })
}

func afterChanges(tree map[string]*fsm.Value, changes []pasts.KeyChange) map[string]*fsm.Value {
	tree = maps.Clone(tree)
	for _, c := range changes {
		tree[c.Key] = c.New
	}
	return tree
}

// texts returns the types and data of a tree. skip may be nil.
func texts(tree map[string]*fsm.Value, skip func(key string) bool) map[string]string {
	all := map[string]string{}
	for key, v := range tree {
		if v != nil && (skip == nil || !skip(key)) {
			all[key] = v.ContentType + " " + string(v.Data)
		}
	}
	return all
}
