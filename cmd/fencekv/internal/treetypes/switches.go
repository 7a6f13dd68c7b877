package treetypes

import (
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
)

// withSwitches replaces the words such as off by booleans, where the file states no type and the key is a boolean.
func withSwitches(w treefile.Tree, have *trees.Tree, values tree.Tree) (replaced tree.Tree) {
	replaced = make(tree.Tree, len(values))
	for key, v := range values {
		if boolean, isSwitch := document.Switch(v.Data); isSwitch && !hasType(trees.KindOf(w.Kinds[key])) && replacesBoolean(have, key, v) {
			v.Data = boolean
		}
		replaced[key] = v
	}
	return replaced
}

// replacesBoolean reports whether v is plain text, and would take the place of a boolean.
func replacesBoolean(have *trees.Tree, key string, v tree.Value) bool {
	before, exists := have.Values[key]
	if !exists || v.ContentType != "" || len(before.Data) > len("false\r\n") {
		return false
	}
	_, isBoolean := trees.KeyOf(key, before, have.Kinds[key]).Value().(bool)
	return isBoolean
}

// FindWordsOverBooleans returns the changes that would turn a boolean into a word without quotes, such as a typo.
func FindWordsOverBooleans(w treefile.Tree, have *trees.Tree, changes []tree.Change) (found []tree.Change) {
	var lines treefile.Lines
	for _, c := range changes {
		if c.Kind != tree.Update || !replacesBoolean(have, c.Key, c.Want) || !document.IsWord(c.Want.Data) {
			continue
		}
		_, isSwitch := document.Switch(c.Want.Data)
		if layer := w.LayerOf(c.Key); !isSwitch && layer.Origin == "" && lines.IsBare(layer, c.Want) {
			found = append(found, c)
		}
	}
	return found
}
