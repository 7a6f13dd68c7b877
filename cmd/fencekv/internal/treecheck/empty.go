package treecheck

import (
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// WarnOfEmpty warns of the layers without keys. Often the program that should have written one has failed.
func WarnOfEmpty(w treefile.Tree, changes []tree.Change) (notes []string) {
	layers := w.AllLayers()
	if len(layers) == 1 && len(changes) > 0 { // the plan shows it
		return nil
	}
	for _, layer := range layers {
		if layer.IsSuspiciouslyEmpty() {
			notes = append(notes, layer.Name+": warning: contains no keys")
		}
	}
	return notes
}

func warnOfEmptyFiles(layer treefile.Tree) (warnings []string) {
	for _, e := range layer.Empty {
		warnings = append(warnings, e.Path+": warning: "+e.Problem())
	}
	return firstWarnings(warnings)
}

// warnOfKeylessSource warns if a source that is empty on purpose leaves only the keys of its overrides. A generator
// that dies after its header looks the same. Only a target of version 2 gets this far.
func warnOfKeylessSource(w treefile.Tree, have *trees.Tree, changes []tree.Change) []string {
	if w.Layers == nil || w.HasEmptyBase() {
		return nil
	}
	source, deleted := w.Layers[0], deletedKeys(changes)
	if len(source.Tree) > 0 || deleted == nil {
		return nil
	}
	return []string{fmt.Sprintf("%s: warning: has no keys, and the plan deletes %d, such as %s. Check that it is not broken",
		source.Name, len(deleted), textfile.Quote(have.Prefix+deleted[0]))}
}

// checkPlaceholders refuses a source that is an empty file if the plan deletes any key. It refuses an empty file in
// the source's directory if its section loses keys, and no other file of the source has any there. Merged files are
// one section.
func checkPlaceholders(w treefile.Tree, have *trees.Tree, changes []tree.Change) error {
	source := w.AllLayers()[0]
	if source.Empty == nil {
		return nil
	}
	all := deletedKeys(changes)
	if e := source.Empty[0]; source.IsWholeSource(e) && all != nil {
		problem := fmt.Sprintf("has only %s, and the plan deletes keys such as %s. %s", e.Has, textfile.Quote(have.Prefix+all[0]), e.Remedy())
		return treefile.Mistakes{{File: e.Path, Line: 1, Text: problem}}
	}
	deleted := groupBySection(w, all)
	kept := groupBySection(w, slices.DeleteFunc(source.Keys(), treefile.IsFiller))
	for _, e := range source.Empty {
		if own := deleted[e.Section]; own != nil && kept[e.Section] == nil {
			return fmt.Errorf("%s has only %s, and the plan deletes keys such as %s\n"+
				"Restore it, or write a comment into it if it is meant to be empty. Nothing was changed",
				textfile.Quote(e.Path), e.Has, textfile.Quote(have.Prefix+own[0]))
		}
	}
	return nil
}
