package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/test/bench/fleet"
)

const (
	maxInstances  = 60_000 // each has an address in 127.1.0.0/16
	maxServices   = 5_000  // each has a principal
	usualServices = 20
)

// The values of the flags for fleets.
var (
	fleetKinds     = []string{fleet.Config, fleet.Exec, fleet.Registrations, fleet.Locks}
	fleetAddresses = []string{"many", "one"}
	fleetStores    = []string{"fencekv", "etcd"}
	fleetPhases    = []string{"idle", "change", "now", "late", "report", "refusal", "rollout", "failover", "restart"}

	usualFleetPhases = []string{"idle", "change", "now", "rollout", "failover", "restart"}
)

// fleetOptions are the options of the command fleet.
type fleetOptions struct {
	instances     int
	services      int
	changes       int // in the phase change
	kinds         []string
	addresses     []string
	stores        []string // nil for fencekv, and etcd if it is among the peers
	phases        []string // after the start
	clients       string   // binary of fleet/program
	exec          string   // binary; empty for that of the nodes
	nodeCPUs      string
	instanceCPUs  string
	busyLoops     int           // beside the nodes
	health        bool          // checks in the instances
	sharedLast    bool          // see fleet.Plan
	founder       string        // release or binary that founds the cluster of this build; may be empty
	followerFirst bool          // among the endpoints; otherwise the leader
	rotate        bool          // the endpoints, for each instance
	ramp          time.Duration // of the start
	bound         time.Duration // of a recovery
}

func (o *options) addFleetFlags(f *flag.FlagSet) {
	o.fleet = fleetOptions{kinds: fleetKinds[:1], addresses: fleetAddresses[:1], phases: usualFleetPhases}
	list := func(name, what string, chosen *[]string, names []string) {
		usage := fmt.Sprintf("`list` of %s: %s", what, strings.Join(names, ", "))
		if *chosen != nil {
			usage += fmt.Sprintf(" (default %s)", strings.Join(*chosen, ","))
		}
		f.Func(name, usage, o.setList(chosen, names))
	}
	list("kinds", "the kinds of fleet", &o.fleet.kinds, fleetKinds)
	list("addresses", "how many loopback addresses a fleet calls from", &o.fleet.addresses, fleetAddresses)
	list("stores", "the stores under a fleet", &o.fleet.stores, fleetStores)
	list("phases", "the phases after a fleet's start", &o.fleet.phases, slices.Concat(fleetPhases, []string{"none"}))
	f.IntVar(&o.fleet.instances, "instances", 1000, "`number` of instances in a fleet")
	f.IntVar(&o.fleet.changes, "changes", 10, "`number` of changes in a row, whose median counts")
	f.StringVar(&o.fleet.clients, "clients", "../../bin/fencekv-fleet", "`binary` of ./fleet/program, with the Go client of a fleet and its bystander")
	f.StringVar(&o.fleet.exec, "exec", "", "fencekv `binary` for a fleet of exec --watch (default: that of -fencekv)")
	f.StringVar(&o.fleet.nodeCPUs, "node-cpus", "0", "`processors` of the nodes in fleet and overload, as for taskset -c")
	f.StringVar(&o.fleet.instanceCPUs, "instance-cpus", "1", "`processors` of a fleet's instances, and of the callers of overload")
	f.IntVar(&o.fleet.busyLoops, "busy-loops", 0, "`number` of busy loops that share the nodes' processors once a fleet has started")
	f.BoolVar(&o.fleet.health, "health", false, "give each instance a health check; only with -stores fencekv and -kinds config")
	f.IntVar(&o.fleet.services, "services", usualServices, "`number` of services that the instances of a fleet belong to")
	f.BoolVar(&o.fleet.sharedLast, "shared-last", false, "let the services of a fleet share their last layer, instead of their first")
	f.StringVar(&o.fleet.founder, "upgraded-from", "", "`release` or binary that founds the cluster under a fleet, which is then upgraded and not finalized")
	f.BoolVar(&o.fleet.followerFirst, "follower-first", false, "make a follower the first endpoint of a fleet, instead of the leader")
	f.BoolVar(&o.fleet.rotate, "rotate", false, "let each instance of fencekv begin the list of endpoints at another node")
	f.DurationVar(&o.fleet.ramp, "ramp", 0, "spread the start of a fleet over this time, which counts towards -bound (default: all at once)")
	f.DurationVar(&o.fleet.bound, "bound", time.Minute, "how long a fleet may take to recover")
}

