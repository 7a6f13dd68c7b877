package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// announceSuccess gets the status with which the last stage has ended. A later one has no details of the rollout.
func (n *narrator) announceSuccess(s *wire.RolloutStatus) {
	details := s.Stages
	if s.Counts.Gone > 0 {
		how := cmp.Or(term.Mark(n.record.Policy().HasSuccessors(), "during the rollout"), "without trying the change")
		cli.Notef(n.app, "fencekv: %s stopped reporting %s%s\n", term.CountOf(int(s.Counts.Gone), "consumer"), how, namesOf(s, wire.ConsumerGone))
	}
	if s.Counts.Dropped > 0 {
		cli.Notef(n.app, "fencekv: %s had stopped reporting, and may run with old values%s\n", term.CountOf(int(s.Counts.Dropped), "consumer"), namesOf(s, wire.ConsumerDropped))
	}
	if s.Counts.Unrelated > 0 {
		cli.Notef(n.app, "warning: %s failed for other reasons, and could not test the change%s\nTo see why: %s\n",
			term.CountOf(int(s.Counts.Unrelated), "consumer"), namesOf(s, wire.ConsumerRefused, wire.ConsumerLost), trees.StatusCommand(n.client, n.prefix))
	}
	if failure := steering.DescribeFailedWrite(s); failure != "" {
		cli.Notef(n.app, "warning: %s, and the other consumers run without that write\nTo see what to do: %s\n",
			term.Printable(failure), trees.StatusCommand(n.client, n.prefix))
	}
	n.warnOfUnseen(s)
	n.noteStops(details.Audience)
	if u := details.Untried; u != nil {
		cli.Notef(n.app, "warning: no consumer has tried %s\n", listNames(u.Keys, int64(len(u.Keys))+u.More))
	}
	fmt.Fprintf(n.app.Stderr, "rolled out: %s\n", trees.DescribeCounts(s.Counts))
}

// warnOfSickMachines is for a run that succeeds without a rollout, see steering.HasOnlySickMachines.
func warnOfSickMachines(a *cli.App, c *cli.Caller, s *wire.RolloutStatus) {
	if sick := int(s.Counts.Refused + s.Counts.Lost); sick > 0 {
		cli.Notef(a, "warning: the health check fails in %s%s, but passes in others with the same keys\nTo see why: %s\n",
			term.CountOf(sick, "consumer"), namesOf(s, wire.ConsumerRefused, wire.ConsumerLost), trees.StatusCommand(c, s.Prefix))
	}
}

// explainStuck follows a failure after which nothing is undone.
func (n *narrator) explainStuck(ctx context.Context, o outcome) {
	advice := n.adviseUnchanged(ctx)
	if !n.resumes() {
		why, when := "the change may not be to blame", "When the consumers work again, run"
		if o.failure == steering.Relapsed {
			why, when = "the service failed with the old values too", "If the change is right, run"
		}
		cli.Notef(n.app, "Nothing was undone, because %s. The rollout is stuck.\n%s\n%s the same apply to continue.\n", why, advice, when)
		return
	}
	if o.failure == steering.ShortLived && n.record.Stages != nil { // no status shows that failure
		advice = trees.AdviseFailedStages(n.client, n.prefix, n.record.Revision)
	}
	cli.Notef(n.app, "This run changed no keys, so it has nothing to write back.\n%s\n", advice)
	if o.failure == steering.Untested { // checks take seconds to notice the end of an outage
		cli.Notef(n.app, "When rollout status shows that the consumers work again, run the same apply to continue.\n")
	}
}

// adviseUnchanged returns the advice after a run that undoes nothing. It leaves a stuck rollout.
func (n *narrator) adviseUnchanged(ctx context.Context) string {
	s, err := trees.ReadRollout(context.WithoutCancel(ctx), n.client, n.prefix, 1)
	if err != nil || s.Rollout == nil || s.Rollout.Token != n.record.Token {
		return "To see what to do: " + trees.StatusCommand(n.client, n.prefix)
	}
	for _, c := range s.Causes {
		if c.Rollout != nil && c.Rollout.Prefix == n.prefix {
			c.Rollout.Phase = wire.PhaseStuck
		}
	}
	return trees.AdviseStuckStatus(context.WithoutCancel(ctx), n.client, &s)
}

// explainEnd says how the rollout of a status has ended, and returns how the command exits.
func (n *narrator) explainEnd(s *wire.RolloutStatus) error {
	ended, by := s.Rollout, term.Printable(s.Rollout.EndedBy)
	switch {
	case ended.Phase == wire.PhaseDone && by == "":
		n.announceSuccess(cmp.Or(n.last, s))
		return nil
	case ended.Phase == wire.PhaseSuperseded:
		cli.Notef(n.app, "fencekv: the rollout has ended, because later writes have replaced all keys of its change\nTo see them: %s\n",
			n.client.Advise("fencekv history %s", n.prefix))
		return cli.ExitStatus(wire.ExitRollout)
	case ended.Phase == wire.PhaseDone && ended.EndedByNode:
		fmt.Fprintf(n.app.Stderr, "rolled out: %s has continued the rollout, and finished it\n", by)
		return nil
	case ended.Phase == wire.PhaseDone:
		fmt.Fprintf(n.app.Stderr, "rolled out: %s has accepted the change\n", by)
		return nil
	}
	what := "the rollout was " + describeEnding(ended) + " by " + by
	if why := failureOf(ended); why != "" {
		n.printFailure(what, errors.New(why))
	} else {
		cli.Notef(n.app, "fencekv: %s\n", what)
	}
	if ended.Previous != 0 {
		fmt.Fprintln(n.app.Stderr, "the old values are back in the store")
	}
	return cli.ExitStatus(wire.ExitRollout)
}

func (n *narrator) explainFailedUndo(err error) {
	_, unknown := errors.AsType[*client.UnknownError](err)
	advise := trees.AdviseStuck
	if n.record.Stages != nil {
		advise = trees.AdviseFailedStages
	}
	switch code := client.CodeOf(err); {
	case !unknown && (code == wire.CodeStaleOwner || code == wire.CodeRevisionMismatch):
		cli.Notef(n.app, "nothing was undone, because somebody else has taken over %s\n", term.Printable(n.prefix))
		if n.record.Stages != nil {
			cli.Notef(n.app, "The consumers in later stages keep the previous values. See %s\n", trees.StatusCommand(n.client, n.prefix))
		}
	case unknown:
		cli.Notef(n.app, "the old values may or may not be back. If not, the rollout is stuck.\n%s\n", advise(n.client, n.prefix, n.record.Revision))
	case plans.LacksSpace(err):
		cli.Notef(n.app, "nothing was undone, so the rollout is stuck. Make space first, as the error below says.\n%s\n", advise(n.client, n.prefix, n.record.Revision))
	default:
		cli.Notef(n.app, "nothing was undone, so the rollout is stuck.\n%s\n", advise(n.client, n.prefix, n.record.Revision))
	}
}
