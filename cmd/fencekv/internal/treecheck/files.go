// Package treecheck looks at the changes that files would make, and words the warnings and refusals. It reads no
// file, and changes no key or type.
package treecheck

import (
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

// WarnOfFiles returns the warnings of files that may be broken or misplaced. They are no notes, because a saved
// plan has those, and its checksum and request IDs must not differ between releases.
func WarnOfFiles(w treefile.Tree, have *trees.Tree, changes []tree.Change, prune bool) (warnings []string) {
	layers := w.AllLayers()
	for i, layer := range layers {
		warnings = append(warnings, warnOfBlank(layer)...)
		if i > 0 {
			warnings = slices.Concat(warnings, warnOfFolder(layers[0], layer), warnOfRootedFile(layer, layers[:i]))
		}
	}
	if prune {
		warnings = append(warnings, warnOfReplacements(w, have, changes)...)
	}
	return append(warnings, warnOfLostOverrides(w, have, changes)...)
}

func warnOfBlank(layer treefile.Tree) (warnings []string) {
	for _, file := range layer.Blank {
		warnings = append(warnings, fmt.Sprintf("%s: warning: %s. %s", file, treefile.BlankProblem, refusedByVersion2))
	}
	return firstWarnings(warnings)
}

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

// firstWarnings shortens a list of warnings of one kind.
func firstWarnings(warnings []string) []string {
	const most = 20
	if len(warnings) > most {
		warnings = append(warnings[:most], fmt.Sprintf("and %d more such warnings", len(warnings)-most))
	}
	return warnings
}
