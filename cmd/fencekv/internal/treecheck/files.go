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
		warnings = append(warnings, warnOfEmptyFiles(layer)...)
		if i > 0 {
			warnings = slices.Concat(warnings, warnOfFolder(layers[0], layer), warnOfRootedFile(layer, layers[:i]))
		}
	}
	if prune {
		warnings = append(warnings, warnOfKeylessSource(w, have, changes)...)
	}
	return slices.Concat(warnings, warnOfLostOverrides(w, have, changes), warnOfUnusedAcceptance(w, have, changes))
}

// firstWarnings shortens a list of warnings of one kind.
func firstWarnings(warnings []string) []string {
	const most = 20
	if len(warnings) > most {
		warnings = append(warnings[:most], fmt.Sprintf("and %d more such warnings", len(warnings)-most))
	}
	return warnings
}
