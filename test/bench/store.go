package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/load"
	"github.com/fencekv/fencekv/internal/local"
)

// Work that both stores do.
const (
	fencedWrite    = "fenced write"
	plainPut       = "plain put" // only with a language
	linearizable   = "linearizable read"
	acquireRelease = "acquire + release"
	treeRead       = "read a tree"
)

// store is a cluster of three processes.
type store interface {
	name() string
	// start starts the members on what their directories hold and waits for an
	// acknowledged write.
	start(ctx context.Context) error
	processes() []*local.Process
	// stop kills all members; their directories stay until remove.
	stop()
	remove()
	leader(ctx context.Context) (*local.Process, uint64, error) // and the term
	// run does work with a number of clients, and nothing else.
	run(ctx context.Context, w work) (result, error)
	// poke tries one write on the members given, each try with a limit of its own.
	poke(ctx context.Context, members []int) error
}

// discard stops a store, and deletes its data.
func discard(s store) {
	s.stop()
	s.remove()
}

// work is one run.
type work struct {
	kind     string
	clients  int
	warmup   time.Duration
	duration time.Duration
	count    int64  // stop after so many; 0 for the duration alone
	prefix   string // of the keys; default: bench
	keys     int64
	inOrder  bool    // keys one after the other, so that count of them are written once each
	size     int     // bytes of a value
	rate     float64 // calls that arrive in a second, at random; 0 for a closed loop
	route
}

// cell names a kind of work with its number of clients.
func (w work) cell() string {
	return w.kind + " @ " + strconv.Itoa(w.clients)
}

func (w work) keyPrefix() string { return cmp.Or(w.prefix, "bench") }

func (w work) asLoop() load.Loop {
	return load.Loop{
		Clients: w.clients, Rate: w.rate, Poisson: true, Warmup: w.warmup, Duration: w.duration, Count: w.count,
		Prefix: w.keyPrefix(), Keys: w.keys, Sequential: w.inOrder,
	}
}

// loop does w with the loop of fencekv bench.
func (w work) loop(ctx context.Context, operate func(ctx context.Context, caller int, key string) error) (result, error) {
	return resultOf(w.asLoop().Run(ctx, func(ctx context.Context, caller int, key string) string {
		if err := operate(ctx, caller, key); err != nil {
			return err.Error()
		}
		return ""
	})), ctx.Err()
}

// checkCount returns an error unless a tree had all keys of w.
func (w work) checkCount(keys int) error {
	if int64(keys) != w.keys {
		return fmt.Errorf("got %d of %d keys", keys, w.keys)
	}
	return nil
}

// route says how the callers reach a store. The zero value is one connection to the leader.
type route struct {
	to          string // load.ToLeader or load.ToAll
	connections int    // to each of these nodes
	http        bool   // a plainLoad, only for fencekv
	noID        bool   // its writes have no request ID

	language *language // of the store's client, only for writes and reads; nil for Go
}

// describe shows the number of connections, times the number of nodes if there are several.
func (r route) describe() string {
	if r.language != nil {
		return r.language.name
	}
	if r.http {
		return "HTTP"
	}
	return strconv.Itoa(max(1, r.connections)) + map[string]string{load.ToAll: "×3"}[r.to]
}

// result is what a run found. Latencies are milliseconds.
type result struct {
	Operations int64
	Sent       int64 // including failures and the warm-up
	PerSecond  float64
	P50        float64
	P99        float64
	Max        float64
	Errors     int64
	Missed     int64   // due, but the generator could not send them
	ClientCPU  float64 // of the generator
	ServerCPU  float64 // of the three members
	Elections  uint64  // terms that began

	Throttled bool // by a limit of the principal

	Codes map[string]int64 // errors by code
}

func resultOf(r *load.Report) result {
	found := result{
		Operations: r.Operations, Sent: r.Sent, PerSecond: r.PerSecond,
		P50: r.Latency.P50, P99: r.Latency.P99, Max: r.Latency.Max,
		Missed: r.Missed, Codes: r.Errors, ClientCPU: r.ClientCPUSeconds,
		Throttled: r.Throttled != nil,
	}
	for _, n := range r.Errors {
		found.Errors += n
	}
	return found
}

// addUntimed counts an operation outside the measured time, which has failed unless err is nil.
func (r *result) addUntimed(err error) {
	r.Sent++
	if err != nil {
		r.Errors++
		r.Codes[err.Error()]++
	}
}

// serverCPUPer10k is the members' processor time for 10,000 operations.
func (r result) serverCPUPer10k() float64 { return r.ServerCPU / float64(r.Operations) * 10_000 }

func (r result) clientCPUPer10k() float64 { return r.ClientCPU / float64(r.Operations) * 10_000 }

// measure runs work and adds what the members used for it.
func measure(ctx context.Context, s store, w work) (result, error) {
	_, term, err := s.leader(ctx)
	if err != nil {
		return result{}, err
	}
	before, err := usageOf(s.processes())
	if err != nil {
		return result{}, err
	}
	found, err := s.run(ctx, w)
	if err != nil {
		return result{}, err
	}
	after, err := usageOf(s.processes())
	if err != nil {
		return result{}, err
	}
	_, now, err := s.leader(ctx)
	if err != nil {
		return result{}, err
	}
	// Take out the share of the warm-up.
	found.ServerCPU = after.since(before).cpu.Seconds() * float64(found.Operations+found.Errors) / float64(found.Sent)
	found.Elections = now - term
	return found, nil
}
