package cli

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

func (a *App) home() string { return cmp.Or(a.Env("HOME"), a.Env("USERPROFILE")) }

// BeginsWithTilde reports whether the first element of path is ~.
func BeginsWithTilde(path string) bool {
	return path == "~" || strings.HasPrefix(filepath.ToSlash(path), "~/")
}

// ExpandHome replaces the ~ at the start of a path that no shell has seen. Releases up to 0.3.0 made a
// directory named ~ instead, so a path that exists there stays as it is.
func (a *App) ExpandHome(path string) string {
	if !BeginsWithTilde(path) || a.home() == "" {
		return path
	}
	expanded := filepath.Join(a.home(), path[1:])
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return expanded
	}
	if entries, err := os.ReadDir(path); err == nil && len(entries) == 0 {
		if _, err := os.Lstat(expanded); err == nil { // the files have been moved there
			return expanded
		}
	}
	return path
}
