package demo

import (
	"context"
	"os/exec"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// stopGrace is the time between SIGTERM and SIGKILL, for the nodes and for processes that a command leaves.
const stopGrace = 5 * time.Second

// runInSandbox runs a command against a new sandbox, and passes its exit code on.
func runInSandbox(ctx context.Context, a *cli.App, cfg devConfig) error {
	if err := checkJavaSettings(a.Environ); err != nil {
		return cli.ExitWith(a, proc.ExitFailed, err)
	}
	path, err := exec.LookPath(cfg.Argv[0])
	if err != nil {
		return cli.ExitWith(a, proc.CannotRun(err), err)
	}
	s, err := openSandbox(ctx, a, cfg)
	if err != nil {
		return cli.ExitWith(a, proc.ExitFailed, err)
	}
	defer s.close()
	signals := proc.CatchSignals("")
	defer signals.Stop()
	if ctx.Err() != nil {
		return cli.ExitWith(a, proc.ExitFailed, errInterrupted)
	}
	if a.Flags.Output == cli.AsJSON {
		if err := announceAsJSON(a, s.cluster, s.data); err != nil {
			return cli.ExitWith(a, proc.ExitFailed, err)
		}
	}
	w, err := proc.Start(proc.Command{
		Path: path, Argv: cfg.Argv, Env: s.clientEnviron(), MayBeScript: true, Grace: stopGrace, Scratch: s.scratch,
		Stdin: a.Stdin, Stdout: term.HandOver(a.Stdout), Stderr: term.HandOver(a.Stderr),
	})
	if err != nil {
		return cli.ExitWith(a, proc.CannotRun(err), err)
	}
	defer w.Close()
	passSignalsOn(w, signals)
	if code := w.ExitCode(); code != 0 {
		return cli.ExitStatus(code)
	}
	return nil
}

// passSignalsOn returns when no process of the work is left. It ends those that outlast the command, because
// their cluster is about to go.
func passSignalsOn(w *proc.Work, signals *proc.Signals) {
	for ended := w.Ended; ; {
		select {
		case s := <-signals.C:
			w.Signal(s)
		case <-ended:
			ended = nil
			w.End(stopGrace)
		case <-w.Gone:
			return
		}
	}
}
