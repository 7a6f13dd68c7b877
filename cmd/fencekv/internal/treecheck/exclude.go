package treecheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// NoteExcluded says what the plan leaves out, and which patterns may be typos.
func NoteExcluded(w treefile.Tree, have *trees.Tree) (notes []string) {
	if w.Exclude == nil {
		return nil
	}
	all := maps.Clone(have.Values)
	for _, layer := range w.Layers {
		maps.Copy(all, layer.Tree)
	}
	maps.DeleteFunc(all, func(key string, _ tree.Value) bool { return !w.Exclude.Cover(key) })
	if len(all) > 0 {
		notes = append(notes, fmt.Sprintf("%s leaves %s alone, such as %s", w.Wording.Name("exclude"), term.CountOf(len(all), "key"), textfile.Quote(have.Prefix+all.Keys()[0])))
	}
	for _, pattern := range findUnmatched(w, have) {
		notes = append(notes, fmt.Sprintf("warning: %s matches no key", w.Wording.NamePattern(pattern)))
	}
	return notes
}

// findUnmatched returns the patterns of --exclude that match neither a stored key nor one of a layer.
func findUnmatched(w treefile.Tree, have *trees.Tree) []string {
	return slices.DeleteFunc(slices.Clone(w.Exclude), func(pattern string) bool {
		return treefile.CoversAny(pattern, have.Values) || treefile.CoversAny(pattern, have.Leased) ||
			slices.ContainsFunc(w.Layers, func(l treefile.Tree) bool { return treefile.CoversAny(pattern, l.Tree) })
	})
}

// CheckPrune refuses to delete keys while a pattern of --exclude matches none, because it may be a typo for one of
// them. It also refuses if an override from standard input is empty, because the program before the pipe may have failed.
// And it refuses a file that is empty or replaces all stored keys.
func CheckPrune(w treefile.Tree, have *trees.Tree, changes []tree.Change) error {
	if err := cmp.Or(checkPlaceholders(w, have, changes), checkReplacements(w, have, changes)); err != nil {
		return err
	}
	unmatched := findUnmatched(w, have)
	i := slices.IndexFunc(changes, func(c tree.Change) bool { return c.Kind == tree.Delete })
	if i >= 0 && slices.IndexFunc(w.Layers, func(l treefile.Tree) bool { return l.Name == textfile.Stdin && len(l.Tree) == 0 }) > 0 {
		return fmt.Errorf("--override - has no keys, and --prune would delete keys such as %s\nCheck the program before the pipe. Nothing was changed",
			textfile.Quote(have.Prefix+changes[i].Key))
	}
	if len(unmatched) == 0 || i < 0 {
		return nil
	}
	advice := "Correct the pattern"
	if meant := respell(w, unmatched[0], have); meant != nil {
		advice = "Write " + w.Wording.Patterns(meant) + " instead"
	}
	return fmt.Errorf("%s matches no key, and %s would delete keys such as %s\n%s, or leave it out. Nothing was changed",
		w.Wording.NamePattern(unmatched[0]), w.Wording.Name("prune"), textfile.Quote(have.Prefix+changes[i].Key), advice)
}

// CheckSpelling refuses to change a key that a pattern of --exclude seems meant for, if that pattern matches none.
func CheckSpelling(w treefile.Tree, have *trees.Tree, changes []tree.Change) error {
	if len(changes) == 0 {
		return nil
	}
	for _, pattern := range findUnmatched(w, have) {
		meant := respell(w, pattern, have)
		if i := slices.IndexFunc(changes, func(c tree.Change) bool { return meant.Cover(c.Key) }); i >= 0 {
			return fmt.Errorf("%s matches no key, so the plan would change %s\nWrite %s instead, or leave it out. Nothing was changed",
				w.Wording.NamePattern(pattern), textfile.Quote(have.Prefix+changes[i].Key), w.Wording.Patterns(meant))
		}
	}
	return nil
}

// respell looks at all keys, so that its result also spares those that only a later plan changes.
func respell(w treefile.Tree, pattern string, have *trees.Tree) trees.Patterns {
	all := maps.Clone(have.Values)
	for _, layer := range w.Layers {
		maps.Copy(all, layer.Tree)
	}
	return trees.Respell(pattern, slices.Collect(maps.Keys(all)), have.Prefix, w.Origin)
}
