package treetypes

import (
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
)

// keyFacts is what a file and the store say about one key.
type keyFacts struct {
	file   *treefile.Tree
	name   string
	value  tree.Value
	format tree.Format
	stated document.Kind // by the file

	exists    bool
	unchanged bool // it exists, with the bytes and the content type of value
	old       document.Key
	stored    document.Kind // as recorded, so without a guess
}

func collectKey(w *treefile.Tree, have *trees.Tree, name string, v tree.Value) keyFacts {
	before, exists := have.Values[name]
	return keyFacts{
		file: w, name: name, value: v, format: w.FormatOf(v), stated: trees.KindOf(w.Kinds[name]),
		exists: exists, unchanged: exists && before.Equal(v),
		old: trees.KeyOf(name, before, have.Kinds[name]), stored: trees.KindOf(have.Kinds[name]),
	}
}

// afterPlainWrite returns the key after a write of its value that states no type.
func (f keyFacts) afterPlainWrite() document.Key {
	return trees.KeyOf(f.name, f.value, "").Replacing(f.old)
}

// readAs returns the kind with which programs read the stored key. Its type may be a guess.
func (f keyFacts) readAs() document.Kind {
	kind := f.stored
	kind.Type, kind.Settled = f.old.Type(), false
	return kind
}

// hasWritersType reports whether the stored type is neither a guess nor the choice of a schema.
func (f keyFacts) hasWritersType() bool { return hasType(f.stored) && !f.stored.Settled }

// isBare reports whether the file has a number, a boolean or a date.
func (f keyFacts) isBare() bool { return isBareType(f.stated.Type) }

func isBareType(t document.Type) bool {
	return t == document.Number || t == document.Boolean || t == document.Date
}

// addsQuotes reports whether the file has a string where programs now read something else.
func (f keyFacts) addsQuotes() bool {
	return f.exists && f.stated.Type == document.String && f.old.Type() != document.String
}

// quotesSameType reports whether the value would have the type of the stored one, but for its quotes.
func (f keyFacts) quotesSameType() bool {
	return f.addsQuotes() && f.afterPlainWrite().Type() == f.old.Type()
}

// statesType reports whether the file has the type of a kind, as far as its format can. It is slow.
func (f keyFacts) statesType(kind document.Kind) bool {
	return hasSameType(*f.file, f.value, kind, f.stated)
}

// statesNames reports whether the file gives the key the same place as a kind.
func (f keyFacts) statesNames(kind document.Kind) bool {
	return hasSameNames(*f.file, f.name, kind, f.stated)
}
