package locks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/runs"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/jobs"
)

// envRun has the ID of the run for the command of --once-per and --run.
const envRun = "FENCEKV_RUN"

// onceFlags are the flags of lock that let a command succeed once for each period or number.
type onceFlags struct {
	client.RunOptions
	at     string      // as it was typed
	commit runs.Commit // set by complete
}

func (f *onceFlags) define(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Func("once-per", "skip the command if it has succeeded in this `period` of the calendar in the time zone TZ, such as 5m, 1h, 1d, 7d or 1mo", f.setPeriod)
	flags.Func("at", "with --once-per, the `time` when the run was due, such as 2026-07-01T22:00 or the ID of a run to repeat (default: now)", func(text string) (err error) {
		f.at = text
		f.At, err = jobs.ParseTime(text, time.UTC) // complete reads it again in the job's zone
		return err
	})
	flags.Func("run", "the `number` of the commit, such as its time from "+runs.AdvisedNumber+"; skip the command if that run has succeeded, or a higher one has started", func(text string) (err error) {
		f.Number, err = runs.ParseNumber(text)
		return err
	})
	flags.Func("overdue-after", "`time` without a success after which the job is reported as overdue (default: 1.5 periods; with --run, never)", func(text string) (err error) {
		if f.OverdueAfter, err = cli.ParseDays(text); err != nil || f.OverdueAfter == 0 {
			return errors.New("must be a time such as 4d or 12h")
		}
		return nil
	})
	flags.BoolVar(&f.Force, "force-run", false, "run the command whatever the job's record says, and make this the newest run")
}

func (f *onceFlags) setPeriod(text string) error {
	f.Period, f.Months = 0, 0
	if count, ok := strings.CutSuffix(text, "mo"); ok {
		f.Months, _ = strconv.Atoi(count) // 0 is no valid count either
		_, err := jobs.LengthOfMonths(f.Months)
		return err
	}
	f.Period, _ = cli.ParseDays(text) // 0 is no valid length either
	if err := jobs.CheckLength(f.Period); err != nil {
		return fmt.Errorf("%w, or months such as 1mo", err)
	}
	return nil
}

func (f *onceFlags) hasPeriod() bool { return f.Period != 0 || f.Months != 0 }

func (f *onceFlags) isGiven() bool { return f.hasPeriod() || f.Number != 0 }

func (f *onceFlags) validate() error {
	switch {
	case f.hasPeriod() && f.Number != 0:
		return errors.New("--once-per and --run can't be combined\nA job has either periods or run numbers.")
	case !f.hasPeriod() && !f.At.IsZero():
		return errors.New("--at needs --once-per")
	case !f.isGiven() && (f.Force || f.OverdueAfter != 0):
		return errors.New("--force-run and --overdue-after need --once-per or --run")
	}
	return nil
}

// complete finds the commit of a number, or the time zone of a period. Call it before proc.ReapOrphans.
func (f *onceFlags) complete(ctx context.Context, a *cli.App) (err error) {
	if f.Number != 0 {
		f.commit = runs.FindCommit(ctx, a, f.Number)
		f.Commit = f.commit.ID
	}
	if !f.hasPeriod() {
		return nil
	}
	if f.Zone, err = localZone(); err != nil {
		problem := fmt.Sprintf("TZ=%s is no time zone", term.Printable(os.Getenv("TZ")))
		if f.dependsOnZone() {
			return fmt.Errorf("%s, so fencekv can't tell which run is due\nSet TZ to a name such as Europe/Berlin or UTC", problem)
		}
		cli.Notef(a, "fencekv: warning: %s, so periods follow UTC. Use a name such as Europe/Berlin\n", problem)
		f.Zone = time.UTC
	}
	if f.at != "" {
		f.At, err = jobs.ParseTime(f.at, f.Zone)
	}
	return err
}

