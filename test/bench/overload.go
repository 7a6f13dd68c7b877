package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/bench/fleet"
	"github.com/fencekv/fencekv/test/bench/overload"
)

const comparedReleases = 2

// The values of the flags that choose rows.
var (
	overloadNodes  = []string{"1", "3"}
	overloadSpeeds = []string{"usual", "slow"}
)

// overloadOptions are the options of the command overload.
type overloadOptions struct {
	loads, nodes, speeds []string
	releases             string // directory
	shares               int    // of the processor, in a slow row
}

func (o *options) addOverloadFlags(f *flag.FlagSet) {
	o.overload = overloadOptions{loads: overload.Loads(), nodes: overloadNodes, speeds: overloadSpeeds}
	list := func(name, what string, chosen *[]string) {
		f.Func(name, fmt.Sprintf("`list` of the %s of overload (default %s)", what, strings.Join(*chosen, ",")), o.setList(chosen, *chosen))
	}
	list("loads", "loads", &o.overload.loads)
	list("nodes", "cluster sizes", &o.overload.nodes)
	list("speeds", "node speeds", &o.overload.speeds)
	f.IntVar(&o.overload.shares, "shares", 28, "`number` of nodes and busy loops that share the processor in a slow row")
	f.StringVar(&o.overload.releases, "releases", "../../bin/releases", "`directory` that keeps the binaries of releases, such as fencekv-0.9.0")
}

// overloadRow is a load, and the clusters that get it.
type overloadRow struct {
	load  string
	size  int // of each cluster
	speed string
}

