package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

// ownFiles notices that somebody has deleted, moved or replaced the files of open stores. Writes to an open file
// succeed all the same, but the next start would not find them.
//
// Only proof counts as a loss. An error of the disk proves nothing. A nil ownFiles notices nothing.
type ownFiles struct {
	anchors   []*heldFile // stable.db and the directory of the log. With them, the directory is this node's
	stable    *stableFile
	logDir    *heldFile
	snapshots *sealedSnapshots // set before the first check, like lostVote
	lostVote  *lostVote

	overwritten atomic.Pointer[error] // for good, because the directory is somebody's copy
	incomplete  atomic.Bool           // see Stores.NeedsSnapshot
	unreadable  atomic.Bool           // see Stores.HasLostEntries
	segmentLost atomic.Bool           // as of the last check

	mu       sync.Mutex           // never held during a call of the disk
	segments map[string]*heldFile // by path; guarded by mu

	checking       sync.Mutex   // held during check
	newestSnapshot snapshotFile // that was written, or that a check has seen; guarded by checking
}

// heldFile is an open file that should be at its path.
type heldFile struct {
	path string
	file openFile

	// comparable is false on a file system that gives a path another inode number than the open file.
	comparable bool

	// Only for segments.
	synced  atomic.Pointer[fileMark] // nil while the file has no entry
	checked *fileMark                // synced, as of the last check; guarded by ownFiles.checking
	lost    atomic.Bool              // set by each check that finds it lost, see walTailWriter
	emptied atomic.Bool              // as of the last check
}

// openFile is the part of an os.File that the checks need.
type openFile interface {
	io.ReaderAt
	io.Closer
	Stat() (fs.FileInfo, error)
}

// fileMark is the header of a frame in a segment, which never changes. After a write it has the checksum of the batch.
type fileMark struct {
	offset int64
	bytes  [walFrameHeader]byte
}

func holdFile(path string, file openFile) *heldFile {
	h := &heldFile{path: path, file: file, comparable: true}
	h.comparable = h.checkPlace() == nil
	return h
}

// openOwnFiles begins to watch a directory. The caller holds the lock of the stable store.
func openOwnFiles(cfg Config) (*ownFiles, error) {
	o := &ownFiles{segments: make(map[string]*heldFile)}
	for _, path := range []string{cfg.raftPath("stable.db"), cfg.raftPath("wal")} {
		file, err := os.Open(path)
		if err != nil {
			return nil, errors.Join(err, o.close())
		}
		o.anchors = append(o.anchors, holdFile(path, file))
	}
	o.logDir = o.anchors[1]
	var err error
	if o.stable, err = watchStableFile(o.anchors[0]); err != nil {
		return nil, errors.Join(err, o.close())
	}
	return o, nil
}

func (o *ownFiles) close() (err error) {
	for _, anchor := range o.anchors {
		err = errors.Join(err, anchor.file.Close())
	}
	return err
}

// holdSegment watches a segment until dropSegment.
func (o *ownFiles) holdSegment(path string, file openFile) *heldFile {
	h := holdFile(path, file)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.segments[path] = h
	return h
}

// dropSegment must be called before the log deletes a segment.
func (o *ownFiles) dropSegment(path string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.segments, path)
}

// segment returns a segment that is held.
func (o *ownFiles) segment(path string) *heldFile {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.segments[path]
}

func (o *ownFiles) heldSegments() []*heldFile {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Values(o.segments))
}

// checkDir returns an error if the directory is no longer this node's. Then nothing may be created or deleted in it,
// because it may be somebody's restored copy, or belong to a new process.
func (o *ownFiles) checkDir() error {
	if o == nil {
		return nil
	}
	if lost := o.overwritten.Load(); lost != nil {
		return *lost
	}
	for _, anchor := range o.anchors {
		if err := anchor.checkPlace(); err != nil {
			return err
		}
	}
	return o.stable.checkOverwritten()
}

// check does what Stores.CheckFiles promises.
func (o *ownFiles) check() error {
	if o == nil {
		return nil
	}
	o.checking.Lock()
	defer o.checking.Unlock()
	lostFile := o.checkSegments()
	o.segmentLost.Store(lostFile != nil)
	o.lostVote.update()
	if lostFile == nil {
		lostFile = o.checkSnapshot()
	}
	lostDir := o.checkDir()
	o.incomplete.Store(lostFile != nil && lostDir == nil)
	if lostDir != nil {
		return lostDir
	}
	return lostFile
}

