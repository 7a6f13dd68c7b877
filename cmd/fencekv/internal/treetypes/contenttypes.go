package treetypes

import (
	"bytes"
	"encoding/json"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// WithContentTypes gives the stored content types to the values whose formats have none.
func WithContentTypes(w treefile.Tree, have tree.Tree) tree.Tree {
	if !w.Untyped {
		return w.Tree
	}
	want := w.FillContentTypes(have)
	for key, v := range w.Tree {
		if !want[key].Equal(v) && !keepsContentType(w.FormatOf(v), have[key], want[key], v) {
			want[key] = v
		}
	}
	return want
}

// keepsContentType reports whether to write filled, which is v with the content type of the value before.
func keepsContentType(format tree.Format, before, filled, v tree.Value) bool {
	switch {
	case treefile.HasTypes(format): // the file could have named one
		return false
	case filled.ContentType != wire.TypeJSON, bytes.Equal(filled.Data, before.Data):
		return true
	case format != "": // a new value is not JSON just because the old one was
		return false
	}
	return staysJSON(before, v) // a whole file, or a value of another store
}

// staysJSON reports whether v is meant as JSON. A number in place of a null is not.
func staysJSON(before, v tree.Value) bool {
	isNested := bytes.ContainsAny(v.Data, "[{")
	return json.Valid(v.Data) && (isNested || !trees.KeyOf("", before, "").KeepsPlace())
}

// FindBrokenJSON returns the changes in which a whole file would turn a list or an object into a string that only looks
// like one.
func FindBrokenJSON(w treefile.Tree, changes []tree.Change) (found []tree.Change) {
	for _, c := range changes {
		if c.Kind != tree.Update || c.Have.ContentType != wire.TypeJSON || c.Want.ContentType != "" {
			continue
		}
		layer := w.LayerOf(c.Key)
		isWholeFile := layer.Origin == "" && layer.FormatOf(c.Want) == ""
		if isWholeFile && beginsNested(c.Have.Data) && beginsNested(c.Want.Data) && !json.Valid(c.Want.Data) {
			found = append(found, c)
		}
	}
	return found
}

func beginsNested(data []byte) bool { return bytes.IndexAny(bytes.TrimSpace(data), "[{") == 0 }
