package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// ReporterOptions are the options of NewReporter.
type ReporterOptions struct {
	// Prefixes are those that your program follows. The last one says where the report is stored.
	Prefixes []string
	// Name is what people see. Default: the program, its host and its process ID.
	Name string
	// OnError, if set, is called from another goroutine when the store begins to refuse the reports.
	OnError func(error)
}

// Reporter tells the store whether your program works with its keys. `fencekv rollout status` shows
// that, and `fencekv apply --rollout` undoes a change that is refused. The [Report] option of Follow
// is the short way to use it.
//
// It writes in the background, to a key that ends with a lease. That needs the rights write and lock on
// "rollouts/" + prefix, and cluster level 2. Without them your program runs as usual, but unseen.
//
// All methods may be called from several goroutines. Call Close at the end.
type Reporter struct {
	client  *Client
	options ReporterOptions
	key     string

	changed chan struct{} // holds a value if there may be a new report
	closing context.Context
	close   context.CancelFunc // asks run to finish
	abort   context.CancelFunc // ends its calls
	ended   chan struct{}

	mu      sync.Mutex // guards the fields below
	newest  *report    // nil before the first one
	failing bool       // the last write failed, so nobody waits for the next one
}

// report is one state of a program. It never changes.
type report struct {
	wire.ConsumerReport
	cause string // of a refusal, before values were hidden
	sent  context.Context
	done  context.CancelFunc // ends sent, after the first try to write it
}

const (
	// reportPatience is how long Trying and Close wait for the store.
	reportPatience = 3 * time.Second
	// The time between reports that only raise the revision grows to maxQuiet while they keep coming.
	// Otherwise each write under a busy prefix would cause another one from each consumer.
	minQuiet, maxQuiet = 100 * time.Millisecond, 5 * time.Second
)

// NewReporter returns a Reporter. It writes nothing before the first report.
func (c *Client) NewReporter(o ReporterOptions) *Reporter {
	if o.Name == "" {
		host, _ := os.Hostname() // the name is only shown
		o.Name = fmt.Sprintf("%s@%s:%d", filepath.Base(os.Args[0]), host, os.Getpid())
	}
	o.Prefixes = slices.Clone(o.Prefixes)
	r := &Reporter{client: c, options: o, changed: make(chan struct{}, 1), ended: make(chan struct{})}
	r.closing, r.close = context.WithCancel(context.Background())
	ctx, abort := context.WithCancel(context.Background())
	r.abort = abort
	if n := len(o.Prefixes); n > 0 {
		r.key = wire.RolloutPrefix + o.Prefixes[n-1] + wire.ConsumerInfix + NewRequestID()
	}
	// If the program followed its own report, each one would cause the next.
	if r.key == "" || slices.ContainsFunc(o.Prefixes, func(prefix string) bool { return strings.HasPrefix(r.key, prefix) }) {
		r.failing = true
		close(r.ended)
		return r
	}
	go r.run(ctx)
	return r
}

// Trying says that your program is about to use t. It waits up to three seconds for the store, so that
// a crash counts against these keys. After a refusal of t it does nothing.
func (r *Reporter) Trying(t *Tree) {
	if next, wait := r.set(wire.ConsumerTrying, t, ""); wait {
		select {
		case <-next.sent.Done():
		case <-r.ended:
		case <-time.After(reportPatience):
		}
	}
}

// Healthy says that your program works with t.
func (r *Reporter) Healthy(t *Tree) { r.set(wire.ConsumerHealthy, t, "") }

// Refused says that your program does not work with t, and why. In the report, the values of t are
// replaced by the names of their keys, because they may be secret.
func (r *Reporter) Refused(t *Tree, why error) {
	r.set(wire.ConsumerRefused, t, fmt.Sprint(why))
}

// Close removes the report, and waits up to three seconds for that. If your program is not healthy then, a
// rollout counts it as failed.
func (r *Reporter) Close() {
	r.close()
	defer r.abort()
	r.mu.Lock()
	failing := r.failing
	r.mu.Unlock()
	if !failing {
		select {
		case <-r.ended:
		case <-time.After(reportPatience):
		}
	}
}

// set makes a report the newest one, unless it says nothing new. It returns it, and whether it is worth
// waiting for.
func (r *Reporter) set(state string, t *Tree, cause string) (next *report, wait bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := cmp.Or(r.newest, &report{})
	retried := state == wire.ConsumerTrying && last.State == wire.ConsumerRefused // a rollout must not miss the refusal
	if last.Revision == t.Revision && (last.State == state && last.cause == cause || retried) {
		return nil, false
	}
	next = &report{cause: cause, ConsumerReport: wire.ConsumerReport{
		Name: r.options.Name, Prefixes: r.options.Prefixes, State: state,
		Revision: t.Revision, Running: last.Running, Reason: shownReason(cause, t),
	}}
	if state == wire.ConsumerHealthy {
		next.Running = t.Revision
	}
	next.sent, next.done = context.WithCancel(context.Background())
	r.newest = next
	select {
	case r.changed <- struct{}{}:
	default:
	}
	return next, !r.failing
}

func (r *Reporter) newestReport() *report {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.newest
}

