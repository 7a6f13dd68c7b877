package storage

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// confirmDamage calls use, which reads files below dir. It only reports ErrDamaged if all those files can be read,
// and a second call finds damage, too.
//
// An operator discards damaged data, so a failed read must not look like damage. But libraries hide that cause:
// Raft skips a snapshot that it can't read, and bbolt calls such a file invalid.
func confirmDamage[T any](dir string, use func() (T, error)) (T, error) {
	result, err := use()
	if !errors.Is(err, ErrDamaged) {
		return result, err
	}
	if err := readThrough(dir); err != nil {
		return result, fmt.Errorf("%w; the data may be intact, so check the disk and the permissions first", err)
	}
	return use()
}

// readThrough reads a file, or all files below a directory. It follows links, and skips what is gone.
func readThrough(path string) error {
	switch info, err := os.Stat(path); {
	case err != nil:
		return err
	case info.Mode().IsRegular():
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, file)
		return errors.Join(err, file.Close())
	case !info.IsDir() || info.Name() == "lost+found": // only root may read that
		return nil
	}
	entries, err := os.ReadDir(path)
	for _, entry := range entries {
		if err := readThrough(filepath.Join(path, entry.Name())); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return err
}
