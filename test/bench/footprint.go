package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/load"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	footprintKeys = 200_000
	footprintSize = 256 // bytes of a value
	footprintRest = 15 * time.Second
	footprintRate = 800 // puts a second
	plainCallers  = 64  // each has a connection
)

// footprintFill is a way to write the keys. It decides what a store remembers beside them.
type footprintFill struct {
	name    string // for -fills
	label   string
	batch   int64 // keys in a call
	callers int
	fenced  bool // also the later puts
	via     sender
}

// sender says how fencekv gets the writes. etcd always gets them from its Go client.
type sender int

const (
	overLink sender = iota
	overHTTP        // the Go client with PlainHTTP
	likeCurl        // HTTP/1.1 without a request ID, so the node makes one
)

var footprintFills = []footprintFill{
	{name: "transactions", label: "transactions", batch: 100, callers: 4},
	{name: "writes", label: "single fenced writes", batch: 1, callers: usualInFlight, fenced: true},
	{name: "http", label: "single fenced writes over plain HTTP", batch: 1, callers: plainCallers, fenced: true, via: overHTTP},
	{name: "curl", label: "single fenced writes like curl's", batch: 1, callers: plainCallers, fenced: true, via: likeCurl},
}

func footprintFillNames() (names []string) {
	for _, fill := range footprintFills {
		names = append(names, fill.name)
	}
	return names
}

// footprintSteps run in this order on one cluster, after it was filled. Each gives a row of the report.
var footprintSteps = []struct {
	label   string
	measure func(*footprintRun, context.Context) (float64, error)
}{
	{fmt.Sprintf("resident MB of the largest node, %s after filling", footprintRest), (*footprintRun).rest},
	{fmt.Sprintf("the same with %d puts a second", footprintRate), (*footprintRun).overwrite},
	{"ms from `kill -9` and restart of all nodes to the next write", (*footprintRun).restart},
}

// footprint measures what fencekv and etcd take from a machine while they are not busy. Only one
// cluster runs at a time.
func footprint(ctx context.Context, o *options) error {
	t := &table{}
	fmt.Fprintf(t, "%s\n", machine())
	for _, fill := range footprintFills {
		if o.fills != nil && !slices.Contains(o.fills, fill.name) {
			continue
		}
		if err := compareFootprints(ctx, o, fill, t); err != nil {
			return err
		}
	}
	return t.publish(o.reports, "footprint")
}

// compareFootprints measures all stores after one way of filling, and adds a table to t.
func compareFootprints(ctx context.Context, o *options, fill footprintFill, t *table) error {
	c := lineup{title: fmt.Sprintf("%d keys of %d bytes, by %s", o.keys, footprintSize, fill.label)}
	for _, step := range footprintSteps {
		c.labels = append(c.labels, step.label)
	}
	return c.run(ctx, o, t, func(s store, found figures) error { return measureFootprint(ctx, o, fill, s.(plainStore), found) })
}

// measureFootprint adds one round to found.
func measureFootprint(ctx context.Context, o *options, fill footprintFill, s plainStore, found figures) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	put, err := s.putter(ctx, fill)
	if err != nil {
		return err
	}
	r := &footprintRun{options: o, store: s, put: put}
	if err := r.fill(ctx, fill); err != nil {
		return fmt.Errorf("%s: %s: %w", s.name(), fill.label, err)
	}
	for _, step := range footprintSteps {
		figure, err := step.measure(r, ctx)
		if err != nil {
			return fmt.Errorf("%s: %s: %w", s.name(), step.label, err)
		}
		fmt.Fprintf(os.Stderr, "%s: %s: %.1f\n", s.name(), step.label, figure)
		found[step.label] = append(found[step.label], figure)
	}
	return nil
}

// footprintRun is one round on one store.
type footprintRun struct {
	*options
	store plainStore
	put   putFunc
}

func (r *footprintRun) fill(ctx context.Context, how footprintFill) error {
	w := work{clients: how.callers, duration: time.Hour, count: (r.keys + how.batch - 1) / how.batch, keys: r.keys}
	var filled atomic.Int64
	return checkComplete(w.loop(ctx, func(ctx context.Context, _ int, _ string) error {
		var keys []string
		end := filled.Add(how.batch)
		for i := end - how.batch; i < min(end, r.keys); i++ {
			keys = append(keys, "bench/"+strconv.FormatInt(i, 10))
		}
		return r.put(ctx, keys...)
	}))
}

func (r *footprintRun) rest(ctx context.Context) (megabytes float64, err error) {
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-time.After(footprintRest):
		return largestResident(r.store)
	}
}

