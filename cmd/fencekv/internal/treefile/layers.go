package treefile

import (
	"context"
	"errors"
	"fmt"
	"maps"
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
			w.Wording.Name("expand-overrides"), w.Wording.Name("override"), w.Wording.set("expand", ""))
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
		if path == "-" && slices.ContainsFunc(layers, func(l Tree) bool { return l.name == textfile.Stdin }) {
			return w, errors.New("only one file can come from standard input\nSave the others in files")
		}
		layer, err := Load(ctx, a, path, prefix, f.ofOverride(path))
		w.encrypted = slices.Concat(w.encrypted, layer.encrypted)
		if err != nil {
			return w, err
		}
		layer.warnings = slices.Concat(layer.warnings, w.warnOfFolder(layer, f), warnOfRootedFile(layer, layers))
		layers = append(layers, layer)
	}
	layers[0] = w
	return merge(layers, f.exclude), nil
}

// ofOverride returns f without the flags that describe the first file. The name of an override says its format.
// Since version 2 of targets, a folder is read like the source.
func (f Flags) ofOverride(path string) *Flags {
	f.format, f.document, f.from = "", 0, ""
	if !f.isStrict() {
		f.files, f.keepNewline = "", false
	}
	f.isOverride = true
	f.expand = f.expandOverrides && f.mayHaveVariables(path)
	return &f
}

// mayHaveVariables reports whether an override is a .env file, or a folder in which those are parsed.
func (f *Flags) mayHaveVariables(path string) bool {
	return isEnvFile(path) || f.isStrict() && f.parsesFiles() && IsDir(path)
}

// isEnvFile goes by the name if there is no such file, so that Load can say what is wrong.
func isEnvFile(path string) bool {
	format, _ := tree.FormatOf(path)
	info, err := os.Stat(path)
	return format == tree.Env && (err != nil || !info.IsDir())
}

// expandFlag returns the flag that expands the variables of the file that f is for.
func (f *Flags) expandFlag() string {
	return f.wording().set("expand"+term.Mark(f.isOverride, "-overrides"), "")
}

// adviseOnOverrides returns a line for the refusal of an --expand that may be meant for the overrides.
func (f *Flags) adviseOnOverrides() string {
	return term.Mark(len(f.Overrides) > 0 && !f.isOverride, "\nFor the files of "+f.wording().Name("override")+", use "+f.wording().set("expand-overrides", ""))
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
			if start != "" && strings.HasPrefix(pattern, start) && !coversAny(pattern, w.Tree) {
				return fmt.Errorf("%s begins with %s\nName the keys without their prefix. Nothing was changed", w.Wording.namePattern(pattern), term.Printable(start))
			}
		}
	}
	return nil
}

func coversAny(pattern string, t tree.Tree) bool {
	for key := range t {
		if (trees.Patterns{pattern}).Cover(key) {
			return true
		}
	}
	return false
}

