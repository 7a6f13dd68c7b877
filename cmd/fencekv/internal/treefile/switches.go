package treefile

import (
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
)

// replaceSwitches reads a word such as off as if its file had true or false, where it overrides a boolean of an
// earlier layer. So the files mean the same under a new prefix as under one that has that boolean. It sets Words.
func replaceSwitches(layers []Tree) {
	booleans := map[string]bool{}
	var lines Lines
	for i := range layers {
		layer := &layers[i]
		layer.Words = map[string]bool{}
		for name := range layer.Tree {
			if booleans[name] {
				layer.overrideBoolean(name, &lines)
			}
			// A null is there to be replaced, so it says nothing of the type.
			if k := layer.keyAsMeant(name); !k.KeepsPlace() {
				booleans[name] = isBoolean(k)
			}
		}
	}
}

// overrideBoolean handles a key that is a boolean in an earlier layer.
func (t *Tree) overrideBoolean(name string, lines *Lines) {
	v, kind := t.Tree[name], trees.KindOf(t.Kinds[name])
	boolean, isSwitch := document.Switch(v.Data)
	switch {
	case v.ContentType != "":
	case isSwitch && kind.Type == document.Unknown:
		v.Data = boolean
		t.Tree[name] = v
		if t.FormatOf(v) == tree.YAML {
			kind.Type = document.Boolean
			t.Kinds[name] = kind.String()
		}
	case !isSwitch && document.IsWord(v.Data) && lines.IsBare(*t, v):
		t.Words[name] = true
	}
}

// keyAsMeant returns a key with the type that its file states. The quotes of a .env file state none.
func (t *Tree) keyAsMeant(name string) document.Key {
	k := trees.KeyOf(name, t.Tree[name], t.Kinds[name])
	if k.Kind != "" && t.FormatOf(t.Tree[name]) == tree.Env {
		k.Kind = ""
	}
	return k
}

// isBoolean reports whether programs would get a boolean for a new key.
func isBoolean(k document.Key) bool {
	if len(k.Data) > len("false\r\n") {
		return false
	}
	if trees.KindOf(k.Kind).Type == document.Unknown && document.IsCapitalBoolean(k.Data) {
		return k.ContentType == ""
	}
	_, is := k.Value().(bool)
	return is
}
