package storage

import (
	"cmp"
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

	verdict atomic.Pointer[filesVerdict] // of the last check; never nil

	mu       sync.Mutex           // never held during a call of the disk
	segments map[string]*heldFile // by path; guarded by mu

	checking       sync.Mutex   // held during check
	newestSnapshot snapshotFile // that was written, or that a check has seen; guarded by checking
}

// filesVerdict is what one check has found. It doesn't change once it is published.
type filesVerdict struct {
	overwritten error       // stays for good, because the directory is somebody's copy
	lost        []*heldFile // segments that the next start would miss
	emptied     []*heldFile // segments that can't be read any more
	incomplete  bool        // see Stores.NeedsSnapshot
}

func (v *filesVerdict) hasLostEntries() bool { return v.overwritten != nil || len(v.emptied) > 0 }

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
	o.verdict.Store(new(filesVerdict))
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
	return o.checkDirWith(o.verdict.Load())
}

func (o *ownFiles) checkDirWith(v *filesVerdict) error {
	if v.overwritten != nil {
		return v.overwritten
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
	segments := o.heldSegments()
	v, lostFile := o.checkSegments(segments)
	if lostFile == nil {
		lostFile = o.checkSnapshot()
	}
	lostDir := o.checkDirWith(v)
	v.incomplete = lostFile != nil && lostDir == nil

	// The verdict comes first, because the writer of a lost segment and lostVote both act on it.
	o.verdict.Store(v)
	for _, segment := range segments {
		segment.lost.Store(slices.Contains(v.lost, segment))
	}
	o.lostVote.update()
	return cmp.Or(lostDir, lostFile)
}

// checkSegments begins a verdict. The error is about the first lost segment by name, so it is the same each time.
func (o *ownFiles) checkSegments(segments []*heldFile) (v *filesVerdict, first error) {
	v = &filesVerdict{overwritten: o.verdict.Load().overwritten}
	slices.SortFunc(segments, func(a, b *heldFile) int { return cmp.Compare(a.path, b.path) })
	for _, segment := range segments {
		err := segment.check()
		if errors.Is(err, errEmptied) {
			v.emptied = append(v.emptied, segment)
		}
		if err == nil || o.segment(segment.path) != segment { // the log itself may have deleted it meanwhile
			continue
		}
		first, v.lost = cmp.Or(first, err), append(v.lost, segment)
		if errors.Is(err, errOverwritten) {
			v.overwritten = cmp.Or(v.overwritten, err)
		}
	}
	return v, first
}

func (o *ownFiles) hasLostEntries() bool { return o != nil && o.verdict.Load().hasLostEntries() }

// hasLostEntry is hasLostEntries for one entry. In somebody's copy, no segment can be trusted.
func (o *ownFiles) hasLostEntry(index uint64) bool {
	if !o.hasLostEntries() {
		return false
	}
	v := o.verdict.Load()
	var base uint64 // of the segment that has the entry
	emptied := false
	for _, segment := range o.heldSegments() {
		prefix, _, _ := strings.Cut(filepath.Base(segment.path), "-")
		if first, _ := strconv.ParseUint(prefix, 10, 64); base <= first && first <= index {
			base, emptied = first, slices.Contains(v.emptied, segment)
		}
	}
	return emptied || v.overwritten != nil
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

var (
	errReplaced    = errors.New("was replaced")
	errEmptied     = errors.New("was emptied")     // as by truncate. Later writes leave zeros at the beginning
	errOverwritten = errors.New("was overwritten") // by a copy that has kept the inode, as cp does
)

// check returns an error if the next start would not find the entries of a segment.
func (h *heldFile) check() error {
	if err := h.checkContent(); err != nil {
		return fmt.Errorf("%s %w", h.path, err)
	}
	return h.checkPlace()
}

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

// checkContent looks for the marks. The node may have written to a copy already, so the mark of the previous check counts too.
func (h *heldFile) checkContent() error {
	newest := h.synced.Load()
	switch {
	case newest == nil:
		return nil
	case h.isEmptied():
		return errEmptied
	case !h.lacks(h.checked) && !h.lacks(newest):
		h.checked = newest
		return nil
	case h.isEmptied(): // since the first look
		return errEmptied
	}
	return errOverwritten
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