func (o *fleetOptions) check() error {
	if o.instances < 1 || o.instances > maxInstances {
		return fmt.Errorf("-instances must be 1 to %d", maxInstances)
	}
	if o.services < 1 || o.services > maxServices {
		return fmt.Errorf("-services must be 1 to %d", maxServices)
	}
	if o.changes < 1 {
		return errors.New("-changes must be 1 or more")
	}
	if o.health && (!slices.Equal(o.stores, []string{"fencekv"}) || !slices.Equal(o.kinds, []string{fleet.Config})) {
		return errors.New("-health needs -stores fencekv and -kinds config")
	}
	if o.busyLoops < 0 {
		return errors.New("-busy-loops must not be negative")
	}
	if o.ramp < 0 || o.bound <= o.ramp {
		return errors.New("-ramp must not be negative, and -bound must be above it")
	}
	return nil
}

// fleets measures many instances with one client each, through a failover and a restart. It fails if
// one of fencekv's fleets doesn't recover.
func fleets(ctx context.Context, o *options) error {
	dir, err := scratch(o.data, "credentials")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	keys, err := newCredentials(o.fencekv, dir)
	if err != nil {
		return err
	}
	t := &table{}
	fmt.Fprintln(t, machine())
	recovered, err := measureFleets(ctx, o, keys, t)
	if err == nil && !recovered {
		err = fmt.Errorf("a fleet of fencekv did not recover within %s", o.fleet.bound)
	}
	return errors.Join(err, t.publish(o.reports, "fleet"))
}

// measureFleets adds a table for each chosen fleet to t, and reports whether all of fencekv's recovered.
func measureFleets(ctx context.Context, o *options, keys *credentials, t *table) (recovered bool, err error) {
	builds, err := o.builds(ctx)
	if err != nil {
		return false, err
	}
	recovered = true
	for _, kind := range o.fleet.kinds {
		addresses := o.fleet.addresses
		if kind == fleet.Exec { // the command has no flag for its source address
			addresses = []string{"one"}
		}
		for _, from := range addresses {
			plan := fleet.Plan{
				Kind: kind, Instances: o.fleet.instances, ManyAddresses: from == "many", Ramp: o.fleet.ramp, Rotate: o.fleet.rotate,
				Health: o.fleet.health, Services: o.fleet.services, SharedLast: o.fleet.sharedLast,
			}
			runs := o.runsOf(plan, builds[1:])
			for _, run := range runs {
				if err := run.measure(ctx, keys); err != nil {
					return false, fmt.Errorf("%s of %s: %w", kind, run.name, err)
				}
				if run.name == "fencekv" && len(run.failures) > 0 {
					recovered = false
				}
			}
			writeFleet(t, runs)
		}
	}
	return recovered, nil
}

// runsOf returns a run for each chosen store, and then one for each other build. All builds get the same clients.
func (o *options) runsOf(plan fleet.Plan, others []build) (runs []*fleetRun) {
	add := func(o *options, name string) {
		plan.Etcd = name == "etcd"
		runs = append(runs, &fleetRun{options: o, plan: plan, name: name, figures: map[figureID]figure{}})
	}
	for _, name := range o.storesUnder(plan.Kind) {
		add(o, name)
	}
	for _, b := range others {
		other := *o
		other.fencekv, other.fleet.exec, other.fleet.founder, other.profiles = b.binary, cmp.Or(o.fleet.exec, o.fencekv), "", ""
		add(&other, b.name)
	}
	return runs
}

// storesUnder returns the stores to measure with a kind of fleet. etcd has nothing like exec --watch.
func (o *options) storesUnder(kind string) (names []string) {
	for _, name := range fleetStores {
		chosen := slices.Contains(o.fleet.stores, name)
		if o.fleet.stores == nil {
			chosen = name == "fencekv" || slices.Contains(o.peers, name)
		}
		if chosen && (name == "fencekv" || kind != fleet.Exec) {
			names = append(names, name)
		}
	}
	return names
}
