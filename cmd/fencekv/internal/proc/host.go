package proc

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

// Host is the machine on which exec and render run programs and get signals. Tests in simulated time
// replace it, because the clock stands still while a real process runs.
type Host interface {
	LookPath(program string) (string, error)
	Start(c Command) (Process, error)
	Run(ctx context.Context, c Command) error
	// CheckScript returns why sh can never run a script, or nil. It doesn't run the script. Call it before
	// ReapOrphans.
	CheckScript(script string) error
	// CatchSignals catches the signals that are passed on to a command.
	CatchSignals() (caught <-chan Signal, stop func())
	// CatchHangups catches only SIGHUP.
	CatchHangups() (caught <-chan os.Signal, stop func())
	// OutliveReaders lets this process continue if the reader of its standard output or error exits. Otherwise
	// it stops in good order.
	OutliveReaders()
}

// Process is a running command. Work describes the methods.
type Process interface {
	WhenEnded() <-chan struct{}
	WhenGone() <-chan struct{}
	Over() bool
	ExitCode() int
	Signal(s Signal)
	Dismiss()
	End(grace time.Duration)
	Close()
}

// Local is the Host on which this process runs.
var Local Host = local{}

type local struct{}

func (local) LookPath(program string) (string, error) { return exec.LookPath(program) }

func (local) Run(ctx context.Context, c Command) error { return Run(ctx, c) }

func (local) Start(c Command) (Process, error) {
	w, err := Start(c)
	if err != nil {
		return nil, err
	}
	return w, nil
}

func (local) CatchSignals() (<-chan Signal, func()) {
	s := CatchSignals("")
	return s.C, s.Stop
}

func (local) CatchHangups() (<-chan os.Signal, func()) {
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGHUP)
	return caught, func() { signal.Stop(caught) }
}

// WhenEnded returns w.Ended.
func (w *Work) WhenEnded() <-chan struct{} { return w.Ended }

// WhenGone returns w.Gone.
func (w *Work) WhenGone() <-chan struct{} { return w.Gone }
