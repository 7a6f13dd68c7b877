package rollout

import (
	"cmp"
	"context"
	"fmt"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/steering"
)

// explainLostRace replaces the refusal of an abort if somebody else has got to the rollout first. token is that of
// the rollout. With -o json the refusal stays, because programs read its fields.
func (s *setup) explainLostRace(ctx context.Context, token uint64, refusal error) error {
	if client.CodeOf(refusal) != wire.CodeRevisionMismatch || s.app.Flags.Output == cli.AsJSON {
		return refusal
	}
	var latest *wire.Rollout
	if now, err := trees.ReadRollout(ctx, s.client, s.prefix, 1); err == nil {
		latest = now.Rollout
	}
	return &trees.OutdatedError{
		Prefix: s.prefix,
		Wrong:  describeWinner(latest, token, "the rollout of "+term.Printable(s.prefix)),
		Advice: "This run has applied nothing. Run it again only if its files are still the newest\n" +
			"To see the rollout: " + trees.StatusCommand(s.client, s.prefix),
	}
}

// describeWinner says what has become of the rollout with a token. latest is nil if that is not known.
func describeWinner(latest *wire.Rollout, token uint64, rollout string) string {
	const takenOver = "another job has taken over %s: %s"
	switch {
	case latest == nil:
	case latest.Token != token:
		return fmt.Sprintf(takenOver, rollout, term.Printable(latest.Holder))
	case latest.EndedByNode && latest.Phase == wire.PhaseRolledBack:
		return fmt.Sprintf("%s has undone %s meanwhile", term.Printable(latest.EndedBy), rollout)
	case latest.Failure == plans.TakenOverReason, latest.Failure == steering.Refused.Reason():
		return fmt.Sprintf(takenOver, rollout, term.Printable(latest.EndedBy))
	case latest.Phase == wire.PhaseRolledBack:
		return fmt.Sprintf("%s has aborted %s meanwhile", term.Printable(cmp.Or(latest.EndedBy, "somebody")), rollout)
	case latest.Phase == wire.PhaseDone:
		return rollout + " has ended meanwhile, and its change stays"
	}
	return rollout + " has changed meanwhile"
}
