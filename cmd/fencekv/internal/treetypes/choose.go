// Package treetypes chooses the types of the keys that come from files. Many files state none, or one that their
// author didn't mean. Each guess collects facts, returns a named case, and then acts on that case.
package treetypes

import (
	"cmp"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// Choice has what to write for the keys of one layer.
type Choice struct {
	Values  tree.Tree // with their content types
	Kinds   tree.Kinds
	Updates []tree.Change // of the keys that keep their bytes, and get another kind
	Kept    []string      // the keys whose stored kind outweighs the file's, because that is an export without types
}

// Choose returns the types for the keys of a layer, which will replace those of have.
func Choose(w treefile.Tree, have *trees.Tree) Choice {
	values := WithContentTypes(w, have.Values)
	if w.Origin != "" {
		return copyKinds(w, have, values)
	}
	choice := keepTypes(w, have, withSwitches(w, have, values))
	for key, v := range choice.Values {
		before, exists := have.Values[key]
		if !exists || !before.Equal(v) {
			continue
		}
		if w.RecordKinds { // each key is written, because only the store knows what a schema makes of it
			choice.Kinds[key] = cmp.Or(choice.Kinds[key], have.Kinds[key])
		} else if !changesKind(w, key, v, have.Kinds[key], choice.Kinds[key]) {
			continue
		}
		choice.Updates = append(choice.Updates, tree.Change{Key: key, Kind: tree.Update, Have: before, Want: v})
	}
	return choice
}

// changesKind reports whether a key that keeps its bytes must be written for its kind.
func changesKind(w treefile.Tree, key string, v tree.Value, from, to string) bool {
	stored, wanted := trees.KindOf(from), trees.KindOf(to)
	switch {
	case from == to:
		return false
	case !hasType(stored), !hasType(trees.KindOf(w.Kinds[key])): // there is nothing to compare
		return false
	case stored.Settled: // its schema would choose the same again
		return false
	}
	return !hasSameNames(w, key, stored, wanted) || !hasSameType(w, v, stored, wanted)
}

// copyKinds is Choose for keys from the store. Programs have read each of them with some type, even if
// that was guessed, and must get the same from the copy.
func copyKinds(w treefile.Tree, have *trees.Tree, values tree.Tree) Choice {
	choice := Choice{Values: values, Kinds: tree.Kinds{}}
	for key, v := range values {
		stored, wanted := trees.KindOf(have.Kinds[key]), trees.KindOf(w.Kinds[key])
		readAs := trees.KeyOf(key, v, w.Kinds[key]).Type()
		before, exists := have.Values[key]
		keepsGuess := trees.KeyOf(key, v, "").Replacing(trees.KeyOf(key, before, "")).ContentType != v.ContentType
		if have.Kinds[key] != "" || keepsGuess || w.RecordKinds { // a write that states nothing would keep the stored type
			wanted.Type = readAs
		}
		if wanted.String() != "" {
			choice.Kinds[key] = wanted.String()
		}
		if !exists || !before.Equal(v) {
			continue
		}
		readsAlike := trees.KeyOf(key, before, have.Kinds[key]).Type() == readAs && stored.Marks == wanted.Marks && slices.Equal(stored.Joined, wanted.Joined)
		if !readsAlike || w.RecordKinds {
			choice.Updates = append(choice.Updates, tree.Change{Key: key, Kind: tree.Update, Have: before, Want: v})
		}
	}
	return choice
}
