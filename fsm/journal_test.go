package fsm_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"

	pasts "github.com/fencekv/fencekv/configuration/history"
)

// journal has every write of a history, and forgets none. What a store says about the past of a tree is
// checked against it. It never changes, it is replaced.
type journal struct {
	from     uint64 // it knows the keys from this revision on
	oldRules uint64 // the newest revision below level 3
	writes   []fsm.Change
	erased   map[string]uint64 // revision of the newest erasure, by key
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

// treeAt returns the values of the tree under prefix at a revision. Leased values are no part of it.
func (j journal) treeAt(prefix string, revision uint64) map[string]*fsm.Value {
	tree := map[string]*fsm.Value{}
	for _, c := range j.writes {
		if c.Value.Revision <= revision && strings.HasPrefix(c.Key, prefix) {
			if tree[c.Key] = c.Value; c.Value.Deleted || c.Value.Leased {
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
		changes, err := pasts.Tree.Diff(s, prefix, "", s.Revision(), revision, len(j.writes))
		if err == nil {
			h.same("tree by a diff", texts(afterChanges(now, changes), j.isVague), texts(want, j.isVague))
		} else if pasts.Tree.CompleteFrom(s, prefix).Revision <= revision {
			h.fatalf("the past of %s is said to be complete at revision %d, but %v", prefix, revision, err)
		}
		if changes, err = pasts.Rollback(s, prefix, revision); err == nil {
			h.same("tree after a rollback", texts(afterChanges(now, changes), j.isVague), texts(want, j.isVague))
			for _, c := range changes {
				if c.New == nil && s.Entry(c.Key).Now.Leased {
					h.fatalf("a rollback deletes the leased key %s", c.Key)
				}
			}
		}
		j.checkChanges(h, s, prefix)
	}
}

// checkChanges compares the history of a tree with the journal. It may lack only what is said to be gone, and
// keys that were never part of the tree are no reason to say so.
func (j journal) checkChanges(h *history, s *fsm.State, prefix string) {
	from := pasts.Tree.CompleteFrom(s, prefix).Revision
	text := func(key string, v *fsm.Value) string {
		if v.Deleted || v.Leased {
			return fmt.Sprint(v.Revision, " deletes ", key)
		}
		return fmt.Sprintf("%d puts %s %q", v.Revision, key, v.Data)
	}
	missing := map[string]uint64{} // revision of each change
	inTree, wasInTree, excused := map[string]bool{}, map[string]bool{}, max(j.from, j.oldRules)
	for _, c := range j.writes {
		if !strings.HasPrefix(c.Key, prefix) {
			continue
		}
		if (inTree[c.Key] || !c.Value.Leased) && !j.isVague(c.Key) {
			missing[text(c.Key, c.Value)] = c.Value.Revision
		}
		inTree[c.Key] = !c.Value.Leased && !c.Value.Deleted
		if wasInTree[c.Key] = wasInTree[c.Key] || !c.Value.Leased || c.Value.Revision <= j.from; wasInTree[c.Key] {
			excused = max(excused, c.Value.Revision)
		}
	}
	if from > excused {
		h.fatalf("leased keys have made the past of %s incomplete up to revision %d", prefix, from)
	}
	for writes := range pasts.Tree.Changes(s, prefix, s.Revision()) {
		for _, w := range writes {
			if missing[text(w.Key, w.Value)] == 0 && w.Value.Revision > j.from && !j.isVague(w.Key) {
				h.fatalf("the history says that revision %s", text(w.Key, w.Value))
			}
			delete(missing, text(w.Key, w.Value))
		}
	}
	for change, revision := range missing {
		if revision > max(from, j.from) {
			h.fatalf("the history of %s is complete from %d on, but lacks that revision %s", prefix, from, change)
		}
	}
}

// isVague reports whether key had a leased value at level 2, which could lose its past without a trace.
func (j journal) isVague(key string) bool {
	return slices.ContainsFunc(j.writes, func(c fsm.Change) bool { return c.Key == key && c.Value.Leased && c.Value.Origin == fsm.OriginUnknown })
}

func afterChanges(tree map[string]*fsm.Value, changes []pasts.KeyChange) map[string]*fsm.Value {
	tree = maps.Clone(tree)
	for _, c := range changes {
		tree[c.Key] = c.New
	}
	return tree
}

// texts returns the types and data of a tree.
func texts(tree map[string]*fsm.Value, skip func(key string) bool) map[string]string {
	all := map[string]string{}
	for key, v := range tree {
		if v != nil && !skip(key) {
			all[key] = v.ContentType + " " + string(v.Data)
		}
	}
	return all
}
