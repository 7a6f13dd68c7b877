// Package backupdir names and lists the backups in a directory.
//
// Several nodes and clusters may have used the directory, and a new cluster often has the node names of a
// lost one. So only the contents of a file say which store it holds, and how new it is.
package backupdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/fencekv/fencekv/internal/sys/durable"
	"github.com/fencekv/fencekv/internal/sys/keyfile"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/backupfile"
)

// Extension ends the name of a scheduled backup. That of an encrypted one goes on with AgeExtension.
const (
	Extension    = ".fksnap"
	AgeExtension = ".age"
)

const timeLayout = "20060102T150405.000Z"

var scheduledName = regexp.MustCompile(`^fencekv-(.+)-(\d{8}T\d{6}\.\d{3}Z)-r\d+\.fksnap(\.age)?$`)

// Name returns the file name of a scheduled backup that is plain.
func Name(node string, at time.Time, revision uint64) string {
	return fmt.Sprintf("fencekv-%s-%s-r%d%s", node, at.UTC().Format(timeLayout), revision, Extension)
}

// File is a file that may be a backup.
type File struct {
	Path string
	Node string    // that made it on schedule; empty if the file has another kind of name
	At   time.Time // from the name if there is a Node, otherwise when the file was modified

	// Zero until Read has succeeded.
	snapshot.Info
	FileBytes int64 // that were read. Info.Bytes counts those of the plain backup
	Encrypted bool
	Label     backupfile.Label
}

// List returns the files of dir in order of name, without opening them. It leaves out hidden files, because
// a backup is hidden while it is written.
func List(dir string) ([]File, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var files []File
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") {
			continue
		}
		f := File{Path: filepath.Join(dir, entry.Name())}
		stat, err := os.Stat(f.Path)
		if errors.Is(err, fs.ErrNotExist) || err == nil && !stat.Mode().IsRegular() {
			continue
		}
		if err == nil { // otherwise Read reports the problem
			f.At = stat.ModTime()
		}
		if parts := scheduledName.FindStringSubmatch(entry.Name()); parts != nil {
			if at, err := time.Parse(timeLayout, parts[2]); err == nil {
				f.Node, f.At = parts[1], at
			}
		}
		files = append(files, f)
	}
	return files, nil
}

// RemoveUnfinished removes the hidden files that a crash of node has left during a backup.
func RemoveUnfinished(dir, node string) error {
	return durable.RemoveUnfinished(dir, func(name string) bool {
		parts := scheduledName.FindStringSubmatch(name)
		return parts != nil && parts[1] == node
	})
}

// Read fills in f with a function such as snapshot.Peek. After an error, f is unchanged. The keys may be nil.
func (f *File) Read(keys *keyfile.Keys, describe func(io.Reader) (snapshot.Info, error)) error {
	file, err := os.Open(f.Path)
	if err != nil {
		return err
	}
	defer file.Close()
	return f.Describe(file, keys, describe)
}

// Describe is Read for a file that is open.
func (f *File) Describe(file io.Reader, keys *keyfile.Keys, describe func(io.Reader) (snapshot.Info, error)) error {
	r, err := backupfile.Open(file, keys)
	if err != nil {
		return err
	}
	info, err := describe(r)
	if err == nil {
		f.Info, f.Encrypted, f.Label, f.FileBytes = info, r.Encrypted, r.Label, r.FileBytes()
	}
	return err
}
