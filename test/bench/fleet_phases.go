package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/prometheus/procfs"

	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/bench/fleet"
)

const (
	fleetIdleTime = 15 * time.Second
	fleetOutage   = 15 * time.Second

	statusPeriod = 50 * time.Millisecond
	listPeriod   = 500 * time.Millisecond // a list costs the nodes time
	calmTime     = 2 * time.Second
)

// phasesWithoutCanary write their changes with the option Now, so that only the delivery counts.
var phasesWithoutCanary = []string{"now", "late", "failover", "restart"}

// fleetRun is one fleet on one store.
type fleetRun struct {
	*options
	name      string // of the store
	plan      fleet.Plan
	store     store
	dir       string
	firstNode *local.Process // behind the first endpoint
	instances *callerProcess
	bystander *callerProcess

	version  int64  // of the newest change
	phase    string // under way
	figures  map[figureID]figure
	failures []string // a sentence for each phase without a recovery
}

// measure runs the phases. One in which the fleet doesn't recover is no error, and the next one follows.
func (r *fleetRun) measure(ctx context.Context, keys *credentials) error {
	fmt.Fprintf(os.Stderr, "%s: %s\n", r.name, describeFleet(&r.plan))
	err := r.startStore(ctx, keys)
	if r.store != nil {
		defer discard(r.store)
	}
	if err != nil {
		return err
	}
	plan := r.plan
	plan.Bystander = true
	if r.bystander, err = startCallerProcess(ctx, "bystander", r.dir, plan, r.fleet.clients); err != nil {
		return err
	}
	defer r.bystander.kill()
	defer func() {
		if r.instances != nil {
			r.instances.kill()
		}
	}()
	ctx, endLoops := context.WithCancel(ctx)
	defer endLoops()
	r.version = 1
	if err := r.awaitBystander(ctx); err != nil {
		return err
	}
	phases := map[string]func(context.Context) error{
		"start": r.start, "idle": r.idle, "change": r.change, "now": r.change, "late": r.change, "report": r.report, "refusal": r.refusal,
		"rollout": r.rollout, "failover": r.failover, "restart": r.restart,
	}
	for _, name := range slices.Concat([]string{"start"}, fleetPhases) {
		if name != "start" && !slices.Contains(r.fleet.phases, name) {
			continue
		}
		r.phase = name
		stopProfiles := r.profileNodes(ctx)
		err := phases[name](ctx)
		if err := errors.Join(err, stopProfiles()); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		r.printPhase()
	}
	return nil
}

func (r *fleetRun) start(ctx context.Context) (err error) {
	began := time.Now()
	meter, err := r.startMeter()
	if err != nil {
		return err
	}
	r.instances, err = startCallerProcess(ctx, "instances", r.dir, r.plan, "taskset", "-c", r.fleet.instanceCPUs, r.fleet.clients)
	if err != nil {
		return err
	}
	before, err := r.beginPhase()
	if err != nil {
		return err
	}
	before.at = began
	if r.plan.Kind != fleet.Exec { // the first dials may have come before the request
		before.instances = fleet.Status{}
	}
	if err := r.awaitRecovery(ctx, before); err != nil {
		return err
	}
	used, _, err := meter()
	if err != nil {
		return err
	}
	r.set(startCost, used)
	if err := r.countOpen(); err != nil {
		return err
	}
	if err := r.endPhase(before); err != nil {
		return err
	}
	return startBusyLoops(ctx, r.fleet.busyLoops, r.fleet.nodeCPUs)
}

func (r *fleetRun) countOpen() error {
	now, err := r.instances.ask(fleet.Request{Version: r.version, CountOpen: true})
	r.set(openConnections, float64(now.Open)/float64(r.plan.Instances))
	return err
}

