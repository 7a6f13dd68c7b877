package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fencekv/fencekv/internal/load"
)

// row is one kind of work in the comparison with the peers.
type row struct {
	name  string // for -rows; several rows may share it
	label string
	work  work // without the callers and the duration. Default: 1,000 keys of 256 bytes, at the leader

	// targets has the numbers of callers, each with the least ratio to etcd that we aim for, or 0.
	// For handovers, the ratio is to the rate of our own writes with one caller.
	targets map[int]float64
}

const (
	largeValue = 64 << 10
	// failoverTarget is the most that a failover may take, as a share of etcd's.
	failoverTarget = 0.25
)

var rows = []*row{
	{"write", fencedWrite, work{kind: fencedWrite}, map[int]float64{1: 1.8, 16: 4, 64: 5, 256: 6, 2048: 6}},
	{"wrk", "fenced PUT from `wrk`", work{kind: fencedWrite, route: route{wrk: true}}, map[int]float64{16: 2.6, 64: 2.8, 256: 3}},
	{"http", "fenced write, `PlainHTTP`", work{kind: fencedWrite, route: route{http: true}}, map[int]float64{256: 1.7, 2048: 1.3}},
	{"followers", followersWrites, work{kind: followersWrites, route: route{to: load.ToFollowers}}, map[int]float64{1: 0, 64: 0}},
	{"read", linearizable, work{kind: linearizable}, map[int]float64{1: 0, 16: 0, 64: 10, 256: 12}},
	{"http", "linearizable read, `PlainHTTP`", work{kind: linearizable, route: route{http: true}}, map[int]float64{64: 1.2, 256: 1.2}},
	{"tree", "read a tree of 10,000 keys", work{kind: treeRead, prefix: "tree", keys: 10_000}, map[int]float64{1: 2}},
	{"document", "read 10,000 keys as a JSON document", work{kind: treeRead, prefix: "tree", keys: 10_000, document: true}, map[int]float64{1: 1}},
	{"lock", acquireRelease, work{kind: acquireRelease}, map[int]float64{1: 0, 16: 0, 64: 4.5, 256: 4.5}},
	{"handover", handover, work{kind: handover}, map[int]float64{16: 0.85, 256: 0.85}},
	{"large", "read 64 KiB", work{kind: linearizable, prefix: "large", keys: 100, size: largeValue}, map[int]float64{16: 1.5}},
	{"large", "fenced write of 64 KiB", work{kind: fencedWrite, prefix: "large", keys: 100, size: largeValue}, map[int]float64{16: 0}},
	{"tls", "fenced write, TLS and credentials", work{kind: fencedWrite}, map[int]float64{64: 0}},
}

// rowNames returns the values of -rows.
func rowNames() []string {
	names := []string{"failover"}
	for _, r := range rows {
		if !slices.Contains(names, r.name) {
			names = append(names, r.name)
		}
	}
	return names
}

func (r *row) workOf(callers int, d time.Duration) work {
	w := r.work
	w.clients, w.duration, w.connections = callers, d, 1
	w.keys, w.size, w.to = cmp.Or(w.keys, 1000), cmp.Or(w.size, 256), cmp.Or(w.to, load.ToLeader)
	return w
}

// suitsNATS reports whether NATS can do the work. It has no locks, and its reads may be stale.
func (r *row) suitsNATS() bool { return r.work.kind == fencedWrite && r.name != "tls" }

// fill writes each key that the row reads.
func (r *row) fill(ctx context.Context, stores []store) error {
	if r.work.kind != linearizable && r.work.kind != treeRead {
		return nil
	}
	w := r.workOf(64, time.Hour)
	w.kind, w.count, w.inOrder, w.http = fencedWrite, w.keys, true, false
	for _, s := range stores {
		if _, skipped := s.(*natsKV); skipped {
			continue
		}
		found, err := s.run(ctx, w)
		if err == nil && found.Errors > 0 {
			err = fmt.Errorf("writes failed: %v", found.Codes)
		}
		if err != nil {
			return fmt.Errorf("fill %s: %w", s.name(), err)
		}
	}
	return nil
}
