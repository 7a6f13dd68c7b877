package rollout

import (
	"context"
	"errors"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// queueWait is how long a run stays in the queue behind a rollout before it looks again who has the lock.
const queueWait = time.Hour

// WithLock runs work under the lock of a prefix. Unless --wait is given, it waits for rollouts that are under way,
// because each of them has its own timeout. For other holders it waits as long as a killed job's lock can last.
func (r *Flags) WithLock(ctx context.Context, a *cli.App, c *cli.Caller, prefix string, f *plans.Flags, work func(context.Context, uint64) error) error {
	if !r.On || r.flags.Changed("wait") {
		return a.WithToken(ctx, c, prefix, f.Wait, f.Reason, work)
	}
	var wait time.Duration // the first try only finds out who has the lock
	for {
		var hasRun bool
		err := a.WithToken(ctx, c, prefix, wait, f.Reason, func(ctx context.Context, token uint64) error {
			hasRun = true
			return work(ctx, token)
		})
		refusal, isRefusal := errors.AsType[*client.Problem](err)
		switch {
		case hasRun, !isRefusal, refusal.Code != wire.CodeLockHeld:
			return err
		case refusal.Rollout != "":
			wait = queueWait
			if f.HasNotes(a) {
				cli.Notef(a, "waiting for the rollout of %s by %s to end. To fail instead, pass --wait 0s\n",
					term.Printable(refusal.Rollout), term.Printable(refusal.Holder))
			}
		case wait == 0 && r.takesOver:
			wait = acceptWait
		default:
			return err
		}
	}
}
