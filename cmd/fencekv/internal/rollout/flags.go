package rollout

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/rollouts/records"
)

// Help describes the Flags.
const Help = `With --rollout, apply keeps the lock until all consumers work with the change,
see fencekv rollout status. If one refuses it, or after Ctrl-C, apply writes the
old values back with the same token and exits with 9. It also exits with 9 after
fencekv rollout abort. It exits with 9 and undoes nothing if this run has
changed no keys, if earlier failures keep consumers from testing the change, or
if one gets sick after the change has cured its service.

--take-over never takes over a running rollout. Without --wait, it waits 20s for
the lock, so that the lock of a killed job expires. With --unattended, a failed
job can have a live change. See docs/reference/rollouts.md for these two flags,
and for --stages and --repeat-trial.`

// Flags are the flags of apply --rollout.
type Flags struct {
	On        bool
	bake      time.Duration
	check     string
	stages    []string // their sizes
	repeats   bool     // --repeat-trial
	timeout   time.Duration
	consumers int  // at least
	insists   bool // --min-consumers was given
	takesOver bool

	unattended bool // includes takesOver

	flags  *pflag.FlagSet
	target string // as advice calls it; empty if there are only flags
}

// DefineCheck adds --check to cmd.
func (r *Flags) DefineCheck(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&r.check, "check", "", "with --rollout, a `command` that must succeed once all are healthy, and every 5s of --bake")
	cli.Protects(flags, "check", "no command would check the rollout")
}

// Define adds the StrategyFlags, TakeOverFlag and UnattendedFlag to cmd.
func (r *Flags) Define(cmd *cobra.Command) {
	flags := cmd.Flags()
	r.flags = flags
	flags.BoolVar(&r.On, "rollout", false, "wait until all consumers work with the change, and undo it if one does not")
	flags.StringSliceVar(&r.stages, "stages", nil, "with --rollout, admit consumers in stages of these `sizes`, such as each,25% or 1,10, and then all")
	flags.BoolVar(&r.repeats, "repeat-trial", false, "with --rollout, let a successor try the change if a consumer ends without reporting a failure")
	flags.DurationVar(&r.bake, "bake", 0, "with --rollout, keep watching for this time after all are healthy")
	flags.DurationVar(&r.timeout, "rollout-timeout", 10*time.Minute, "undo the change if no further consumer becomes healthy for this time")
	flags.IntVar(&r.consumers, "min-consumers", 1, "with --rollout, the `number` of consumers that must report")
	flags.BoolVar(&r.takesOver, TakeOverFlag, false, "abort a stuck rollout of the prefix if the change is new, or if resuming it breaks a healthy consumer")
	flags.BoolVar(&r.unattended, UnattendedFlag, false, "like --take-over, and let the leader finish or undo the rollout if this command dies")
}

// Complete checks the flags after they are parsed, and after Adopt.
func (r *Flags) Complete(cmd *cobra.Command) error {
	r.insists = r.insists || r.flags.Changed("min-consumers")
	r.takesOver = r.takesOver || r.unattended
	switch {
	case !r.On && r.HasTarget() && r.flags.Changed("rollout"): // --rollout=false drops all other settings
		return r.CheckValues()
	case !r.On && r.flags.Changed("stages"):
		return errors.New("--stages does not work without --rollout\nAdd --rollout")
	case !r.On && r.flags.Changed("repeat-trial"):
		return errors.New("--repeat-trial does not work without --rollout\nAdd --rollout")
	case !r.On && !r.HasTarget() && r.takesOver: // a job may pass it to all its targets
		return fmt.Errorf("%s does not work without --rollout\nAdd --rollout", r.nameTakeOver())
	case !r.On:
		return cli.RefuseFlags(cmd, "an apply without --rollout", "bake", "check", "rollout-timeout", "min-consumers")
	case r.check != "":
		return cmp.Or(r.CheckValues(), proc.Supported())
	}
	return r.CheckValues()
}

// CheckValues returns an error if a flag has a value that no rollout can have.
func (r *Flags) CheckValues() error {
	if r.bake < 0 || r.consumers < 0 || r.timeout <= 0 {
		return errors.New("--bake and --min-consumers must not be negative, and --rollout-timeout must be above 0")
	}
	isBlank := r.flags.Changed("stages") && len(r.stages) == 0 && !r.HasTarget() // that turns off those of a target
	if isBlank || len(r.stages) > records.MaxStages {
		return fmt.Errorf("--stages needs 1 to %d sizes, such as 1,25%%", records.MaxStages)
	}
	largest := map[bool]int64{} // of shares, and of numbers
	for i, size := range r.stages {
		if size == wire.StageEach && !slices.Contains(r.stages[:i], size) {
			continue
		}
		n, err := records.StageSize(size, 100)
		if err != nil {
			return fmt.Errorf("--stages: %w\nThe last stage, for all consumers, follows by itself", err)
		}
		isShare := strings.HasSuffix(size, "%")
		if n <= largest[isShare] {
			return fmt.Errorf("--stages: %s is not more than an earlier size\nEach size includes the consumers of the stages before it, so sizes must rise, as in 1,3,50%%", size)
		}
		largest[isShare] = n
	}
	return nil
}
