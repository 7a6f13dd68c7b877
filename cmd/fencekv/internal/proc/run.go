package proc

import (
	"context"
	"errors"
	"os/exec"
)

// ErrLeaseLost means that a command was ended because its lease was lost.
var ErrLeaseLost = errors.New("its lock was lost")

// Shell returns the command that runs a script with sh. The script gets args as $1, $2 and so on.
func Shell(script string, args ...string) Command {
	path, err := exec.LookPath("sh")
	if err != nil {
		path = "/bin/sh"
	}
	return Command{Path: path, Argv: append([]string{"sh", "-c", script, "sh"}, args...)}
}

// Run runs a command and returns when it has exited. What it has started in the background keeps
// running, such as a service.
//
// If ctx ends or the lease is lost before that, Run ends the whole work. It then returns the cause of
// ctx, or ErrLeaseLost.
func Run(ctx context.Context, c Command) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	w, err := Start(c)
	if err != nil {
		return err
	}
	defer w.Close()
	select {
	case <-w.Ended:
	case <-ctx.Done():
	}
	switch {
	case ctx.Err() != nil && (!w.Over() || w.Err() != nil):
		err = context.Cause(ctx)
	case w.Lost():
		err = ErrLeaseLost
	default:
		return w.Err()
	}
	w.End(c.Grace)
	<-w.Gone
	return err
}

// Tail is a writer that keeps the last 4 KiB of a command's output.
type Tail []byte

// Write implements io.Writer.
func (t *Tail) Write(p []byte) (int, error) {
	all := append(*t, p...)
	*t = all[max(0, len(all)-4<<10):]
	return len(p), nil
}
