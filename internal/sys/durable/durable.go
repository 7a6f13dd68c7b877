// Package durable writes files so that a power cut leaves the complete new file or the old one.
package durable

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/fencekv/fencekv/internal/sys/platform"
)

// WriteFile replaces the file at path with the output of write. The new file gets its name when all
// of it is on disk. If anything fails before that, the old file stays as it was.
func WriteFile(path string, mode os.FileMode, write func(*os.File) error) error {
	file, err := NewFile(path, mode, write)
	if err != nil {
		return err
	}
	return file.Replace()
}

// File is the complete new content of a file. It is on disk, but does not have its name yet.
type File struct{ temporary, path string }

// NewFile writes the output of write to disk, beside the file at path. Call Replace or Discard on the
// result. To replace several files, call NewFile for all of them first: a full disk then changes none.
func NewFile(path string, mode os.FileMode, write func(*os.File) error) (*File, error) {
	if err := CheckReplaceable(path); err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		if e, ok := errors.AsType[*os.PathError](err); ok {
			e.Path = path // the temporary name means nothing to the user
		}
		return nil, err
	}
	err = write(file)
	if err == nil {
		err = errors.Join(setMode(file, path, mode), file.Sync())
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return nil, errors.Join(err, os.Remove(file.Name()))
	}
	return &File{file.Name(), path}, nil
}

// CheckReplaceable returns an error if path leads to anything but a regular file. A file in the place of a pipe or
// a device would break every program that uses it. NewFile makes this check itself.
func CheckReplaceable(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return nil // it is new, or the write will say what is wrong
	}
	if !info.Mode().IsRegular() || isLinkToStream(path, info) {
		return fmt.Errorf("%s is not a regular file", path)
	}
	return nil
}

// isLinkToStream reports whether path is a link such as /dev/stdout. After a redirection, that leads to a regular
// file.
func isLinkToStream(path string, target os.FileInfo) bool {
	if _, err := os.Readlink(path); err != nil {
		return false
	}
	return slices.ContainsFunc([]*os.File{os.Stdin, os.Stdout, os.Stderr}, func(stream *os.File) bool {
		info, err := stream.Stat()
		return err == nil && os.SameFile(info, target)
	})
}

// setMode gives the new file for path its mode. It skips a chmod that changes nothing, because SMB shares and other
// file systems refuse them all. Any other refusal is an error, or the file would have the wrong readers.
func setMode(file modeFile, path string, mode os.FileMode) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if info.Mode() == mode {
		return nil
	}
	if err := file.Chmod(mode); err != nil {
		return fmt.Errorf("%s would have mode %04o instead of %04o: %w\nIf its file system has fixed modes, mount it with that one, as with file_mode=%04o",
			path, uint32(info.Mode().Perm()), uint32(mode), err, uint32(mode))
	}
	return nil
}

// modeFile is the part of an os.File that setMode needs.
type modeFile interface {
	Stat() (os.FileInfo, error)
	Chmod(os.FileMode) error
}

// Replace gives the new file its name.
func (f *File) Replace() error {
	if err := os.Rename(f.temporary, f.path); err != nil {
		return errors.Join(err, f.Discard())
	}
	return SyncDir(filepath.Dir(f.path))
}

// Discard removes the new file.
func (f *File) Discard() error { return os.Remove(f.temporary) }

// temporaryName matches the name of a new file, and has the name that it will get. An editor's .name.swp is none.
var temporaryName = regexp.MustCompile(`^\.(.+)\.\d+$`)

// RemoveUnfinished removes the new files that a crash has left in dir, if mine accepts the name that they would
// have got. Nobody may be writing one of those.
func RemoveUnfinished(dir string, mine func(name string) bool) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if parts := temporaryName.FindStringSubmatch(entry.Name()); parts != nil && mine(parts[1]) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, entry.Name())))
		}
	}
	return err
}

// SyncDir makes the names in dir durable. Syncing a file does not promise that its name survives a
// power cut. Windows has no such call.
func SyncDir(dir string) error {
	if platform.Windows {
		return nil
	}
	file, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("sync directory %s: %w", dir, err)
	}
	return nil
}

// MakeDir creates dir and its parents. Only this user can read dir, even if it existed with a wider
// mode.
func MakeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make directory: %w", err)
	}
	info, err := os.Stat(dir)
	if err != nil {
		return fmt.Errorf("make directory: %w", err)
	}
	owner, _, hasOwner := platform.Owner(info)
	foreign := hasOwner && owner != os.Geteuid()
	if info.Mode().Perm() == 0o700 && !foreign {
		return nil // see setMode
	}
	switch err := os.Chmod(dir, 0o700); {
	case err == nil:
		return nil
	case foreign && errors.Is(err, os.ErrPermission):
		return &ForeignDirError{Dir: dir, Owner: owner}
	default:
		return fmt.Errorf("make directory private: %w", err)
	}
}

// ForeignDirError means that a directory belongs to another user, as the root of a volume often does.
type ForeignDirError struct {
	Dir   string
	Owner int
}

func (e *ForeignDirError) Error() string {
	return fmt.Sprintf("%s belongs to the user with the ID %d, so this user can't make it private", e.Dir, e.Owner)
}

func (e *ForeignDirError) Unwrap() error { return os.ErrPermission }
