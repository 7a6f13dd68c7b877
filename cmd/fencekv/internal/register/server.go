package register

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// leftoverGrace is the time between SIGTERM and SIGKILL for the processes that a server leaves when it exits
// by itself. They may still have its port.
const leftoverGrace = 5 * time.Second

// serve runs the command, and keeps it listed until it exits or is asked to stop.
func serve(ctx context.Context, a *cli.App, cfg config, l *listing) error {
	path, err := exec.LookPath(cfg.argv[0])
	if err != nil {
		return cli.ExitWith(a, proc.CannotRun(err), err)
	}
	warning := fmt.Sprintf("\nfencekv: the server keeps running, but %s expires while the job is stopped\n", term.Printable(l.key))
	signals := proc.CatchSignals(a.ScreenOf(a.Stderr).Wrap(warning))
	defer signals.Stop()
	if ctx.Err() != nil {
		return failure(a, errors.New("interrupted before the command started"))
	}
	// In the terminal's process group, Ctrl-C would reach the server while it is still listed.
	command := proc.Command{
		Path: path, Argv: cfg.argv, Env: a.Environ, Background: true, MayBeScript: true, Grace: leftoverGrace,
		Stdin: a.Stdin, Stdout: term.HandOver(a.Stdout), Stderr: term.HandOver(a.Stderr),
	}
	if a.ScreenOf(a.Stdin).Columns > 0 {
		command.Stdin = nil // outside that group, a read would stop the server
	}
	w, err := proc.Start(command)
	if err != nil {
		return cli.ExitWith(a, proc.CannotRun(err), err)
	}
	defer w.Close()
	listed := startTask(context.WithoutCancel(ctx), l.keep)
	defer listed.stop()
	supervise(w, signals, listed, cfg.drain)
	if code := w.ExitCode(); code != 0 {
		return cli.ExitStatus(code)
	}
	return nil
}

// supervise passes signals on until no process of the server is left. It holds back the first signal to stop
// until the key is removed and drain has passed.
func supervise(w *proc.Work, signals *proc.Signals, listed *task, drain time.Duration) {
	var (
		held    *proc.Signal     // nil unless one is held back
		asked   bool             // the server has got a signal to stop
		removed <-chan struct{}  // set while the key is being removed
		drained <-chan time.Time // set after that
	)
	pass := func(s proc.Signal) {
		held, removed, drained, asked = nil, nil, nil, true
		w.Signal(s)
	}
	for ended := w.Ended; ; {
		select {
		case s := <-signals.C:
			switch {
			case !isStop(s):
				w.Signal(s)
			case asked || ended == nil || held != nil && s.Number == syscall.SIGINT && s.ToGroup:
				pass(s)
			case held == nil: // others are copies, as timeout and sudo send them
				held, removed = &s, listed.done
				listed.cancel()
			}
		case <-removed:
			removed, drained = nil, time.After(drain)
		case <-drained:
			pass(*held)
		case <-ended:
			ended, removed, drained = nil, nil, nil
			listed.cancel()
			if asked {
				w.Dismiss()
			} else {
				w.End(leftoverGrace)
			}
		case <-w.Gone:
			return
		}
	}
}

// isStop reports whether s asks a server to stop. SIGHUP asks most of them to reload.
func isStop(s proc.Signal) bool { return s.AsksToExit() && s.Number != syscall.SIGHUP && !s.Ignored() }
