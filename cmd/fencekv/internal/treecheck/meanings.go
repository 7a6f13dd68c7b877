package treecheck

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treetypes"
	"github.com/fencekv/fencekv/internal/text/shell"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// CheckMeanings refuses the changes that would give programs something else than their file means. What is stored
// already is no reason to refuse.
func CheckMeanings(w treefile.Tree, have *trees.Tree, changes []tree.Change) error {
	if err := checkEncrypted(w, changes); err != nil {
		return err
	}
	var mistakes treefile.Mistakes
	for _, layer := range w.AllLayers() {
		for _, m := range changedMeanings(layer, changes) {
			if !m.MayBeText {
				mistakes = append(mistakes, &tree.Error{File: m.File, Line: m.Line, Text: describeMeaning(layer, m)})
			}
		}
	}
	for _, c := range treetypes.FindWordsOverBooleans(w, have, changes) {
		advice := "put it in quotes"
		if format := w.LayerOf(c.Key).FormatOf(c.Want); format != tree.YAML && format != tree.Env {
			advice = "first run: " + shell.Command("fencekv put %s %s --type string", have.Prefix+c.Key, string(c.Want.Data))
		}
		file, line := treefile.SplitPosition(c.Want.Position)
		mistakes = append(mistakes, &tree.Error{File: file, Line: cmp.Or(line, 1), Text: fmt.Sprintf(
			"%s is a boolean, and programs would take this word for true. Write true or false. For a string, %s", textfile.Quote(have.Prefix+c.Key), advice)})
	}
	for _, c := range treetypes.FindBrokenJSON(w, changes) {
		key := have.Prefix + c.Key
		mistakes = append(mistakes, &tree.Error{File: c.Want.Position, Line: 1, Text: fmt.Sprintf(
			"%s is JSON, but this is not: %s. For a string, first run: %s", textfile.Quote(key), textfile.WhyNotJSON(c.Want.Data),
			shell.Command("fencekv put %s %s --content-type text/plain", key, "@"+c.Want.Position))})
	}
	if mistakes == nil {
		return nil
	}
	return mistakes
}

// WarnOfMeanings warns of each change with a $word, which may be a variable or a part of a password. It also
// warns of a new key whose word overrides a boolean, which may be a typo or a mode such as auto.
func WarnOfMeanings(t treefile.Tree, changes []tree.Change) (warnings []string) {
	for _, c := range changes {
		if c.Kind == tree.Add && t.Words[c.Key] {
			warnings = append(warnings, fmt.Sprintf("%s: warning: %s is a boolean in an earlier file, and programs would take this word for true. "+
				"Write true or false, unless you mean a string", c.Want.Position, textfile.Quote(c.Key)))
		}
	}
	for _, m := range changedMeanings(t, changes) {
		if m.MayBeText {
			warnings = append(warnings, fmt.Sprintf("%s:%d: warning: %s", m.File, m.Line, describeMeaning(t, m)))
		}
	}
	return firstWarnings(warnings)
}

// changedMeanings returns those of t.Meanings that a change comes from.
func changedMeanings(t treefile.Tree, changes []tree.Change) (found []treefile.OtherMeaning) {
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
			found = append(found, m)
		}
	}
	return found
}

// describeMeaning names no variable, because $word may be the end of a password.
func describeMeaning(t treefile.Tree, m treefile.OtherMeaning) string {
	if m.Profile > 0 {
		advice := "Use " + t.Wording.Name("document") + " to give each document of the file its own prefix"
		if t.IsOverride || m.File != t.Name {
			advice = "Move it to a file of its own"
		}
		return fmt.Sprintf("document %d is only for a Spring profile, but all documents make one tree, so everybody would get its settings. %s", m.Profile, advice)
	}
	if m.HasModifier {
		return fmt.Sprintf("%s has a variable such as ${NAME:-default}, which reaches programs as text. "+
			"Write its value instead. If you mean the text, put it in single quotes", textfile.Quote(m.Key))
	}
	return fmt.Sprintf("%s has a variable such as %s, which reaches programs as text. "+
		"To replace it by the value of an earlier line, add %s. If you mean the text, put it in single quotes",
		textfile.Quote(m.Key), cmp.Or(term.Mark(m.MayBeText, "$NAME"), "${NAME}"), t.Wording.Set(t.ExpandSetting, ""))
}