// merge lets a later key replace an earlier one, and a later value or section an earlier section or value.
func merge(layers []Tree, exclude trees.Patterns) Tree {
	all := make([][]document.Key, len(layers))
	for i, layer := range layers {
		for name, v := range layer.Tree {
			all[i] = append(all[i], trees.KeyOf(name, v, layer.Kinds[name]))
		}
	}
	keys, owner := document.Merge(all)
	w := layers[0]
	if len(layers) > 1 {
		w.format, w.dir, w.imported = "", "", false // so the position of a value tells its format
	}
	w.Tree, w.Kinds, w.Notes, w.Mistakes = tree.Tree{}, tree.Kinds{}, nil, nil
	w.layers, w.owner, w.exclude = layers, map[string]int{}, exclude
	for name, k := range keys {
		if exclude.Cover(name) {
			continue
		}
		w.Tree[name], w.owner[name] = layers[owner[name]].Tree[name], owner[name]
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
func (w Tree) HasEmptyBase() bool { return w.layers != nil && w.layers[0].isSuspiciouslyEmpty() }

// isSuspiciouslyEmpty reports whether a layer has no keys, and doesn't say that it is meant so. In version 2, every
// file without keys does, because a blank one is a mistake.
func (w Tree) isSuspiciouslyEmpty() bool {
	isOnPurpose := w.strict && w.format != ""
	return len(w.Tree) == 0 && !isOnPurpose
}

// Compare returns the changes that turn the stored keys into those of w, the kinds to write with them, and all
// notes for their review.
func (w Tree) Compare(have *trees.Tree, prune bool) (changes []tree.Change, kinds tree.Kinds, notes []string) {
	layers := w.allLayers()
	if w.layers == nil {
		changes, kinds, notes = w.compare(have, prune)
	} else {
		changes, kinds, notes = w.compareLayers(have, prune)
	}
	for _, layer := range layers { // often the program that should have written it has failed
		if layer.isSuspiciouslyEmpty() && (len(changes) == 0 || len(layers) > 1) {
			notes = append(notes, layer.name+": warning: contains no keys")
		}
	}
	return changes, kinds, notes
}

// WarnOfFiles returns the warnings of files that may be broken or misplaced, given the changes from Compare. They
// are no notes, because a saved plan has those, and its checksum and request IDs must not differ between releases.
func (w Tree) WarnOfFiles(have *trees.Tree, changes []tree.Change, prune bool) (warnings []string) {
	for _, layer := range w.allLayers() {
		warnings = append(warnings, layer.warnings...)
	}
	if prune {
		warnings = append(warnings, w.warnOfReplacements(have, changes)...)
	}
	return append(warnings, w.warnOfLostOverrides(have, changes)...)
}

// allLayers returns the source, and then its overrides.
func (w Tree) allLayers() []Tree {
	if w.layers == nil {
		return []Tree{w}
	}
	return w.layers
}

// compareLayers compares each key by the rules of the layer that it comes from, because formats differ in what
// they can say. A layer sees neither the keys of the others nor the excluded ones.
func (w Tree) compareLayers(have *trees.Tree, prune bool) (changes []tree.Change, kinds tree.Kinds, notes []string) {
	included := maps.Clone(have.Values)
	maps.DeleteFunc(included, func(key string, _ tree.Value) bool { return w.exclude.Cover(key) })
	kinds, deletes := tree.Kinds{}, map[string]int{}
	for i, layer := range w.layers {
		seen := *have
		seen.Values, layer.Tree = maps.Clone(included), tree.Tree{}
		for key, owner := range w.owner {
			if owner == i {
				layer.Tree[key] = w.Tree[key]
			} else {
				delete(seen.Values, key)
			}
		}
		own, ownKinds, ownNotes := layer.compare(&seen, prune)
		for _, c := range own {
			if c.Kind == tree.Delete {
				deletes[c.Key]++
			} else {
				changes = append(changes, c)
			}
		}
		maps.Copy(kinds, ownKinds)
		notes = append(notes, ownNotes...)
	}
	for key, layers := range deletes {
		if !prune || layers == len(w.layers) { // any of them can spare a key from --prune
			changes = append(changes, tree.Change{Key: key, Kind: tree.Delete, Have: have.Values[key]})
		}
	}
	trees.SortChanges(changes)
	return changes, kinds, slices.Concat(notes, w.noteExcluded(have), w.Notes)
}

// noteExcluded says what the plan leaves out, and which patterns may be typos.
func (w Tree) noteExcluded(have *trees.Tree) (notes []string) {
	if w.exclude == nil {
		return nil
	}
	all := maps.Clone(have.Values)
	for _, layer := range w.layers {
		maps.Copy(all, layer.Tree)
	}
	maps.DeleteFunc(all, func(key string, _ tree.Value) bool { return !w.exclude.Cover(key) })
	if len(all) > 0 {
		notes = append(notes, fmt.Sprintf("%s leaves %s alone, such as %s", w.Wording.Name("exclude"), term.CountOf(len(all), "key"), textfile.Quote(have.Prefix+all.Keys()[0])))
	}
	for _, pattern := range w.unmatched(have) {
		notes = append(notes, fmt.Sprintf("warning: %s matches no key", w.Wording.namePattern(pattern)))
	}
	return notes
}

// unmatched returns the patterns of --exclude that match neither a stored key nor one of a layer.
func (w Tree) unmatched(have *trees.Tree) []string {
	return slices.DeleteFunc(slices.Clone(w.exclude), func(pattern string) bool {
		return coversAny(pattern, have.Values) || coversAny(pattern, have.Leased) ||
			slices.ContainsFunc(w.layers, func(l Tree) bool { return coversAny(pattern, l.Tree) })
	})
}

// CheckPrune refuses to delete keys while a pattern of --exclude matches none, because it may be a typo for one of
// them. It also refuses if an override from standard input is empty, because the program before the pipe may have failed.
// For a target of version 2, it refuses a file that replaces all stored keys.
func (w Tree) CheckPrune(have *trees.Tree, changes []tree.Change) error {
	if err := w.checkReplacements(have, changes); err != nil {
		return err
	}
	unmatched := w.unmatched(have)
	i := slices.IndexFunc(changes, func(c tree.Change) bool { return c.Kind == tree.Delete })
	if i >= 0 && slices.IndexFunc(w.layers, func(l Tree) bool { return l.name == textfile.Stdin && len(l.Tree) == 0 }) > 0 {
		return fmt.Errorf("--override - has no keys, and --prune would delete keys such as %s\nCheck the program before the pipe. Nothing was changed",
			textfile.Quote(have.Prefix+changes[i].Key))
	}
	if len(unmatched) == 0 || i < 0 {
		return nil
	}
	advice := "Correct the pattern"
	if meant := w.respell(unmatched[0], have); meant != nil {
		advice = "Write " + w.Wording.patterns(meant) + " instead"
	}
	return fmt.Errorf("%s matches no key, and %s would delete keys such as %s\n%s, or leave it out. Nothing was changed",
		w.Wording.namePattern(unmatched[0]), w.Wording.Name("prune"), textfile.Quote(have.Prefix+changes[i].Key), advice)
}

// CheckSpelling refuses to change a key that a pattern of --exclude seems meant for, if that pattern matches none.
func (w Tree) CheckSpelling(have *trees.Tree, changes []tree.Change) error {
	if len(changes) == 0 {
		return nil
	}
	for _, pattern := range w.unmatched(have) {
		meant := w.respell(pattern, have)
		if i := slices.IndexFunc(changes, func(c tree.Change) bool { return meant.Cover(c.Key) }); i >= 0 {
			return fmt.Errorf("%s matches no key, so the plan would change %s\nWrite %s instead, or leave it out. Nothing was changed",
				w.Wording.namePattern(pattern), textfile.Quote(have.Prefix+changes[i].Key), w.Wording.patterns(meant))
		}
	}
	return nil
}

// respell looks at all keys, so that its result also spares those that only a later plan changes.
func (w Tree) respell(pattern string, have *trees.Tree) trees.Patterns {
	all := maps.Clone(have.Values)
	for _, layer := range w.layers {
		maps.Copy(all, layer.Tree)
	}
	return trees.Respell(pattern, slices.Collect(maps.Keys(all)), have.Prefix, w.Origin)
}

// nameOf returns the name of the layer that a key comes from.
func (w Tree) nameOf(key string) string {
	if w.layers == nil {
		return w.name
	}
	return w.layers[w.owner[key]].name
}

// Unpruned returns the keys that only the store has, and that --prune would delete in addition to changes.
func (w Tree) Unpruned(have *trees.Tree, changes []tree.Change) (keys []string) {
	lacking := map[string]bool{}
	for key := range have.Values {
		if _, wanted := w.Tree[key]; !wanted {
			lacking[key] = true
		}
	}
	for _, c := range changes {
		delete(lacking, c.Key)
	}
	if len(lacking) == 0 || len(w.Tree) == 0 { // --prune refuses an empty file
		return nil
	}
	pruned, _, _ := w.Compare(have, true)
	for _, c := range pruned {
		if c.Kind == tree.Delete && lacking[c.Key] {
			keys = append(keys, c.Key)
		}
	}
	return keys
}
