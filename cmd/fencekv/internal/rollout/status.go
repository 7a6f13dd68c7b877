package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/rollouts"
)

func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{Use: "rollout", Short: "Show who runs which configuration, and end a stuck rollout", Args: cobra.NoArgs}
	cmd.AddCommand(statusCommand(a), acceptCommand(a))
	return cmd
}

func statusCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "status [PREFIX/]",
		Short: "Show which consumers run the keys under a prefix",
		Long: `Show which consumers run the keys under a prefix, and how the latest
apply --rollout went. Without PREFIX/, list the latest rollout of each prefix.

Consumers are exec --watch, render --watch, and Go programs that report:

  healthy  it works with the current keys
  waiting  it has not tried them yet
  trying   it has them, but is not healthy yet
  refused  it does not work with them
  lost     during a rollout, it died with the new values
  gone     during a rollout, it died without them

RUNNING is the last revision with which a consumer was healthy.

The exit code is 9 if a consumer has refused or is lost, or a rollout is stuck.`,
		Example:           "  fencekv rollout status app/web/",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.Caller()
			if err != nil {
				return err
			}
			if len(args) == 0 {
				return listRollouts(cmd.Context(), a, c)
			}
			return showStatus(cmd.Context(), a, c, args[0])
		},
	}
}

func showStatus(ctx context.Context, a *cli.App, c *cli.Caller, prefix string) error {
	if err := trees.ParsePrefix(prefix); err != nil {
		return err
	}
	s, err := trees.ReadRollout(ctx, c, prefix, wire.MaxPage)
	if err != nil {
		return err
	}
	if err := a.ShowResult(s, func() term.Sheet { return summarySheet(&s) }); err != nil {
		return err
	}
	if a.Flags.Output != cli.AsJSON && len(s.Consumers) > 0 {
		fmt.Fprintln(a.Stdout)
		if err := consumersSheet(&s).Print(a.Stdout); err != nil {
			return err
		}
	}
	switch s.State {
	case wire.RolloutStuck:
		err = fmt.Errorf("the rollout is stuck: its pipeline has ended, or lost its lock\n%s", trees.AdviseStuck(prefix, s.Rollout.Previous))
	case wire.RolloutRefused:
		advice := trees.AdviseUndo(prefix, 0)
		if trees.IsUnderWay(s.Rollout) {
			advice = "The pipeline is about to undo its change"
		}
		err = errors.New("not all consumers work with the current keys\n" + advice)
	default:
		return nil
	}
	return cli.ExitWith(a, wire.ExitRollout, err)
}

func summarySheet(s *wire.RolloutStatus) term.Sheet {
	state := s.State + ": " + trees.DescribeCounts(s.Counts)
	if s.State == wire.RolloutUnwatched {
		state = s.State + ": no consumer reports"
	}
	rows := [][]string{{"state", state}, {"revision", term.Number(s.Revision)}}
	if r := s.Rollout; r != nil {
		rows = append(rows,
			[]string{"last rollout", fmt.Sprintf("%s, revision %d by %s, %s", r.Phase, r.Revision, pipelineName(r), r.At)},
			[]string{"reason", r.Reason}, []string{"failure", r.Failure})
	}
	return term.Sheet{Rows: rows}
}

func pipelineName(r *wire.Rollout) string {
	return r.Holder + term.Mark(r.Author != "", " ("+r.Author+")")
}

func consumersSheet(s *wire.RolloutStatus) term.Sheet {
	sheet := term.Sheet{Head: []string{"consumer", "state", "running", "reason"}}
	for _, c := range s.Consumers {
		running := min(c.Running, s.Revision) // later revisions have the same keys
		sheet.Rows = append(sheet.Rows, []string{c.Name, c.State, term.Number(running), term.Mark(c.State != wire.ConsumerWaiting, c.Reason)})
	}
	if more := trees.CountConsumers(s.Counts) + int(s.Counts.Lost+s.Counts.Gone) - len(s.Consumers); more > 0 {
		sheet.Rows = append(sheet.Rows, []string{fmt.Sprintf("and %d more", more)})
	}
	return sheet
}

