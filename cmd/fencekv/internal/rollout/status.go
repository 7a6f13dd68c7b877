package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "rollout", Short: "Show who runs which configuration, and abort or accept a rollout", Args: cobra.NoArgs}
	cmd.AddCommand(statusCommand(a), abortCommand(a), acceptCommand(a))
	return cmd
}

func statusCommand(a *cli.App) *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use:   "status [PREFIX/]",
		Short: "Show which consumers run the keys under a prefix",
		Long: `Show which consumers run the keys under a prefix, who has made their
newest change, and how the latest rollout went. Without PREFIX/, list
all followed prefixes and the latest rollout of each.

Consumers are exec --watch, render --watch, and programs that report:

  healthy  it works with the current keys
  waiting  it has not tried them yet
  trying   it has them, but is not healthy yet
  refused  it does not work with them, fails its health check, or keeps crashing
  lost     it died with the new values
  gone     during a rollout, it died without them, or its trial is repeated
  dropped  it has stopped reporting, and may still run

RUNNING is the last revision with which a consumer was healthy, or the one with
which it fails its health check. docs/reference/rollouts.md says which changes
are suspects, and when a rollback is advised.

The exit code is 9 if a consumer or a canary has refused or is lost, or a change
is stuck and no node continues it. With --watch, it is also 9 if the rollout is
undone.`,
		Example:           "  fencekv rollout status app/web/",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.Caller()
			if err != nil {
				return err
			}
			switch {
			case len(args) == 0 && watch:
				return errors.New("--watch needs a PREFIX/")
			case len(args) == 0:
				return listRollouts(cmd.Context(), a, c)
			}
			if err := trees.ParsePrefix(args[0]); err != nil {
				return err
			}
			if watch {
				return watchStatus(cmd.Context(), a, c, args[0])
			}
			return showStatus(cmd.Context(), a, c, args[0])
		},
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "print the progress until the change is healthy, refused, stuck or undone")
	return cmd
}

func showStatus(ctx context.Context, a *cli.App, c *cli.Caller, prefix string) error {
	s, err := trees.ReadRollout(ctx, c, prefix, wire.MaxPage)
	if err != nil {
		return err
	}
	return printStatus(ctx, a, c, &s)
}

// printStatus returns an error with advice if the change needs attention.
func printStatus(ctx context.Context, a *cli.App, c *cli.Caller, s *wire.RolloutStatus) error {
	if err := a.ShowResult(s, func() term.Sheet { return summarySheet(s) }); err != nil {
		return err
	}
	if a.Flags.Output != cli.AsJSON && len(s.Consumers) > 0 {
		fmt.Fprintln(a.Stdout)
		if err := consumersSheet(s).Print(a.Stdout); err != nil {
			return err
		}
	}
	if advice := adviseOverlapping(c, s); advice != "" {
		cli.Notef(a, "warning: %s\n", advice)
	}
	var err error
	failed := trees.FailedCanaries(s.Canaries)
	switch state := changeState(s); {
	case trees.IsContinued(s.Rollout) && s.Counts.Refused+s.Counts.Lost == 0:
		cli.Notef(a, "%s\n", trees.AdviseContinued(c, s))
		return nil
	case trees.IsContinued(s.Rollout):
		err = fmt.Errorf("not all consumers work with the current keys\n%s%s", adviseOtherCauses(ctx, c, s), trees.AdviseContinued(c, s))
	case s.State == wire.RolloutStuck:
		err = fmt.Errorf("the rollout is stuck: %s\n%s%s%s",
			explainStuck(s), explainNode(s.Rollout), trees.AdviseStuckStatus(ctx, c, s), adviseContinuing(s))
	case state == wire.RolloutRefused && trees.IsUnderWay(s.Rollout) && rollouts.CountBlamed(s.Counts) > 0:
		err = errors.New("not all consumers work with the current keys\nThe pipeline is about to undo its change")
	case len(failed) > 0 && s.Counts.Refused+s.Counts.Lost == 0:
		err = fmt.Errorf("%s\n%s", explainCanary(failed[0]), trees.AdviseRefusal(ctx, c, s))
	case len(failed) > 0, state == wire.RolloutRefused:
		err = fmt.Errorf("not all consumers work with the current keys\n%s", trees.AdviseRefusal(ctx, c, s))
	case state == wire.RolloutStuck:
		err = fmt.Errorf("the change is stuck: %s made no progress for ten minutes\nRead the logs of those that are marked as lagging",
			term.CountOf(int(s.Counts.Lagging), "consumer"))
	default:
		if len(s.Canaries) > 0 {
			// The writes of a second canary are probably harmless.
			first := slices.DeleteFunc(slices.Clone(s.Canaries), func(c wire.Canary) bool { return c.Second })
			cli.Notef(a, "The others follow when the canary passes\n%s%s\n", trees.AdviseReleased(c, first), adviseWaiting(c, s.Canaries))
		}
		return nil
	}
	return cli.ExitWith(a, wire.ExitRollout, fmt.Errorf("%w%s", err, adviseWaiting(c, s.Canaries)))
}

