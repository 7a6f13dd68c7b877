package treefile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// Merge returns w with the files of --override on top, and without the keys of --exclude.
func (w Tree) Merge(ctx context.Context, a *cli.App, prefix string, f *Flags) (Tree, error) {
	if f.expandOverrides && !slices.ContainsFunc(f.Overrides, f.mayHaveVariables) {
		return w, fmt.Errorf("%s needs %s with a .env file\nOther formats have no variables. For the first file, use %s",
			w.Wording.Name("expand-overrides"), w.Wording.Name("override"), w.Wording.Set("expand", ""))
	}
	if len(f.Overrides)+len(f.exclude) == 0 {
		return w, nil
	}
	if err := w.checkExclude(prefix, f.exclude); err != nil {
		return w, err
	}
	layers := []Tree{w}
	for _, path := range f.Overrides {
		if path == "" {
			return w, errors.New("--override is empty\nName a file, or leave the flag out")
		}
		if path == "-" && slices.ContainsFunc(layers, func(l Tree) bool { return l.Name == textfile.Stdin }) {
			return w, errors.New("only one file can come from standard input\nSave the others in files")
		}
		layer, err := Load(ctx, a, path, prefix, f.ofOverride(path))
		w.Encrypted = slices.Concat(w.Encrypted, layer.Encrypted)
		if err != nil {
			return w, err
		}
		layers = append(layers, layer)
	}
	layers[0] = w
	return merge(layers, f.exclude), nil
}

// ofOverride returns f without the flags that describe the first file. The name of an override says its format.
// A folder is read like the source, except in a target of version 1. Only version 2 also keeps its newlines.
func (f Flags) ofOverride(path string) *Flags {
	f.format, f.document, f.from = "", 0, ""
	f.keepNewline = f.keepNewline && f.isStrict()
	if f.TargetVersion == 1 {
		f.files = ""
	}
	f.isOverride = true
	f.expand = f.expandsOverrides() && f.mayHaveVariables(path)
	return &f
}

// overridesFollowExpand reports whether --expand also covers the overrides. In a target of version 1 it never did.
func (f *Flags) overridesFollowExpand() bool {
	return f.TargetVersion != 1 && f.overridesFlag != nil && !f.overridesFlag.Changed
}

func (f *Flags) expandsOverrides() bool {
	return f.expandOverrides || f.expand && f.overridesFollowExpand()
}

// ExpandsAnOverride reports whether --expand has a use even if the source has no variables.
func (f *Flags) ExpandsAnOverride() bool {
	return f.overridesFollowExpand() && slices.ContainsFunc(f.Overrides, f.mayHaveVariables)
}

// mayHaveVariables reports whether an override is a .env file, or a folder in which those are parsed.
func (f *Flags) mayHaveVariables(path string) bool {
	return isEnvFile(path) || f.TargetVersion != 1 && f.parsesFiles() && IsDir(path)
}

// isEnvFile goes by the name if there is no such file, so that Load can say what is wrong.
func isEnvFile(path string) bool {
	format, _ := tree.FormatOf(path)
	info, err := os.Stat(path)
	return format == tree.Env && (err != nil || !info.IsDir())
}

// checkExclude refuses the patterns that can't be meant so, because the keys that they should protect would change.
func (w Tree) checkExclude(prefix string, exclude trees.Patterns) error {
	if err := exclude.Check(); err != nil {
		return fmt.Errorf("%s %w", w.Wording.Name("exclude"), err)
	}
	for _, pattern := range exclude {
		if pattern == "" {
			return errors.New("--exclude is empty\nName a key, or leave the flag out")
		}
		for _, start := range []string{prefix, w.Origin, "/"} {
			if start != "" && strings.HasPrefix(pattern, start) && !CoversAny(pattern, w.Tree) {
				return fmt.Errorf("%s begins with %s\nName the keys without their prefix. Nothing was changed", w.Wording.NamePattern(pattern), term.Printable(start))
			}
		}
	}
	return nil
}

// CoversAny reports whether a pattern of --exclude matches a key of t.
func CoversAny(pattern string, t tree.Tree) bool {
	for key := range t {
		if (trees.Patterns{pattern}).Cover(key) {
			return true
		}
	}
	return false
}

// merge lets a later key replace an earlier one, and a later value or section an earlier section or value.
func merge(layers []Tree, exclude trees.Patterns) Tree {
	replaceSwitches(layers)
	all := make([][]document.Key, len(layers))
	for i, layer := range layers {
		for name, v := range layer.Tree {
			all[i] = append(all[i], trees.KeyOf(name, v, layer.Kinds[name]))
		}
	}
	keys, owner := document.Merge(all)
	w := layers[0]
	if len(layers) > 1 {
		w.Format, w.Dir, w.Imported = "", "", false // so the position of a value tells its format
	}
	w.Tree, w.Kinds, w.Notes, w.Mistakes = tree.Tree{}, tree.Kinds{}, nil, nil
	w.Layers, w.Owner, w.Exclude = layers, map[string]int{}, exclude
	for name, k := range keys {
		if exclude.Cover(name) {
			continue
		}
		w.Tree[name], w.Owner[name] = layers[owner[name]].Tree[name], owner[name]
		if k.Kind != "" {
			w.Kinds[name] = k.Kind
		}
	}
	for _, layer := range layers {
		w.Mistakes = append(w.Mistakes, layer.Mistakes...)
	}
	return w
}

// HasEmptyBase reports whether w was merged, and its first file has no keys, perhaps by mistake.
func (w Tree) HasEmptyBase() bool { return w.Layers != nil && w.Layers[0].IsSuspiciouslyEmpty() }

// IsSuspiciouslyEmpty reports whether a layer has no keys, and doesn't say that it is meant so. In version 2, every
// file without keys does, unless it is an EmptyFile, which has its own message.
func (w Tree) IsSuspiciouslyEmpty() bool {
	isOnPurpose := w.Strict && w.Format != ""
	return len(w.Tree) == 0 && !isOnPurpose
}

// AllLayers returns the source, and then its overrides.
func (w Tree) AllLayers() []Tree {
	if w.Layers == nil {
		return []Tree{w}
	}
	return w.Layers
}

// LayerOf returns the layer that a key comes from.
func (w Tree) LayerOf(key string) Tree { return w.AllLayers()[w.Owner[key]] }

// NameOf returns the name of the layer that a key comes from.
func (w Tree) NameOf(key string) string { return w.LayerOf(key).Name }
