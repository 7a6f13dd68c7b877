package plans

import (
	"maps"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treecheck"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treetypes"
)

// findChanges returns the changes that turn the stored keys into those of w, the kinds to write with them, and all
// notes for their review.
func findChanges(w treefile.Tree, have *trees.Tree, prune bool) (changes []tree.Change, kinds tree.Kinds, notes []string) {
	if w.Layers == nil {
		changes, kinds, notes = compareLayer(w, have, prune)
	} else {
		changes, kinds, notes = compareLayers(w, have, prune)
	}
	return changes, kinds, append(notes, treecheck.WarnOfEmpty(w, changes)...)
}

// compareLayers compares each key by the rules of the layer that it comes from, because formats differ in what
// they can say. A layer sees neither the keys of the others nor the excluded ones.
func compareLayers(w treefile.Tree, have *trees.Tree, prune bool) (changes []tree.Change, kinds tree.Kinds, notes []string) {
	included := maps.Clone(have.Values)
	maps.DeleteFunc(included, func(key string, _ tree.Value) bool { return w.Exclude.Cover(key) })
	kinds, deletes := tree.Kinds{}, map[string]int{}
	for i, layer := range w.Layers {
		seen := *have
		seen.Values, layer.Tree = maps.Clone(included), tree.Tree{}
		for key, owner := range w.Owner {
			if owner == i {
				layer.Tree[key] = w.Tree[key]
			} else {
				delete(seen.Values, key)
			}
		}
		own, ownKinds, ownNotes := compareLayer(layer, &seen, prune)
		for _, c := range own {
			if c.Kind == tree.Delete {
				deletes[c.Key]++
			} else {
				changes = append(changes, c)
			}
		}
		maps.Copy(kinds, ownKinds)
		notes = append(notes, ownNotes...)
	}
	for key, layers := range deletes {
		if !prune || layers == len(w.Layers) { // any of them can spare a key from --prune
			changes = append(changes, tree.Change{Key: key, Kind: tree.Delete, Have: have.Values[key]})
		}
	}
	trees.SortChanges(changes)
	return changes, kinds, slices.Concat(notes, treecheck.NoteExcluded(w, have), w.Notes)
}

// compareLayer is findChanges for one layer.
func compareLayer(w treefile.Tree, have *trees.Tree, prune bool) (_ []tree.Change, _ tree.Kinds, notes []string) {
	typed := treetypes.Choose(w, have)
	changes, ofLeased := keepLeased(w, have, tree.Compare(have.Values, typed.Values, prune))
	if !prune {
		changes = append(changes, filledPlaces(w, have, changes)...)
	}
	changes = slices.DeleteFunc(changes, func(c tree.Change) bool { return c.Kind == tree.Delete && w.LeftOut[c.Key] })
	changes = append(changes, typed.Updates...)
	trees.SortChanges(changes)
	notes = slices.Concat(w.Notes, ofLeased, treecheck.NoteKeptTypes(w, have.Prefix, typed.Kept),
		treecheck.WarnOfMeanings(w, changes), treecheck.WarnOfLookalikes(have, changes))
	if !prune {
		notes = append(notes, treecheck.WarnOfLeftovers(w, have, changes)...)
	}
	return changes, typed.Kinds, notes
}

// keepLeased drops the changes that would give a key that expires the value it has. A file from an earlier export
// may have such keys, and writing them back would keep a dead server listed for ever.
func keepLeased(w treefile.Tree, have *trees.Tree, changes []tree.Change) (_ []tree.Change, notes []string) {
	if len(have.Leased) == 0 {
		return changes, nil
	}
	want := treetypes.WithContentTypes(w, have.Leased)
	var kept []string
	changes = slices.DeleteFunc(changes, func(c tree.Change) bool {
		stored, leased := have.Leased[c.Key]
		if !leased || !stored.Equal(want[c.Key]) {
			return false
		}
		kept = append(kept, c.Key)
		return true
	})
	return changes, treecheck.WarnOfLeased(w, have.Prefix, kept)
}

// filledPlaces returns the deletes of the nulls and empty objects under which changes add keys.
func filledPlaces(w treefile.Tree, have *trees.Tree, changes []tree.Change) (deletes []tree.Change) {
	filled := map[string]bool{}
	for _, c := range changes {
		if c.Kind != tree.Add {
			continue
		}
		names := trees.KindOf(w.Kinds[c.Key]).Names(c.Key)
		for n := 1; n < len(names); n++ {
			key := strings.Join(names[:n], "/")
			v, stored := have.Values[key]
			if _, wanted := w.Tree[key]; stored && !wanted && trees.KeyOf(key, v, have.Kinds[key]).KeepsPlace() {
				filled[key] = true
			}
		}
	}
	for key := range filled {
		deletes = append(deletes, tree.Change{Key: key, Kind: tree.Delete, Have: have.Values[key]})
	}
	return deletes
}

// findUnpruned returns the keys that only the store has, and that --prune would delete in addition to changes.
func findUnpruned(w treefile.Tree, have *trees.Tree, changes []tree.Change) (keys []string) {
	lacking := map[string]bool{}
	for key := range have.Values {
		if _, wanted := w.Tree[key]; !wanted {
			lacking[key] = true
		}
	}
	for _, c := range changes {
		delete(lacking, c.Key)
	}
	if len(lacking) == 0 || len(w.Tree) == 0 { // --prune refuses an empty file
		return nil
	}
	pruned, _, _ := findChanges(w, have, true)
	for _, c := range pruned {
		if c.Kind == tree.Delete && lacking[c.Key] {
			keys = append(keys, c.Key)
		}
	}
	return keys
}
