package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"time"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
)

// CutOffError means that Follow can't read the keys at the moment, so they may have changed.
// Continue with the last Tree. Follow keeps trying, and yields a Tree as soon as it succeeds.
type CutOffError struct {
	Since time.Time // the last contact with the cluster, or the start of Follow
	Err   error     // an UnavailableError if no node answers, otherwise usually a refusal
}

func (e *CutOffError) Error() string {
	return fmt.Sprintf("cut off from the cluster for %s: %v", max(time.Since(e.Since).Round(time.Second), time.Second), e.Err)
}

// Unwrap returns Err.
func (e *CutOffError) Unwrap() error { return e.Err }

// NoKeysError means that Follow finds no keys under its prefix. The prefix may be misspelled, the
// cluster new, or somebody has deleted the keys. Continue with the last Tree, if there was one.
type NoKeysError struct{ Prefix string }

func (e *NoKeysError) Error() string { return fmt.Sprintf("no keys begin with %q", e.Prefix) }

// ReplacedError means that another cluster responds at the endpoints, for example because somebody has
// set it up again. Follow continues with the keys of that one. Their revisions can't be compared with
// the earlier ones.
type ReplacedError struct {
	Old, New string // see Tree.StoreID
}

func (e *ReplacedError) Error() string {
	return "the cluster was replaced by another one, whose keys count from now on"
}

// FollowOption is an option of Follow.
type FollowOption func(*follower)

// AllowEmpty makes Follow yield a Tree without keys instead of a [NoKeysError].
func AllowEmpty() FollowOption { return func(f *follower) { f.allowEmpty = true } }

// Follow yields the current keys that begin with prefix, and yields them again after each change.
// Use it for example for configuration that can change while your program runs. You see all changes
// of a transaction at once. While you are busy with a Tree, Follow collects the next changes, and
// then yields only the newest keys.
//
// Each Tree is new, and Follow never changes it. You can keep it and read it from other goroutines.
// Trees share their values, so don't change them.
//
// An error does not end the loop. Log it, and continue with the last Tree:
//
//   - A [CutOffError] says since when and why Follow can't read the keys. It comes at once after a
//     refusal, for example a 401. If no node answers, it comes after [Config.Timeout], so you don't
//     hear of a change of the leader or the restart of a node. It is repeated at growing intervals,
//     up to about a minute. When contact is back, Follow yields the keys again, even if they have
//     not changed.
//   - A [NoKeysError] says that there are no keys. With [AllowEmpty], you get an empty Tree
//     instead.
//   - A [ReplacedError] says that the next Tree comes from another cluster.
//   - With [Report], your own error says that you have refused the newest keys.
//
// For keys that expire, such as a list of live servers, pass [KeepLeased]. To take part in rollouts in
// stages, pass [Stages]. To tell them whether your program keeps working, pass [Health].
//
// Follow ends only when ctx ends, and the last error is that of ctx.
func (c *Client) Follow(ctx context.Context, prefix string, options ...FollowOption) iter.Seq2[*Tree, error] {
	return func(yield func(*Tree, error) bool) {
		f := &follower{yield: yield}
		f.watch = watch{client: c, prefix: prefix, heard: time.Now()}
		for _, option := range options {
			option(f)
		}
		var r *Reporter
		if f.use != nil || f.health != nil {
			r = c.NewReporter(ReporterOptions{Prefixes: []string{prefix}, Stages: f.staged, Health: f.health, HealthyWithin: f.healthyWithin})
			defer r.Close()
			if f.health != nil {
				defer context.AfterFunc(ctx, r.Stopping)()
			}
			f.reportTo(r)
		}
		run := f.run
		if f.staged {
			run = func(ctx context.Context) error { return f.runStaged(ctx, r) }
		}
		if err := run(ctx); !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}

// follower is the state of one call of Follow. Its methods return errStopped if the caller wants
// no more.
type follower struct {
	yield      func(*Tree, error) bool
	allowEmpty bool
	staged     bool
	use        func(*Tree) error // see Report; may be nil
	grace      *grace            // see KeepLeased; may be nil

	health        func(context.Context) error // see Health; may be nil
	healthyWithin time.Duration

	watch watch // owned by readStream while that runs
	tree  *Tree // the keys that the caller knows; nil before the first read

	configured bool // the caller's latest Tree has keys that don't expire

	cutOff cutOffReports
}

// cutOffReports spaces out the reports of a loss of contact. It is zero while the caller knows of none.
type cutOffReports struct {
	next     time.Time
	interval time.Duration // between the last report and the next one
}

func (r *cutOffReports) isZero() bool { return r.next.IsZero() }

// isDue reports whether it is time for a report, and counts it as made.
func (r *cutOffReports) isDue() bool {
	if time.Now().Before(r.next) {
		return false
	}
	r.interval = min(max(2*r.interval, 5*time.Second), time.Minute)
	r.next = time.Now().Add(r.interval)
	return true
}

// withoutDeadline returns a context that ends with ctx. Calls give up before a deadline if there is no time
// for another try, and that would look like a loss of contact.
func withoutDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	calls, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	return calls, func() {
		stop()
		cancel()
	}
}

