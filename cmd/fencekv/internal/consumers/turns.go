package consumers

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
)

// turns lets the instances of a service apply a change one after another, or a few at a time. An
// instance has its turn while it holds a lock in the store. The next one follows when it gives the
// lock back, or when its lease ends because it died.
//
// Before it asks for that lock, an instance waits for the head of a queue, which is a second lock. Canaries have other
// queues than the rest, so they wait for one turn and not for the whole fleet. An instance that fails gives its turn
// back, and stays at the head of its queue. So it stops those that would get the same values, and nobody else.
//
// If its principal may hold no second lock, an instance skips the queue, and stops nobody when it fails. It must not
// keep its turn instead, because the canary of a correction needs that lock.
//
// Wait for a turn in a select statement:
//
//	t.request(newest)
//	select {
//	case turn := <-t.granted:
//		t.begin(turn) // now t.mine() is true
//	…
//
// Only one goroutine may use turns. Call close at the end.
type turns struct {
	app    *cli.App
	client *cli.Caller
	flags  *follow.ConsumerFlags
	lock   string // the name of the lock; empty if nobody has to wait for a turn

	granted chan *turn    // receives a turn that was requested; nil unless the process waits for one, or has it
	lease   *client.Lease // of the latest turn; nil if there is none
	failed  *client.Tree  // the values of stepAside; nil if a turn has begun since

	queue  string          // the name of the lock for the queue; empty if the process is in none
	head   *client.Lease   // of that lock, from the beginning of a turn; may be nil
	stay   context.Context // lasts until the process leaves the queue, and so do the leases
	cancel context.CancelFunc

	background sync.WaitGroup // goroutines that wait for a lock or release it
}

// turn is what an instance gets when its turn begins.
type turn struct {
	lease, head *client.Lease
	// tree has the keys at that moment. What the instance has heard from Follow may be older, and may
	// have a mistake that another instance has found and somebody has corrected.
	tree *client.Tree
}

// turnRelease limits how long giving a turn back may take. After that, the lease has to end.
const turnRelease = 5 * time.Second

// othersFirst is how long an instance that has failed waits before it queues for other values. The rest hear of those
// at the same moment, and must get ahead of it. Otherwise one broken machine could stop each change.
const othersFirst = 2 * time.Second

// newTurns returns the turns of the instances of a service that follow the prefixes of f. As many as parallel have
// their turn at the same time, each with another lock. This process always uses the same one, chosen
// at random. With 0 everybody always has their turn.
func newTurns(a *cli.App, c *cli.Caller, f *follow.ConsumerFlags, service string, parallel int) *turns {
	t := &turns{app: a, client: c, flags: f}
	random := a.Random
	if random == nil {
		random = rand.IntN
	}
	if parallel > 0 {
		// Not under the prefix itself, because its lock would then wait for the turns.
		t.lock = fmt.Sprintf("rollouts/%s%s/%d", f.Prefix.Top(), service, 1+random(parallel))
	}
	return t
}

// mine reports whether this process has its turn.
func (t *turns) mine() bool { return t.lock == "" || isHeld(t.lease) }

// isAtHead reports whether the next instance of the queue waits for this one.
func (t *turns) isAtHead() bool { return isHeld(t.head) }

func isHeld(lease *client.Lease) bool { return lease != nil && lease.Context().Err() == nil }

// queueFor returns the queue of the instances that are about to get some values. All that aren't canaries share one,
// so that frequent changes don't change their order. Canaries share one if they have the same values, as in a stage.
func (t *turns) queueFor(values *client.Tree) string {
	folder, number := path.Split(t.lock) // the right rollout covers only names that end in a number
	queue := strings.TrimSuffix(folder, "/") + "-queue"
	if values.Canary {
		queue += "-" + lastingID(values)[:8]
	}
	return queue + "/" + number
}

// request starts to wait for a turn with the newest values, unless this process is waiting already or has it.
func (t *turns) request(newest *client.Tree) {
	if t.mine() {
		return
	}
	var delay time.Duration
	queue := t.queueFor(newest)
	switch {
	case t.failed != nil && lastingID(t.failed) != lastingID(newest): // this may be a correction or a kill switch
		t.giveBack()
		delay = othersFirst
	case t.lease != nil, queue != t.queue: // the turn was lost, or the instance waits in the wrong queue
		t.giveBack()
	case t.granted != nil:
		return
	}
	if t.queue == "" {
		t.queue = queue
		t.stay, t.cancel = context.WithCancel(context.Background())
	}
	ctx, granted := t.stay, make(chan *turn) // a new one, so that nothing arrives from an earlier request
	t.granted = granted
	if t.isAtHead() {
		queue = ""
	}
	t.background.Go(func() {
		next := &turn{}
		if pause(ctx, delay) && t.wait(ctx, queue, next) {
			select {
			case granted <- next:
				return
			case <-ctx.Done():
			}
		}
		t.release(next.lease, next.head)
	})
}

