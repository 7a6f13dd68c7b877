package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/load"
	"github.com/fencekv/fencekv/fsm"
)

// checkLoad checks the flags of bench.
func checkLoad(o *load.Options) error {
	switch {
	case o.Clients < 1 || o.Clients > 60_000:
		return fmt.Errorf("--clients %d must be 1 to 60000", o.Clients)
	case o.Connections < 1 || o.Connections > o.Clients:
		return fmt.Errorf("--connections %d must be 1 to %d, the number of clients", o.Connections, o.Clients)
	case o.Rate < 0:
		return fmt.Errorf("--rate %g must not be negative", o.Rate)
	case o.Warmup < 0 || o.Duration <= 0:
		return errors.New("--warmup must not be negative, and --duration must be above zero")
	case o.Count < 0:
		return fmt.Errorf("--count %d must not be negative", o.Count)
	case o.Keys < 1:
		return fmt.Errorf("--keys %d must be at least 1", o.Keys)
	case o.ValueSize < 0 || o.ValueSize > fsm.MaxValueBytes:
		return fmt.Errorf("--value-size %d must be 0 to %d", o.ValueSize, fsm.MaxValueBytes)
	case !slices.Contains([]string{load.ToLeader, load.ToFollowers, load.ToAll}, o.To):
		return fmt.Errorf("--to %q must be leader, followers or all", o.To)
	case o.Plain && o.Work != load.Put:
		return errors.New("only bench put has --plain")
	case o.Stale && o.Work != load.Get:
		return errors.New("only bench get has --stale")
	}
	return nil
}

func BenchCommand(a *cli.App) *cobra.Command {
	var o load.Options
	kinds := []string{load.Put, load.Get, load.Lock}
	cmd := &cobra.Command{
		Use:   "bench put|get|lock",
		Short: "Measure how fast the cluster is",
		Long: `Send many requests to the cluster, and print operations per second, how long
they took, and errors by code. The operations are

  put   write a key with a fencing token; with --plain without one
  get   read a key and every write acknowledged before;
        with --stale read what one node has
  lock  take and release a lock, which counts as one operation

The keys are PREFIX/0, PREFIX/1 and so on. bench put holds the lock of PREFIX/.
The keys it has written are deleted at the end, also after Ctrl-C, unless you
give --keep. After that the store refuses writes without a token under PREFIX/,
so give --plain another prefix.
` + help.Details + `
bench uses the Go client, which sends many calls over one connection. It retries
until --timeout, so an overloaded node shows as slow operations first.

Each of the --clients waits for a response before it starts its next operation.
With --rate, operations start at that rate instead, however long the responses
take. If one starts late, its time counts from when it should have started. If
it would start more than a second late, it is not sent, and counts as missed.

If you run bench on the same machine as a node, the two compete for the
processor.

With access control, the row "throttled" says if a limit of your principal has
slowed the run. docs/reference/limits.md says how to raise it. bench needs the
right metrics or members to find the nodes.`,
		Example:   "  fencekv bench put --clients 16 --duration 30s",
		Args:      cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
		ValidArgs: kinds,
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Work = args[0]
			o.Prefix = strings.Trim(o.Prefix, "/")
			if err := checkLoad(&o); err != nil {
				return err
			}
			return runBench(cmd.Context(), a, o)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVar(&o.Clients, "clients", 64, "`number` of operations under way at once")
	f.IntVar(&o.Connections, "connections", 1, "`number` of connections to each node, which the clients share")
	f.BoolVar(&o.Config.PlainHTTP, "http", false, "send plain HTTP requests, on as many connections as they need")
	f.Float64Var(&o.Rate, "rate", 0, "`number` of operations to start per second; 0 for as many as possible")
	f.DurationVar(&o.Duration, "duration", 10*time.Second, "how long to measure")
	f.DurationVar(&o.Warmup, "warmup", 2*time.Second, "how long to run before measuring")
	f.Int64Var(&o.Count, "count", 0, "stop after this `number` of operations; 0 for no limit")
	f.Int64Var(&o.Keys, "keys", 1_000, "`number` of keys, chosen at random")
	f.BoolVar(&o.Sequential, "sequential", false, "choose keys in order")
	f.IntVar(&o.ValueSize, "value-size", 256, "`bytes` of a value")
	f.BoolVar(&o.Plain, "plain", false, "write without a token")
	f.BoolVar(&o.Stale, "stale", false, "read what one node has")
	f.StringVar(&o.To, "to", load.ToLeader, "`nodes` to ask: leader, followers or all")
	f.StringVar(&o.Prefix, "prefix", "bench", "write under this `prefix`; bench lock takes locks under PREFIX-locks/")
	f.BoolVar(&o.Keep, "keep", false, "don't delete the keys at the end")
	return cmd
}

// runBench runs the load and prints the report, even if deleting the keys has failed.
func runBench(ctx context.Context, a *cli.App, o load.Options) error {
	cfg, err := cli.ClientConfig(a)
	if err != nil {
		return err
	}
	cfg.PlainHTTP = cfg.PlainHTTP || o.Config.PlainHTTP
	o.Config = cfg
	done := a.Progress.Show("running the benchmark")
	report, err := load.Run(ctx, o)
	done()
	if report == nil {
		return err
	}
	return errors.Join(a.ShowAs(report, func() term.Sheet { return term.Sheet{Rows: report.Rows()} }), err)
}
