package targets

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/internal/text/textfile"
)

// resolvePaths turns the paths of the file, which are relative to it, into those that this process can open.
func (r *reader) resolvePaths() (err error) {
	dir, _ := filepath.Split(r.Path)
	if dir, err = filepath.EvalSymlinks(dir + "."); err != nil { // filepath.Dir would apply .. before the links
		return err
	}
	if r.Source, err = resolve(dir, r.Source); err != nil {
		return r.errorAt("source", err)
	}
	for i, name := range r.Files.Overrides {
		if r.Files.Overrides[i], err = resolve(dir, name); err != nil {
			return r.errorAt("override", err)
		}
	}
	return nil
}

// resolve returns the path of name in dir, unless reading it would leave dir.
func resolve(dir, name string) (string, error) {
	if name == "-" {
		return name, nil
	}
	if !filepath.IsLocal(name) {
		return "", outside(name)
	}
	path := filepath.Join(dir, name)
	if path == "-" {
		path = "./-"
	}
	top, err := realPath(dir)
	if err != nil {
		return "", err
	}
	start, err := realPath(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("there is no file %s\nPaths are relative to the target, and use / between their parts", textfile.Quote(path))
	}
	if err != nil {
		return "", err
	}
	return path, filepath.WalkDir(start, func(found string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case found == start:
		case entry.IsDir() && strings.HasPrefix(entry.Name(), "."): // nothing in it is read
			return filepath.SkipDir
		case entry.Type().IsRegular():
			return nil
		}
		return checkInside(top, found, path+strings.TrimPrefix(found, start))
	})
}

// checkInside returns an error if path leads out of top, or into the files of Git, where CI may keep its token.
func checkInside(top, path, shown string) error {
	reached, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) && strings.HasPrefix(filepath.Base(path), ".#") { // an editor's lock, which is not read
		return nil
	}
	if err != nil {
		return outside(shown)
	}
	relative, err := filepath.Rel(top, reached)
	if err != nil || !filepath.IsLocal(relative) {
		return outside(shown)
	}
	if slices.Contains(strings.Split(strings.ToLower(relative), string(filepath.Separator)), ".git") {
		return fmt.Errorf("%s leads into .git, which a target can't read", textfile.Quote(shown))
	}
	return nil
}

func realPath(path string) (string, error) {
	if !filepath.IsAbs(path) {
		here, err := os.Getwd()
		if err != nil {
			return "", err
		}
		path = here + string(filepath.Separator) + path // filepath.Join would apply .. before the links
	}
	return filepath.EvalSymlinks(path)
}

func outside(name string) error {
	return fmt.Errorf("%s does not lead to a file in the target's directory, and a target can't read others\n"+
		"Use a relative path, and move the file or the target", textfile.Quote(name))
}
