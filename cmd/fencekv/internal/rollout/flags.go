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
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Help describes the Flags.
const Help = `During a rollout, apply keeps the lock until all consumers work with the change,
see fencekv rollout status. Writes of single keys pass meanwhile. If a consumer
refuses the change, or after Ctrl-C, apply writes the old values back and exits
with 9. Keys that somebody has written since keep their values. It also exits
with 9 after fencekv rollout abort. It exits with 9 and undoes nothing if
earlier failures keep consumers from testing the change, or if a service has
recovered with the change and then one of its consumers fails again.

If a change can't be rolled out, apply says why, and writes it without stages or
without a rollout. With a target, --rollout, --check or --min-consumers, it
refuses a change that it can't watch and undo.

If apply is killed, the leader finishes or undoes its rollout, so a failed job
can have a live change. fencekv rollout abort stops that. apply warns if the
leader can't continue. A rollout that stays stuck needs the next apply, or a
person. apply waits for a running rollout, and never takes it over. It waits 20s
for any other holder of the lock. See docs/reference/rollouts.md.`

// Flags are the flags that say how apply rolls a change out.
type Flags struct {
	On        bool
	bake      time.Duration
	check     string
	stages    []string // their sizes
	repeats   bool     // --repeat-trial
	timeout   time.Duration
	consumers int  // at least
	insists   bool // --min-consumers was given

	unattended bool
	takesOver  bool // a new change may abort a stuck rollout
	hasToken   bool // the caller holds the lock of the prefix, so the leader can't take it

	// These are tokens of a stuck rollout, or 0.
	askedToken    uint64 // see TakeOverQuestion
	revertedToken uint64 // see ExcuseRevert

	flags  *pflag.FlagSet
	target string // as advice calls it; empty if there are only flags
}

// DefineCheck adds --check to cmd.
func (r *Flags) DefineCheck(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&r.check, "check", "", "a `command` or URL that must succeed once all are healthy, and every 5s of --bake")
	cli.Protects(flags, "check", "no command would check the rollout")
}

// Define adds the StrategyFlags, TakeOverFlag and UnattendedFlag to cmd.
func (r *Flags) Define(cmd *cobra.Command) {
	flags := cmd.Flags()
	r.flags = flags
	flags.BoolVar(&r.On, "rollout", true, "try the change on running consumers, and undo it if one fails")
	flags.StringSliceVar(&r.stages, "stages", []string{wire.StageEach, "25%"}, "admit consumers in stages of these `sizes`, such as 1,10, and then all")
	flags.BoolVar(&r.repeats, "repeat-trial", true, "let a successor try the change if a consumer ends without reporting a failure")
	flags.DurationVar(&r.bake, "bake", time.Minute, "keep watching each stage for this time after its consumers are healthy")
	flags.DurationVar(&r.timeout, "rollout-timeout", 10*time.Minute, "undo the change if no further consumer becomes healthy for this time")
	flags.IntVar(&r.consumers, "min-consumers", 1, "refuse the change unless this `number` of consumers report")
	flags.BoolVar(&r.takesOver, TakeOverFlag, false, "let a new change abort a stuck rollout without a question, even if consumers work only with its change")
	flags.BoolVar(&r.unattended, UnattendedFlag, true, "let the leader finish or undo the rollout if this command dies, and replace a stuck one")
}

// Complete checks the flags after they are parsed, and after Adopt.
func (r *Flags) Complete(cmd *cobra.Command) error {
	r.insists = r.insists || r.flags.Changed("min-consumers")
	if !r.flags.Changed(TakeOverFlag) {
		r.takesOver = r.unattended
	}
	switch {
	case !r.On && r.flags.Changed("rollout"): // --rollout=false drops all other settings
	case !r.On:
		return cli.RefuseFlags(cmd, "a target that has rollout: false, unless you add --rollout", "stages", "repeat-trial", "bake", "check", "rollout-timeout", "min-consumers")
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
	if len(r.stages) > records.MaxStages {
		return fmt.Errorf("--stages takes up to %d sizes, such as 1,25%%", records.MaxStages)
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
