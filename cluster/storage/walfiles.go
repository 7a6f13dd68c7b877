package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/raft-wal/types"

	"github.com/fencekv/fencekv/internal/sys/bulk"
	"github.com/fencekv/fencekv/internal/sys/durable"
	"github.com/fencekv/fencekv/internal/sys/platform"
)

// walFiles is the file system for the segments of the log.
type walFiles struct {
	types.VFS
	steps *atomic.Uint64 // see Watchdog.logSteps
	own   *ownFiles
	pace  *bulk.Pace

	// notCreated is why the newest Create has failed. raft-wal only logs that, and then says that its segment is sealed.
	notCreated atomic.Pointer[error]
}

// Create implements types.VFS. On Windows it leaves out the sync of the directory, which is refused there. A
// power cut can then lose a whole segment, so only the node of package clienttest runs on Windows.
func (w *walFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	var file types.WritableFile
	err := w.own.checkDir()
	if err == nil {
		file, err = w.VFS.Create(dir, name, size)
	}
	if err != nil {
		w.notCreated.Store(&err)
		return nil, err
	}
	if !platform.Windows {
		return w.watch(dir, name, file), nil
	}
	if err := file.Close(); err != nil {
		return nil, err
	}
	return w.OpenWriter(dir, name)
}

// OpenWriter implements types.VFS.
func (w *walFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := w.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	return w.watch(dir, name, file), nil
}

// OpenReader implements types.VFS.
func (w *walFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	file, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	w.own.holdSegment(file.Name(), file)
	return file, nil
}

func (w *walFiles) watch(dir, name string, file types.WritableFile) *walFile {
	held := w.own.holdSegment(filepath.Join(dir, name), file.(openFile)) // raft-wal's files wrap an os.File
	return &walFile{WritableFile: file, steps: w.steps, pace: w.pace, held: held}
}

// explain adds the cause to raft-wal's refusal of a sealed segment. It doesn't wrap the cause, because raft-wal never
// tries again. So even a full disk is a fault.
func (w *walFiles) explain(err error) error {
	if w == nil || !errors.Is(err, types.ErrSealed) {
		return err
	}
	if cause := w.notCreated.Load(); cause != nil {
		return fmt.Errorf("the next segment could not be created: %v", *cause)
	}
	return err
}

// Delete implements types.VFS. Unlike raft-wal it does not sync the directory, because all writes would wait for
// one sync per file. The list of segments is already on disk, so the next start deletes a file that a power cut
// brings back. Only Scrub needs more, and syncs once.
func (w *walFiles) Delete(dir, name string) error {
	defer w.steps.Add(1)
	path := filepath.Join(dir, name)
	w.own.dropSegment(path)
	if err := w.own.checkDir(); err != nil {
		return err
	}
	if err := w.pace.Remove(path); !isGone(err) {
		return err
	}
	return nil
}

// walFile is a segment that counts its syncs, and marks how far they reach. raft-wal writes and syncs under one lock.
type walFile struct {
	types.WritableFile
	steps   *atomic.Uint64
	pace    *bulk.Pace
	held    *heldFile
	written *fileMark // the end of the last complete write

	hasSynced bool
}

// WriteAt implements types.WritableFile.
func (f *walFile) WriteAt(batch []byte, offset int64) (int, error) {
	n, err := f.WritableFile.WriteAt(batch, offset)
	f.pace.NoteLogged(n)
	if last := n - walFrameHeader; err == nil && last >= 0 {
		f.written = &fileMark{offset + int64(last), [walFrameHeader]byte(batch[last:])}
	}
	return n, err
}

// Sync implements types.WritableFile.
func (f *walFile) Sync() error {
	defer f.steps.Add(1)
	if err := f.sync(); err != nil {
		return err
	}
	f.hasSynced = true
	f.held.synced.Store(f.written)
	return nil
}

// sync leaves the first time to raft-wal, which then also syncs the directory of a new segment.
func (f *walFile) sync() error {
	if !f.hasSynced {
		return f.WritableFile.Sync()
	}
	return durable.SyncData(f.WritableFile.(durable.OpenFile))
}

// countedMeta is a list of segments that counts its commits.
type countedMeta struct {
	walMeta
	steps *atomic.Uint64
}

// CommitState implements types.MetaStore.
func (m countedMeta) CommitState(state types.PersistentState) error {
	defer m.steps.Add(1)
	return m.walMeta.CommitState(state)
}