// dependsOnZone reports whether a wrong zone could skip or repeat the run. Periods that divide an hour follow the
// elapsed time, so each zone has as many of them.
func (f *onceFlags) dependsOnZone() bool {
	if f.Months != 0 || time.Hour%f.Period != 0 {
		return true
	}
	elsewhere, _ := jobs.ParseTime(f.at, time.FixedZone("", 3600)) // zero without --at
	return !elsewhere.Equal(f.At)
}

// startRun takes the lock for the run that --at names, or else for the one that is due at a time.
func (h *hold) startRun(ctx context.Context, c *cli.Caller, due time.Time) (err error) {
	defer c.ShowLockWait(ctx, h.cfg.name)()
	o := h.cfg.once.RunOptions
	commit := h.cfg.once.commit
	if !o.Force {
		if err := commit.CheckShallow(ctx, c.Client, h.cfg.name); err != nil {
			return err
		}
	}
	if o.At.IsZero() {
		o.At = due
	}
	o.Lock = h.cfg.options(h.app)
	o.OnWarning = func(warning error) {
		cli.Notef(h.app, "fencekv: warning: lock %s: %v, with TZ\n", h.cfg.name, warning)
	}
	if h.jobRun, err = c.StartRun(ctx, h.cfg.name, o); err == nil {
		h.lease = h.jobRun.Lease
	}
	return commit.Explain(err)
}

// skip returns the result of lock for a run that didn't start. Only an older number is a failure, because CI
// must not report it as deployed.
func (h *hold) skip(skipped *client.SkippedError) error {
	text := fmt.Sprintf("lock %s: skipped: %v", h.cfg.name, skipped)
	if skipped.Older && h.cfg.once.Number != 0 {
		return runs.ExitOlder(h.app, text)
	}
	tooLate := skipped.Older && !h.cfg.once.At.IsZero() // silence would look like a successful repeat
	if !h.cfg.quiet || tooLate {
		cli.Notef(h.app, "fencekv: %s (by %s)\n", text, term.Printable(skipped.Holder))
	}
	if tooLate {
		cli.Notef(h.app, "To run it anyway, add --force-run. The record then forgets that later runs are done.\n")
	}
	return nil
}

// runVariables returns what the command learns about its run.
func (h *hold) runVariables() []string {
	if h.jobRun == nil {
		return nil
	}
	return []string{envRun + "=" + h.jobRun.ID()}
}

// recordFailure records that the run has failed, if this is one.
func (h *hold) recordFailure(reason string) {
	if h.jobRun == nil {
		return
	}
	if err := h.jobRun.Fail(context.Background(), reason); err != nil {
		cli.Notef(h.app, "fencekv: lock %s: the failure of the run was not recorded: %v\n", h.cfg.name, err)
	}
}

// endRun records how the command has ended, and releases the lock. It returns the exit code of lock. stop is
// the signal that has told the work to stop, if any.
func (h *hold) endRun(code int, stop proc.Signal) (int, error) {
	defer h.release() // the record decides, even if the lease has ended since
	switch {
	case code != 0:
		h.recordFailure(fmt.Sprint("exit code ", code))
		return code, nil
	case stop.Number != 0: // many programs then leave their work unfinished, and exit with 0
		h.recordFailure("stopped by " + stop.Name())
		return stop.ExitCode(), fmt.Errorf("lock %s: the run counts as failed, because it got %s", h.cfg.name, stop.Name())
	}
	err := h.jobRun.Done(context.Background())
	if err == nil {
		return 0, nil
	}
	code, outcome := proc.ExitNotRecorded, "was not recorded"
	if _, unknown := errors.AsType[*client.UnknownError](err); unknown {
		outcome = "may not have been recorded"
	} else if _, lost := errors.AsType[*client.LeaseLostError](err); lost || client.CodeOf(err) == wire.CodeStaleOwner {
		code = proc.ExitLeaseLost
	}
	// With %w, the explanation of a refusal would replace this sentence.
	return code, fmt.Errorf("lock %s: the command has succeeded, but that %s, so the run may be repeated: %s", h.cfg.name, outcome, err.Error())
}
