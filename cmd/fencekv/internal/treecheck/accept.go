package treecheck

import (
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/shell"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// Some ordinary edits also replace all keys of a file, such as a new name for its only section. Only the user can
// tell them from a failed download.

func (r replacement) isAcceptedBy(a treefile.Acceptance) bool {
	return slices.Contains(a.Files, r.name)
}

func (r replacement) acceptFlag() string {
	name := r.name
	if name == textfile.Stdin {
		name = "-"
	}
	return "--" + treefile.AcceptFlag + " " + term.Printable(shell.Word(name))
}

// NoteAccepted returns a note for each replacement that the user has accepted. That is how a saved plan shows it to
// its reviewer. The plan needs no field for it, because no release checks the files of a saved plan again.
func NoteAccepted(w treefile.Tree, have *trees.Tree, changes []tree.Change) (notes []string) {
	if w.Accepted == nil {
		return nil
	}
	for _, r := range findReplacements(w, have, changes) {
		if slices.ContainsFunc(w.Accepted, r.isAcceptedBy) {
			notes = append(notes, fmt.Sprintf("%s: warning: %s. --%s allows it", r.name, r.problem(), treefile.AcceptFlag))
		}
	}
	return notes
}

// warnOfUnusedAcceptance warns of the flags that make no difference. Left in a pipeline, they would let the next
// broken file through.
func warnOfUnusedAcceptance(w treefile.Tree, have *trees.Tree, changes []tree.Change) (warnings []string) {
	if w.Accepted == nil {
		return nil
	}
	found := findReplacements(w, have, changes)
	for _, a := range w.Accepted {
		if !slices.ContainsFunc(found, func(r replacement) bool { return r.isAcceptedBy(a) }) {
			warnings = append(warnings, fmt.Sprintf("warning: --%s names %s, but this plan doesn't need that", treefile.AcceptFlag, term.Printable(a.Given)))
		}
	}
	return warnings
}
