package rollout

import (
	"context"
	"errors"
	"fmt"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/rollouts"
)

var errEnded = errors.New("somebody else has ended the rollout")

// ifUnended returns the condition under which the pipeline may write its record. Somebody who aborts or
// accepts the rollout uses the same token, so only this keeps the pipeline from overruling them.
func (p *pipeline) ifUnended(ctx context.Context) (client.Condition, error) {
	if !p.recorded {
		return client.Condition{}, nil
	}
	s, err := trees.ReadRollout(ctx, p.client, p.prefix, 1)
	switch {
	case err != nil:
		return client.Condition{}, err
	case p.isEnded(&s):
		return client.Condition{}, errEnded
	case s.Rollout == nil || s.Rollout.Recorded == 0: // a node before 0.4.0 doesn't say
		return client.Condition{}, nil
	}
	return client.AtRevision(s.Rollout.Recorded), nil
}

func isRecordMismatch(err error, prefix string) bool {
	refusal, ok := errors.AsType[*client.Problem](err)
	return ok && refusal.Code == wire.CodeRevisionMismatch && refusal.Key == rollouts.RecordKey(prefix)
}

// isEnded reports whether s shows that somebody else has ended the rollout, and notes that.
func (p *pipeline) isEnded(s *wire.RolloutStatus) bool {
	if r := s.Rollout; r != nil && r.Token == p.record.Token && r.EndedBy != "" {
		p.ended = r
	}
	return p.ended != nil
}

// noticeEnd is like isEnded, and asks the store. A pipeline may notice the loss of its lock first.
func (p *pipeline) noticeEnd(ctx context.Context) bool {
	if p.ended != nil {
		return true
	}
	s, err := trees.ReadRollout(context.WithoutCancel(ctx), p.client, p.prefix, 1)
	return err == nil && p.isEnded(&s)
}

// yield says who has ended the rollout, and returns how the command exits.
func (p *pipeline) yield() error {
	by := term.Printable(p.ended.EndedBy)
	if p.ended.Phase == wire.PhaseDone {
		fmt.Fprintf(p.app.Stderr, "rolled out: %s has accepted the change\n", by)
		return nil
	}
	p.printFailure("the rollout was aborted by "+by, errors.New(p.ended.Failure))
	if p.ended.Previous != 0 {
		fmt.Fprintln(p.app.Stderr, "the old values are back in the store")
	}
	return cli.ExitStatus(wire.ExitRollout)
}
