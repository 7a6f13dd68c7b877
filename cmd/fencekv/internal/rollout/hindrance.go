package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A rollout is required if a target or the command line asks for it. Otherwise apply protects the change as far as it
// can, and says what it leaves out. So a default never keeps a change from being written.

// hindrance is the refusal of a change that the store would accept, but that can't be rolled out.
type hindrance struct {
	error
	why string // a clause, for a run that writes the change all the same
}

func (h *hindrance) Unwrap() error { return h.error }

func hinder(why string, refusal error) error { return &hindrance{refusal, why} }

// isRequired reports whether a hindrance refuses the change. --check and --min-consumers are conditions, which a
// plain write would ignore.
func (r *Flags) isRequired() bool {
	return r.target != "" || r.flags.Changed("rollout") || r.check != "" || r.insists
}

// requires reports whether the change is refused if one setting of its rollout can't work.
func (r *Flags) requires(setting string) bool {
	return r.target != "" || r.isRequired() && r.flags.Changed(setting)
}

// givesWayTo returns the hindrance in err if the change is to be written without a rollout, or else nil.
func (r *Flags) givesWayTo(err error) *hindrance {
	h, _ := errors.AsType[*hindrance](err)
	if r.isRequired() {
		return nil
	}
	return h
}

// checkOptional finds the hindrances that a required rollout meets elsewhere, or overcomes.
func (p *preparation) checkOptional(ctx context.Context, s *wire.RolloutStatus) error {
	if p.isRequired() {
		return nil
	}
	if err := checkInstances(ctx, p.client, s); err != nil {
		return err
	}
	if p.dry { // another principal may apply the plan
		return nil
	}
	refusals, err := p.client.CheckTxn(ctx, p.prefix, []client.Op{recordOp(p.prefix, &p.record, client.Condition{})}, client.Fence(p.record.Token))
	if err == nil && len(refusals) > 0 && refusals[0].Code == wire.CodeForbidden {
		err = &refusals[0]
	}
	if client.CodeOf(err) == wire.CodeForbidden {
		return hinder(`your credential lacks the "rollout" right on `+term.Printable(p.prefix), err)
	}
	return err
}

// checkInstances returns a hindrance unless an instance stays up, and so could try a change.
func checkInstances(ctx context.Context, c *cli.Caller, s *wire.RolloutStatus) error {
	if trees.CountConsumers(s.Counts) > int(s.Counts.Refused) {
		return nil
	}
	if s.Counts.Refused > 0 {
		all, err := trees.ReadRollout(ctx, c, s.Prefix, wire.MaxPage)
		staysUp := func(c wire.Consumer) bool { return c.State == wire.ConsumerRefused && c.Crashes < 2 }
		if err != nil || slices.ContainsFunc(all.Consumers, staysUp) {
			return err
		}
	}
	why := fmt.Sprintf("no consumer that follows %s stays up", term.Printable(s.Prefix))
	if isUnwatched(s) {
		why = fmt.Sprintf("no consumer reports that it follows %s", term.Printable(s.Prefix))
	}
	return hinder(why, errors.New(why))
}

func isUnwatched(s *wire.RolloutStatus) bool {
	return trees.CountConsumers(s.Counts)+int(s.Counts.Lost) == 0
}
