package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/bench/fleet"
)

const (
	timedReports = 300
	reportPause  = 10 * time.Millisecond // so that few reports share the leader's work
)

// startMeter returns a function that says how many seconds of processor time the nodes have used since, and how many
// they would have used at rest. That is 0 before the phase idle.
func (r *fleetRun) startMeter() (func() (used, atRest float64, err error), error) {
	began := time.Now()
	before, err := usageOf(r.store.processes())
	return func() (used, atRest float64, err error) {
		now, err := usageOf(r.store.processes())
		idle := r.figures[figureID{"idle", nodeSeconds}].value
		return now.since(before).cpu.Seconds(), idle * time.Since(began).Seconds() / fleetIdleTime.Seconds(), err
	}, err
}

// hasFencekvReports is false for the fleets that can't have the phases report and refusal.
func (r *fleetRun) hasFencekvReports() bool { return !r.plan.Etcd && r.plan.Kind == fleet.Config }

func (r *fleetRun) connect(secret string) (*client.Client, error) {
	return client.New(client.Config{Endpoints: r.plan.Endpoints, AuthToken: secret, TLS: client.TLSFiles{CA: r.plan.CA}})
}

// report lets one more instance of the first service report many times, while nothing else changes.
func (r *fleetRun) report(ctx context.Context) error {
	if !r.hasFencekvReports() {
		return nil
	}
	c, err := r.connect(r.plan.Secrets[0])
	if err != nil {
		return err
	}
	defer c.Close()
	layers := r.plan.Layers(0)
	tree, err := c.Tree(ctx, layers[0])
	if err != nil {
		return err
	}
	reportOf := func(n int) []byte {
		value, _ := json.Marshal(wire.ConsumerReport{ // it has only texts and numbers
			Name: fmt.Sprint("reporter-", n), Prefixes: layers, State: wire.ConsumerHealthy, Stages: true,
			Revision: tree.Revision, Running: tree.Revision, HasCheck: r.plan.Health,
		})
		return value
	}
	key := wire.RolloutPrefix + layers[len(layers)-1] + wire.ConsumerInfix + "reporter"
	reporter, err := c.Register(key, reportOf(0), client.RegisterOptions{})
	if err != nil {
		return err
	}
	defer reporter.Close()
	meter, err := r.startMeter()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, r.fleet.bound)
	defer cancel()
	for n := range timedReports {
		reporter.Update(reportOf(n + 1))
		if err := reporter.Wait(ctx); err != nil {
			return fmt.Errorf("report %d of %d: %w", n+1, timedReports, err)
		}
		time.Sleep(reportPause)
	}
	used, atRest, err := meter()
	if atRest > 0 {
		r.set(reportCost, 1000*(used-atRest)/timedReports)
	}
	return err
}

// refusal measures the nodes at rest while each service has refused a write, and then deletes that key.
func (r *fleetRun) refusal(ctx context.Context) error {
	if !r.hasFencekvReports() {
		return nil
	}
	c, err := r.connect(r.plan.AdminSecret)
	if err != nil {
		return err
	}
	defer c.Close()
	await := func(holds func(fleet.Status) bool) error {
		status, held, err := r.poll(ctx, r.instances, fleet.Request{}, time.Now().Add(r.fleet.bound), holds)
		if err == nil && !held {
			return fmt.Errorf("%d instances refuse their values after %s", status.Refusing, r.fleet.bound)
		}
		return err
	}
	if _, err := c.Put(ctx, fleet.BadKey, []byte("true")); err != nil {
		return err
	}
	if err := await(func(s fleet.Status) bool { return s.Refusing >= min(r.plan.Services, r.plan.Instances) }); err != nil {
		return err
	}
	if err := sleep(ctx, calmTime); err != nil {
		return err
	}
	if err := r.idle(ctx); err != nil {
		return err
	}
	if _, err := c.Delete(ctx, fleet.BadKey); err != nil {
		return err
	}
	before, err := r.beginPhase()
	if err != nil {
		return err
	}
	r.version++
	return r.awaitRecovery(ctx, before)
}
