package proc

import (
	"context"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
)

// Exit codes that stand for a signal.
const (
	ExitInterrupted = exitSignalBase + int(syscall.SIGINT)
	ExitKilled      = exitSignalBase + int(syscall.SIGKILL)
)

var interrupted atomic.Bool // this process got SIGINT

var stopSignals atomic.Int64

// StopSignals returns how often this process has got SIGINT or SIGTERM.
func StopSignals() int64 { return stopSignals.Load() }

// Main runs the program and exits with its exit code. The context ends at SIGINT or SIGTERM, and when
// WriteOutput finds a closed pipe.
func Main(run func(context.Context) int) {
	RunHelper()
	ignoredAtStart() // before that changes
	ctx, cancel := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	catchLostReaders(cancel)
	go func() {
		for s := range signals {
			stopSignals.Add(1)
			if s == os.Interrupt {
				interrupted.Store(true)
			}
			Local.OutliveReaders() // Ctrl-C also ends tee, and the other output may still have a reader
			cancel(signalError{s})
		}
	}()
	code := run(ctx)
	dieOfLostReader()
	// A shell ends its loop or script after Ctrl-C only if the program died of the signal.
	if (code == ExitInterrupted || code == ExitFailed) && CtrlC() {
		dieOfInterrupt()
	}
	os.Exit(code)
}

// signalError is the cause with which the context of Main ends.
type signalError struct{ os.Signal }

func (e signalError) Error() string { return e.String() + " signal received" }

func (signalError) Is(target error) bool { return target == context.Canceled }

// CtrlC reports whether this process has a terminal and got SIGINT.
func CtrlC() bool { return interrupted.Load() && hasTerminal() }
