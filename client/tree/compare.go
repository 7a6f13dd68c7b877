package tree

import (
	"slices"
	"strings"
)

// Kind says what a Change does to its key.
type Kind string

// The kinds of changes.
const (
	Add    Kind = "add"
	Update Kind = "update"
	Delete Kind = "delete"
)

// Change is the difference between two trees at one key.
type Change struct {
	Key  string
	Kind Kind
	Have Value // the current value; zero for an Add
	Want Value // the new value; zero for a Delete
}

// Compare returns the changes that turn have into want, in the order of the keys. Deletes come
// last. If prune is false, there are none: keys that are only in have stay.
func Compare(have, want Tree, prune bool) []Change {
	var changes []Change
	for key, v := range want {
		switch before, exists := have[key]; {
		case !exists:
			changes = append(changes, Change{key, Add, Value{}, v})
		case !before.Equal(v):
			changes = append(changes, Change{key, Update, before, v})
		}
	}
	sortByKey(changes)
	if !prune {
		return changes
	}
	writes := len(changes)
	for key := range have {
		if _, wanted := want[key]; !wanted {
			changes = append(changes, Change{key, Delete, have[key], Value{}})
		}
	}
	sortByKey(changes[writes:])
	return changes
}

func sortByKey(changes []Change) {
	slices.SortFunc(changes, func(a, b Change) int { return strings.Compare(a.Key, b.Key) })
}

// FillContentTypes returns t with the content types from have for the keys that have none. Use it
// before Compare if t comes from a directory or a .env file, because those cannot express content
// types. Nor can they express a null, so an empty value leaves one as it is.
func (t Tree) FillContentTypes(have Tree) Tree {
	filled := make(Tree, len(t))
	for key, v := range t {
		if v.ContentType == "" {
			v.ContentType = have[key].ContentType
		}
		if len(v.Data) == 0 && v.ContentType == jsonType && have[key].isNull() {
			v.Data = have[key].Data
		}
		filled[key] = v
	}
	return filled
}
