package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/load"
)

// row is one kind of work in the comparison with the peers.
type row struct {
	name  string // for -rows; several rows may share it
	label string
	work  work // without the callers and the duration. Default: 1,000 keys of 256 bytes, at the leader

	protected bool // has TLS and credentials in every setting

	targets targets

	maxClientCPU float64 // for a call, as a ratio to etcd's; 0 for no target
}

// targets has the settings in which a row runs by default, and its numbers of callers there. Each has
// the least ratio to etcd that we aim for, or 0.
type targets map[setting]map[int]float64

// failoverTarget is the most that a failover may take, as a share of etcd's.
const failoverTarget = 0.25

var rows = []*row{
	{
		name: "write", label: fencedWrite, work: work{kind: fencedWrite},
		targets: targets{zones: {1: 1.1, 16: 2.1, 64: 3, 256: 4}, loopback: {1: 1.8, 16: 4, 64: 5, 256: 6, 2048: 6}},
	},
	{
		name: "http", label: "fenced PUT, plain HTTP", work: work{kind: fencedWrite, route: route{http: true}}, protected: true,
		targets: targets{zones: {64: 1.8, 256: 2.5}, loopback: {256: 1.7, 2048: 1.3}},
	},
	{
		name: "read", label: linearizable, work: work{kind: linearizable},
		targets: targets{zones: {16: 1.8, 256: 3.5}, loopback: {1: 0, 16: 0, 64: 10, 256: 12}},
	},
	{name: "tree", label: "read a tree of 10,000 keys", work: work{kind: treeRead, prefix: "tree", keys: 10_000}, targets: targets{loopback: {1: 2}}},
	{
		name: "lock", label: acquireRelease, work: work{kind: acquireRelease},
		targets: targets{zones: {64: 3}, loopback: {1: 0, 16: 0, 64: 4.5, 256: 4.5}},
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
}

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
	names := []string{"failover"}
	for _, r := range rows {
		if !slices.Contains(names, r.name) {
			names = append(names, r.name)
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

// fill writes each key that the row reads.
func (r *row) fill(ctx context.Context, stores []store) error {
	if r.work.kind != linearizable && r.work.kind != treeRead {
		return nil
	}
	for _, s := range stores {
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
