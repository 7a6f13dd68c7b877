package treefile

import (
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// FromStore is like Load for the keys that another prefix had at from.Revision.
func FromStore(from *trees.Tree, prefix string, f *Flags) Tree {
	t := Tree{Tree: tree.Tree{}, Kinds: tree.Kinds{}, RecordKinds: f.recordKinds, Origin: from.Prefix}
	t.name = fmt.Sprintf("%s@%d", from.Prefix, from.Revision)
	t.Notes = []string{"the source is " + term.Printable(t.name)}
	if len(from.Leased) > 0 {
		t.Notes = append(t.Notes, fmt.Sprintf("left out %s with a TTL or a lease, such as %s",
			term.CountOf(len(from.Leased), "key"), textfile.Quote(from.Prefix+from.Leased.Keys()[0])))
	}
	var keys []document.Key
	for name, v := range from.Values {
		keys = append(keys, trees.KeyOf(name, v, from.Kinds[name]))
		v.Position = from.Prefix + name + "@" + v.Position
		t.Tree[name] = v
	}
	sections := document.SectionsOf(keys)
	for _, k := range keys {
		kind := kindOf(sections.Adopt(k).Kind)
		kind.Settled = false // the target may have another schema
		if text := kind.String(); text != "" && len(text) <= fsm.MaxKindBytes {
			t.Kinds[k.Name] = text
		}
	}
	t.checkKeys(prefix)
	return t
}

// copyKinds is keepTypes and compareKinds for keys from the store. Programs have read each of them with some type, even if
// that was guessed, and must get the same from the copy.
func (w Tree) copyKinds(have *trees.Tree, want tree.Tree) (kinds tree.Kinds, updates []tree.Change) {
	kinds = tree.Kinds{}
	for key, v := range want {
		stored, wanted := kindOf(have.Kinds[key]), kindOf(w.Kinds[key])
		readAs := trees.KeyOf(key, v, w.Kinds[key]).Type()
		before, exists := have.Values[key]
		keepsGuess := trees.KeyOf(key, v, "").Replacing(trees.KeyOf(key, before, "")).ContentType != v.ContentType
		if have.Kinds[key] != "" || keepsGuess || w.RecordKinds { // a write that states nothing would keep the stored type
			wanted.Type = readAs
		}
		if wanted.String() != "" {
			kinds[key] = wanted.String()
		}
		readsAlike := trees.KeyOf(key, before, have.Kinds[key]).Type() == readAs && stored.Marks == wanted.Marks && slices.Equal(stored.Joined, wanted.Joined)
		if exists && before.Equal(v) && (!readsAlike || w.RecordKinds) {
			updates = append(updates, tree.Change{Key: key, Kind: tree.Update, Have: before, Want: v})
		}
	}
	return kinds, updates
}
