package treefile

import (
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// keepLeased drops the changes that would give a key that expires the value it has. An export has such keys,
// and writing them back would keep a dead server listed for ever.
func (w Tree) keepLeased(have *trees.Tree, changes []tree.Change) (_ []tree.Change, notes []string) {
	if len(have.Leased) == 0 {
		return changes, nil
	}
	want := w.withContentTypes(have.Leased)
	var kept []string
	changes = slices.DeleteFunc(changes, func(c tree.Change) bool {
		stored, leased := have.Leased[c.Key]
		if !leased || !stored.Equal(want[c.Key]) {
			return false
		}
		kept = append(kept, c.Key)
		return true
	})
	if kept == nil {
		return changes, nil
	}
	return changes, []string{fmt.Sprintf("%s: warning: %s with a TTL or a lease, such as %s, will still expire, because an equal value is no change. To end a TTL, use fencekv put",
		w.name, term.CountOf(len(kept), "key"), textfile.Quote(have.Prefix+slices.Min(kept)))}
}
