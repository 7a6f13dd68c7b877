// Command bench measures fencekv on this machine, as processes and over its API,
// and holds it against etcd doing the same work:
//
//	bench peers       ratios to etcd between zones and on loopback
//	bench protection  what access control and TLS cost
//	bench overload    what loads that saturate a node do to bystanders, beside the last two releases
//	bench gaps        how long small writes and renewals wait for snapshots, backups and restores
//	bench fleet       what a failover and a restart do under 1,000 separate clients
//	bench restart     the memory of a large store, and its restart after kill -9
//	bench footprint   memory and restarts under load, beside etcd
//	bench large       how long steady writes of 64 KiB wait, beside etcd
//	bench commands    the processor time of get, put and list, beside the etcdctl in PATH
//	bench idle        the processor time of a cluster without callers, beside etcd
//	bench import      what a tree schema costs an import and a batch
//
// Each prints its tables. With -reports, it also saves them.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// options are common to all commands.
type options struct {
	fencekv   string        // binary
	before    string        // binary of another fencekv to compare with; empty for none
	python    string        // binary
	etcd      string        // binary
	profiles  string        // directory for CPU profiles; empty for none
	peers     []string      // to compare with
	data      string        // directory on the disk to measure
	reports   string        // directory for the tables; empty to print only
	rounds    int           // of each measurement
	duration  time.Duration // of one
	keys      int64         // of the large state
	written   int64         // keys that footprint overwrites; 0 for all
	fills     []string      // of footprint; nil for all
	settings  []string      // of peers; nil for all
	rate      float64       // of the large writes in gaps; 0 for the usual one
	rows      []string      // of peers; nil for those of each setting
	callers   []int         // of peers and protection; nil for those of each row
	fleet     fleetOptions
	overload  overloadOptions
	gaps      gapOptions
	beside    []string // see builds
	megabytes int64    // of a store with large values
	nodes     int      // of each cluster of fencekv; 0 for three
	partial   bool     // settings, rows, peers or callers were chosen, or a row was skipped
	quick     bool
	pprof     bool // start the nodes with --pprof, which slows them down a little
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// children are the commands that bench starts by itself.
var children = map[string]func(context.Context, []string) error{
	"relay": runRelays, "sync": printSyncTime, "overload-callers": serveOverloadCallers,
}

func run(ctx context.Context, args []string) error {
	if len(args) > 0 && children[args[0]] != nil {
		return children[args[0]](ctx, args[1:])
	}
	commands := map[string]func(context.Context, *options) error{
		"peers": peers, "protection": protection, "overload": overloads, "gaps": gaps, "fleet": fleets,
		"restart": restart, "footprint": footprint, "large": large, "commands": commandLine, "idle": idle, "import": imports,
	}
	if len(args) == 0 || commands[args[0]] == nil {
		return errors.New("which of peers, protection, overload, gaps, fleet, restart, footprint, large, commands, idle, import?")
	}
	o := options{peers: peerNames, callers: []int{1, 64}, duration: 5 * time.Second, keys: 1_000_000, rounds: 3}
	if args[0] == "peers" {
		o.callers, o.duration = nil, 10*time.Second // a busy node takes a snapshot in that time
	}
	if args[0] == "footprint" {
		o.keys, o.duration = footprintKeys, time.Minute
	}
	if args[0] == "commands" {
		o.keys = listedKeys
	}
	if args[0] == "import" {
		o.keys = importedKeys
	}
	if args[0] == "large" {
		o.duration = 30 * time.Second // each node takes a snapshot in that time
	}
	if args[0] == "idle" {
		o.duration = 20 * time.Second
	}
	if args[0] == "overload" {
		o.duration = 15 * time.Second // above the TTL of the bystanders' locks
	}
	if args[0] == "gaps" {
		o.rounds, o.duration, o.beside = 1, 2*time.Minute, []string{"0.10.0"}
	}
	f := flag.NewFlagSet(args[0], flag.ContinueOnError)
	f.StringVar(&o.fencekv, "fencekv", "../../bin/fencekv", "`binary` under measurement")
	f.StringVar(&o.before, "before", "", "another fencekv `binary` for peers, footprint, large, commands, idle and import to compare with")
	f.Func("beside", "`list` of other builds for gaps and fleet: releases, binaries, or none\n(default: 0.10.0 for gaps)", o.setBeside)
	f.Int64Var(&o.megabytes, "megabytes", 230, "`size` of the store in gaps and large")
	f.StringVar(&o.python, "python", "/usr/bin/python3", "`binary` that can import etcd3, for etcd's side of the rows of Python")
	f.StringVar(&o.etcd, "etcd", "../../bin/etcd", "`binary` to compare with")
	f.StringVar(&o.profiles, "profiles", "", "`directory` for a CPU profile of fencekv's leader in each run of peers and protection,\nand for profiles of all nodes in each phase of a fleet")
	f.StringVar(&o.data, "data", "../../bin/bench-data", "scratch `directory`, on the disk to measure")
	f.StringVar(&o.reports, "reports", "", "`directory` for the tables; empty to print them only")
	f.IntVar(&o.rounds, "rounds", o.rounds, "`times` to measure each thing")
	f.DurationVar(&o.duration, "duration", o.duration, "how long to measure one thing")
	f.Int64Var(&o.keys, "keys", o.keys, "`number` of keys of the large state")
	f.Int64Var(&o.written, "written", 0, "`number` of those keys that footprint overwrites (default: all)")
	f.Func("fills", "`list` of the ways in which footprint fills a store: transactions, writes, http, curl", o.setList(&o.fills, footprintFillNames()))
	f.Func("settings", "`list` of the settings of peers: zones, loopback\n(default: both, and loopback gets half of -duration)",
		o.setList(&o.settings, settingNames()))
	f.Float64Var(&o.rate, "rate", 0, "large `writes` a second in gaps and large (default: 200, or a third of -bandwidth if that is less)")
	f.Func("rows", "`list` of the rows of peers: "+strings.Join(rowNames(), ", "), o.setList(&o.rows, rowNames()))
	f.Func("peers", "`list` of the stores to compare with: etcd or none", o.setList(&o.peers, append(peerNames, "none")))
	f.Func("callers", "`list` of the numbers of callers for peers and protection, such as 1,64", o.setCallers)
	f.BoolVar(&o.quick, "quick", false, "use one connection instead of looking for the best number")
	o.addFleetFlags(f)
	o.addOverloadFlags(f)
	o.addGapFlags(f)
	if err := f.Parse(args[1:]); err != nil {
		return err
	}
	if err := o.fleet.check(); err != nil {
		return err
	}
	if o.rounds < 1 || o.duration <= 0 {
		return errors.New("-rounds and -duration must be above zero")
	}
	if o.keys < 1 || o.written < 0 {
		return errors.New("-keys and -written must be above zero")
	}
	if o.megabytes < 1 {
		return errors.New("-megabytes must be above zero")
	}
	if o.rate != 0 && !(o.rate >= 1 && o.rate <= 1e6) {
		return errors.New("-rate must be 1 to 1000000")
	}
	o.pprof = o.profiles != ""
	for _, binary := range []*string{&o.fencekv, &o.before, &o.etcd, &o.fleet.clients, &o.fleet.exec} {
		if *binary == "" {
			continue
		}
		var err error
		if *binary, err = filepath.Abs(*binary); err != nil {
			return err
		}
	}
	return commands[args[0]](ctx, &o)
}

// setList returns the reader of a flag that chooses among names.
func (o *options) setList(chosen *[]string, names []string) func(string) error {
	return func(list string) error {
		*chosen, o.partial = strings.Split(list, ","), true
		for _, name := range *chosen {
			if !slices.Contains(names, name) {
				return fmt.Errorf("%q is not one of %s", name, strings.Join(names, ", "))
			}
		}
		return nil
	}
}

// setCallers reads the flag -callers.
func (o *options) setCallers(list string) error {
	o.callers, o.partial = nil, true
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return fmt.Errorf("%q is not a number above zero", text)
		}
		o.callers = append(o.callers, n)
	}
	return nil
}