// wait fills in next. It begins with the head of a queue, unless that is empty. If the store can't be asked or refuses,
// it tries again. It returns false if ctx ends.
func (t *turns) wait(ctx context.Context, queue string, next *turn) bool {
	options := client.LockOptions{Holder: cli.DefaultHolder(t.app)}
	for retry := 5 * time.Second; ; retry = min(2*retry, time.Minute) {
		lock, err := t.advance(ctx, queue, options, next)
		held, others := errors.AsType[*client.LockHeldError](err)
		switch {
		case err == nil:
			return true
		case ctx.Err() != nil:
			return false
		case others && options.Wait == 0:
			cli.Notef(t.app, "fencekv: new values wait for their turn, which %s has (lock %s)\n", held.Holder, lock)
			options.Wait = client.MaxWait
			continue
		case queue != "" && isAtLockLimit(err):
			cli.Notef(t.app, "fencekv: new values skip the queue for their turn, because that needs a second lock: %v\n", err)
			if next.head != nil {
				t.awaitRelease(next.head)
			}
			next.head, queue = nil, ""
			continue
		case !others:
			cli.Notef(t.app, "fencekv: new values wait, because the lock %s can't be taken: %v\n", lock, err)
			t.release(next.head) // others may not have this problem
			next.head = nil
		}
		if !pause(ctx, retry) {
			return false
		}
	}
}

// isAtLockLimit reports whether err says that the principal holds as many locks as it may.
func isAtLockLimit(err error) bool {
	refusal, ok := errors.AsType[*client.Problem](err)
	return ok && refusal.Limit == "principalLocks"
}

// advance gets what next still lacks. With an error, it returns the lock at which it has stopped.
func (t *turns) advance(ctx context.Context, queue string, options client.LockOptions, next *turn) (lock string, err error) {
	if queue != "" && !isHeld(next.head) {
		if next.head, err = t.client.Lock(ctx, queue, options); err != nil {
			return queue, err
		}
	}
	lease, err := t.client.Lock(ctx, t.lock, options)
	if err != nil {
		return t.lock, err
	}
	if next.tree, err = t.flags.Read(lease.Context(), t.client); err != nil {
		t.release(lease)
		return t.lock, err
	}
	next.lease = lease
	return "", nil
}

// pause returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// begin takes a turn from granted.
func (t *turns) begin(next *turn) {
	t.lease, t.head, t.failed = next.lease, cmp.Or(next.head, t.head), nil
}

// valuesID names the writes that have made some keys of a tree, so it says nothing about their values.
func valuesID(t *client.Tree, keys []string) string {
	hash := sha256.New()
	for _, key := range keys {
		fmt.Fprintf(hash, "%s\x00%d\n", key, t.Keys[key].Revision)
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// lastingID is valuesID for the configuration in a tree. The other keys come and go without correcting anything.
func lastingID(t *client.Tree) string {
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(t.Keys)), func(key string) bool {
		return t.Keys[key].Leased || follow.IsJobRecord(t.Keys[key])
	})
	return valuesID(t, keys)
}

// stepAside ends the turn of an instance that fails with some values. It stays at the head of their queue until it
// requests a turn for other values, or calls giveBack.
func (t *turns) stepAside(failed *client.Tree) {
	switch {
	case t.queueFor(failed) != t.queue: // those that wait there get other values
		t.giveBack()
	case t.lease != nil:
		t.release(t.lease)
		t.granted, t.lease = nil, nil
	}
	t.failed = failed
}

// giveBack ends the turn, or the wait for it, and leaves the queue. It does not wait for the store.
func (t *turns) giveBack() {
	t.release(t.lease, t.head)
	if t.queue != "" {
		t.cancel()
	}
	t.granted, t.lease, t.failed, t.queue, t.head = nil, nil, nil, "", nil
}

// close gives the turn back and returns when the lock is free for others.
func (t *turns) close() {
	t.giveBack()
	t.background.Wait()
}

// release gives locks back in the background. Leases may be nil.
func (t *turns) release(leases ...*client.Lease) {
	for _, lease := range leases {
		if lease != nil {
			t.background.Go(func() { t.awaitRelease(lease) })
		}
	}
}

// awaitRelease tries again after a refusal, because the credential may be renewed soon.
func (t *turns) awaitRelease(lease *client.Lease) {
	ctx, cancel := context.WithTimeout(context.Background(), turnRelease)
	defer cancel()
	for {
		err := lease.Release(ctx)
		if err == nil || cli.LeaseOver(err) {
			return
		}
		select {
		case <-time.After(500 * time.Millisecond):
		case <-ctx.Done():
			cli.Notef(t.app, "fencekv: the lock %s was not released, and expires with its lease: %v\n", lease.Resource(), err)
			return
		}
	}
}