func (o *ownFiles) checkSegments() (lost error) {
	var first string // so that the error is the same each time
	unreadable := false
	for _, segment := range o.heldSegments() {
		var err error
		content := segment.content()
		segment.emptied.Store(content == contentEmptied)
		switch content {
		case contentIntact:
			err = segment.checkPlace()
		case contentEmptied:
			err, unreadable = fmt.Errorf("%s was emptied", segment.path), true
		case contentOverwritten:
			err, unreadable = fmt.Errorf("%s was overwritten", segment.path), true
			o.overwritten.CompareAndSwap(nil, &err)
		}
		err = o.unlessDropped(segment, err)
		segment.lost.Store(err != nil)
		if err == nil {
			continue
		}
		if lost == nil || segment.path < first {
			lost, first = err, segment.path
		}
	}
	o.unreadable.Store(unreadable || o.overwritten.Load() != nil)
	return lost
}

// unlessDropped returns err, unless the log itself has deleted the segment meanwhile.
func (o *ownFiles) unlessDropped(segment *heldFile, err error) error {
	if o.segment(segment.path) != segment {
		return nil
	}
	return err
}

func (o *ownFiles) hasLostEntries() bool { return o != nil && o.unreadable.Load() }

// hasLostEntry is hasLostEntries for one entry. In somebody's copy, no segment can be trusted.
func (o *ownFiles) hasLostEntry(index uint64) bool {
	if !o.hasLostEntries() {
		return false
	}
	var base uint64 // of the segment that has the entry
	emptied := false
	for _, segment := range o.heldSegments() {
		prefix, _, _ := strings.Cut(filepath.Base(segment.path), "-")
		if first, _ := strconv.ParseUint(prefix, 10, 64); base <= first && first <= index {
			base, emptied = first, segment.emptied.Load()
		}
	}
	return emptied || o.overwritten.Load() != nil
}

// noteSnapshot must be called after each new snapshot, because the log behind it may go before the next check.
func (o *ownFiles) noteSnapshot(file snapshotFile) {
	if o == nil {
		return
	}
	o.checking.Lock()
	defer o.checking.Unlock()
	if file.index >= o.newestSnapshot.index {
		o.newestSnapshot = file
	}
}

// checkSnapshot relies on the node removing a snapshot only if it has a later one.
func (o *ownFiles) checkSnapshot() error {
	for range 2 { // the first look may come between those two
		found, err := o.snapshots.newestPresent()
		if err != nil {
			return nil
		}
		if found.index >= o.newestSnapshot.index {
			o.newestSnapshot = found
			return nil
		}
	}
	return checkSnapshotFiles(o.newestSnapshot.dir) // a failing disk may list a directory as empty
}

var errReplaced = errors.New("was replaced")

// checkPlace asks for both inodes each time, because some file systems renumber them.
func (h *heldFile) checkPlace() error {
	atPath, err := os.Stat(h.path)
	if isGone(err) {
		return fmt.Errorf("%s is gone", h.path)
	}
	if err != nil || !h.comparable {
		return nil
	}
	open, err := h.file.Stat()
	deletedRemotely := errors.Is(err, syscall.ESTALE)
	differs := err == nil && !os.SameFile(open, atPath)
	if deletedRemotely || differs {
		return fmt.Errorf("%s %w", h.path, errReplaced)
	}
	return nil
}

// segmentContent says what has become of the entries in a segment.
type segmentContent int

const (
	contentIntact      segmentContent = iota
	contentEmptied                    // as by truncate. Later writes leave zeros at the beginning
	contentOverwritten                // by a copy that has kept the inode, as cp does
)

// content looks for the marks. The node may have written to a copy already, so the mark of the previous check counts too.
func (h *heldFile) content() segmentContent {
	newest := h.synced.Load()
	switch {
	case newest == nil:
		return contentIntact
	case h.isEmptied():
		return contentEmptied
	case !h.lacks(h.checked) && !h.lacks(newest):
		h.checked = newest
		return contentIntact
	case h.isEmptied(): // since the first look
		return contentEmptied
	}
	return contentOverwritten
}

func (h *heldFile) isEmptied() bool {
	var header [walFileHeader]byte
	_, err := h.file.ReadAt(header[:], 0)
	readable := err == nil || errors.Is(err, io.EOF)
	return readable && header == [walFileHeader]byte{}
}

// markAt marks a frame that an earlier run has written.
func (h *heldFile) markAt(offset int64) {
	mark := &fileMark{offset: offset}
	if _, err := h.file.ReadAt(mark.bytes[:], offset); err == nil {
		h.synced.Store(mark)
		h.checked = mark
	}
}

func (h *heldFile) lacks(mark *fileMark) bool {
	if mark == nil {
		return false
	}
	var found [walFrameHeader]byte
	n, err := h.file.ReadAt(found[:], mark.offset)
	if n < len(found) {
		return errors.Is(err, io.EOF)
	}
	return found != mark.bytes
}

func isGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}