func explainStuck(s *wire.RolloutStatus) string {
	if s.Untested == nil {
		return "its pipeline has ended, or lost its lock"
	}
	return "its change is untested, because " + term.Printable(s.Untested.Why)
}

// explainNode returns a line about an unattended rollout that no node continues now, or "".
func explainNode(r *wire.Rollout) string {
	switch {
	case r.Obstacle != "":
		return "No node continues it, because " + term.Printable(r.Obstacle) + "\n"
	case r.Unattended:
		return "The leader should continue it. Act only if nothing changes within a minute\n"
	}
	return ""
}

// adviseOtherCauses returns lines about the failures that the end of the prefix's rollout won't mend, or "".
func adviseOtherCauses(ctx context.Context, c *cli.Caller, s *wire.RolloutStatus) string {
	others := slices.DeleteFunc(slices.Clone(s.Causes), func(cause wire.Cause) bool {
		return cause.Rollout != nil && cause.Rollout.Prefix == s.Prefix
	})
	if len(others) == 0 {
		return ""
	}
	return trees.AdviseCauses(ctx, c, others) + "\n"
}

// adviseContinuing returns a further line for a stuck rollout that another run may finish, or "".
func adviseContinuing(s *wire.RolloutStatus) string {
	const again = "run the same apply again"
	switch u := s.Untested; {
	case u == nil && len(s.Causes) > 0, trees.DoOnlyCanariesFail(s):
		return ""
	case u == nil, u.Over && !trees.HasSickCanaries(s), u.Case == wire.UntestedRelapse:
		return "\nTo continue it: " + again
	}
	return "\nTo continue it when the consumers work again: " + again
}

// adviseOverlapping names a stuck rollout above or below the prefix, for which consumers may wait. It may return "".
func adviseOverlapping(c *cli.Caller, s *wire.RolloutStatus) string {
	for _, r := range s.Overlapping {
		if r.Phase == wire.PhaseStuck && r.ContinuedBy == "" && s.Counts.Waiting > 0 {
			return "another rollout is stuck. To see it: " + trees.StatusCommand(c, r.Prefix)
		}
	}
	return ""
}

// changeState returns the state of the newest change. Without one, it returns that of the prefix.
func changeState(s *wire.RolloutStatus) string {
	if s.Change == nil {
		return s.State
	}
	return s.Change.State
}

func summarySheet(s *wire.RolloutStatus) term.Sheet {
	state := s.State
	if changeState(s) == wire.RolloutStuck {
		state = wire.RolloutStuck
	}
	if trees.IsContinued(s.Rollout) {
		state = trees.Continuing
	}
	rows := [][]string{{"state", state + ": " + describeConsumers(s)}, {"revision", term.Number(s.Revision)}}
	rows = append(rows, canaryRows(s.Canaries)...)
	if c := s.Change; c != nil && !c.Rollout {
		rows = append(rows, []string{"last change", describeChange(c.Revision, authorOf(c), c.At, c.Reason)})
	}
	if c := s.Change; c != nil && c.RestoredAt != "" {
		rows = append(rows, []string{"restored", c.RestoredAt + ", which may have undone later changes"})
	}
	for _, cause := range s.Causes {
		for _, c := range cause.Suspects {
			rows = append(rows, []string{"suspect", trees.DescribeSuspect(c)})
		}
	}
	for _, hidden := range describeHidden(s) {
		rows = append(rows, []string{"hidden", hidden})
	}
	for _, r := range s.Overlapping {
		rows = append(rows, []string{"other rollout", fmt.Sprintf("%s, revision %d of %s",
			trees.DescribePhase(r.Phase, r.ContinuedBy), r.Revision, r.Prefix)})
	}
	if r := s.Rollout; r != nil {
		rows = append(rows, rolloutRows(r, s.Change)...)
	}
	if u := s.Untested; u != nil {
		rows = append(rows, []string{"untested", u.Why + term.Mark(u.Over, ". That is over")})
	}
	return term.Sheet{Rows: rows}
}

