package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/load"
)

// row is one kind of work in the comparison with the peers.
type row struct {
	name  string // for -rows; several rows may share it
	alone string // for -rows, to choose one of those
	label string
	work  work // without the callers and the duration. Default: 1,000 keys of 256 bytes, at the leader

	fixed bool // calls arrive at a fixed rate, after the callers of targets have found the highest one

	protected bool // has TLS and credentials in every setting

	// loopbackOnly is for rows whose callers are not next to the leader.
	loopbackOnly bool

	targets targets
	maxP99  targets // milliseconds

	maxClientCPU float64 // for a call, as a ratio to etcd's; 0 for no target
}

// targets has the settings in which a row runs by default, and its numbers of callers there. Each has
// the least ratio to etcd that we aim for, or 0. For handovers, the ratio is to the rate of our own
// writes with one caller.
type targets map[setting]map[int]float64

const (
	largeValue = 64 << 10
	// failoverTarget is the most that a failover may take, as a share of etcd's.
	failoverTarget = 0.25
)

var rows = []*row{
	{
		name: "write", label: fencedWrite, work: work{kind: fencedWrite},
		targets: targets{zones: {1: 1.1, 16: 2.1, 64: 3, 256: 4}, regions: {16: 1, 256: 1.1, 2048: 3}, loopback: {1: 1.8, 16: 4, 64: 5, 256: 6, 2048: 6}},
		maxP99:  targets{regions: {16: 70, 256: 80}},
	},
	{
		name: "wrk", label: "fenced PUT from `wrk`", work: work{kind: fencedWrite, route: route{wrk: true}},
		targets: targets{loopback: {16: 2.6, 64: 2.8, 256: 3}},
	},
	{
		name: "http", label: "fenced PUT, plain HTTP", work: work{kind: fencedWrite, route: route{http: true}}, protected: true,
		targets: targets{zones: {64: 1.8, 256: 2.5}, regions: {2048: 1.2}, loopback: {256: 1.7, 2048: 1.3}},
	},
	{
		name: "crowd", label: "fenced PUT, plain HTTP, default limits", work: work{kind: fencedWrite, route: route{http: true}, usualLimits: true},
		targets: targets{zones: {512: 0}, loopback: {512: 0}}, protected: true,
	},
	{
		name: "followers", label: followersWrites, work: work{kind: followersWrites, route: route{to: load.ToFollowers}},
		targets: targets{loopback: {1: 0, 64: 0}}, loopbackOnly: true,
	},
	{
		name: "read", label: linearizable, work: work{kind: linearizable},
		targets: targets{zones: {16: 1.8, 256: 3.5}, regions: {16: 1.8}, loopback: {1: 0, 16: 0, 64: 10, 256: 12}},
	},
	{
		name: "http-read", label: "linearizable GET, plain HTTP", work: work{kind: linearizable, route: route{http: true}}, protected: true,
		targets: targets{zones: {256: 1.1}, loopback: {64: 1.2, 256: 1.1}},
	},
	{name: "tree", label: "read a tree of 10,000 keys", work: treeWork(viaTree), targets: targets{loopback: {1: 2}}},
	{name: "document", label: "read 10,000 keys as a JSON document", work: treeWork(viaDocument), targets: targets{loopback: {1: 1}}},
	{name: "all", label: "`All` with values, 10,000 keys", work: treeWork(viaAll), targets: targets{loopback: {1: 1.2}}},
	{name: "list", label: "`List` with values, 10,000 keys", work: treeWork(viaList), targets: targets{loopback: {1: 1.2}}},
	{
		name: "lock", label: acquireRelease, work: work{kind: acquireRelease},
		targets: targets{zones: {64: 3}, loopback: {1: 0, 16: 0, 64: 4.5, 256: 4.5}},
	},
	{name: "handover", label: handover, work: work{kind: handover}, targets: targets{loopback: {16: 0.85, 256: 0.85}}},
	{
		name: "large", label: "read 64 KiB", work: work{kind: linearizable, prefix: "large", keys: 100, size: largeValue},
		targets: targets{loopback: {16: 1.5}},
	},
	{
		name: "large", alone: "large-write", label: "fenced write of 64 KiB", work: work{kind: fencedWrite, prefix: "large", keys: 100, size: largeValue},
		targets: targets{regions: {16: 1.05}, loopback: {16: 0}},
	},
	{
		name: "python", label: "fenced write, Python", work: work{kind: fencedWrite, route: route{language: python}},
		targets: targets{loopback: {1: 0, 16: 0}},
	},
	{
		name: "python", label: "linearizable read, Python", work: work{kind: linearizable, route: route{language: python}},
		targets: targets{loopback: {1: 0}},
	},
	clientRow("python-read", python, linearizable, 1),
	clientRow("python-put", python, plainPut, 1.2),
	clientRow("javascript-read", javaScript, linearizable, 0.85),
	clientRow("javascript-put", javaScript, plainPut, 1.1),
	clientRow("java-read", java, linearizable, 0),
	clientRow("java-put", java, plainPut, 0),
	{name: "tls", label: "fenced write, TLS and credentials", work: work{kind: fencedWrite}, targets: targets{loopback: {64: 0}}, protected: true},
	{
		name: "fixed-write", label: fencedWrite, work: work{kind: fencedWrite}, fixed: true,
		targets: targets{zones: {256: 0}, regions: {2048: 0}},
	},
	{
		name: "fixed-read", label: linearizable, work: work{kind: linearizable}, fixed: true,
		targets: targets{zones: {256: 0}, regions: {2048: 0}},
	},
}

