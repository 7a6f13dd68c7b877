//go:build unix

package platform

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ErrRefused is the error of a connection to a port where nobody listens.
const ErrRefused = syscall.ECONNREFUSED

// MakeFilesPrivate lets only this user read the files that the process creates from now on.
func MakeFilesPrivate() { syscall.Umask(0o077) }

// Owner returns the IDs of a file's user and group, if the system has such IDs.
func Owner(info fs.FileInfo) (user, group int, ok bool) {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return -1, -1, false
	}
	return int(stat.Uid), int(stat.Gid), true
}

// FreeSpace returns the bytes that a user without privileges may still write under dir.
func FreeSpace(dir string) (uint64, error) {
	var disk unix.Statfs_t
	err := unix.Statfs(dir, &disk)
	return disk.Bavail * uint64(disk.Bsize), err
}

// TryLock locks a file until it is closed. It reports false if another process has the lock.
func TryLock(file *os.File) (bool, error) {
	err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return false, nil
	}
	return err == nil, err
}

// MaxOpenFiles returns how many files and sockets the process may have, if there is a limit.
func MaxOpenFiles() (most uint64, ok bool) { return limitOf(syscall.RLIMIT_NOFILE) }

// MaxStack returns the bytes that the stack of a child may have, if there is a limit.
func MaxStack() (most uint64, ok bool) { return limitOf(syscall.RLIMIT_STACK) }

func limitOf(resource int) (most uint64, ok bool) {
	var limit syscall.Rlimit
	err := syscall.Getrlimit(resource, &limit)
	return uint64(limit.Cur), err == nil
}

// CPUTime returns the processor time that the process has used, or 0.
func CPUTime() time.Duration {
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// InForeground reports whether fd is a terminal that has this process in its foreground.
func InForeground(fd int) bool {
	front, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	return err == nil && front == unix.Getpgrp()
}

// Freeze stops a child, and returns when it has stopped.
func Freeze(child *os.Process) error {
	if err := child.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	var state syscall.WaitStatus
	if _, err := syscall.Wait4(child.Pid, &state, syscall.WUNTRACED, nil); err != nil || state.Stopped() {
		return err
	}
	return errors.New("it has ended")
}

// Suspend stops any process. Unlike Freeze, it doesn't wait.
func Suspend(process *os.Process) error { return process.Signal(syscall.SIGSTOP) }

// Thaw lets a child continue after Freeze.
func Thaw(child *os.Process) error { return child.Signal(syscall.SIGCONT) }
