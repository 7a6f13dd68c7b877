package consumers

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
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
// An instance that refuses values keeps its turn. So it is the one that tries the next values, which may
// still have the same mistake. But it yields while stages hold a change back from it, because that may be the
// correction, and the canary needs the turn. A note in the store then keeps the others from the refused values.
//
// Wait for a turn in a select statement:
//
//	t.request()
//	select {
//	case turn := <-t.granted:
//		t.lease = turn.lease // now t.mine() is true
//	…
//
// Only one goroutine may use turns. Call close at the end.
type turns struct {
	app    *cli.App
	client *cli.Caller
	flags  *follow.ConsumerFlags
	lock   string // the name of the lock; empty if nobody has to wait for a turn

	granted chan *turn         // receives a turn that was requested
	lease   *client.Lease      // of the latest turn; nil if there is none
	cancel  context.CancelFunc // ends the latest request; nil if there is none

	note       string             // the refused values that the lock's key names in this turn, or is about to
	noted      chan struct{}      // receives once the store has the note; nil if none is on its way
	stopNoting context.CancelFunc // may be nil

	background sync.WaitGroup // goroutines that wait for a lock or release it
}

// turn is what an instance gets when its turn begins.
type turn struct {
	lease *client.Lease
	// tree has the keys at that moment. What the instance has heard from Follow may be older, and may
	// have a mistake that another instance has found and somebody has corrected.
	tree *client.Tree
	// refused says which values did not work in the last turn that found such values, see
	// turns.refuse.
	refused string
}

// turnRelease limits how long giving a turn back may take. After that, the lease has to end.
const turnRelease = 5 * time.Second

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
func (t *turns) mine() bool {
	return t.lock == "" || t.lease != nil && t.lease.Context().Err() == nil
}

// request starts to wait for a turn, unless this process is waiting already or has it.
func (t *turns) request() {
	lost := t.lease != nil && !t.mine()
	if t.cancel != nil && !lost || t.lock == "" {
		return
	}
	t.giveBack()
	var ctx context.Context
	ctx, t.cancel = context.WithCancel(context.Background())
	granted := make(chan *turn) // a new one, so that nothing arrives from an earlier request
	t.granted = granted
	t.background.Go(func() {
		next := t.wait(ctx)
		if next == nil {
			return
		}
		select {
		case granted <- next:
		case <-ctx.Done():
			t.release(next.lease)
		}
	})
}

// wait returns the turn when the lock is free. If the store can't be asked or refuses, it tries
// again. It returns nil if ctx ends.
func (t *turns) wait(ctx context.Context) *turn {
	options := client.LockOptions{Holder: cli.DefaultHolder(t.app)}
	for pause := 5 * time.Second; ; pause = min(2*pause, time.Minute) {
		lease, err := t.client.Lock(ctx, t.lock, options)
		if err == nil {
			var next *turn
			if next, err = t.begin(lease); err == nil {
				return next
			}
			t.release(lease)
		}
		held, others := errors.AsType[*client.LockHeldError](err)
		switch {
		case ctx.Err() != nil:
			return nil
		case others && options.Wait == 0:
			cli.Notef(t.app, "fencekv: new values wait for their turn, which %s has (lock %s)\n", held.Holder, t.lock)
			options.Wait = client.MaxWait
			continue
		case !others:
			cli.Notef(t.app, "fencekv: new values wait, because the lock %s can't be taken: %v\n", t.lock, err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil
		}
	}
}

// begin reads what an instance must know when its turn begins.
func (t *turns) begin(lease *client.Lease) (*turn, error) {
	next := &turn{lease: lease}
	record, err := t.client.Get(lease.Context(), t.lock)
	if err == nil {
		next.refused = string(record.Value)
	} else if _, none := errors.AsType[*client.NotFoundError](err); !none {
		return nil, err
	}
	next.tree, err = t.flags.Read(lease.Context(), t.client)
	return next, err
}

// refuse notes in the store that values did not work, if this process has a turn. So no other instance tries
// them after that turn. The note is the value of the lock's own key, and the token makes sure that it is not
// written later.
func (t *turns) refuse(values string) {
	if t.lease == nil || t.note == values {
		return
	}
	if t.stopNoting != nil {
		t.stopNoting()
	}
	ctx, cancel := context.WithCancel(t.lease.Context())
	fence, noted := t.lease.Fence(), make(chan struct{}, 1)
	t.note, t.noted, t.stopNoting = values, noted, cancel
	t.background.Go(func() {
		defer cancel()
		if t.writeNote(ctx, values, fence) {
			noted <- struct{}{}
		}
	})
}

// writeNote tries until the note is stored. It returns false if ctx ends first.
func (t *turns) writeNote(ctx context.Context, values string, fence client.WriteOption) bool {
	for pause := 5 * time.Second; ; pause = min(2*pause, time.Minute) {
		_, err := t.client.Put(ctx, t.lock, []byte(values), fence)
		if err == nil || ctx.Err() != nil {
			return err == nil
		}
		cli.Notef(t.app, "fencekv: other instances may try the same values, because the key %s can't be written: %v\n", t.lock, err)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return false
		}
	}
}

// valuesID names the writes that have made some keys of a tree, so it says nothing about their values.
func valuesID(t *client.Tree, keys []string) string {
	hash := sha256.New()
	for _, key := range keys {
		fmt.Fprintf(hash, "%s\x00%d\n", key, t.Keys[key].Revision)
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// yield gives the turn back, unless its note is not stored yet.
func (t *turns) yield() {
	if t.noted == nil {
		t.giveBack()
	}
}

// giveBack ends the turn, or the wait for it. It does not wait for the store.
func (t *turns) giveBack() {
	if t.cancel == nil {
		return
	}
	if lease := t.lease; lease != nil {
		t.background.Go(func() { t.release(lease) })
	}
	t.cancel()
	t.granted, t.lease, t.cancel, t.noted = nil, nil, nil, nil
}

// close gives the turn back and returns when the lock is free for others.
func (t *turns) close() {
	t.giveBack()
	t.background.Wait()
}

// release gives the lock back. It tries again after a refusal, because the credential may be renewed
// soon.
func (t *turns) release(lease *client.Lease) {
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
			cli.Notef(t.app, "fencekv: the lock %s was not released, and expires with its lease: %v\n", t.lock, err)
			return
		}
	}
}
