package durable

import (
	"os"

	"golang.org/x/sys/unix"
)

func syncData(file OpenFile) error {
	raw, err := file.SyscallConn()
	if err != nil {
		return err
	}
	var failure error
	err = raw.Control(func(fd uintptr) {
		for failure = unix.EINTR; failure == unix.EINTR; {
			failure = unix.Fdatasync(int(fd))
		}
	})
	if failure != nil {
		return &os.PathError{Op: "sync", Path: file.Name(), Err: failure}
	}
	return err
}
