package bulk

import (
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// knownKinds are the file systems that write a file back when asked, and know all its readers. On NFS, for example,
// a deleted file would keep a name while it is open.
var knownKinds = []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC}

// canPace reports whether the other functions work on the file system of dir. A sandbox may refuse them.
func canPace(dir *os.File) bool {
	var disk unix.Statfs_t
	return unix.Fstatfs(int(dir.Fd()), &disk) == nil && slices.Contains(knownKinds, uint32(disk.Type)) && writeBack(dir) == nil
}

// deviceOf returns the number of the file system that has a regular file or a directory, or 0.
func deviceOf(path string) uint64 {
	var info unix.Stat_t
	if err := unix.Stat(path, &info); err != nil || info.Mode&unix.S_IFMT != unix.S_IFREG && info.Mode&unix.S_IFMT != unix.S_IFDIR {
		return 0
	}
	return info.Dev
}

// writeBack waits until the disk has what the last call gave it, and then gives it all that was written to the file
// since. That is no sync, so it makes nothing durable.
func writeBack(file *os.File) error {
	if err := unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE); err != nil {
		return &os.PathError{Op: "write back", Path: file.Name(), Err: err}
	}
	return nil
}

// unusedBytes returns the size of a file if nobody else can read it any more, and otherwise 0.
func unusedBytes(file *os.File) int64 {
	var info unix.Stat_t
	if unix.Fstat(int(file.Fd()), &info) != nil || info.Nlink > 0 {
		return 0
	}
	// The kernel grants this lease only if the file is open nowhere else.
	if _, err := unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return 0
	}
	if _, err := unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_UNLCK); err != nil {
		return 0
	}
	return info.Size
}

// shrink truncates a file that has no name, and is only open for reading.
func shrink(file *os.File, size int64) error {
	return os.Truncate("/proc/self/fd/"+strconv.Itoa(int(file.Fd())), size)
}
