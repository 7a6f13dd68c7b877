package treecheck

import (
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// These warnings are about stored keys that don't become what their files say.

// WarnOfLeftovers returns a warning if changes put a section beside a stored value of that name, or the reverse.
func WarnOfLeftovers(w treefile.Tree, have *trees.Tree, changes []tree.Change) []string {
	var added []document.Key
	for _, c := range changes {
		if c.Kind == tree.Add {
			added = append(added, trees.KeyOf(c.Key, c.Want, w.Kinds[c.Key]))
		}
	}
	if added == nil || w.Imported {
		return nil
	}
	var left []string
	fitting := map[string]document.Key{}
	for key, v := range have.Values {
		k := trees.KeyOf(key, v, have.Kinds[key])
		if _, wanted := w.Tree[key]; !wanted && !k.KeepsPlace() {
			fitting[key], left = k, append(left, key)
		}
	}
	document.GiveWay(fitting, added)
	if left = slices.DeleteFunc(left, func(key string) bool { return fitting[key].Name != "" }); len(left) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: warning: a name becomes both a value and a section, because %s stays. To delete all keys that the file lacks, use %s",
		w.Name, textfile.Quote(have.Prefix+slices.Min(left)), w.Wording.SetForApply("prune"))}
}

// WarnOfLeased returns a warning of keys that keep their TTL or lease, unless there are none.
func WarnOfLeased(w treefile.Tree, prefix string, keys []string) []string {
	if keys == nil {
		return nil
	}
	return []string{fmt.Sprintf("%s: warning: %s with a TTL or a lease, such as %s, will still expire, because an equal value is no change. To end a TTL, use fencekv put",
		w.Name, term.CountOf(len(keys), "key"), textfile.Quote(prefix+slices.Min(keys)))}
}
