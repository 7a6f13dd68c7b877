package treefile

import (
	"fmt"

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
	t.Name = fmt.Sprintf("%s@%d", from.Prefix, from.Revision)
	t.Notes = []string{"the source is " + term.Printable(t.Name)}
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
		kind := trees.KindOf(sections.Adopt(k).Kind)
		kind.Settled = false // the target may have another schema
		if text := kind.String(); text != "" && len(text) <= fsm.MaxKindBytes {
			t.Kinds[k.Name] = text
		}
	}
	t.checkKeys(prefix)
	return t
}
