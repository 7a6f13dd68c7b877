package treetypes

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
)

func hasType(k document.Kind) bool { return k.Type != document.Unknown }

func guessOf(v tree.Value) document.Type { return trees.KeyOf("", v, "").Type() }

// losesText reports whether v is guessed to be a number that programs print differently, such as 1.10.
func losesText(v tree.Value) bool {
	if guessOf(v) != document.Number || !bytes.ContainsAny(v.Data, ".eE") {
		return false
	}
	n, _ := strconv.ParseFloat(string(v.Data), 64)
	return strconv.FormatFloat(n, 'f', -1, 64) != string(v.Data)
}

// hasSameNames reports whether two kinds give a key the same place. A slash after a value is part of a name
// in any case.
func hasSameNames(w treefile.Tree, key string, a, b document.Kind) bool {
	for slash := 1; strings.Contains(key, "/"); slash++ {
		key = key[:strings.LastIndexByte(key, '/')]
		above, isValue := w.Tree[key]
		if slices.Contains(a.Joined, slash) != slices.Contains(b.Joined, slash) && (!isValue || trees.KeyOf(key, above, w.Kinds[key]).KeepsPlace()) {
			return false
		}
	}
	return true
}

// hasSameType reports whether wanted is the stored type, or as close to it as the format of v gets. JSON has
// no dates, for example.
func hasSameType(w treefile.Tree, v tree.Value, stored, wanted document.Kind) bool {
	stored.Joined, wanted.Joined = nil, nil
	if stored.String() == wanted.String() {
		return true
	}
	format := w.FormatOf(v)
	text, err := tree.WriteDocument(tree.Tree{"v": v}, tree.Kinds{"v": stored.String()}, format)
	if err != nil {
		return false
	}
	again, kinds, err := tree.Reader{Large: true}.ParseKinds("", format, text)
	return err == nil && again["v"].Equal(v) && kinds["v"] == wanted.String()
}

// sectionsOf returns the stored sections that have a slash in their name.
func sectionsOf(have *trees.Tree) document.Sections {
	var keys []document.Key
	for key, kind := range have.Kinds {
		if strings.Contains(kind, "/") {
			keys = append(keys, document.Key{Name: key, Kind: kind})
		}
	}
	return document.SectionsOf(keys)
}
