package treecheck

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// A failed download or template leaves a file that is blank, or that has an error message such as
// "404: Not Found". Both are valid YAML.

// replacement is a source or a section's file that has none of the stored keys, while a plan deletes several there.
type replacement struct {
	name    string
	prefix  string
	section string   // empty for a source
	deleted []string // without the prefix, sorted
}

func (r replacement) problem() string {
	return fmt.Sprintf("has none of the keys that are stored under %s, and the plan deletes %d there, such as %s",
		textfile.Quote(r.prefix+r.section), len(r.deleted), textfile.Quote(r.prefix+r.deleted[0]))
}

// findReplacements returns the files of sections that are replacements, or else the source if it is one.
// A file without keys is none. It is either a treefile.EmptyFile, or empty on purpose.
func findReplacements(w treefile.Tree, have *trees.Tree, changes []tree.Change) (found []replacement) {
	deleted := deletedKeys(changes)
	if len(deleted) < 2 {
		return nil
	}
	layers, bySection := w.AllLayers(), groupBySection(w, deleted)
	var storedBelow []string
	for _, layer := range layers {
		below := groupBySection(w, storedBelow)
		for _, file := range layer.Sections {
			// If a lower layer has stored keys in the section, the deleted ones may have been its own too.
			if own := bySection[file.Section]; len(own) >= 2 && areAllNew(have, file.Keys) && len(below[file.Section]) == 0 {
				found = append(found, replacement{file.Path, have.Prefix, file.Section, own})
			}
		}
		for key := range layer.Tree {
			if isStored(have, key) {
				storedBelow = append(storedBelow, key)
			}
		}
	}
	if source := layers[0]; found == nil && source.Origin == "" && areAllNew(have, source.Keys()) {
		return []replacement{{source.Name, have.Prefix, "", deleted}}
	}
	return found
}

// warnOfLostOverrides warns of an override file, or a section's file in an override folder, that has none of the
// stored keys, while the plan deletes several there or gives them the values of lower layers. A broken file does
// that. But so does a new file that comes with a change of the source, so it is not refused.
func warnOfLostOverrides(w treefile.Tree, have *trees.Tree, changes []tree.Change) (warnings []string) {
	for i := 1; i < len(w.Layers); i++ {
		var lost []string
		for _, c := range changes {
			getsLowerValue := c.Kind == tree.Update && w.Owner[c.Key] < i && !bytes.Equal(c.Have.Data, c.Want.Data)
			if getsLowerValue || c.Kind == tree.Delete {
				lost = append(lost, c.Key)
			}
		}
		layer := w.Layers[i]
		files, bySection := layer.Sections, groupBySection(w, lost)
		if layer.Format != "" { // a single file covers the whole prefix
			files = []treefile.ParsedFile{{Path: layer.Name, Keys: layer.Keys()}}
			bySection[""] = lost
		}
		for _, file := range files {
			if own := bySection[file.Section]; len(own) >= 2 && areAllNew(have, file.Keys) {
				warnings = append(warnings, fmt.Sprintf("%s: warning: has none of the keys that are stored under %s, and the plan updates or deletes %d there, such as %s. Check that it is not broken",
					file.Path, textfile.Quote(have.Prefix+file.Section), len(own), textfile.Quote(have.Prefix+own[0])))
			}
		}
	}
	return firstWarnings(warnings)
}

func deletedKeys(changes []tree.Change) []string {
	var deleted []string
	for _, c := range changes {
		if c.Kind == tree.Delete {
			deleted = append(deleted, c.Key)
		}
	}
	return deleted
}

// groupBySection returns keys by the innermost section that they are in, among those of all layers.
func groupBySection(w treefile.Tree, keys []string) map[string][]string {
	bySection := map[string][]string{}
	for _, layer := range w.AllLayers() {
		for _, file := range layer.Sections {
			bySection[file.Section] = nil
		}
	}
	for _, key := range keys {
		section := innermostSection(key, bySection)
		bySection[section] = append(bySection[section], key)
	}
	return bySection
}

// innermostSection returns the longest of the sections that a key is in, or "".
func innermostSection(key string, sections map[string][]string) string {
	for end := strings.LastIndexByte(key, '/'); end >= 0; end = strings.LastIndexByte(key[:end], '/') {
		if _, found := sections[key[:end+1]]; found {
			return key[:end+1]
		}
	}
	return ""
}

// areAllNew reports whether there are keys, and none of them is stored.
func areAllNew(have *trees.Tree, keys []string) bool {
	return len(keys) > 0 && !slices.ContainsFunc(keys, func(key string) bool { return isStored(have, key) })
}

func isStored(have *trees.Tree, key string) bool {
	_, isValue := have.Values[key]
	_, isLeased := have.Leased[key]
	return isValue || isLeased
}

// checkReplacements refuses the replacements that the user has not accepted.
func checkReplacements(w treefile.Tree, have *trees.Tree, changes []tree.Change) error {
	var problems, flags []string
	var ifNew string
	for _, r := range findReplacements(w, have, changes) {
		if !slices.ContainsFunc(w.Accepted, r.isAcceptedBy) {
			problems = append(problems, textfile.Quote(r.name)+" "+r.problem())
			flags = append(flags, r.acceptFlag())
			if w.AllLayers()[0].Format == "" { // a directory
				ifNew = " If it is new, apply it before you remove other files."
			}
		}
	}
	if problems == nil {
		return nil
	}
	subject := cmp.Or(term.Mark(len(problems) > 1, "each file"), "it")
	problems = append(problems, warnOfUnusedAcceptance(w, have, changes)...)
	return fmt.Errorf("%s\nNothing was changed. Check that %s is not broken.%s\n"+
		"If somebody has rolled this change back, revert its commit.\n"+
		"If it is meant to replace those keys, pass this once:\n  %s",
		strings.Join(problems, "\n"), subject, ifNew, strings.Join(flags, " "))
}
