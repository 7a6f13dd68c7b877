// Command bench measures fencekv on this machine, as processes and over its API,
// and holds it against etcd and NATS doing the same work:
//
//	bench peers       ratios to etcd and NATS between zones, between regions and on loopback
//	bench protection  what access control and TLS cost
//	bench encryption  what encrypted data directories cost writes and restarts
//	bench overload    what loads that saturate a node do to bystanders, beside the last two releases
//	bench stalls      how long large writes wait for snapshots, beside etcd
//	bench gaps        how long small writes and renewals wait for snapshots, backups and restores
//	bench processor   the writes of plain HTTP callers at nodes with one processor, beside a release
//	bench connections what it costs to open a connection for each request
//	bench growth      what much of anything does to a write and a read
//	bench endurance   what full rate for long leaves behind
//	bench leases      what 100,000 live leases cost the writes
//	bench registrations what 10,000 registrations cost the leader
//	bench fleet       what a failover and a restart do under 1,000 separate clients
//	bench change      what one changed key among 1,000 costs each client, beside the last release
//	bench replicas    what watchers on replicas cost the leader
//	bench restart     the memory of a large store, and its restart after kill -9
//	bench footprint   memory and a restart, beside etcd
//	bench commands    the processor time of get, put and list, beside the etcdctl in PATH
//	bench idle        the processor time of a cluster without callers, beside etcd
//	bench import      what a tree schema costs an import and a batch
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
	nats      string        // binary
	profiles  string        // directory for CPU profiles; empty for none
	peers     []string      // to compare with
	data      string        // directory on the disk to measure
	reports   string        // directory for tables and plots; empty to print only
	rounds    int           // of each measurement
	duration  time.Duration // of one
	longTime  time.Duration // of each long row of peers; 0 for its usual time
	etcdTime  time.Duration // of etcd in the steady rows; 0 for the same
	keys      int64         // of the large state
	written   int64         // keys that the row memory overwrites; 0 for all
	fills     []string      // of footprint; nil for all
	watchers  int           // on all replicas together
	settings  []string      // of peers; nil for all
	rate      float64       // of the rows with a fixed rate; 0 for half of the highest
	rows      []string      // of peers; nil for those of each setting
	callers   []int         // of peers, protection and registrations; nil for those of each row
	fleet     fleetOptions  // of fleet, and of that row of peers
	overload  overloadOptions
	gaps      gapOptions
	beside    []string // see builds
	megabytes int64    // of a store with large values
	nodes     int      // of each cluster of fencekv; 0 for three
	partial   bool     // settings, rows, peers or callers were chosen, or a row was skipped
	quick     bool
	open      bool // no TLS or credentials between zones and regions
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
		"peers": peers, "protection": protection, "encryption": encryption, "overload": overloads, "growth": growth, "endurance": endurance,
		"restart": restart, "leases": leases, "connections": connections, "replicas": replicas, "registrations": registrations,
		"fleet": fleets, "footprint": footprint, "change": change, "stalls": stalls, "gaps": gaps, "processor": processor,
		"commands": commandLine, "idle": idle, "import": imports,
	}
	if len(args) == 0 || commands[args[0]] == nil {
		return errors.New("which of peers, protection, encryption, overload, stalls, gaps, processor, connections, growth, endurance, leases, registrations, fleet, change, replicas, restart, footprint, commands, idle, import?")
	}
	o := options{peers: peerNames, callers: []int{1, 64}, duration: 5 * time.Second, keys: 1_000_000, rounds: 3}
	if args[0] == "peers" {
		o.callers, o.duration = nil, 10*time.Second // a busy node takes a snapshot in that time
		o.keys = memoryKeys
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
	if args[0] == "idle" {
		o.duration = 20 * time.Second
	}
	if args[0] == "overload" {
		o.duration = 15 * time.Second // above the TTL of the bystanders' locks
	}
	if args[0] == "registrations" {
		o.callers, o.duration = []int{1, 100, 1000}, 15*time.Second
	}
	if args[0] == "stalls" {
		o.rounds, o.duration = 5, 25*time.Second // each node takes a snapshot in that time
	}
	if args[0] == "processor" {
		o.callers, o.duration, o.beside = []int{500, 1}, 3*time.Second, []string{"0.8.0"}
	}
	if args[0] == "gaps" {
		o.rounds, o.duration, o.beside = 1, 2*time.Minute, []string{"0.10.0"}
	}
	f := flag.NewFlagSet(args[0], flag.ContinueOnError)
	f.StringVar(&o.fencekv, "fencekv", "../../bin/fencekv", "`binary` under measurement")
	f.StringVar(&o.before, "before", "", "another fencekv `binary` for peers, footprint, commands, idle and import to compare with")
	f.Func("beside", "`list` of other builds for stalls, gaps, processor and fleet: releases, binaries, or none\n(default: 0.10.0 for gaps, and 0.8.0 for processor)", o.setBeside)
	f.Int64Var(&o.megabytes, "megabytes", 230, "`size` of the store in stalls and gaps")
	f.StringVar(&o.python, "python", "/usr/bin/python3", "`binary` that can import etcd3, for etcd's side of the rows of Python")
	f.StringVar(&o.etcd, "etcd", "../../bin/etcd", "`binary` to compare with")
	f.StringVar(&o.nats, "nats", "../../bin/nats-server", "`binary` to compare with")
	f.StringVar(&o.profiles, "profiles", "", "`directory` for a CPU profile of fencekv's leader in each run of peers and protection,\nand for profiles of all nodes in each phase of a fleet")
	f.StringVar(&o.data, "data", "../../bin/bench-data", "scratch `directory`, on the disk to measure")
	f.StringVar(&o.reports, "reports", "", "`directory` for the tables and plots; empty to print them only")
	f.IntVar(&o.rounds, "rounds", o.rounds, "`times` to measure each thing")
	f.DurationVar(&o.duration, "duration", o.duration, "how long to measure one thing")
	f.DurationVar(&o.longTime, "long", 0, "how long to measure the rows steady, steady-no-id, held and memory\n(default: 12m, 12m, 5m and 150s)")
	f.DurationVar(&o.etcdTime, "steady-etcd", 0, "how long to measure etcd, once for steady and steady-no-id (default: as long as those)")
	f.Int64Var(&o.keys, "keys", o.keys, "`number` of keys of the large state")
	f.Int64Var(&o.written, "written", 0, "`number` of those keys that footprint and the row memory overwrite (default: all)")
	f.Func("fills", "`list` of the ways in which footprint fills a store: transactions, writes, http, curl", o.setList(&o.fills, footprintFillNames()))
	f.Func("settings", "`list` of the settings of peers: zones, regions, loopback\n(default: all, and loopback gets half of -duration)",
		o.setList(&o.settings, settingNames()))
	f.Float64Var(&o.rate, "rate", 0, "`calls` a second in the rows fixed-write and fixed-read, and in stalls and gaps\n(default: half of the slowest store's highest rate, and 200 in stalls and gaps)")
	f.Func("rows", "`list` of the rows of peers: "+strings.Join(rowNames(), ", "), o.setList(&o.rows, rowNames()))
	f.Func("peers", "`list` of the stores to compare with: etcd, nats, or none", o.setList(&o.peers, append(peerNames, "none")))
	f.Func("callers", "`list` of the numbers of callers for peers, protection, encryption, processor and registrations, such as 1,64", o.setCallers)
	f.IntVar(&o.watchers, "watchers", 40_000, "`number` of watchers on all replicas together")
	f.BoolVar(&o.open, "open", false, "use no TLS or credentials between zones and regions, except in the long rows and with plain HTTP")
	f.BoolVar(&o.quick, "quick", false, "use one connection instead of looking for the best number")
	o.addFleetFlags(f, args[0])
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
	if o.longTime < 0 || o.etcdTime < 0 || o.keys < 1 || o.written < 0 {
		return errors.New("-long, -steady-etcd, -keys and -written must be above zero")
	}
	if o.megabytes < 1 {
		return errors.New("-megabytes must be above zero")
	}
	if o.rate != 0 && !(o.rate >= 1 && o.rate <= 1e6) {
		return errors.New("-rate must be 1 to 1000000")
	}
	o.pprof = o.profiles != "" || args[0] == "endurance"
	for _, binary := range []*string{&o.fencekv, &o.before, &o.etcd, &o.nats, &o.fleet.clients, &o.fleet.exec} {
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
