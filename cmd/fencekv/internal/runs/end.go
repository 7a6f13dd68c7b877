package runs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/internal/state/jobs"
)

// The end of a run is only shown, because the same number applies again in any case. So a failure to record it
// never changes how apply exits, and the run then counts as interrupted.

// End records how the run has ended. ctx is that of the work under the lock, and outcome is its result.
func (r *Run) End(ctx context.Context, a *cli.App, c *cli.Caller, prefix string, outcome error) {
	if r.record == nil {
		return
	}
	lease, _ := cli.LeaseOf(ctx)
	ctx = context.WithoutCancel(ctx) // Ctrl-C is an end, too
	// It asks first, because an abort revokes the lock, and operators alert on late writes.
	lock, err := c.LockDetail(ctx, prefix)
	if err == nil && lock.Token == lease.Token() {
		err = jobs.End(ctx, store{c.Client, lease.Token()}, prefix, r.ended(outcome))
	}
	r.forget(a, outcome, err)
}

func (r *Run) ended(outcome error) *jobs.Record {
	at := r.record.Newest.StartedAt.Add(time.Since(r.started).Truncate(time.Millisecond))
	if outcome == nil {
		return r.record.Succeeded(at, 0)
	}
	failure := "apply has failed" // the text of an error may quote a value
	if code, ok := errors.AsType[cli.ExitStatus](outcome); ok {
		failure = fmt.Sprint("exit code ", int(code))
	}
	return r.record.FailedWith(at, failure)
}

// forget warns if the end of a success was not recorded. A run that has failed has its own error to show.
func (r *Run) forget(a *cli.App, outcome, err error) {
	r.record = nil
	if outcome != nil || err == nil || errors.Is(err, jobs.ErrSuperseded) {
		return
	}
	result := "was not recorded"
	if _, unknown := errors.AsType[*client.UnknownError](err); unknown {
		result = "may not have been recorded"
	}
	cli.Notef(a, "warning: run %d has succeeded, but that %s: %v\n", r.number, result, err)
}
