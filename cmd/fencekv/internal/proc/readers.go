package proc

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
)

// This file handles a reader of standard output or error that exits, as head does. SIGPIPE would end fencekv before it
// has undone a change or released a lock. So fencekv falls silent, stops as after SIGTERM, and only then dies of SIGPIPE.

var readers struct {
	sync.Mutex
	stop     context.CancelCauseFunc // ends the context of Main; nil outside Main
	outlived bool                    // a reader that exits changes nothing
	lost     io.Writer               // the output whose reader has stopped this process; nil if none has
}

// catchLostReaders makes a write to a closed pipe fail instead of ending the process. Unlike signal.Ignore, it
// leaves the programs that fencekv starts their own SIGPIPE.
func catchLostReaders(stop context.CancelCauseFunc) {
	readers.stop = stop
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
}

func (local) OutliveReaders() {
	readers.Lock()
	defer readers.Unlock()
	readers.outlived = true
}

// WriteOutput writes to standard output or error. If their reader has exited, the context of Main has ended by the
// time it returns, unless the process outlives its readers.
func WriteOutput(to io.Writer, text []byte) (int, error) {
	if lostOutput() != nil {
		return 0, syscall.EPIPE
	}
	n, err := to.Write(text)
	// A program that shares the pipe may have made it non-blocking, as Node.js does.
	for errors.Is(err, syscall.EAGAIN) && awaitRoom(to) {
		var more int
		more, err = to.Write(text[n:])
		n += more
	}
	if errors.Is(err, syscall.EPIPE) {
		stopForLostReader(to)
	}
	return n, err
}

func stopForLostReader(output io.Writer) {
	readers.Lock()
	defer readers.Unlock()
	if readers.stop != nil && !readers.outlived {
		readers.lost = output
		readers.stop(signalError{syscall.SIGPIPE})
	}
}

func lostOutput() io.Writer {
	readers.Lock()
	defer readers.Unlock()
	return readers.lost
}

// dieOfLostReader does not return if a reader has stopped this process.
func dieOfLostReader() {
	output := lostOutput()
	if output == nil {
		return
	}
	signal.Reset(syscall.SIGPIPE)
	_, _ = output.Write([]byte("\n")) // Go ignores a SIGPIPE that comes from kill
	os.Exit(Signal{Number: syscall.SIGPIPE}.ExitCode())
}