// run reads the keys and then their changes, until ctx ends or the caller stops.
//
// If a stream of changes breaks, the next one continues it, usually at another node. If that one
// does not get in contact with the cluster, run reads all keys again. Only the leader can answer
// that, so it shows whether there is contact.
func (f *follower) run(ctx context.Context) error {
	calls, cancel := withoutDeadline(traffic.With(ctx, traffic.Patient))
	defer cancel()
	defer f.grace.stop()
	pause := newBackoff(100*time.Millisecond, 5*time.Second)
	for kind := traffic.Prompt; ctx.Err() == nil; kind = traffic.Patient {
		var err error
		if !f.watch.live {
			err = f.read(calls, kind)
		}
		if err == nil {
			err = f.readChanges(calls)
		}
		if errors.Is(err, errStopped) {
			return err
		}
		if f.watch.live || errors.Is(err, errContactLost) {
			pause.Reset()
		}
		f.watch.client.nodes.Backoff.Wait(ctx, pause.NextBackOff())
	}
	return ctx.Err()
}

// read reads all keys and shows them, or reports why it can't.
func (f *follower) read(ctx context.Context, kind traffic.Kind) error {
	t, err := f.watch.client.Tree(traffic.With(ctx, kind), f.watch.prefix)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return f.report(err)
	}
	f.grace.afterRead(ctx, f.tree, t)
	old := f.watch.store
	// A store whose revision has gone back, as with an old copy of its disk, is not the same any more.
	if nodes.DifferentStores(old, t.StoreID) || t.Revision < f.watch.after {
		if !f.yield(nil, &ReplacedError{Old: old, New: t.StoreID}) {
			return errStopped
		}
		f.tree = nil
	}
	f.watch.store, f.watch.after, f.watch.heard = t.StoreID, t.Revision, time.Now()
	return f.show(ctx, t)
}

// readChanges reads a stream of changes and shows the keys after them, until the stream ends. It
// continues to read while the caller is busy with a tree, and then shows all changes at once.
func (f *follower) readChanges(ctx context.Context) error {
	stream, cancel := context.WithCancel(ctx)
	defer cancel()
	changes := newPendingChanges()
	f.watch.handle = changes.add
	ended := make(chan error, 1)
	go func() { ended <- f.watch.readStream(stream) }()
	for {
		var err error
		more, graceOver := true, false
		select {
		case <-changes.arrived:
		case <-f.grace.lost():
		case <-f.grace.end(f.tree):
			graceOver = true
		case err = <-ended:
			more = false
		}
		t, failed := changes.applyTo(f.tree, f.grace)
		if failed == nil && graceOver && !f.grace.contactLost() {
			t = t.withoutMissing()
		}
		switch {
		case ctx.Err() != nil:
			failed = ctx.Err()
		case failed == nil && t != f.tree:
			failed = f.show(ctx, t)
		}
		if failed == nil && f.grace.contactLost() {
			failed = errContactLost
		}
		if failed != nil {
			if cancel(); more {
				<-ended
			}
			f.watch.live = false // read all keys again
			return failed
		}
		if !more {
			return err
		}
	}
}

// show yields t, unless the caller knows these keys and has not heard of a loss of contact since.
func (f *follower) show(ctx context.Context, t *Tree) error {
	f.grace.probeFor(ctx, t)
	known := f.tree != nil && f.cutOff.isZero() && maps.EqualFunc(f.tree.Keys, t.Keys, func(a, b TreeKey) bool {
		return a.Revision == b.Revision && a.Missing == b.Missing && bytes.Equal(a.Value, b.Value)
	})
	f.tree, f.cutOff = t, cutOffReports{}
	more := true
	switch {
	case known:
	case !f.allowEmpty && f.lacksKeys(t):
		more = f.yield(nil, &NoKeysError{f.watch.prefix})
	default:
		f.configured = t.isConfigured()
		more = f.yield(t, nil)
	}
	if !more {
		return errStopped
	}
	return nil
}

// lacksKeys reports whether t counts as empty. Missing keys must not hide that the configuration is gone.
func (f *follower) lacksKeys(t *Tree) bool {
	return !t.hasKey(func(_ string, k TreeKey) bool { return !k.Missing || !f.configured })
}

// report yields a CutOffError, unless the last one was a short time ago. It always returns an
// error.
func (f *follower) report(err error) error {
	if f.cutOff.isDue() && !f.yield(nil, &CutOffError{Since: f.watch.heard, Err: err}) {
		return errStopped
	}
	return err
}
