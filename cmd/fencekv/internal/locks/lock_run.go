package locks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// hold is a lock with a command that runs under it. --grace before the lease ends, the command
// gets SIGTERM. When the lease ends, it gets SIGKILL.
type hold struct {
	app    *cli.App
	cfg    lockConfig
	lease  *client.Lease
	lost   bool
	killed bool
	kill   *time.Timer
}

// release releases the lock. It returns an error only if the lease had already ended.
func (h *hold) release() error {
	ctx := cli.Shown(context.Background(), wire.RouteRelease+wire.KeyPath(h.cfg.name), "")
	err := h.lease.Release(ctx)
	if err != nil && !cli.LeaseOver(err) {
		cli.Notef(h.app, "fencekv: lock %s was not released, and ends with its lease: %v\n", h.cfg.name, err)
		return nil
	}
	return err
}

// run starts the command and holds the lock until it ends. The exit code is valid even with an
// error.
func (h *hold) run(ctx context.Context, path string, env []string) (int, error) {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, proc.Forwarded()...)
	defer signal.Stop(signals)
	if ctx.Err() != nil { // a signal came before the command was running
		_ = h.release()
		return proc.ExitFailed, fmt.Errorf("lock %s: interrupted before the command started", h.cfg.name)
	}
	g, err := proc.StartGroup(h.app, path, h.cfg.argv, env)
	if err != nil {
		_ = h.release()
		return proc.CannotRun(err), err
	}
	h.supervise(g, signals)
	code := g.ExitCode()
	switch {
	case h.lost && h.cfg.onLost == onLostTerm:
		h.endGroup(g)
		return proc.ExitLeaseLost, nil
	case h.lost:
		return code, nil
	}
	if err := h.release(); err != nil && code == 0 {
		return proc.ExitLeaseLost, fmt.Errorf("lock %s: lost before the command ended: %w", h.cfg.name, err)
	}
	return code, nil
}

// supervise waits until the command ends. If the lease is lost, it stops the command.
func (h *hold) supervise(g *proc.Group, signals <-chan os.Signal) {
	h.kill = time.NewTimer(time.Until(h.lease.Deadline()))
	h.kill.Stop()
	for lost := h.lease.Context().Done(); ; {
		select {
		case <-g.Ended:
			return
		case s := <-signals:
			g.Signal(s)
		case <-lost:
			lost = nil
			h.lose(g)
		case <-h.kill.C:
			h.killed = true
			g.Signal(syscall.SIGKILL)
		}
	}
}

// lose stops the command. If somebody took the lease away, --grace begins now. SIGCONT is sent as
// well, because a stopped command would not see SIGTERM.
func (h *hold) lose(g *proc.Group) {
	h.lost = true
	cause := context.Cause(h.lease.Context())
	kill := h.lease.Deadline()
	if cli.LeaseOver(cause) {
		kill = time.Now().Add(h.cfg.grace)
	}
	cli.Notef(h.app, "fencekv: lock %s: the lease is lost: %v\n", h.cfg.name, errors.Unwrap(cause))
	if h.cfg.onLost == onLostKeep {
		return
	}
	g.Signal(syscall.SIGTERM)
	g.Signal(syscall.SIGCONT)
	h.kill.Reset(time.Until(kill))
}

// endGroup waits for the processes that the command has left behind, and kills them when the time
// is up.
func (h *hold) endGroup(g *proc.Group) {
	look := time.NewTicker(20 * time.Millisecond)
	defer look.Stop()
	for !h.killed && g.Alive() {
		select {
		case <-h.kill.C:
			h.killed = true
			g.Signal(syscall.SIGKILL)
		case <-look.C:
		}
	}
}
