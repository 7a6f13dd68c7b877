package treefile

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// parsedFile is a file of a directory whose name says its format.
type parsedFile struct {
	path    string   // as the positions of its values have it
	section string   // where its keys go with files: sections. It is empty for a name such as .env
	keys    []string // those that it has given
}

// These match the names that tree.Reader skips, and the hidden files that it parses nevertheless.
var (
	skippedName = regexp.MustCompile(`^\.|~$|^#.*#$|(?i:\.(bak|orig))$`)
	hiddenEnv   = regexp.MustCompile(`(?i)^\.env([._-][a-z0-9_.-]+)?$`)
)

// listParsed returns the files of a directory that tree.Reader parses for sections. values are what it has read.
// They alone would not show the files without keys.
func listParsed(dir string, values tree.Tree) (files []parsedFile, err error) {
	top, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	keys := map[string][]string{}
	for key, v := range values {
		file, _ := splitPosition(v.Position)
		keys[file] = append(keys[file], key)
	}
	err = filepath.WalkDir(top, func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || file == top:
			return err
		case entry.IsDir() && skippedName.MatchString(entry.Name()):
			return filepath.SkipDir
		case entry.IsDir() || !isParsed(entry.Name()) || !isRegular(file):
			return nil
		}
		relative, err := filepath.Rel(top, file)
		found := parsedFile{path: file, keys: keys[file]}
		if folder, name := path.Split(filepath.ToSlash(relative)); sectionOf(name) != "" {
			found.section = folder + sectionOf(name) + "/"
		}
		files = append(files, found)
		return err
	})
	return files, err
}

func isParsed(name string) bool {
	if _, err := tree.FormatOf(name); err != nil || !strings.Contains(name, ".") {
		return false
	}
	if hiddenEnv.MatchString(name) && !strings.HasSuffix(name, ".swp") {
		name = name[1:]
	}
	return !skippedName.MatchString(name)
}

// inspectParsed finds the blank files and the sections of a directory whose files were parsed.
func (t *Tree) inspectParsed(dir string, how tree.Files) error {
	files, err := listParsed(dir, t.Tree)
	if err != nil {
		return err
	}
	for _, file := range files {
		if how == tree.Sections && file.section != "" {
			t.sections = append(t.sections, file)
		}
		if file.keys != nil {
			continue
		}
		data, err := textfile.ReadBytes(file.path, textfile.MaxData)
		if err != nil {
			return err
		}
		if isBlank(data) {
			t.blank = append(t.blank, file.path)
		}
	}
	return nil
}

// IsDir reports whether a source or an override is a directory.
func IsDir(path string) bool {
	info, err := os.Stat(path)
	return path != "-" && err == nil && info.IsDir()
}

// parsesFiles reports whether the files of a directory are parsed.
func (f *Flags) parsesFiles() bool { return f.files == "sections" || f.files == "merged" }

// warnOfFolder returns a warning if version 2 would make other keys or values of an override. f has the flags
// of the source w.
func (w Tree) warnOfFolder(override Tree, f *Flags) []string {
	if f.isStrict() || override.dir == "" {
		return nil
	}
	const advice = "A target of version 2 reads an override folder like its source"
	if w.dir == "" { // the source's files are no texts
		for _, key := range override.Keys() {
			if _, overrides := w.Tree[key]; !overrides && isParsed(path.Base(key)) {
				return []string{fmt.Sprintf("%s: warning: is stored as one text, so its settings override nothing. %s", override.fileOf(key), advice)}
			}
		}
	}
	if f.keepNewline && len(override.Tree) > 0 {
		return []string{fmt.Sprintf("%s: warning: %s does not apply to this folder. %s", override.name, w.Wording.Name("keep-newline"), advice)}
	}
	return nil
}

// warnOfRootedFile returns a warning if an override file seems meant for a section of the layers below it. Its keys
// go directly under the prefix, so they would not reach the programs that read the section.
func warnOfRootedFile(override Tree, below []Tree) []string {
	if override.format == "" || len(override.Tree) == 0 || !isParsed(filepath.Base(override.name)) {
		return nil
	}
	name := sectionOf(filepath.Base(override.name))
	var namesakes []parsedFile
	for _, layer := range below {
		for key := range override.Tree {
			if _, overrides := layer.Tree[key]; overrides {
				return nil
			}
		}
		for _, file := range layer.sections {
			if path.Base(file.section) == name {
				namesakes = append(namesakes, file)
			}
		}
	}
	// A file that only adds keys to the section has understood where they go.
	isAddedTo := func(file parsedFile) bool { return coversAny(file.section, override.Tree) }
	if namesakes == nil || slices.ContainsFunc(namesakes, isAddedTo) {
		return nil
	}
	return []string{fmt.Sprintf("%s: warning: overrides nothing, because its keys go directly under the prefix, and those of %s under %s. "+
		"Put its keys into that section, or give its folder as the override in a target of version 2",
		override.name, textfile.Quote(namesakes[0].path), textfile.Quote(namesakes[0].section))}
}
