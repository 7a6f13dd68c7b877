package storage

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/fencekv/fencekv/internal/sys/bulk"
	"github.com/fencekv/fencekv/internal/sys/platform"
)

// SmallFile is the size up to which a single file is not refused. It is also the step between two looks at the free space.
const SmallFile = 1 << 20

// Room shares the disk between the log and large files. A node stops if its log can't begin a segment, so the large
// files must give way. A nil Room limits nothing, and neither does a disk whose free space can't be measured.
type Room struct {
	dir     string // of the log
	segment uint64 // bytes
	mark    uint64 // see Config.StorageLow
	pace    *bulk.Pace
}

// NoRoomError refuses a file that would leave too little free space. It matches syscall.ENOSPC.
type NoRoomError struct {
	Size, Free, Leave uint64 // bytes of the file, that are free without it, and that must stay free
}

func (e *NoRoomError) Error() string {
	return fmt.Sprintf("the file needs at least %d MiB, and the disk has %d MiB free, of which %d MiB must stay for the log",
		e.Size>>20, e.Free>>20, e.Leave>>20)
}

func (e *NoRoomError) Unwrap() error { return syscall.ENOSPC }

// logReserve returns the bytes that a file of a size must leave. Those are the next segment, and two more for
// CheckSpace. A smaller file leaves less, because on a tiny disk only a snapshot can free the log.
func (r *Room) logReserve(size uint64) uint64 { return r.segment + min(size, 2*r.segment) }

// IsTight reports whether a snapshot of a size could make the node count as full.
func (r *Room) IsTight(size uint64) bool {
	if r == nil {
		return false
	}
	free, err := platform.FreeSpace(r.dir)
	return err == nil && free < size+r.logReserve(size)+r.mark+r.mark/4
}

// isNearlyFull reports whether the free space is about as low as a snapshot may leave it.
func (r *Room) isNearlyFull() bool { return r != nil && r.IsTight(2*r.segment+SmallFile) }

// CheckSnapshot refuses a snapshot of a size before any of it is written.
func (r *Room) CheckSnapshot(size uint64) error {
	if r == nil || size <= SmallFile {
		return nil
	}
	size += size>>10 + SmallFile // for encryption, and for the last step of roomWriter
	return r.check(r.dir, 0, size, r.logReserve(size))
}

// check refuses to add more bytes to a file in dir, of which some are written, unless leave bytes stay for the log.
func (r *Room) check(dir string, written, more, leave uint64) error {
	free, err := platform.FreeSpace(r.dir)
	if err != nil || free >= more+leave {
		return nil
	}
	r.pace.Flush()
	free, err = platform.FreeSpace(r.dir)
	there, thereErr := platform.FreeSpace(dir)
	if err != nil || thereErr != nil {
		return nil
	}
	// The numbers of the devices would not do, because subvolumes share their space.
	sharesSpace := max(free, there)-min(free, there) < r.segment
	if !sharesSpace || free >= more+leave {
		return nil
	}
	return &NoRoomError{Size: written + more, Free: free + written, Leave: leave}
}

// BackupWriter writes a backup of about a size, on any disk. It frees no log, so it must leave the reserve, and never
// make the node count as full. Small backups add up, so the first bytes are only unchecked if the caller allows.
func (r *Room) BackupWriter(file *os.File, size, reserve, unchecked uint64) io.Writer {
	if r == nil {
		return file
	}
	// The reserve counts on the removal of old files, which waits while a snapshot is written.
	leave := func(uint64) uint64 { return max(reserve, r.mark+r.segment+r.restOfSnapshot(size)) }
	return r.limit(r.pace.Writer(file, file), file, leave, unchecked)
}

// UploadWriter writes the file of a restore. The file is soon removed, but before that the log gets a copy of it.
func (r *Room) UploadWriter(file *os.File) io.Writer {
	if r == nil {
		return file
	}
	leave := func(written uint64) uint64 { return r.mark + r.segment + written }
	return r.limit(r.pace.Writer(file, file), file, leave, SmallFile)
}

// limit makes w, which leads to file, fail before it takes the log's reserve, or leaves less than leave says.
func (r *Room) limit(w io.Writer, file *os.File, leave func(written uint64) uint64, unchecked uint64) io.Writer {
	if r == nil {
		return w
	}
	return &roomWriter{w: w, room: r, dir: filepath.Dir(file.Name()), leave: leave, allowed: unchecked}
}

// Remove is os.Remove for a large file.
func (r *Room) Remove(path string) error {
	if r == nil {
		return os.Remove(path)
	}
	return r.pace.Remove(path)
}

// roomWriter looks at the free space again and again, because the log and other programs write too.
type roomWriter struct {
	w     io.Writer
	room  *Room
	dir   string
	leave func(written uint64) uint64

	written, allowed uint64
}

// Write implements io.Writer.
func (w *roomWriter) Write(b []byte) (int, error) {
	if w.written+uint64(len(b)) > w.allowed {
		more := max(uint64(len(b)), SmallFile)
		if err := w.room.check(w.dir, w.written, more, max(w.room.logReserve(w.written), w.leave(w.written))); err != nil {
			return 0, err
		}
		w.allowed = w.written + more
	}
	n, err := w.w.Write(b)
	w.written += uint64(n)
	return n, err
}
