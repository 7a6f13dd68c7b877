package bulk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// writeBack waits until the disk has what the last call gave it, and then gives it all that was written to the file
// since. That is no sync, so it makes nothing durable. It does nothing where the system has no such call.
func writeBack(file *os.File) error {
	err := unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
	if err == nil || errors.Is(err, errors.ErrUnsupported) || err == unix.EPERM || err == unix.EINVAL { // as in a sandbox
		return nil
	}
	return &os.PathError{Op: "write back", Path: file.Name(), Err: err}
}
