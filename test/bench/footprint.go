package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/procfs"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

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

	restarts     = 5
	afterRestart = time.Second // two nodes are enough for a write, so the third may still be starting
)

// footprintFill is a way to write the keys. It decides what a store remembers beside them.
type footprintFill struct {
	name    string // for -fills
	label   string
	batch   int64 // keys in a call
	size    int   // bytes of a value; 0 for footprintSize
	callers int
	fenced  bool // also the later puts
	via     sender
}

func (f footprintFill) valueSize() int { return cmp.Or(f.size, footprintSize) }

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

// footprintSteps run in this order on one cluster. Each returns a figure for each of its rows.
var footprintSteps = []struct {
	rows    []string
	measure func(*footprintRun, context.Context) ([]float64, error)
}{
	{[]string{
		"keys written in a second",
		"µs of all nodes' processor time for each key",
		"peak MB of the largest node meanwhile",
	}, (*footprintRun).measureFill},
	{[]string{fmt.Sprintf("resident MB of the largest node, %s after filling", footprintRest)}, (*footprintRun).rest},
	{[]string{fmt.Sprintf("the same with %d puts a second", footprintRate), "p99 ms of those puts"}, (*footprintRun).overwrite},
	{[]string{
		fmt.Sprintf("ms from a restart of all nodes after `kill -9` under that load to the next write, worst of %d", restarts),
		"the same, median",
		"ms of all nodes' processor time until that write, worst",
		"peak MB of the largest node in those restarts",
	}, (*footprintRun).restart},
}

// footprint measures what fencekv and etcd take from a machine while they are filled, rest and restart. Only one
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
		c.labels = append(c.labels, step.rows...)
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
	r := &footprintRun{options: o, store: s, how: fill, put: put}
	for _, step := range footprintSteps {
		measured, err := step.measure(r, ctx)
		if err != nil {
			return fmt.Errorf("%s: %s: %s: %w", s.name(), fill.label, step.rows[0], err)
		}
		for i, row := range step.rows {
			fmt.Fprintf(os.Stderr, "%s: %s: %.1f\n", s.name(), row, measured[i])
			found[row] = append(found[row], measured[i])
		}
	}
	return nil
}

// footprintRun is one round on one store.
type footprintRun struct {
	*options
	store plainStore
	how   footprintFill
	put   putFunc
}

