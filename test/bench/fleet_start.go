package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"slices"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/bench/fleet"
)

// startStore starts the cluster with TLS, and completes the plan. The caller must discard r.store unless
// that is nil, also after an error.
func (r *fleetRun) startStore(ctx context.Context, keys *credentials) error {
	r.plan.CA = keys.client.CA
	r.plan.Binary = cmp.Or(r.fleet.exec, r.fencekv)
	if r.plan.Etcd {
		e, err := newEtcd(r.options)
		if err != nil {
			return err
		}
		e.useTLS(keys)
		r.dir = e.dir
		return r.startPinned(ctx, e, e.endpoints)
	}
	f, err := keys.newFencekv(r.options, true)
	if err != nil {
		return err
	}
	r.dir, r.store = f.dir, f
	if err := r.foundWithRelease(ctx, f); err != nil {
		return err
	}
	if err := r.startPinned(ctx, f, f.http); err != nil {
		return err
	}
	r.plan.AdminSecret = keys.secret
	r.plan.Secrets, err = f.addServices(ctx, &r.plan)
	return err
}

// foundWithRelease lets the release of -upgraded-from found the cluster, and stops it again.
func (r *fleetRun) foundWithRelease(ctx context.Context, f *fencekv) error {
	if r.fleet.founder == "" {
		return nil
	}
	founder, err := findBuild(ctx, r.overload.releases, r.fleet.founder)
	if err != nil {
		return fmt.Errorf("-upgraded-from: %w", err)
	}
	setBinary := func(binary string) {
		for _, p := range f.processes() {
			p.Binary = binary
		}
	}
	setBinary(founder.binary)
	defer setBinary(f.binary)
	defer f.stop()
	return f.start(ctx)
}

// startPinned starts the nodes on their processors. It orders the endpoints, because fencekv's clients
// follow at the first: a failover costs most if that is the leader.
func (r *fleetRun) startPinned(ctx context.Context, s store, endpoints []string) error {
	r.store = s
	pin(s.processes(), r.fleet.nodeCPUs)
	if err := s.start(ctx); err != nil {
		return err
	}
	leader, _, err := s.leader(ctx)
	if err != nil {
		return err
	}
	first := slices.Index(s.processes(), leader)
	if r.fleet.followerFirst {
		first = (first + 1) % len(endpoints)
	}
	r.firstNode = s.processes()[first]
	r.plan.Endpoints = slices.Concat(endpoints[first:], endpoints[:first])
	return nil
}

// pin makes processes run only on some processors. Call it before their first start.
func pin(all []*local.Process, cpus string) {
	for _, p := range all {
		p.Args = append([]string{"-c", cpus, p.Binary}, p.Args...)
		p.Binary = "taskset"
	}
}

// startBusyLoops runs busy loops until ctx ends. Each takes as much of the processors as a busy node does.
func startBusyLoops(ctx context.Context, count int, cpus string) error {
	for range count {
		loop := exec.CommandContext(ctx, "taskset", "-c", cpus, "sh", "-c", "while :; do :; done")
		loop.SysProcAttr = local.ChildAttributes()
		if err := loop.Start(); err != nil {
			return fmt.Errorf("start a busy loop: %w", err)
		}
		go func() { _ = loop.Wait() }() // it ends only by a signal
	}
	return nil
}

const defaultWatches = 1_000 // of one principal at one node

// addServices gives each service of a fleet a principal, and returns their secrets. Only a large one gets more than the
// default limits.
func (s *fencekv) addServices(ctx context.Context, plan *fleet.Plan) (secrets []string, err error) {
	for service := range plan.Services {
		var change wire.AccessChange
		name := fmt.Sprint("service-", service)
		secret := wire.NewSecret()
		change.Principals = append(change.Principals, wire.Principal{Name: name, Grants: []wire.Grant{
			{Prefix: fleet.ConfigPrefix, Rights: []string{"read"}},
			{Prefix: plan.Layers(service)[2], Rights: []string{"rollout"}},
			{Prefix: fleet.InstancePrefix, Rights: []string{"read", "write", "lock"}},
		}})
		if size := plan.Instances / plan.Services; size > defaultWatches/2 {
			change.Principals[0].Limits.Watches = 2 * int64(size)
		}
		change.Credentials = append(change.Credentials, wire.Credential{ID: secret.ID, Principal: name, Sum: secret.Sum[:]})
		secrets = append(secrets, secret.Text)
		body, err := json.Marshal(change)
		if err != nil {
			return nil, err
		}
		var changed wire.AccessChanged
		if err := s.send(ctx, http.MethodPost, s.http[0]+wire.RouteAccess, string(body), &changed); err != nil {
			return nil, fmt.Errorf("add the services: %w", err)
		}
	}
	return secrets, nil
}
