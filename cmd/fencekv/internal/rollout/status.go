package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/advice"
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
	if s.Advice == nil { // nodes of 0.12.0 send none
		s.Advice = advice.ForStatus(s, trees.StatusReader(ctx, c))
	}
	if err := a.ShowResult(s, func() term.Sheet { return summarySheet(s) }); err != nil {
		return err
	}
	if a.Flags.Output != cli.AsJSON && len(s.Consumers) > 0 {
		fmt.Fprintln(a.Stdout)
		if err := consumersSheet(s).Print(a.Stdout); err != nil {
			return err
		}
	}
	list := s.Advice
	if i := slices.IndexFunc(list, func(line wire.Advice) bool { return line.Code == wire.AdviceOtherRollout }); i >= 0 {
		cli.Notef(a, "warning: %s\n", asClause(trees.RenderAdvice(c, list[i:i+1])))
		list = slices.Concat(list[:i], list[i+1:])
	}
	switch text := trees.RenderAdvice(c, list); {
	case text == "":
	case list[0].Code == wire.AdviceStuck, list[0].Code == wire.AdviceFailed:
		return cli.ExitWith(a, wire.ExitRollout, errors.New(asClause(text)))
	default:
		cli.Notef(a, "%s\n", text)
	}
	return nil
}

// asClause lets a sentence that begins with an English word follow a colon.
func asClause(sentence string) string { return strings.ToLower(sentence[:1]) + sentence[1:] }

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
			rows = append(rows, []string{"suspect", term.Printable(advice.DescribeSuspect(c))})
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
	const addPrefix = "Add its prefix to this command to see what to do"
	if slices.ContainsFunc(all.Rollouts, func(r wire.Rollout) bool { return r.Phase == wire.PhaseStuck && r.ContinuedBy == "" }) {
		return cli.ExitWith(a, wire.ExitRollout, errors.New("a rollout is stuck\n"+addPrefix))
	}
	if len(all.Causes) > 0 {
		if all.Advice == nil { // nodes of 0.12.0 send none
			all.Advice = advice.Causes(&wire.RolloutStatus{Causes: all.Causes}, trees.StatusReader(ctx, c))
		}
		return cli.ExitWith(a, wire.ExitRollout, errors.New("not all consumers work with the current keys\n"+trees.RenderAdvice(c, all.Advice)))
	}
	for _, t := range all.Trees {
		isStuck := t.State == wire.RolloutStuck && t.ContinuedBy == ""
		if len(trees.FailedCanaries(t.Canaries)) > 0 {
			return cli.ExitWith(a, wire.ExitRollout, fmt.Errorf("a canary of %s has failed\n%s", t.Prefix, addPrefix))
		}
		if isStuck || t.State == wire.RolloutRefused {
			return cli.ExitWith(a, wire.ExitRollout, fmt.Errorf("the last change of %s is %s\n%s", t.Prefix, t.State, addPrefix))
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