func (r *footprintRun) measureFill(ctx context.Context) ([]float64, error) {
	begin := time.Now()
	cpu, err := cpuDuring(r.store, func() error { return r.fill(ctx, r.how) })
	if err != nil {
		return nil, err
	}
	rate := float64(r.keys) / time.Since(begin).Seconds()
	peak, err := largestPeak(r.store)
	return []float64{rate, 1000 * cpu / float64(r.keys), peak}, err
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

func (r *footprintRun) rest(ctx context.Context) ([]float64, error) {
	if err := sleep(ctx, footprintRest); err != nil {
		return nil, err
	}
	megabytes, err := largestResident(r.store)
	return []float64{megabytes}, err
}

// overwrite returns the median memory of the second half of the run, because it rises and falls with
// each garbage collection.
func (r *footprintRun) overwrite(ctx context.Context) ([]float64, error) {
	const parts = 10
	samples := make([]float64, parts)
	var sampler errgroup.Group
	sampler.Go(func() (err error) {
		for i := 0; i < parts && err == nil; i++ {
			if err = sleep(ctx, r.duration/parts); err == nil {
				samples[i], err = largestResident(r.store)
			}
		}
		return err
	})
	found, err := r.steadyPuts(r.duration).loop(ctx, func(ctx context.Context, _ int, key string) error { return r.put(ctx, key) })
	err = errors.Join(checkComplete(found, err), sampler.Wait())
	return []float64{median(samples[parts/2:]), found.P99}, err
}

func (r *footprintRun) steadyPuts(d time.Duration) work {
	return work{clients: usualInFlight, rate: footprintRate, duration: d, keys: min(r.keys, cmp.Or(r.written, r.keys))}
}

// restart kills the store at random moments, because a start depends on the distance from the newest snapshot.
func (r *footprintRun) restart(ctx context.Context) ([]float64, error) {
	var times, cpus, peaks []float64
	for range restarts {
		if err := r.killAfter(ctx, r.duration/5+rand.N(r.duration*4/5)); err != nil {
			return nil, err
		}
		begin := time.Now()
		if err := r.store.start(ctx); err != nil {
			return nil, err
		}
		took := time.Since(begin)
		atWrite, err := usageOf(r.store.processes())
		if err != nil {
			return nil, err
		}
		if err := sleep(ctx, afterRestart); err != nil {
			return nil, err
		}
		peak, err := largestPeak(r.store)
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(os.Stderr, "%s: restarted in %.0f ms, with %.0f ms of processor time and %.0f MB\n", r.store.name(), millis(took), millis(atWrite.cpu), peak)
		times, cpus, peaks = append(times, millis(took)), append(cpus, millis(atWrite.cpu)), append(peaks, peak)
	}
	return []float64{slices.Max(times), median(times), slices.Max(cpus), slices.Max(peaks)}, nil
}

// killAfter kills all nodes when the steady puts have run for d.
func (r *footprintRun) killAfter(ctx context.Context, d time.Duration) error {
	if err := await(time.Minute, func() error { return r.put(ctx, "bench/0") }); err != nil { // until it has reconnected
		return err
	}
	loaded, stop := context.WithCancel(ctx)
	defer stop()
	kill := time.AfterFunc(d, func() {
		r.store.stop()
		stop()
	})
	defer kill.Stop()
	found, _ := r.steadyPuts(time.Hour).loop(loaded, func(_ context.Context, _ int, key string) error { return r.put(loaded, key) })
	if due := footprintRate * d.Seconds(); float64(found.Operations) < 0.9*due {
		fmt.Fprintf(os.Stderr, "only %d of %.0f puts succeeded before the kill\n", found.Operations, due)
	}
	return ctx.Err()
}

// largestPeak returns the most memory that any node of s has had since its start.
func largestPeak(s store) (megabytes float64, err error) {
	for _, p := range s.processes() {
		proc, err := procfs.NewProc(p.Pid())
		if err != nil {
			return 0, err
		}
		status, err := proc.NewStatus()
		if err != nil {
			return 0, err
		}
		megabytes = max(megabytes, float64(status.VmHWM)/1e6)
	}
	return megabytes, nil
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
	// putter connects to the store. The result works until ctx ends, also after a restart.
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
			return s.curlPutter(ctx, lease.Token(), how.valueSize())
		}
		fence = append(fence, lease.Fence())
	}
	return func(ctx context.Context, keys ...string) error {
		if len(keys) == 1 {
			_, err := c.Put(ctx, keys[0], load.RandomValue(how.valueSize()), fence...)
			return err
		}
		var ops []client.Op
		for _, key := range keys {
			ops = append(ops, client.PutOp(key, load.RandomValue(how.valueSize()), client.Condition{}))
		}
		_, err := c.Txn(ctx, "bench/", ops)
		return err
	}, nil
}

func (s *fencekv) curlPutter(ctx context.Context, token uint64, size int) (putFunc, error) {
	leader, err := s.leaderURL(ctx)
	transport := &http.Transport{MaxIdleConnsPerHost: usualInFlight}
	context.AfterFunc(ctx, transport.CloseIdleConnections)
	l := &plainLoad{
		work: work{size: size, route: route{noID: true}}, clients: []*http.Client{{Transport: transport}},
		keysURL: leader + wire.RouteKV + "/", token: strconv.FormatUint(token, 10),
	}
	return func(ctx context.Context, keys ...string) error { return l.put(ctx, 0, keys[0]) }, err
}

func (s *etcd) putter(ctx context.Context, how footprintFill) (putFunc, error) {
	leader, _, err := s.leader(ctx)
	if err != nil {
		return nil, err
	}
	c, err := s.connect(s.endpoints[slices.Index(s.members, leader)])
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { c.Close() })
	var fence []clientv3.Cmp
	if how.fenced {
		if _, err := c.Put(ctx, fenceKey, fenceToken); err != nil {
			return nil, err
		}
		fence = append(fence, clientv3.Compare(clientv3.Value(fenceKey), "=", fenceToken))
	}
	return func(ctx context.Context, keys ...string) error {
		var ops []clientv3.Op
		for _, key := range keys {
			ops = append(ops, clientv3.OpPut(key, string(load.RandomValue(how.valueSize()))))
		}
		op := ops[0]
		if len(ops) > 1 || how.fenced {
			op = clientv3.OpTxn(fence, ops, nil)
		}
		answer, err := c.Do(ctx, op)
		if err == nil && how.fenced && !answer.Txn().Succeeded {
			return errors.New("refused")
		}
		return err
	}, nil
}
