// Package overload has the callers of `bench overload`: ordinary loads that saturate a node, and the
// bystanders that should not suffer from them.
//
// The benchmark starts one process for the load and one for the bystanders, and exchanges lines of JSON
// with each. [Serve] has the steps.
package overload

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// connectAtOnce limits the callers that prepare at the same time, so that the start is no overload.
const connectAtOnce = 16

// Plan says what a process is.
type Plan struct {
	Load      string // one of Loads; empty for the bystanders
	Duration  time.Duration
	Endpoints []string // the leader first
	CA        string   // file
	Secrets   []string // the callers use them in turn
	Prefix    string   // of all keys and locks
}

// Tally is the result of one group of callers.
type Tally struct {
	Name         string
	Done, Failed int
	Longest      time.Duration // of the calls, also of those that failed
	Problem      string        // the newest error
}

// call is one step of a caller. It returns how many things it has done, such as the events that it has read.
type call func(context.Context) (done int, err error)

// group is a number of callers that do the same. Each makes one call at a time.
type group struct {
	name    string
	callers int
	period  time.Duration // between the calls of one caller; 0 for no pause
	timeout time.Duration // of a call; 0 for none
	// prepare connects a caller. What it opens lasts as long as ctx.
	prepare func(ctx context.Context, c *caller) (call, error)
}

// Serve runs one process of the benchmark:
//
//  1. It reads a Plan from in, and connects the callers.
//  2. It responds to the next line when they are ready.
//  3. After another line it lets them call, and responds with a Tally for each group.
//
// The callers continue until in ends, so that the last calls of other processes meet the same load.
func Serve(ctx context.Context, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	requests, responses := json.NewDecoder(in), json.NewEncoder(out)
	var plan Plan
	if err := requests.Decode(&plan); err != nil {
		return fmt.Errorf("read the plan: %w", err)
	}
	runs, err := prepare(ctx, &plan)
	if err != nil {
		return err
	}
	steps := []func() []Tally{
		func() []Tally { return nil },
		func() []Tally { return measure(ctx, &plan, runs) },
	}
	for _, step := range steps {
		if err := requests.Decode(&struct{}{}); err != nil {
			return fmt.Errorf("read a request: %w", err)
		}
		if err := responses.Encode(step()); err != nil {
			return err
		}
	}
	_, err = io.Copy(io.Discard, in)
	return err
}

// run is a group whose callers are connected.
type run struct {
	group
	calls []call // by caller

	mu    sync.Mutex // guards tally
	tally Tally
}

func prepare(ctx context.Context, plan *Plan) (runs []*run, err error) {
	groups := loads[plan.Load]
	if plan.Load == "" {
		groups = bystanders(len(plan.Endpoints))
	}
	var callers int
	for _, g := range groups {
		r := &run{group: g, calls: make([]call, g.callers), tally: Tally{Name: g.name}}
		var connecting errgroup.Group
		connecting.SetLimit(connectAtOnce)
		for i := range r.calls {
			callers++
			c := &caller{Plan: plan, index: i, number: callers}
			connecting.Go(func() (err error) {
				r.calls[i], err = g.prepare(ctx, c)
				return err
			})
		}
		if err := connecting.Wait(); err != nil {
			return nil, fmt.Errorf("prepare the %s: %w", g.name, err)
		}
		runs = append(runs, r)
	}
	return runs, nil
}

// measure counts the calls that end within the duration. For bystanders it also waits for those that have
// begun, because a call that hangs is what the benchmark looks for.
func measure(ctx context.Context, plan *Plan, runs []*run) (tallies []Tally) {
	var isOver atomic.Bool
	var awaited sync.WaitGroup
	for _, r := range runs {
		for i := range r.calls {
			if plan.Load == "" {
				awaited.Go(func() { r.repeat(ctx, i, isOver.Load) })
			} else {
				go r.repeat(ctx, i, func() bool { return false })
			}
		}
	}
	pause(ctx, plan.Duration)
	isOver.Store(true)
	awaited.Wait()
	for _, r := range runs {
		r.mu.Lock()
		tallies = append(tallies, r.tally)
		r.mu.Unlock()
	}
	return tallies
}

// repeat makes the calls of one caller. The callers of a group begin evenly spread over its period.
func (r *run) repeat(ctx context.Context, caller int, isOver func() bool) {
	const afterFailure = 100 * time.Millisecond
	pause(ctx, r.period*time.Duration(caller)/time.Duration(r.callers))
	for ctx.Err() == nil && !isOver() {
		began := time.Now()
		rest := r.period
		if !r.callOnce(ctx, caller) {
			rest = max(rest, afterFailure)
		}
		pause(ctx, rest-time.Since(began))
	}
}

func (r *run) callOnce(ctx context.Context, caller int) (succeeded bool) {
	if r.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.timeout)
		defer cancel()
	}
	began := time.Now()
	done, err := r.calls[caller](ctx)
	took := time.Since(began)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tally.Longest = max(r.tally.Longest, took)
	if err != nil {
		r.tally.Failed++
		r.tally.Problem = err.Error()
		return false
	}
	r.tally.Done += done
	return true
}

func pause(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