// rolloutRows describes the latest rollout. newest may be nil.
func rolloutRows(r *wire.Rollout, newest *wire.LatestChange) [][]string {
	failure, stage := []string{"failure", r.Failure}, r.Stage
	if r.Phase == wire.PhaseRolledBack {
		failure[0] = "why undone"
		// Beside a later change, its failure would look like a present one. Times sort as text.
		if newest != nil && newest.At > r.At {
			failure[1], stage = "", nil
		}
	}
	rows := [][]string{
		{"last rollout", fmt.Sprintf("%s, revision %d by %s, %s", trees.DescribePhase(r.Phase, r.ContinuedBy), r.Revision, pipelineName(r), r.At)},
		{"reason", r.Reason},
		failure,
		{"ended by", r.EndedBy},
	}
	if trees.IsUnderWay(r) && r.Unattended {
		rows = append(rows, []string{"unattended", "if the pipeline dies, the leader continues the rollout"})
	}
	if stage != nil {
		rows = append(rows, []string{"reached", trees.DescribeStage(stage)})
	}
	return rows
}

// describeHidden says what the caller may not read, and which right shows it.
func describeHidden(s *wire.RolloutStatus) (lines []string) {
	var reports []string
	hasOtherLayers := false
	if r := s.Rollout; r != nil && r.HiddenIn != "" {
		reports = append(reports, r.HiddenIn)
	}
	for _, c := range s.Consumers {
		if c.HiddenIn != "" {
			reports = append(reports, c.HiddenIn)
		} else if c.Partial {
			hasOtherLayers = true
		}
	}
	if len(reports) > 0 {
		// Of several prefixes, name the one above all.
		prefix := reports[0]
		if slices.Min(reports) != slices.Max(reports) {
			prefix = wire.RolloutPrefix
		}
		lines = append(lines, "the reasons of failures, which need the right read on "+prefix)
	}
	if hasOtherLayers {
		lines = append(lines, "other prefixes of consumers, which need the right read on each")
	}
	return lines
}

func describeConsumers(s *wire.RolloutStatus) string {
	hasOnlyCanary := len(s.Canaries) > 0 && s.Counts == wire.ConsumerCounts{}
	if hasOnlyCanary {
		return "no consumer reports"
	}
	if s.State == wire.RolloutUnwatched && s.Counts.Dropped == 0 {
		return "no consumer reports"
	}
	return trees.DescribeConsumers(s.Counts, s.HeldBack)
}

func describeChange(revision uint64, author, at, reason string) string {
	return fmt.Sprintf("revision %d%s, %s%s", revision, term.Mark(author != "", " by "+author), at, term.Mark(reason != "", ": "+reason))
}

func authorOf(c *wire.LatestChange) string { return cmp.Or(c.Person.As(c.Author), c.Holder) }

func pipelineName(r *wire.Rollout) string {
	return r.Holder + term.Mark(r.Author != "", " ("+r.Person.As(r.Author)+")")
}

func consumersSheet(s *wire.RolloutStatus) term.Sheet {
	sheet := term.Sheet{Head: []string{"consumer", "state", "running", "reason"}}
	for _, c := range s.Consumers {
		state := c.State + term.Mark(c.State == wire.ConsumerWaiting && len(c.Held) > 0, ", held back") + term.Mark(c.Lagging, ", lagging")
		if c.Crashes > 1 {
			state += fmt.Sprintf(", crashed %d times", c.Crashes)
		} else if c.Restarted {
			state += ", restarted"
		}
		isCurrent := c.State != wire.ConsumerWaiting || c.Sick // the refusal of one that waits is about older keys
		reason := cmp.Or(term.Mark(isCurrent, steering.ReasonOf(&c)), describeCheckFailure(&c))
		sheet.Rows = append(sheet.Rows, []string{c.Name, state, describeRunning(&c, s.Revision), reason})
	}
	if more := trees.CountConsumers(s.Counts) + int(s.Counts.Lost+s.Counts.Gone+s.Counts.Dropped) - len(s.Consumers); more > 0 {
		sheet.Rows = append(sheet.Rows, []string{fmt.Sprintf("and %d more", more)})
	}
	return sheet
}

