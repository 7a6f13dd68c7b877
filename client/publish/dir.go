package publish

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"
)

// Dir is a Bucket in a directory of a local or shared file system that has hard
// links. What Create has returned is on disk.
type Dir string

// part ends the names of files that Create has not finished: they are listed, so
// that those of a process that died are collected like other uploads.
const part = ".part"

func (d Dir) file(path string) (string, error) {
	if !fs.ValidPath(path) {
		return "", fmt.Errorf("%q is no path of an object", path)
	}
	return filepath.Join(string(d), filepath.FromSlash(path)), nil
}

// Create implements Bucket.
func (d Dir) Create(_ context.Context, object string, size int64, r io.Reader) (err error) {
	name, err := d.file(object)
	if err != nil {
		return err
	}
	if err := d.makeParents(path.Dir(object)); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*"+part)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	n, err := io.Copy(f, r)
	if err != nil {
		return err
	}
	if n != size {
		return fmt.Errorf("%s has %d bytes instead of %d", object, n, size)
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := os.Link(f.Name(), name); err != nil { // unlike a rename it replaces nothing
		return err
	}
	return syncDir(filepath.Dir(name))
}

// makeParents makes the directories above an object, each durable in its own.
func (d Dir) makeParents(dir string) error {
	at := string(d)
	for segment := range strings.SplitSeq(dir, "/") {
		next := filepath.Join(at, segment)
		if err := os.Mkdir(next, 0o777); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		// Also of one that is there: who made it may not have come to this yet.
		if err := syncDir(at); err != nil {
			return err
		}
		at = next
	}
	return nil
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Open implements Bucket.
func (d Dir) Open(_ context.Context, path string) (io.ReadCloser, error) {
	name, err := d.file(path)
	if err != nil {
		return nil, err
	}
	return os.Open(name)
}

// Delete implements Bucket. Directories stay.
func (d Dir) Delete(_ context.Context, path string) error {
	name, err := d.file(path)
	if err != nil {
		return err
	}
	return os.Remove(name)
}

// List implements Bucket for a prefix that ends in a slash.
func (d Dir) List(ctx context.Context, prefix string, each func(path string, size int64, modified time.Time) error) error {
	top, err := d.file(strings.TrimSuffix(prefix, "/"))
	if err != nil {
		return err
	}
	return filepath.WalkDir(top, func(name string, entry fs.DirEntry, err error) error {
		if err == nil {
			err = ctx.Err()
		}
		if errors.Is(err, fs.ErrNotExist) || err == nil && entry.IsDir() {
			return nil
		}
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil // deleted meanwhile
		}
		if err != nil {
			return err
		}
		object, err := filepath.Rel(string(d), name)
		if err != nil {
			return err
		}
		return each(filepath.ToSlash(object), info.Size(), info.ModTime())
	})
}
