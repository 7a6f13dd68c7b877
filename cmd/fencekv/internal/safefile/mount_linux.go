package safefile

import "golang.org/x/sys/unix"

// isMounted reports whether a file is mounted by itself, as by docker run -v FILE:FILE. Before Linux 5.8
// only the failure of a rename shows that.
func isMounted(path string) bool {
	var stat unix.Statx_t
	return unix.Statx(unix.AT_FDCWD, path, 0, 0, &stat) == nil && stat.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
}

func isWritable(dir string) bool { return unix.Access(dir, unix.W_OK) == nil }