// overloads shows what ordinary loads do to bystanders, with this build and with the last releases.
func overloads(ctx context.Context, o *options) error {
	releases, err := lastReleases(ctx, o.overload.releases, comparedReleases)
	if err != nil {
		return err
	}
	builds := append([]build{{"this", o.fencekv}}, releases...)
	dir, err := scratch(o.data, "credentials")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	keys, err := newCredentials(o.fencekv, dir)
	if err != nil {
		return err
	}
	t := newOverloadTable(o.duration)
	var failures []error
	for _, row := range o.overload.rows() {
		fmt.Fprintf(os.Stderr, "%s, %d of %s speed\n", row.load, row.size, row.speed)
		runs, err := row.measure(ctx, o, keys, builds)
		if err != nil {
			failures = append(failures, fmt.Errorf("-loads %s -nodes %d -speeds %s: %w", row.load, row.size, row.speed, err))
		}
		for _, r := range runs {
			r.writeTo(t)
		}
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(append(failures, t.publish(o.reports, "overload"))...)
}

func (o *overloadOptions) rows() (rows []overloadRow) {
	for _, name := range o.loads {
		for _, size := range o.nodes {
			nodes, _ := strconv.Atoi(size) // it is one of overloadNodes
			for _, speed := range o.speeds {
				rows = append(rows, overloadRow{name, nodes, speed})
			}
		}
	}
	return rows
}

// measure runs all builds at the same time, so that each meets the same machine.
func (row overloadRow) measure(ctx context.Context, o *options, keys *credentials, builds []build) ([]*overloadRun, error) {
	var runs []*overloadRun
	for _, b := range builds {
		own := *o
		own.fencekv = b.binary
		own.nodes = row.size
		s, err := keys.newFencekv(&own, true)
		if err != nil {
			return nil, err
		}
		r := &overloadRun{options: o, overloadRow: row, build: b.name, store: s}
		defer r.discard()
		runs = append(runs, r)
	}
	if err := inAll(runs, func(r *overloadRun) error { return r.prepare(ctx, keys) }); err != nil {
		return nil, err
	}
	measuring, endLoops := context.WithCancel(ctx)
	defer endLoops()
	if row.speed == "slow" {
		if err := startBusyLoops(measuring, o.overload.shares-row.size*len(builds), o.fleet.nodeCPUs); err != nil {
			return nil, err
		}
	}
	if err := inAll(runs, func(r *overloadRun) error { return r.measure(measuring) }); err != nil {
		return nil, err
	}
	endLoops()
	if err := inAll(runs, func(r *overloadRun) error { return r.countElections(ctx) }); err != nil {
		return nil, err
	}
	return runs, nil
}

// inAll does a step of all runs at the same time.
func inAll(runs []*overloadRun, step func(*overloadRun) error) error {
	var all errgroup.Group
	for _, r := range runs {
		all.Go(func() error {
			if err := step(r); err != nil {
				return fmt.Errorf("build %s: %w", r.build, err)
			}
			return nil
		})
	}
	return all.Wait()
}

// overloadRun is one build in one row.
type overloadRun struct {
	*options
	overloadRow
	build      string
	store      *fencekv
	leader     *local.Process // at the start
	term       uint64         // at the start
	callers    *callerProcess
	bystanders *callerProcess

	ofCallers, ofBystanders []overload.Tally
	cores                   float64 // that the leader has used
	resident                int     // the most bytes of the leader
	elections               uint64  // unknown after an exit
	exits                   int     // of nodes
}

// prepare starts the cluster, and connects the callers and the bystanders.
func (r *overloadRun) prepare(ctx context.Context, keys *credentials) error {
	pin(r.store.processes(), r.fleet.nodeCPUs)
	if err := r.store.start(ctx); err != nil {
		return err
	}
	secrets, err := r.store.addServices(ctx, &fleet.Plan{Services: usualServices})
	if err != nil {
		return err
	}
	if r.leader, r.term, err = r.store.leader(ctx); err != nil {
		return err
	}
	first := slices.Index(r.store.members, r.leader)
	endpoints := slices.Concat(r.store.http[first:], r.store.http[:first])
	plan := overload.Plan{Duration: r.duration, Endpoints: endpoints, CA: keys.client.CA}

	plan.Secrets = []string{keys.secret}
	plan.Prefix = "bystanders/"
	if r.bystanders, err = r.startCallers(ctx, "bystanders", r.store.dir, plan); err != nil {
		return err
	}
	plan.Load = r.load
	plan.Secrets = secrets
	plan.Prefix = fleet.InstancePrefix
	// The load must not delay the bystanders on their own side.
	r.callers, err = r.startCallers(ctx, "load", r.store.dir, plan, "nice", "-n", "5")
	return err
}

// startCallers returns when the callers of a plan are connected.
func (o *options) startCallers(ctx context.Context, name, dir string, plan overload.Plan, wrapper ...string) (*callerProcess, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	command := append(wrapper, "taskset", "-c", o.fleet.instanceCPUs, self, "overload-callers")
	p, err := startCallerProcess(ctx, name, dir, plan, command...)
	if err != nil {
		return nil, err
	}
	return p, p.exchange(struct{}{}, new([]overload.Tally))
}

func serveOverloadCallers(ctx context.Context, _ []string) error {
	return overload.Serve(ctx, os.Stdin, os.Stdout)
}

func (r *overloadRun) measure(ctx context.Context) error {
	var all errgroup.Group
	all.Go(func() error { return r.callers.exchange(struct{}{}, &r.ofCallers) })
	all.Go(func() error { return r.bystanders.exchange(struct{}{}, &r.ofBystanders) })
	all.Go(func() error { return r.sampleLeader(ctx) })
	err := all.Wait()
	for _, p := range r.store.processes() {
		if !p.Runs() {
			r.exits++
			fmt.Fprintf(os.Stderr, "  %-6s %s has ended:\n%s\n", r.build, p.Name, p.LogEnd())
		}
	}
	return err
}

// sampleLeader notes its processor time and its memory for the duration.
func (r *overloadRun) sampleLeader(ctx context.Context) error {
	leader := []*local.Process{r.leader}
	before, err := usageOf(leader)
	if err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < r.duration; {
		if err := sleep(ctx, 500*time.Millisecond); err != nil {
			return err
		}
		now, err := usageOf(leader)
		if err != nil {
			break // it has exited, which measure reports
		}
		r.resident = max(r.resident, now.resident)
		r.cores = now.since(before).cpu.Seconds() / time.Since(began).Seconds()
	}
	return nil
}

// countElections ends the load first, because an overloaded cluster may have no leader to ask.
func (r *overloadRun) countElections(ctx context.Context) error {
	r.callers.kill()
	if r.exits > 0 {
		return nil
	}
	_, term, err := r.store.leader(ctx)
	r.elections = term - r.term
	return err
}

func (r *overloadRun) discard() {
	for _, p := range []*callerProcess{r.callers, r.bystanders} {
		if p != nil {
			p.kill()
		}
	}
	discard(r.store)
}
