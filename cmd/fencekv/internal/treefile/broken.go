package treefile

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// A failed download or template leaves a file that is blank, or that has an error message such as
// "404: Not Found". Both are valid YAML. Targets of version 2 refuse them. Version 1 and flags only warn.

// refusedByVersion2 ends the warnings of version 1 and flags.
const refusedByVersion2 = "A target of version 2 refuses this"

// isStrict reports whether the rules of version 2 apply.
func (f *Flags) isStrict() bool { return f.TargetVersion >= 2 }

// isBlank reports whether a file has only white space, in any encoding.
func isBlank(data []byte) bool {
	text, err := textfile.Decode("", data)
	return err == nil && !bytes.ContainsFunc(text, func(r rune) bool { return !unicode.IsSpace(r) && !textfile.IsInvisible(r) })
}

// checkBlank turns the blank files into mistakes, or into warnings.
func (t *Tree) checkBlank() {
	const problem = "has only white space. Restore it, or write a comment into it if it is meant to be empty"
	var warnings []string
	for _, file := range t.blank {
		switch {
		case slices.ContainsFunc(t.Mistakes, func(m *tree.Error) bool { return m.File == file }):
		case t.strict:
			t.Mistakes = append(t.Mistakes, &tree.Error{File: file, Line: 1, Text: problem})
		default:
			warnings = append(warnings, fmt.Sprintf("%s: warning: %s. %s", file, problem, refusedByVersion2))
		}
	}
	t.Notes = append(t.Notes, firstWarnings(warnings)...)
}

// replacement is a source or a section's file that has none of the stored keys, while a plan deletes several there.
type replacement struct {
	name    string
	under   string   // the prefix, with the section
	deleted []string // full keys, sorted
}

func (r replacement) problem() string {
	return fmt.Sprintf("has none of the keys that are stored under %s, and the plan deletes %d there, such as %s",
		textfile.Quote(r.under), len(r.deleted), textfile.Quote(r.deleted[0]))
}

// findReplacements returns the files of sections that are replacements, or else the source if it is one.
// A file without keys is none. It is either blank, or empty on purpose.
func (w Tree) findReplacements(have *trees.Tree, changes []tree.Change) (found []replacement) {
	layers := w.allLayers()
	var files []parsedFile
	for _, layer := range layers {
		files = append(files, layer.sections...)
	}
	bySection := map[string][]string{}
	for _, file := range files {
		bySection[file.section] = []string{}
	}
	var deleted []string
	for _, c := range changes {
		if c.Kind == tree.Delete {
			section := innermostSection(c.Key, bySection)
			bySection[section] = append(bySection[section], have.Prefix+c.Key)
			deleted = append(deleted, have.Prefix+c.Key)
		}
	}
	add := func(name, section string, keys, deleted []string) {
		if len(deleted) >= 2 && len(keys) > 0 && !hasAny(have, keys) {
			found = append(found, replacement{name, have.Prefix + section, deleted})
		}
	}
	for _, file := range files {
		add(file.path, file.section, file.keys, bySection[file.section])
	}
	if source := layers[0]; found == nil && source.isLoaded && len(deleted) > 0 {
		add(source.name, "", source.Keys(), deleted)
	}
	return found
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

func hasAny(have *trees.Tree, keys []string) bool {
	return slices.ContainsFunc(keys, func(key string) bool {
		_, isStored := have.Values[key]
		_, isLeased := have.Leased[key]
		return isStored || isLeased
	})
}

// checkReplacements refuses the first replacement, if the rules of version 2 apply.
func (w Tree) checkReplacements(have *trees.Tree, changes []tree.Change) error {
	if !w.strict {
		return nil
	}
	found := w.findReplacements(have, changes)
	if found == nil {
		return nil
	}
	return fmt.Errorf("%s %s\nCheck that it is not broken. If it is right, keep one of the old keys in it for one apply. Nothing was changed",
		textfile.Quote(found[0].name), found[0].problem())
}

// warnOfReplacements is checkReplacements for version 1 and flags.
func (w Tree) warnOfReplacements(have *trees.Tree, changes []tree.Change) (warnings []string) {
	if w.strict {
		return nil
	}
	for _, r := range w.findReplacements(have, changes) {
		warnings = append(warnings, fmt.Sprintf("%s: warning: %s. Check that it is not broken. %s", r.name, r.problem(), refusedByVersion2))
	}
	return firstWarnings(warnings)
}
