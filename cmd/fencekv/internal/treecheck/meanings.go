package treecheck

import (
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// WarnOfMeanings returns a warning for each of t.Meanings that a change comes from.
func WarnOfMeanings(t treefile.Tree, changes []tree.Change) (warnings []string) {
	if len(t.Meanings) == 0 {
		return nil
	}
	changed := map[string][]int{}
	for _, c := range changes {
		file, line := treefile.SplitPosition(c.Want.Position)
		changed[file] = append(changed[file], line)
	}
	for _, lines := range changed {
		slices.Sort(lines)
	}
	for _, m := range t.Meanings {
		lines := changed[m.File]
		if i, _ := slices.BinarySearch(lines, m.First); i < len(lines) && lines[i] <= m.Last {
			warnings = append(warnings, fmt.Sprintf("%s:%d: warning: %s", m.File, m.Line, describeMeaning(t, m)))
		}
	}
	return firstWarnings(warnings)
}

// describeMeaning names no variable, because $word may be the end of a password.
func describeMeaning(t treefile.Tree, m treefile.OtherMeaning) string {
	if m.Profile > 0 {
		return fmt.Sprintf("document %d is only for a Spring profile, but all documents make one tree, so everybody gets its settings. "+
			"Use %s to give each document of the file its own prefix", m.Profile, t.Wording.Name("document"))
	}
	return fmt.Sprintf("%s has a variable such as ${NAME}, which reaches programs as text. "+
		"To replace it by the value of an earlier line, add %s. If you mean the text, put it in single quotes",
		textfile.Quote(m.Key), t.Wording.Set("expand"+term.Mark(t.IsOverride, "-overrides"), ""))
}
