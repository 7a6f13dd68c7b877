package tree

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/fencekv/fencekv/internal/text/textfile"
)

// Reader reads trees in other ways than [Parse] and [Load], which use its zero value.
type Reader struct {
	// Document is the only document of a YAML file to read, or 0 for all. The first has the number 1,
	// and empty ones don't count.
	Document int
	// Expand replaces ${NAME} and $NAME in a .env file by the value that an earlier line has set, except
	// in single quotes and after a backslash. The environment is never used.
	Expand bool
	// Files says which keys the files of a directory give.
	Files Files
	// Large lifts the limits on the size of a file and on its number of keys, so that everything from
	// Write can be read back. The limits for a directory stay.
	Large bool
	// MaxEntries, unless it is 0, limits the names and list items of a Large file. Each takes about
	// a kilobyte of memory.
	MaxEntries int
	// Progress, unless it is nil, is called as the reader advances through the lines of a file, or
	// the files of a directory.
	Progress func(done, total int)
}

// Files is a way to read the files of a directory.
type Files int

// The ways to read a directory. A file whose name says no format is one value in all of them.
const (
	Values      Files = iota // each file is one value, as Load describes
	ExactValues              // each file is one value, byte for byte
	Sections                 // files are parsed: host in eu/db.yaml is the key eu/db/host
	Merged                   // files are parsed: host in eu/db.yaml is the key eu/host
)

// Parse is like the function [Parse].
func (r Reader) Parse(file string, f Format, text []byte) (Tree, error) {
	t, _, err := r.ParseKinds(file, f, text)
	return t, err
}

// ParseKinds is like Parse, and also returns the kinds of the keys.
func (r Reader) ParseKinds(file string, f Format, text []byte) (Tree, Kinds, error) {
	if r.Document < 0 {
		return nil, nil, fmt.Errorf("there is no document %d: the first one is 1", r.Document)
	}
	p := newParser()
	p.document, p.progress, p.expand = r.Document, r.Progress, r.Expand
	if r.Large {
		p.limits = largeLimits(len(text))
		p.limits.entries = cmp.Or(r.MaxEntries, p.limits.entries)
	}
	if !p.parseFile(file, f, text) {
		return nil, nil, ErrFormat
	}
	return p.result()
}

// Load is like the function [Load].
func (r Reader) Load(path string) (Tree, error) {
	t, _, err := r.LoadKinds(path)
	return t, err
}

// LoadKinds is like Load, and also returns the kinds of the keys.
func (r Reader) LoadKinds(path string) (Tree, Kinds, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, nil, err
	}
	if info.IsDir() {
		return r.readDir(path)
	}
	f, err := FormatOf(path)
	if err != nil {
		return nil, nil, err
	}
	limit := textfile.MaxData
	if r.Large {
		limit = textfile.Unlimited
	}
	data, err := textfile.ReadBytes(path, limit)
	if mistake, ok := errors.AsType[*textfile.Error](err); ok {
		return nil, nil, newError(mistake)
	} else if err != nil {
		return nil, nil, err
	}
	return r.ParseKinds(path, f, data)
}

// limits keep the memory for a tree in proportion to what people write.
type limits struct {
	fileBytes int
	entries   int   // names and list items
	treeBytes int64 // of all keys and values. Each key repeats the names of its sections
}

// usualLimits lets the tree have 40 MiB more than its files, whose bytes parseFile adds. That is
// enough for what aliases may stand for, and a small file can't grow for long before it is refused.
var usualLimits = limits{textfile.MaxData, textfile.MaxEntries, 40 << 20}

// largeLimits returns limits that no result of Write with this size exceeds. It needs at least five
// bytes for a key, and a store accepts keys of 512 bytes.
func largeLimits(size int) limits {
	return limits{textfile.Unlimited, textfile.Unlimited, usualLimits.treeBytes + 128*int64(size)}
}
