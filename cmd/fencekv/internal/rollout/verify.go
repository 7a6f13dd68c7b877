package rollout

import (
	"context"
	"fmt"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Verify is run for a plan without changes, before any lock is taken. A job that is run again must not
// succeed just because its first run has written the values. With asks, the user must agree before it continues a
// rollout, because that gives the stored values to further instances.
func (r *Flags) Verify(ctx context.Context, a *cli.App, c *cli.Caller, p *plans.Plan, f *plans.Flags, asks bool) error {
	prefix := p.Have.Prefix
	s, err := r.ReadToVerify(ctx, c, prefix)
	if err != nil {
		return err
	}
	if isUnfinished, err := r.inspect(ctx, a, c, s); err != nil || !isUnfinished {
		return err
	}
	question, err := r.TakeOverQuestion(ctx, a, c, p)
	if err != nil {
		return err
	}
	if asks && question == "" {
		question = "Continue to roll out the last change of " + term.Printable(prefix) + "?"
	}
	if question != "" {
		if err := cli.Confirm(ctx, a, "", question); err != nil {
			return err
		}
	}
	return r.WithLock(ctx, a, c, prefix, f, func(ctx context.Context, token uint64) error { return r.resume(ctx, a, c, p, token, f) })
}

// VerifyLocked is Verify for a caller who has the lock. s comes from ReadToVerify, under the same lock.
func (r *Flags) VerifyLocked(ctx context.Context, a *cli.App, c *cli.Caller, p *plans.Plan, token uint64, f *plans.Flags, s *wire.RolloutStatus) error {
	if isUnfinished, err := r.inspect(ctx, a, c, s); err != nil || !isUnfinished {
		return err
	}
	return r.resume(ctx, a, c, p, token, f)
}

// ReadToVerify returns the status that a plan without changes is judged by, or nil without a rollout.
func (r *Flags) ReadToVerify(ctx context.Context, c *cli.Caller, prefix string) (*wire.RolloutStatus, error) {
	if !r.On {
		return nil, nil
	}
	s, err := trees.ReadRollout(ctx, c, prefix, wire.MaxPage)
	return &s, err
}

// inspect reports whether the last change has yet to be rolled out. It returns an error if the consumers don't
// work with it.
func (r *Flags) inspect(ctx context.Context, a *cli.App, c *cli.Caller, s *wire.RolloutStatus) (isUnfinished bool, err error) {
	if !r.On {
		return false, nil
	}
	hasFailedWrite := len(trees.FailedCanaries(s.Canaries)) > 0 // also if no instance runs
	if !r.isRequired() && !hasFailedWrite {
		if err := checkInstances(ctx, c, s); r.givesWayTo(err) != nil { // a change would not be watched either
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	isExcused := steering.HasOnlySickMachines(s) // they would not hold up a change either
	keepWorst(s)
	switch {
	case s.State == wire.RolloutRefused && !isExcused:
		return false, cli.ExitWith(a, wire.ExitRollout, fmt.Errorf("%w\n%s", refusalOf(s), trees.AdviseRefusal(ctx, c, s)))
	case s.State == wire.RolloutStuck || s.State == wire.RolloutRolling || trees.IsUnderWay(s.Rollout):
		return true, nil
	}
	warnOfSickMachines(a, c, s)
	if !r.insists { // there is nothing to roll out, so nobody has to try it
		return false, nil
	}
	return false, r.checkConsumers(s)
}

// resume watches the rollout of keys that matched the plan before the lock was taken. The previous holder
// may have undone them since, and consumers that work with the old values say nothing about the plan.
func (r *Flags) resume(ctx context.Context, a *cli.App, c *cli.Caller, p *plans.Plan, token uint64, f *plans.Flags) error {
	now, err := p.Refresh(ctx, f)
	if err != nil {
		return err
	}
	if len(now.Changes) == 0 {
		if f.HasNotes(a) {
			cli.Notef(a, "The last change has not finished rolling out, so this run continues to watch it\n")
		}
		return r.Run(ctx, a, c, now, token, f)
	}
	since, err := trees.ReadChanges(ctx, c.Client, p.Have.Prefix, 0, client.AfterRevision(p.Have.Revision))
	if err != nil {
		return err
	}
	return trees.Outdated(p.Have.Prefix, since.Changes, "Nothing was applied. Check these changes before you run the command again.")
}