// describeCheckFailure says why a check has failed that has not made the consumer sick, or returns "".
func describeCheckFailure(c *wire.Consumer) string {
	switch {
	case c.CheckFailure == "":
		return ""
	case c.State == wire.ConsumerTrying:
		return "has not passed its health check yet: " + c.CheckFailure
	}
	return "has failed some health checks: " + c.CheckFailure
}

// describeRunning returns the revision that a consumer runs, and the changes that stages keep from it.
func describeRunning(c *wire.Consumer, newest uint64) string {
	running, held := c.Running, c.RunningHeld
	awaitsPass := c.State == wire.ConsumerTrying && c.CheckFailure != "" && c.Running != 0
	if c.Sick || awaitsPass { // unlike a refusal, a failed check doesn't bring the previous values back
		running, held = c.Revision, c.Held
	}
	running = min(running, newest) // later revisions have the same keys
	held = slices.DeleteFunc(slices.Clone(held), func(change uint64) bool { return change > running })
	switch {
	case len(held) == 0:
		return term.Number(running)
	case slices.Equal(held, []uint64{running}):
		return "before " + term.Number(running)
	}
	return term.Number(running) + " without " + trees.JoinRevisions(held)
}

func listRollouts(ctx context.Context, a *cli.App, c *cli.Caller) error {
	all, err := cli.Call(ctx, c, func(ctx context.Context) (*wire.Rollouts, error) { return c.Rollouts(ctx, client.Limit(wire.MaxPage)) })
	if err != nil {
		return err
	}
	sheet := term.Sheet{Head: []string{"prefix", "phase", "revision", "at", "by", "reason"}, Optional: []string{"at", "by"}}
	for _, r := range all.Rollouts {
		sheet.Rows = append(sheet.Rows, []string{r.Prefix, trees.DescribePhase(r.Phase, r.ContinuedBy), term.Number(r.Revision), r.At, pipelineName(&r), r.Reason})
	}
	if all.More > 0 {
		sheet.Rows = append(sheet.Rows, []string{fmt.Sprintf("and %d more", all.More)})
	}
	if err := a.ShowResult(all, func() term.Sheet { return sheet }); err != nil {
		return err
	}
	if a.Flags.Output != cli.AsJSON && len(all.Trees) > 0 {
		fmt.Fprintln(a.Stdout)
		if err := treesSheet(all).Print(a.Stdout); err != nil {
			return err
		}
	}
	const advice = "Add its prefix to this command to see what to do"
	if slices.ContainsFunc(all.Rollouts, func(r wire.Rollout) bool { return r.Phase == wire.PhaseStuck && r.ContinuedBy == "" }) {
		return cli.ExitWith(a, wire.ExitRollout, errors.New("a rollout is stuck\n"+advice))
	}
	if len(all.Causes) > 0 {
		return cli.ExitWith(a, wire.ExitRollout, errors.New("not all consumers work with the current keys\n"+trees.AdviseCauses(ctx, c, all.Causes)))
	}
	for _, t := range all.Trees {
		isStuck := t.State == wire.RolloutStuck && t.ContinuedBy == ""
		if len(trees.FailedCanaries(t.Canaries)) > 0 {
			return cli.ExitWith(a, wire.ExitRollout, fmt.Errorf("a canary of %s has failed\n%s", t.Prefix, advice))
		}
		if isStuck || t.State == wire.RolloutRefused {
			return cli.ExitWith(a, wire.ExitRollout, fmt.Errorf("the last change of %s is %s\n%s", t.Prefix, t.State, advice))
		}
	}
	return nil
}

func treesSheet(all *wire.Rollouts) term.Sheet {
	sheet := term.Sheet{Head: []string{"followed", "last change", "by", "at", "consumers"}, Optional: []string{"at"}}
	for _, t := range all.Trees {
		change := cmp.Or(t.Change, &wire.LatestChange{})
		sheet.Rows = append(sheet.Rows, []string{
			t.Prefix, trees.DescribePhase(t.State, t.ContinuedBy), authorOf(change), change.At,
			trees.DescribeConsumers(t.Counts, t.HeldBack) + describeFailingCanary(t.Canaries),
		})
	}
	if all.MoreTrees > 0 {
		sheet.Rows = append(sheet.Rows, []string{fmt.Sprintf("and %d more", all.MoreTrees)})
	}
	return sheet
}
