// Command bench measures fencekv on this machine, as processes and over its API,
// and holds it against etcd doing the same work:
//
//	bench peers       the table of ratios against etcd
//	bench protection  what access control and TLS cost
//	bench overload    what three times its capacity does to a node
//	bench connections what it costs to open a connection for each request
//	bench growth      what much of anything does to a write and a read
//	bench endurance   what full rate for long leaves behind
//	bench leases      what 100,000 live leases cost the writes
//	bench restart     the memory of a large store, and its restart after kill -9
//
// Each prints its tables. With -reports, it also saves them and its plots.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"time"
)

// options are common to all commands.
type options struct {
	fencekv  string        // binary
	etcd     string        // binary
	data     string        // directory on the disk to measure
	reports  string        // directory for tables and plots; empty to print only
	rounds   int           // of each measurement
	duration time.Duration // of one
	keys     int64         // of the large state
	rows     []string      // of peers
	callers  []int         // of peers and protection
	partial  bool          // rows or callers were chosen
	quick    bool
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	commands := map[string]func(context.Context, *options) error{
		"peers": peers, "protection": protection, "overload": overload, "growth": growth, "endurance": endurance,
		"restart": restart, "leases": leases, "connections": connections,
	}
	if len(args) == 0 || commands[args[0]] == nil {
		return errors.New("which of peers, protection, overload, connections, growth, endurance, leases, restart?")
	}
	o := options{rows: rowNames, callers: []int{1, 64}, duration: 5 * time.Second}
	if args[0] == "peers" {
		o.callers, o.duration = []int{1, 16, 64, 256}, 2*time.Second
	}
	f := flag.NewFlagSet(args[0], flag.ContinueOnError)
	f.StringVar(&o.fencekv, "fencekv", "../../bin/fencekv", "`binary` under measurement")
	f.StringVar(&o.etcd, "etcd", "../../bin/etcd", "`binary` to compare with")
	f.StringVar(&o.data, "data", "../../bin/bench-data", "scratch `directory`, on the disk to measure")
	f.StringVar(&o.reports, "reports", "", "`directory` for the tables and plots; empty to print them only")
	f.IntVar(&o.rounds, "rounds", 3, "`times` to measure each thing")
	f.DurationVar(&o.duration, "duration", o.duration, "how long to measure one thing")
	f.Int64Var(&o.keys, "keys", 1_000_000, "`number` of keys of the large state")
	f.Func("rows", "`list` of the rows of peers: write, followers, read, lock, tls, failover; http adds plain HTTP to them", o.setRows)
	f.Func("callers", "`list` of the numbers of callers for peers and protection, such as 1,64", o.setCallers)
	f.BoolVar(&o.quick, "quick", false, "use one connection instead of looking for the best number")
	if err := f.Parse(args[1:]); err != nil {
		return err
	}
	var err error
	if o.fencekv, err = filepath.Abs(o.fencekv); err != nil {
		return err
	}
	if o.etcd, err = filepath.Abs(o.etcd); err != nil {
		return err
	}
	return commands[args[0]](ctx, &o)
}
