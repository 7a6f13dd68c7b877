// Package runs keeps an old run of CI from applying its files after a newer one. It uses the record and the rule
// of lock --run, which package jobs has. But apply repeats a run that is done, because that changes only what
// differs from its files.
package runs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/jobs"
)

// Run is the run of apply --run. Without that flag, its methods do nothing.
type Run struct {
	number uint64
	force  bool
	commit Commit // set by Check

	record  *jobs.Record // as Start wrote it; nil before that, and after End
	started time.Time    // by our clock, which only measures the length of the run
}

// ParseNumber reads the value of --run.
func ParseNumber(text string) (uint64, error) {
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil || number < 1 || number > wire.MaxNumber {
		return 0, errors.New("must be a number from 1, with up to 15 digits")
	}
	return number, nil
}

// ExitOlder ends a command whose number is lower than that of the record.
func ExitOlder(a *cli.App, problem string) error {
	return cli.ExitWith(a, proc.ExitOlderRun, fmt.Errorf("%s\nIf that number is wrong, add --force-run once.", problem))
}

// Define adds --run and --force-run to cmd.
func (r *Run) Define(cmd *cobra.Command) {
	cmd.Flags().Func("run", "the `number` of the commit, such as its time from "+AdvisedNumber+"; change nothing and exit with 121 if a higher one has started", func(text string) (err error) {
		r.number, err = ParseNumber(text)
		return err
	})
	cmd.Flags().BoolVar(&r.force, "force-run", false, "with --run, apply whatever the record of the runs says, and make this the newest run; never put it into a pipeline")
}

// Complete checks the flags after they are parsed.
func (r *Run) Complete(a *cli.App) error {
	switch {
	case r.force && !r.IsGiven():
		return errors.New("--force-run needs --run")
	case r.IsGiven() && a.Flags.Token != 0:
		return errors.New("--run does not go with a fencing token, because apply compares the number when it takes the lock\n" +
			"Run apply outside fencekv lock and without --fence-token, or pass --run to fencekv lock instead")
	}
	return nil
}

// IsGiven reports whether the command has --run.
func (r *Run) IsGiven() bool { return r.number != 0 }

// Check returns an error if the clone or the record already shows that the run must not start. Call it before Start.
// It needs no lock, and writes nothing.
func (r *Run) Check(ctx context.Context, a *cli.App, c *cli.Caller, prefix string) error {
	if !r.IsGiven() {
		return nil
	}
	r.commit = FindCommit(ctx, a, r.number)
	if !r.force {
		if err := r.commit.CheckShallow(ctx, c.Client, prefix); err != nil {
			return explain(a, err)
		}
	}
	value, _, err := jobs.Read(ctx, store{client: c.Client}, prefix)
	if err == nil {
		_, err = r.compare(value, prefix)
	}
	return explain(a, err)
}

// Start compares the number and records it. Call it once cli.App.WithToken has taken the lock, before any other
// write, and with the context of the work. If the record has no space and freesSpace returns true, the run starts all
// the same, and only End records it.
func (r *Run) Start(ctx context.Context, a *cli.App, c *cli.Caller, prefix string, freesSpace func() bool) error {
	if !r.IsGiven() {
		return nil
	}
	lease, _ := cli.LeaseOf(ctx) // Complete has refused other tokens
	granted := lease.Granted()
	at, err := time.Parse(time.RFC3339, granted.At)
	if err != nil {
		return fmt.Errorf("read the time of the grant: %w", err)
	}
	var next *jobs.Record
	started := time.Now()
	err = jobs.Update(ctx, store{c.Client, lease.Token()}, prefix, func(value []byte) (*jobs.Record, error) {
		before, err := r.compare(value, prefix)
		if err != nil {
			return nil, err
		}
		next = jobs.Started(before, jobs.Run{Number: r.number, Commit: r.commit.ID, Holder: granted.Holder, Token: granted.Token, StartedAt: at}, 0)
		return next, nil
	})
	if isExcused := lacksSpace(err) && freesSpace(); err != nil && !isExcused {
		return explain(a, err)
	}
	r.record, r.started = next, started
	return nil
}

func lacksSpace(err error) bool {
	refusal, ok := errors.AsType[*client.Problem](err)
	return ok && slices.Contains([]string{fsm.LimitSize, fsm.LimitQuotaBytes, fsm.LimitQuotaKeys}, refusal.Limit)
}

// compare returns the record, or the reason why the run can't start.
func (r *Run) compare(value []byte, prefix string) (*jobs.Record, error) {
	record, verdict, err := jobs.DecideOn(value, &jobs.Run{Number: r.number, Commit: r.commit.ID}, time.Now())
	_, isOtherCommit := errors.AsType[*jobs.OtherCommitError](err)
	switch {
	case r.force:
	case isOtherCommit:
		return nil, fmt.Errorf("%s: nothing was applied, because %w", term.Printable(prefix), r.commit.Explain(err))
	case err != nil:
		return nil, fmt.Errorf("%s: %w. Nothing was applied\nTo replace the record, add --force-run once", term.Printable(jobs.RecordKey(prefix)), err)
	case verdict == jobs.Older:
		return nil, fmt.Errorf("%s: %w. Nothing was applied", term.Printable(prefix),
			&client.SkippedError{Run: fmt.Sprint(r.number), Older: true, Newest: record.Newest.ID()})
	}
	return record, nil
}

func explain(a *cli.App, err error) error {
	if _, isOlder := errors.AsType[*client.SkippedError](err); isOlder {
		return ExitOlder(a, err.Error())
	}
	return cli.AsRefusal(err)
}
