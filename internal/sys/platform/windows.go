//go:build windows

package platform

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/windows"
)

// ErrRefused is the error of a connection to a port where nobody listens.
const ErrRefused = windows.WSAECONNREFUSED

// MakeFilesPrivate does nothing, because files inherit the access list of their directory.
func MakeFilesPrivate() {}

// Owner reports false, because users have no such IDs.
func Owner(fs.FileInfo) (user, group int, ok bool) { return -1, -1, false }

// FreeSpace returns the bytes that this user may still write under dir.
func FreeSpace(dir string) (free uint64, err error) {
	name, err := windows.UTF16PtrFromString(dir)
	if err == nil {
		err = windows.GetDiskFreeSpaceEx(name, &free, nil, nil)
	}
	return free, err
}

// TryLock is not supported.
func TryLock(*os.File) (bool, error) { return false, errors.ErrUnsupported }

// MaxOpenFiles reports false, because there is no limit.
func MaxOpenFiles() (most uint64, ok bool) { return 0, false }

// MaxStack reports false, because each program chooses its own.
func MaxStack() (most uint64, ok bool) { return 0, false }

// CPUTime returns the processor time that the process has used, or 0.
func CPUTime() time.Duration {
	var created, exited, kernel, user windows.Filetime
	if windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &kernel, &user) != nil {
		return 0
	}
	ticks := func(t windows.Filetime) int64 { return int64(t.HighDateTime)<<32 | int64(t.LowDateTime) }
	return time.Duration(ticks(kernel)+ticks(user)) * 100
}

// InForeground reports false, because a console has no foreground.
func InForeground(int) bool { return false }

// Freeze is not supported.
func Freeze(*os.Process) error { return errors.ErrUnsupported }

// Suspend is not supported.
func Suspend(*os.Process) error { return errors.ErrUnsupported }

// Thaw is not supported.
func Thaw(*os.Process) error { return errors.ErrUnsupported }
