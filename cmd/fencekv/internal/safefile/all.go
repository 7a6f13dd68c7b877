package safefile

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/fencekv/fencekv/internal/sys/durable"
)

// Content is what a file is to contain.
type Content struct {
	Path  string
	Mode  os.FileMode // if the file is new
	Bytes []byte
}

// ReplaceAll replaces all files in order, or none. First it writes everything that needs space on the
// disk. If a file still can't be replaced, the ones before it get their old contents back.
//
// A file that is mounted by itself can't be renamed, so it is overwritten. A reader can then see a
// mixture of both contents for a moment.
func ReplaceAll(files ...Content) error {
	var swaps []*swap
	defer func() {
		for _, s := range swaps {
			s.discard()
		}
	}()
	for i, c := range files {
		s := &swap{Content: c}
		swaps = append(swaps, s)
		if err := s.prepare(i < len(files)-1); err != nil {
			return err
		}
	}
	for i, s := range swaps {
		if err := s.put(&s.next, s.Bytes); err != nil {
			return undoAll(swaps[:i+1], fmt.Errorf("replace %s: %w", s.Path, err))
		}
	}
	return nil
}

// undoAll restores the files after a failure, and adds the outcome to it.
func undoAll(swaps []*swap, failure error) error {
	outcome := "No file was changed"
	for _, s := range slices.Backward(swaps) {
		if err := s.undo(); err != nil {
			// Stop here, so that a file is only new if all before it are.
			outcome = fmt.Sprintf("%s and the files before it are changed, because its old contents can't be restored: %v", s.Path, err)
			break
		}
	}
	return fmt.Errorf("%w\n%s", failure, outcome)
}

// swap replaces one file, and can take that back.
type swap struct {
	Content
	existed        bool
	old            []byte
	next, previous *durable.File // both contents on disk; nil if the file is mounted, and once used
}

// prepare writes the new content to disk. If other files follow, it also copies the old content.
func (s *swap) prepare(followed bool) (err error) {
	if s.Path, err = fileBehind(s.Path); err != nil {
		return err
	}
	if err := durable.CheckReplaceable(s.Path); err != nil {
		return err
	}
	_, err = os.Stat(s.Path)
	if s.existed = err == nil; s.existed {
		if s.old, err = os.ReadFile(s.Path); err != nil {
			return err
		}
		if isMounted(s.Path) {
			file, err := os.OpenFile(s.Path, os.O_WRONLY, 0) // it may be read-only
			if err != nil {
				return err
			}
			return file.Close()
		}
	}
	if s.existed && followed {
		if s.previous, err = New(s.Path, s.Mode, false, bytes.NewReader(s.old)); err != nil {
			return err
		}
	}
	s.next, err = New(s.Path, s.Mode, false, bytes.NewReader(s.Bytes))
	return err
}

// put gives the file a content. It uses up the prepared copy of that, if there is one.
func (s *swap) put(prepared **durable.File, content []byte) error {
	if file := *prepared; file != nil {
		*prepared = nil
		err := file.Replace()
		_, notRenamed := errors.AsType[*os.LinkError](err)
		if !notRenamed && (errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported)) {
			return nil // some network file systems can't sync a directory
		}
		if !notRenamed || !errors.Is(err, syscall.EBUSY) {
			return err
		}
	}
	return overwrite(s.Path, content)
}

// undo gives the file its old content back, unless it still has that.
func (s *swap) undo() error {
	current, err := os.ReadFile(s.Path)
	switch {
	case !s.existed && errors.Is(err, os.ErrNotExist), s.existed && err == nil && bytes.Equal(current, s.old):
		return nil
	case !s.existed:
		return os.Remove(s.Path)
	}
	return s.put(&s.previous, s.old)
}

// discard removes the copies that were not used. One that stays behind is hidden and does no harm.
func (s *swap) discard() {
	for _, file := range []*durable.File{s.next, s.previous} {
		if file != nil {
			_ = file.Discard()
		}
	}
}

// overwrite writes a file in place. It does not empty the file first, so that the old content keeps
// its space on a full disk.
func overwrite(path string, content []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if _, err = file.Write(content); err == nil {
		err = errors.Join(file.Truncate(int64(len(content))), file.Sync())
	}
	return errors.Join(err, file.Close())
}

// Beside returns a path beside which files that belong to path can be made. That is path itself,
// unless the file is mounted into a directory that can't be written. Then it is in the directory for
// temporary files.
func Beside(path string) string {
	absolute, err := filepath.Abs(path)
	if err != nil || !isMounted(path) || isWritable(filepath.Dir(path)) {
		return path
	}
	sum := sha256.Sum256([]byte(absolute))
	return filepath.Join(os.TempDir(), fmt.Sprintf("fencekv-%x-%s", sum[:8], filepath.Base(path)))
}