func (r *fleetRun) idle(ctx context.Context) error {
	cpuBefore, writtenBefore, err := costOf(r.store.processes())
	if err != nil {
		return err
	}
	if err := sleep(ctx, fleetIdleTime); err != nil {
		return err
	}
	cpu, written, err := costOf(r.store.processes())
	if err != nil {
		return err
	}
	megabytes, err := largestResident(r.store)
	if err != nil {
		return err
	}
	r.set(nodeSeconds, (cpu - cpuBefore).Seconds())
	r.set(diskMegabytes, float64(written-writtenBefore)/1e6)
	r.set(memoryMegabytes, megabytes)
	return r.saveHeaps(ctx)
}

// failover lasts at least as long as a lock, because only then is it certain that the lock was renewed.
func (r *fleetRun) failover(ctx context.Context) error {
	leader, term, err := r.store.leader(ctx)
	if err != nil {
		return err
	}
	if err := r.countOpen(); err != nil {
		return err
	}
	before, err := r.beginPhase()
	if err != nil {
		return err
	}
	leader.Kill()
	r.version++
	if err := r.awaitRecovery(ctx, before); err != nil {
		return err
	}
	if err := sleep(ctx, time.Until(before.at.Add(fleet.LockTTL))); err != nil {
		return err
	}
	r.setBool(leaderWasFirst, leader == r.firstNode)
	if err := r.endPhase(before); err != nil {
		return err
	}
	if _, now, err := r.store.leader(ctx); err == nil {
		r.set(newTerms, float64(now-term))
	} else {
		r.setMissed(newTerms, "no leader")
	}
	return nil
}

func (r *fleetRun) restart(ctx context.Context) error {
	up, err := r.beginPhase()
	if err != nil {
		return err
	}
	r.store.stop()
	if err := sleep(ctx, fleetOutage); err != nil {
		return err
	}
	before, err := r.beginPhase()
	if err != nil {
		return err
	}
	r.set(outageDials, float64(before.instances.Dials-up.instances.Dials))
	for _, p := range r.store.processes() {
		if err := p.Start(); err != nil {
			return err
		}
	}
	r.version++
	if err := r.awaitRecovery(ctx, before); err != nil {
		return err
	}
	for _, p := range r.store.processes() {
		if !p.Runs() {
			return fmt.Errorf("%s has ended:\n%s", p.Name, p.LogEnd())
		}
	}
	before.instances.Losses = up.instances.Losses
	return r.endPhase(before)
}

// phaseStart is the state before a change or a fault.
type phaseStart struct {
	at                   time.Time
	instances, bystander fleet.Status
}

func (r *fleetRun) beginPhase() (s phaseStart, err error) {
	if s.instances, err = r.instances.ask(fleet.Request{Version: r.version, NewPhase: true, LateReports: r.phase == "late"}); err != nil {
		return s, err
	}
	s.bystander, err = r.bystander.ask(fleet.Request{Version: r.version, NewPhase: true})
	s.at = time.Now()
	return s, err
}

func (r *fleetRun) endPhase(before phaseStart) error {
	bystander, err := r.bystander.ask(fleet.Request{Version: r.version})
	if err != nil {
		return err
	}
	instances, err := r.instances.ask(fleet.Request{Version: r.version})
	if err != nil {
		return err
	}
	r.set(longestGap, bystander.LongestGap.Seconds())
	if r.phase != "restart" {
		r.setBool(lockKept, before.bystander.Holds && bystander.Holds && bystander.Losses == before.bystander.Losses)
	}
	if bystander.Done > 0 && bystander.DoneAt.After(before.at) {
		r.set(writtenSeconds, bystander.DoneAt.Sub(before.at).Seconds())
	}
	if r.plan.Kind == fleet.Locks || r.plan.Kind == fleet.Exec {
		r.set(losses, float64(instances.Losses-before.instances.Losses))
	}
	return nil
}

// awaitBystander waits until the bystander holds its lock and has written the newest version.
func (r *fleetRun) awaitBystander(ctx context.Context) error {
	status, ready, err := r.poll(ctx, r.bystander, fleet.Request{}, time.Now().Add(r.fleet.bound),
		func(s fleet.Status) bool { return s.Holds && s.Done > 0 })
	if err == nil && !ready {
		return fmt.Errorf("the bystander can't start: %s", status.Problem)
	}
	return err
}

