package main

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// preciseTimer is a timerfd. Go's own timers are up to a millisecond late in an idle process.
type preciseTimer struct{ *os.File }

func newPreciseTimer() (preciseTimer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	return preciseTimer{os.NewFile(uintptr(fd), "timer")}, os.NewSyscallError("timerfd_create", err)
}

func (t preciseTimer) waitUntil(due time.Time) error {
	raw, err := t.SyscallConn()
	if err != nil {
		return err
	}
	// Read waits until the timer expires. Setting it clears the last expiry, so nothing needs to be read.
	waitErr := raw.Read(func(fd uintptr) (done bool) {
		left := time.Until(due)
		if left > 0 {
			err = unix.TimerfdSettime(int(fd), 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(left))}, nil)
		}
		return left <= 0 || err != nil
	})
	return errors.Join(err, waitErr)
}
