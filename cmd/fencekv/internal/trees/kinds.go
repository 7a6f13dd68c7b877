package trees

import (
	"cmp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/text/document"
)

// KeyOf returns a value as package document takes it.
func KeyOf(name string, v tree.Value, kind string) document.Key {
	return document.Key{Name: name, Data: v.Data, ContentType: v.ContentType, Kind: kind}
}

// KindToRestore returns the kind for a put of a rollback that brings back an earlier value. An empty one would keep
// the names of the current kind.
func KindToRestore(earlier, current string) string {
	if earlier == "" && strings.Contains(current, "/") {
		return document.NoKind
	}
	return earlier
}

// SortChanges puts changes into the order of tree.Compare.
func SortChanges(changes []tree.Change) {
	rank := map[tree.Kind]int{tree.Delete: 1}
	slices.SortFunc(changes, func(a, b tree.Change) int { return cmp.Or(rank[a.Kind]-rank[b.Kind], strings.Compare(a.Key, b.Key)) })
}

// KindOf returns the zero Kind for a text that it doesn't know.
func KindOf(text string) document.Kind {
	kind, _ := document.ParseKind(text)
	return kind
}