// overwrite returns the median of the second half of the run, because memory rises and falls with
// each garbage collection.
func (r *footprintRun) overwrite(ctx context.Context) (megabytes float64, err error) {
	const parts = 10
	w := work{clients: usualInFlight, rate: footprintRate, duration: r.duration / parts, keys: min(r.keys, cmp.Or(r.written, r.keys))}
	samples := make([]float64, parts)
	for i := range samples {
		err := checkComplete(w.loop(ctx, func(ctx context.Context, _ int, key string) error { return r.put(ctx, key) }))
		if err != nil {
			return 0, err
		}
		if samples[i], err = largestResident(r.store); err != nil {
			return 0, err
		}
	}
	return median(samples[parts/2:]), nil
}

func (r *footprintRun) restart(ctx context.Context) (milliseconds float64, err error) {
	r.store.stop()
	begin := time.Now()
	err = r.store.start(ctx)
	return millis(time.Since(begin)), err
}

// checkComplete returns an error if a run or one of its calls failed. It warns of calls that were not sent.
func checkComplete(r result, err error) error {
	if r.Missed > 0 {
		fmt.Fprintf(os.Stderr, "%d calls were not sent, because the store was too slow\n", r.Missed)
	}
	if err == nil && r.Errors > 0 {
		return fmt.Errorf("calls failed: %v", r.Codes)
	}
	return err
}

// plainStore can be used without request records, each of which would be a second key in etcd's memory.
type plainStore interface {
	store
	// putter connects to the store. The result works until ctx ends or the store stops.
	// If how.fenced is set, it checks a fence with each single put.
	putter(ctx context.Context, how footprintFill) (putFunc, error)
}

// putFunc writes random values. For several keys it uses a transaction.
type putFunc func(ctx context.Context, keys ...string) error

func (s *fencekv) putter(ctx context.Context, how footprintFill) (putFunc, error) {
	config := s.config
	config.PlainHTTP = how.via == overHTTP
	c, err := client.New(config)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { c.Close() })
	var fence []client.WriteOption
	if how.fenced {
		lease, err := c.Lock(ctx, "bench/", client.LockOptions{Holder: "bench", TTL: time.Minute})
		if err != nil {
			return nil, err
		}
		if how.via == likeCurl {
			return s.curlPutter(ctx, lease.Token())
		}
		fence = append(fence, lease.Fence())
	}
	return func(ctx context.Context, keys ...string) error {
		if len(keys) == 1 {
			_, err := c.Put(ctx, keys[0], load.RandomValue(footprintSize), fence...)
			return err
		}
		var ops []client.Op
		for _, key := range keys {
			ops = append(ops, client.PutOp(key, load.RandomValue(footprintSize), client.Condition{}))
		}
		_, err := c.Txn(ctx, "bench/", ops)
		return err
	}, nil
}

func (s *fencekv) curlPutter(ctx context.Context, token uint64) (putFunc, error) {
	leader, err := s.leaderURL(ctx)
	transport := &http.Transport{MaxIdleConnsPerHost: usualInFlight}
	context.AfterFunc(ctx, transport.CloseIdleConnections)
	l := &plainLoad{
		work: work{size: footprintSize, route: route{noID: true}}, clients: []*http.Client{{Transport: transport}},
		keysURL: leader + wire.RouteKV + "/", token: strconv.FormatUint(token, 10),
	}
	return func(ctx context.Context, keys ...string) error { return l.put(ctx, 0, keys[0]) }, err
}

func (s *etcd) putter(ctx context.Context, how footprintFill) (putFunc, error) {
	clients, err := s.clientsFor(ctx, route{})
	if err != nil {
		return nil, err
	}
	var fence []clientv3.Cmp
	if how.fenced {
		if _, err := clients[0].Put(ctx, fenceKey, fenceToken); err != nil {
			return nil, err
		}
		fence = append(fence, clientv3.Compare(clientv3.Value(fenceKey), "=", fenceToken))
	}
	return func(ctx context.Context, keys ...string) error {
		var ops []clientv3.Op
		for _, key := range keys {
			ops = append(ops, clientv3.OpPut(key, string(load.RandomValue(footprintSize))))
		}
		op := ops[0]
		if len(ops) > 1 || how.fenced {
			op = clientv3.OpTxn(fence, ops, nil)
		}
		answer, err := clients[0].Do(ctx, op)
		if err == nil && how.fenced && !answer.Txn().Succeeded {
			return errors.New("refused")
		}
		return err
	}, nil
}
