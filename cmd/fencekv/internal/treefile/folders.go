package treefile

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/text/lazy"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// ParsedFile is a file of a directory whose name says its format.
type ParsedFile struct {
	Path    string   // as the positions of its values have it
	Section string   // where its keys go with files: sections. It is empty for a name such as .env
	Keys    []string // those that it has given
}

// These match the names that tree.Reader skips, and the hidden files that it parses nevertheless.
var (
	skippedName = lazy.Regexp(`^\.|~$|^#.*#$|(?i:\.(bak|orig))$`)
	hiddenEnv   = lazy.Regexp(`(?i)^\.env([._-][a-z0-9_.-]+)?$`)
)

// listParsed returns the files of a directory that tree.Reader parses for sections. values are what it has read.
// They alone would not show the files without keys.
func listParsed(dir string, values tree.Tree) (files []ParsedFile, err error) {
	top, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	keys := map[string][]string{}
	for key, v := range values {
		file, _ := SplitPosition(v.Position)
		keys[file] = append(keys[file], key)
	}
	err = filepath.WalkDir(top, func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || file == top:
			return err
		case entry.IsDir() && skippedName().MatchString(entry.Name()):
			return filepath.SkipDir
		case entry.IsDir() || !IsParsed(entry.Name()) || !isRegular(file):
			return nil
		}
		relative, err := filepath.Rel(top, file)
		found := ParsedFile{Path: file, Keys: keys[file]}
		if folder, name := path.Split(filepath.ToSlash(relative)); SectionOf(name) != "" {
			found.Section = folder + SectionOf(name) + "/"
		}
		files = append(files, found)
		return err
	})
	return files, err
}

// IsParsed reports whether a file of this name is parsed in a directory of sections.
func IsParsed(name string) bool {
	if _, err := tree.FormatOf(name); err != nil || !strings.Contains(name, ".") {
		return false
	}
	if hiddenEnv().MatchString(name) && !strings.HasSuffix(name, ".swp") {
		name = name[1:]
	}
	return !skippedName().MatchString(name)
}

// inspectParsed finds the empty files and the sections of a directory whose files were parsed.
func (t *Tree) inspectParsed(dir string, how tree.Files) error {
	files, err := listParsed(dir, t.Tree)
	if err != nil {
		return err
	}
	for _, file := range files {
		if how != tree.Sections {
			file.Section = ""
		}
		if file.Section != "" {
			t.Sections = append(t.Sections, file)
		}
		if !mayBeEmpty(slices.Values(file.Keys)) {
			continue
		}
		data, err := textfile.ReadBytes(file.Path, textfile.MaxData)
		if err != nil {
			return err
		}
		format, _ := tree.FormatOf(file.Path) // listParsed has checked the name
		if has := findEmptiness(format, data); has != "" {
			t.Empty = append(t.Empty, EmptyFile{file.Path, has, file.Section})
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