func listRollouts(ctx context.Context, a *cli.App, c *cli.Caller) error {
	all, err := cli.Call(ctx, c, func(ctx context.Context) (*wire.Rollouts, error) { return c.Rollouts(ctx, client.Limit(wire.MaxPage)) })
	if err != nil {
		return err
	}
	sheet := term.Sheet{Head: []string{"prefix", "phase", "revision", "at", "by", "reason"}, Optional: []string{"at", "by"}}
	for _, r := range all.Rollouts {
		sheet.Rows = append(sheet.Rows, []string{r.Prefix, r.Phase, term.Number(r.Revision), r.At, pipelineName(&r), r.Reason})
	}
	if all.More > 0 {
		sheet.Rows = append(sheet.Rows, []string{fmt.Sprintf("and %d more", all.More)})
	}
	if err := a.ShowResult(all, func() term.Sheet { return sheet }); err != nil {
		return err
	}
	if len(all.Rollouts) > 0 && all.Rollouts[0].Phase == wire.PhaseStuck {
		return cli.ExitWith(a, wire.ExitRollout, errors.New("a rollout is stuck\nAdd its prefix to this command to see what to do"))
	}
	return nil
}

// acceptWait is how long accept waits for the lock. That of a dead pipeline may last a little longer.
const acceptWait = client.DefaultTTL + 5*time.Second

func acceptCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "accept PREFIX/",
		Short: "Keep the change of a stuck rollout",
		Long: `Keep the change of a stuck rollout, and mark the rollout as done. No key under
the prefix changes. accept takes the lock of the prefix, so a pipeline that was
only paused can no longer undo the change.`,
		Example:           "  fencekv rollout accept app/web/",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			prefix := args[0]
			if err := errors.Join(trees.ParsePrefix(prefix), a.CheckLock(prefix)); err != nil {
				return err
			}
			c, err := a.Caller()
			if err != nil {
				return err
			}
			if _, err := stuckRollout(cmd.Context(), c, prefix); err != nil { // before the lock makes others wait
				return err
			}
			return a.WithToken(cmd.Context(), c, prefix, acceptWait, func(ctx context.Context, _ uint64) error {
				return accept(ctx, a, c, prefix)
			})
		},
	}
}

// stuckRollout returns the status of a prefix, or an error unless its rollout is stuck.
func stuckRollout(ctx context.Context, c *cli.Caller, prefix string) (wire.RolloutStatus, error) {
	s, err := trees.ReadRollout(ctx, c, prefix, 1)
	if err == nil && s.State != wire.RolloutStuck {
		err = fmt.Errorf("%s has no stuck rollout\nNothing was changed", prefix)
	}
	return s, err
}

// accept marks a stuck rollout as done. The caller has the lock of the prefix.
func accept(ctx context.Context, a *cli.App, c *cli.Caller, prefix string) error {
	key := rollouts.RecordKey(prefix)
	stored, err := c.Get(ctx, key)
	if err != nil {
		return cli.AsRefusal(err)
	}
	s, err := stuckRollout(ctx, c, prefix) // after the read, so that the condition covers it
	if err != nil {
		return err
	}
	var record rollouts.Record
	if err := json.Unmarshal(stored.Value, &record); err != nil {
		return fmt.Errorf("read %s: %w", key, err)
	}
	record.Phase, record.Revision = wire.PhaseDone, s.Rollout.Revision
	_, err = c.Put(ctx, key, record.Encode(), client.If(client.AtRevision(stored.Revision)), client.ContentType(wire.TypeJSON), client.Reason("accepted"))
	if err != nil {
		return err
	}
	s.Rollout.Phase = wire.PhaseDone
	return a.ShowResult(s.Rollout, func() term.Sheet {
		return term.Sheet{Rows: [][]string{{"accepted", fmt.Sprintf("revision %d of %s", record.Revision, prefix)}}}
	})
}
