package tree

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"unicode/utf8"
)

// Load reads a tree from a file or a directory. The ending of a file's name says its format.
//
// In a directory, each file holds the value of one key, and its path is the key. A newline at the
// end of a text is not part of the value. Load skips files and directories that are hidden or that
// editors leave as backups, such as limits~ and limits.bak.
func Load(path string) (Tree, error) { return load(path, trimNewline) }

// LoadExact is like Load, but a value in a directory is its whole file, including a newline at the end.
func LoadExact(path string) (Tree, error) {
	return load(path, func(data []byte) []byte { return data })
}

func load(path string, valueOf func(file []byte) []byte) (Tree, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return loadDir(path, valueOf)
	}
	f, err := FormatOf(path)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return Parse(path, f, text)
}

// notAKey matches the names of hidden files and of backups.
var notAKey = regexp.MustCompile(`^\.|~$|^#.*#$|\.(bak|orig)$`)

// trimNewline returns text without one newline at its end. It does not change binary data.
func trimNewline(data []byte) []byte {
	text, found := bytes.CutSuffix(data, []byte("\n"))
	if !found || !utf8.Valid(data) {
		return data
	}
	return bytes.TrimSuffix(text, []byte("\r"))
}

func loadDir(dir string, valueOf func(file []byte) []byte) (Tree, error) {
	t := Tree{}
	top, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	err = filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case path == top:
			return nil
		case notAKey.MatchString(entry.Name()) && entry.IsDir():
			return filepath.SkipDir
		case notAKey.MatchString(entry.Name()) || entry.IsDir():
			return nil
		}
		info, err := os.Stat(path) // follows symbolic links
		if err != nil {
			return err
		}
		if !info.Mode().IsRegular() {
			return &Error{path, 0, "is not a regular file"}
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		key, err := filepath.Rel(top, path)
		if err != nil {
			return err
		}
		t[filepath.ToSlash(key)] = Value{Data: valueOf(data), Position: path}
		return nil
	})
	return t, err
}