// run keeps the newest report in the store until Close.
func (r *Reporter) run(ctx context.Context) {
	defer close(r.ended)
	key := reportKey{client: r.client, name: r.key}
	defer func() { key.remove(ctx, r.newestReport()) }()
	afterFault, afterRefusal := newBackoff(time.Second, 10*time.Second), newBackoff(30*time.Second, 5*time.Minute)
	quiet := newBackoff(minQuiet, maxQuiet)
	var quietUntil time.Time
	var refusal Code // that OnError has got
	for r.closing.Err() == nil {
		changed := r.changed
		var again <-chan time.Time
		switch next := r.newestReport(); {
		case next == key.written:
		case key.hasState(next.State) && next.State == wire.ConsumerHealthy && time.Now().Before(quietUntil):
			again = time.After(time.Until(quietUntil))
		default:
			if key.hasState(next.State) {
				if time.Since(quietUntil) > maxQuiet {
					quiet.Reset()
				}
				quietUntil = time.Now().Add(quiet.NextBackOff())
			}
			err := key.write(ctx, next)
			r.mu.Lock()
			r.failing = err != nil
			r.mu.Unlock()
			switch {
			case err == nil:
				refusal = ""
				afterFault.Reset()
				afterRefusal.Reset()
			case key.lease == nil && r.isLastingRefusal(err):
				if CodeOf(err) != refusal && r.options.OnError != nil && ctx.Err() == nil {
					r.options.OnError(err)
				}
				refusal, changed, again = CodeOf(err), nil, time.After(afterRefusal.NextBackOff())
			default:
				again = time.After(afterFault.NextBackOff())
			}
			next.done()
		}
		select {
		case <-changed:
		case <-again:
		case <-r.closing.Done():
		case <-key.lost():
			key.lease, key.written = nil, nil
		}
	}
}

// isLastingRefusal reports whether an acquire will fail until an operator changes something. A refused
// credential is often replaced soon, unlike a missing one. The lock is free when the reporter's own
// earlier lease ends.
func (r *Reporter) isLastingRefusal(err error) bool {
	code := CodeOf(err)
	if code == wire.CodeUnauthenticated {
		return r.client.login == nil && r.client.AuthToken() == ""
	}
	return !rulesOf(err).Has(wire.TryLater) && code != "" && code != wire.CodeLockHeld
}

// reportKey is the key of a Reporter. Only its goroutine uses it.
type reportKey struct {
	client  *Client
	name    string
	lease   *Lease  // nil if there is none
	written *report // under that lease
}

func (k *reportKey) hasState(state string) bool { return k.written != nil && k.written.State == state }

// lost returns a channel that is closed when the lease is lost.
func (k *reportKey) lost() <-chan struct{} {
	if k.lease == nil {
		return nil
	}
	return k.lease.Context().Done()
}

// write stores a report. The first one takes the lease.
func (k *reportKey) write(ctx context.Context, next *report) error {
	value, err := json.Marshal(next.ConsumerReport)
	if err != nil {
		return err
	}
	if k.lease == nil {
		// The store may still know an earlier lease. Waiting for its end leaves no moment without a report.
		k.lease, err = k.client.Lock(ctx, k.name, LockOptions{
			Holder: fmt.Sprintf("%.64s", oneLine(next.Name)), Value: value, ContentType: wire.TypeJSON, Wait: DefaultTTL,
		})
	} else {
		_, err = k.client.Put(k.lease.Context(), k.name, value, k.lease.Fence(), ContentType(wire.TypeJSON))
		if info, _ := wire.Lookup(CodeOf(err)); info.Exit == wire.ExitStaleOwner {
			k.lease.cancel(err) // the next renewal would find that out, too
		}
	}
	if err == nil {
		k.written = next
	}
	return err
}

// remove ends the key. Only a healthy program deletes it. Of any other one, the last report must show
// how it ended. If a call fails, the key ends with its lease.
func (k *reportKey) remove(ctx context.Context, last *report) {
	switch {
	case last == nil:
	case last.State != wire.ConsumerHealthy && last != k.written:
		_ = k.write(ctx, last)
	case last.State == wire.ConsumerHealthy && k.lease != nil:
		_, _ = k.client.Delete(k.lease.Context(), k.name, k.lease.Fence(), Reason(wire.ConsumerStopped))
	}
	if k.lease != nil {
		_ = k.lease.Release(ctx)
	}
}

// Report makes Follow call use with each Tree, and tell the store the result, see [Reporter]. If use
// returns an error, Follow yields that instead of the Tree, and `fencekv apply --rollout` undoes the change.
func Report(use func(*Tree) error) FollowOption { return func(f *follower) { f.use = use } }

// reportTo makes the follower pass each Tree to use before the caller gets it.
func (f *follower) reportTo(r *Reporter) {
	yield := f.yield
	f.yield = func(t *Tree, err error) bool {
		if _, empty := errors.AsType[*NoKeysError](err); empty {
			r.Refused(f.tree, err)
		}
		if err != nil {
			return yield(nil, err)
		}
		r.Trying(t)
		if err := f.use(t); err != nil {
			r.Refused(t, err)
			return yield(nil, fmt.Errorf("refused the keys of revision %d: %w", t.Revision, err))
		}
		r.Healthy(t)
		return yield(t, nil)
	}
}