// awaitRecovery makes the newest change, and measures three steps:
//
//  1. All instances have it.
//  2. The store lists all of them with it. Now the fleet has recovered.
//  3. The fleet is calm.
func (r *fleetRun) awaitRecovery(ctx context.Context, before phaseStart) error {
	end := before.at.Add(r.fleet.bound)
	all := r.plan.Instances
	if _, err := r.bystander.ask(fleet.Request{Version: r.version, Now: slices.Contains(phasesWithoutCanary, r.phase)}); err != nil {
		return err
	}
	status, done, err := r.poll(ctx, r.instances, fleet.Request{}, end, func(s fleet.Status) bool { return s.Done == all })
	if err != nil {
		return err
	}
	r.set(newConnections, float64(status.Connections-before.instances.Connections))
	if !done {
		r.fail(changeSeconds, status.Done, status.Problem)
		return nil
	}
	r.set(changeSeconds, status.DoneAt.Sub(before.at).Seconds())
	if r.plan.Health { // lists during the wait for the checks would add to the cost of the change
		status, done, err = r.poll(ctx, r.instances, fleet.Request{}, end, func(s fleet.Status) bool { return s.Checked == all })
		if err != nil {
			return err
		}
		if !done {
			r.fail(listedSeconds, status.Checked, status.Problem)
			return nil
		}
	}
	status, done, err = r.poll(ctx, r.bystander, fleet.Request{List: true}, end, func(s fleet.Status) bool { return s.Listed >= all })
	if err != nil {
		return err
	}
	if done {
		r.set(listedSeconds, time.Since(before.at).Seconds())
	} else {
		r.fail(listedSeconds, status.Listed, status.Problem)
	}
	return r.awaitCalm(ctx, before, end)
}

// awaitCalm waits until the fleet opens at most one connection for 100 instances in calmTime.
func (r *fleetRun) awaitCalm(ctx context.Context, before phaseStart, end time.Time) error {
	var since time.Time
	var opened int64 // until since
	status, calm, err := r.poll(ctx, r.instances, fleet.Request{}, end, func(s fleet.Status) bool {
		if since.IsZero() || s.Connections-opened > int64(r.plan.Instances/100) {
			since = time.Now()
			opened = s.Connections
		}
		return time.Since(since) >= calmTime
	})
	if calm {
		r.set(calmSeconds, since.Sub(before.at).Seconds())
	} else {
		r.setMissed(calmSeconds, fmt.Sprintf("not within %.0f", r.fleet.bound.Seconds()))
	}
	r.set(allConnections, float64(status.Connections-before.instances.Connections))
	return err
}

// poll asks p about the newest version until the condition holds or end has passed.
func (r *fleetRun) poll(ctx context.Context, p *callerProcess, request fleet.Request, end time.Time, holds func(fleet.Status) bool) (fleet.Status, bool, error) {
	request.Version = r.version
	period := statusPeriod
	if request.List {
		period = listPeriod
	}
	for {
		status, err := p.ask(request)
		if err != nil {
			return status, false, err
		}
		held := holds(status)
		if held || time.Now().After(end) {
			return status, held, nil
		}
		if err := sleep(ctx, period); err != nil {
			return status, false, err
		}
	}
}

// costOf returns the processor time of processes, and the bytes that they have sent to the disk.
func costOf(all []*local.Process) (cpu time.Duration, written uint64, err error) {
	for _, p := range all {
		proc, err := procfs.NewProc(p.Pid())
		if err != nil {
			return 0, 0, err
		}
		io, err := proc.IO()
		if err != nil {
			return 0, 0, err
		}
		written += io.WriteBytes
	}
	used, err := usageOf(all)
	return used.cpu, written, err
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
