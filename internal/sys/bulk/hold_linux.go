package bulk

import (
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// freedAtOnce is about the most that free gives back to the disk in one step.
const freedAtOnce = 2 << 20

// localKinds are file systems on which a deleted file can stay open. NFS and others would keep a name for it.
var localKinds = []uint32{
	unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.OVERLAYFS_SUPER_MAGIC, unix.TMPFS_MAGIC,
}

// Hold makes the deletion of a large file quick, and leaves its blocks to free, which must be called once. That frees
// them in steps, because the syncs of other files wait for each. It changes no file that still has a name or a reader.
func (p *Pace) Hold(path string) (free func()) {
	var disk unix.Statfs_t
	if unix.Statfs(path, &disk) != nil || !slices.Contains(localKinds, uint32(disk.Type)) {
		return func() {}
	}
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // a pipe must not block
	if err != nil {
		return func() {}
	}
	return func() {
		defer file.Close() // which frees the rest
		unnamed := "/proc/self/fd/" + strconv.Itoa(int(file.Fd()))
		for size := unusedBytes(file) - freedAtOnce; size > 0; size -= freedAtOnce {
			began := time.Now()
			if os.Truncate(unnamed, size) != nil {
				return
			}
			p.rest(began, freedAtOnce)
		}
	}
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