func treeWork(via treeCall) work { return work{kind: treeRead, prefix: "tree", keys: 10_000, via: via} }

// clientRow compares what a call costs in the two stores' clients for a language.
func clientRow(name string, l *language, kind string, maxCPU float64) *row {
	w := work{kind: kind, route: route{language: l}}
	if kind == plainPut {
		w.prefix = "unfenced" // the keys of the other rows need a token
	}
	return &row{name: name, label: kind + ", " + l.name, work: w, targets: targets{loopback: {16: 0}}, maxClientCPU: maxCPU}
}

// rowNames returns the values of -rows.
func rowNames() []string {
	names := []string{"failover", "held", "memory", "fleet"}
	for _, r := range slices.Concat(steadyRows, rows) {
		if !slices.Contains(names, r.name) {
			names = append(names, r.name)
		}
		if r.alone != "" {
			names = append(names, r.alone)
		}
	}
	return names
}

// callersIn returns the row's numbers of callers in a setting, or else those in the first that has any.
func (r *row) callersIn(s setting) []int {
	if r.targets[s] == nil {
		s = settings[slices.IndexFunc(settings, func(s setting) bool { return r.targets[s] != nil })]
	}
	return slices.Sorted(maps.Keys(r.targets[s]))
}

// checkTools returns an error if the row needs a program that is not installed.
func (r *row) checkTools(ctx context.Context, o *options) error {
	if r.work.wrk {
		_, err := exec.LookPath("wrk")
		return err
	}
	if r.work.language != nil {
		return r.work.language.check(ctx, o)
	}
	return nil
}

func (r *row) workOf(callers int, d time.Duration) work {
	w := r.work
	w.clients, w.duration, w.connections = callers, d, 1
	w.keys, w.size, w.to = cmp.Or(w.keys, 1000), cmp.Or(w.size, 256), cmp.Or(w.to, load.ToLeader)
	return w
}

// suitsNATS reports whether NATS can do the work. It has no locks, and its reads may be stale.
func (r *row) suitsNATS() bool {
	return r.work.kind == fencedWrite && !r.protected && r.work.language == nil
}

// fill writes each key that the row reads.
func (r *row) fill(ctx context.Context, stores []store) error {
	if r.work.kind != linearizable && r.work.kind != treeRead {
		return nil
	}
	for _, s := range stores {
		if _, skipped := s.(*natsKV); skipped {
			continue
		}
		if err := fillKeys(ctx, s, r.workOf(64, 0)); err != nil {
			return err
		}
	}
	return nil
}

// fillKeys writes each key of w once.
func fillKeys(ctx context.Context, s store, w work) error {
	w.kind, w.count, w.inOrder, w.route, w.warmup, w.duration = fencedWrite, w.keys, true, route{}, 0, time.Hour
	found, err := s.run(ctx, w)
	if err == nil && found.Errors > 0 {
		err = fmt.Errorf("writes failed: %v", found.Codes)
	}
	if err != nil {
		return fmt.Errorf("fill %s: %w", s.name(), err)
	}
	return nil
}
