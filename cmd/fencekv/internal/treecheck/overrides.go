package treecheck

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/treefile"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// warnOfFolder returns a warning if version 2 would make other keys or values of an override. w is the source.
func warnOfFolder(w, override treefile.Tree) []string {
	if w.Strict || override.Dir == "" {
		return nil
	}
	if w.Dir == "" { // the source's files are no texts
		for _, key := range override.Keys() {
			if _, overrides := w.Tree[key]; !overrides && treefile.IsParsed(path.Base(key)) {
				return []string{fmt.Sprintf("%s: warning: is stored as one text, so its settings override nothing. Use --files merged, or a target of version 2", override.FileOf(key))}
			}
		}
	}
	if w.Exact && len(override.Tree) > 0 {
		return []string{fmt.Sprintf("%s: warning: %s does not apply to this folder. In a target of version 2 it does", override.Name, w.Wording.Name("keep-newline"))}
	}
	return nil
}

// warnOfRootedFile returns a warning if an override file seems meant for a section of the layers below it. Its keys
// go directly under the prefix, so they would not reach the programs that read the section.
func warnOfRootedFile(override treefile.Tree, below []treefile.Tree) []string {
	if override.Format == "" || len(override.Tree) == 0 || !treefile.IsParsed(filepath.Base(override.Name)) {
		return nil
	}
	name := treefile.SectionOf(filepath.Base(override.Name))
	var namesakes []treefile.ParsedFile
	for _, layer := range below {
		for key := range override.Tree {
			if _, overrides := layer.Tree[key]; overrides {
				return nil
			}
		}
		for _, file := range layer.Sections {
			if path.Base(file.Section) == name {
				namesakes = append(namesakes, file)
			}
		}
	}
	// A file that only adds keys to the section has understood where they go.
	isAddedTo := func(file treefile.ParsedFile) bool { return treefile.CoversAny(file.Section, override.Tree) }
	if namesakes == nil || slices.ContainsFunc(namesakes, isAddedTo) {
		return nil
	}
	return []string{fmt.Sprintf("%s: warning: overrides nothing, because its keys go directly under the prefix, and those of %s under %s. "+
		"Put its keys into that section, or give its folder as the override",
		override.Name, textfile.Quote(namesakes[0].Path), textfile.Quote(namesakes[0].Section))}
}
