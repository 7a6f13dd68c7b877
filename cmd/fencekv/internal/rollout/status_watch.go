package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/advice"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const watchInterval = time.Second

// nodeWait is how long the leader may take to continue an unattended rollout.
const nodeWait = time.Minute

// watchStatus prints a line for each step of a change, and its status once that has settled. After the first
// response, it outlasts any outage.
func watchStatus(ctx context.Context, a *cli.App, c *cli.Caller, prefix string) error {
	var followed uint64    // token of the rollout that was seen under way
	var orphaned time.Time // since when responses have shown that it awaits a node; zero if the last one hasn't
	for last := ""; ; {
		s, err := trees.ReadRollout(ctx, c, prefix, wire.MaxPage)
		line := cli.WaitingForCluster
		if err != nil && (last == "" || ctx.Err() != nil || trees.IsLasting(err)) {
			return err
		}
		if !rollouts.AwaitsNode(s.Rollout) {
			orphaned = time.Time{}
		} else if orphaned.IsZero() {
			orphaned = time.Now()
		}
		switch {
		case err != nil:
		case trees.IsContinued(s.Rollout):
			followed = s.Rollout.Token
			line = "node " + term.Printable(s.Rollout.ContinuedBy) + " continues: " + describeConsumers(&s)
		case rollouts.AwaitsNode(s.Rollout) && time.Since(orphaned) < nodeWait:
			followed, line = s.Rollout.Token, "the pipeline is gone, waiting for the leader to continue the rollout"
		case trees.IsUnderWay(s.Rollout):
			followed, line = s.Rollout.Token, s.Rollout.Phase+": "+describeConsumers(&s)
		case changeState(&s) == wire.RolloutRolling:
			line = term.Mark(wasUndone(&s, followed), "rolled back, ") + s.State + ": " + describeConsumers(&s) + describeFailingCanary(s.Canaries)
			if other := advice.OtherRollout(&s); other != nil {
				line += ", and " + asClause(trees.RenderAdvice(c, other))
			}
		default:
			if err := printStatus(ctx, a, c, &s); err != nil || !wasUndone(&s, followed) {
				return err
			}
			by := term.Mark(s.Rollout.EndedByNode, " by "+term.Printable(s.Rollout.EndedBy))
			return cli.ExitWith(a, wire.ExitRollout, errors.New("the rollout was undone"+by))
		}
		if line != last {
			last = line
			fmt.Fprintln(a.Stderr, line)
		}
		select {
		case <-time.After(watchInterval):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func wasUndone(s *wire.RolloutStatus, token uint64) bool {
	return s.Rollout != nil && s.Rollout.Token == token && s.Rollout.Phase == wire.PhaseRolledBack
}
