package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/test/bench/fleet"
)

// settleTime follows a change, so that the last reports about it count towards its cost.
const settleTime = time.Second

// change makes several changes in a row. Each begins when the fleet is calm after the last one.
func (r *fleetRun) change(ctx context.Context) error {
	first, err := r.beginPhase()
	if err != nil {
		return err
	}
	meter, err := r.startMeter()
	if err != nil {
		return err
	}
	var seconds []float64
	failures := len(r.failures)
	before := first
	for range r.fleet.changes {
		before.at = time.Now()
		r.version++
		if err := r.awaitRecovery(ctx, before); err != nil {
			return err
		}
		if len(r.failures) > failures {
			return r.endPhase(before)
		}
		seconds = append(seconds, r.figures[figureID{r.phase, changeSeconds}].value)
		if err := sleep(ctx, settleTime); err != nil {
			return err
		}
	}
	used, atRest, err := meter()
	if err != nil {
		return err
	}
	if atRest > 0 {
		r.set(changeCost, (used-atRest)/float64(r.fleet.changes))
		r.set(idleCost, atRest/float64(r.fleet.changes))
	}
	slices.Sort(seconds)
	r.set(changeSeconds, (seconds[(len(seconds)-1)/2]+seconds[len(seconds)/2])/2)
	r.set(slowestSeconds, slices.Max(seconds))
	return r.endPhase(before)
}

// rollout changes a layer that all services share, in three stages. etcd has nothing like it. The layer is not the
// one that the bystander writes, because apply leaves a fence.
func (r *fleetRun) rollout(ctx context.Context) error {
	if r.plan.Etcd || !r.plan.Follows() {
		return nil
	}
	before, err := r.beginPhase()
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, r.fleet.bound)
	defer cancel()
	apply := exec.CommandContext(limited, r.fencekv, "apply", "-", fleet.StagedLayer, "--format", "yaml",
		"--rollout", "--stages", "each,25%", "--bake", "0s", "--min-consumers", fmt.Sprint(r.plan.Instances))
	apply.Stdin = strings.NewReader("staged: true\n")
	apply.Env = append(os.Environ(),
		"FENCEKV_ADDR="+strings.Join(r.plan.Endpoints, ","), "FENCEKV_CACERT="+r.plan.CA, "FENCEKV_AUTH_TOKEN="+r.plan.AdminSecret)
	if output, err := apply.CombinedOutput(); err != nil {
		r.fail(rolloutSeconds, 0, fmt.Sprintf("%v: %s", err, output[max(0, len(output)-1000):]))
		return ctx.Err()
	}
	r.set(rolloutSeconds, time.Since(before.at).Seconds())
	if err := r.awaitCalm(ctx, before, time.Now().Add(r.fleet.bound)); err != nil {
		return err
	}
	return r.endPhase(before)
}
