package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
)

// stableFile notices that somebody has emptied stable.db, or copied an older one over it. bbolt has mapped that file
// into memory, and would return an old vote, or crash.
//
// bbolt numbers its commits, and the number never falls. A nil stableFile notices nothing.
type stableFile struct {
	*heldFile
	pageSize int64

	commits     atomic.Uint64 // the file has had at least so many
	overwritten atomic.Bool   // for good
}

// Positions in a meta page, see bolt.go.
const (
	boltPageSizeAt = boltHeader + 8
	boltCommitsAt  = boltHeader + 48
)

func watchStableFile(held *heldFile) (*stableFile, error) {
	var size [4]byte
	if _, err := held.file.ReadAt(size[:], boltPageSizeAt); err != nil {
		return nil, err
	}
	f := &stableFile{heldFile: held, pageSize: int64(binary.NativeEndian.Uint32(size[:]))}
	commits, err := f.readCommits()
	f.commits.Store(commits)
	return f, err
}

func (f *stableFile) checkOverwritten() error {
	if f == nil {
		return nil
	}
	least := f.commits.Load() // first, because a commit may come in between
	found, err := f.readCommits()
	isOlder := err == nil && found < least
	if isOlder || errors.Is(err, io.EOF) {
		f.overwritten.Store(true)
	}
	if f.overwritten.Load() {
		return fmt.Errorf("%s was overwritten", f.path)
	}
	return nil
}

// commit calls write, which makes one commit. In a file that is overwritten, that would be as useless as in a deleted
// one. It is then left out, and counts as a success too.
func (f *stableFile) commit(write func() error) error {
	if f.checkOverwritten() != nil {
		return nil
	}
	err := write()
	if err == nil && f != nil {
		f.commits.Add(1)
	}
	if f.checkOverwritten() != nil {
		return nil
	}
	return err
}

// readCommits returns the higher number of the two meta pages.
func (f *stableFile) readCommits() (commits uint64, err error) {
	for page := range int64(2) {
		var number [8]byte
		if _, err := f.file.ReadAt(number[:], page*f.pageSize+boltCommitsAt); err != nil {
			return 0, err
		}
		commits = max(commits, binary.NativeEndian.Uint64(number[:]))
	}
	return commits, nil
}
