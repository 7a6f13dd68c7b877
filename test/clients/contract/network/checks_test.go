//go:build linux

package network

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

const (
	// The fault strikes shortly before the first renewal, so that keep-alive probes can't warn the client.
	strikeAfter = client.DefaultTTL/3 - time.Second
	// These count from the fault. The first is long enough to drain a budget of connections.
	observeFor    = 35 * time.Second
	changesWithin = 60 * time.Second

	burstSize = 10
)

// trial is one run of a case.
type trial struct {
	fault  fault
	busy   bool
	site   *site
	driver *driver
	store  *client.Client  // reaches the store without faults
	ctx    context.Context // ends with the trial
}

// keepsPromise checks the promise of docs/understand/guarantees.md: a lock with the default TTL is kept,
// and writes and changes resume.
func keepsPromise(r *trial) error {
	first, err := r.store.Put(r.ctx, r.key("config/first"), []byte("v"))
	if err != nil {
		return err
	}
	if err := r.call("follow", r.key("config/")); err != nil {
		return err
	}
	watched := make(chan error, 1)
	go func() { watched <- r.call("watch", r.key("config/changed"), fmt.Sprint(first.Revision)) }()
	if r.fault.registers {
		if err := r.register(); err != nil {
			return err
		}
	}
	if err := r.call("lock", r.key("lock")); err != nil {
		return err
	}
	due := time.After(strikeAfter)
	if err := r.burst(); err != nil {
		return err
	}
	<-due
	r.strike()
	if _, err := r.store.Put(r.ctx, r.key("config/changed"), []byte("v")); err != nil {
		return err
	}
	return together(
		r.checkLock,
		func() error { return r.checkNothingExpires(first.Revision) },
		func() error {
			if !r.busy { // a write could find the fault before the renewal does
				<-time.After(client.DefaultTTL)
			}
			return r.checkWrites()
		},
		func() error { return within(changesWithin, func() error { return r.call("changed") }) },
		func() error {
			select {
			case err := <-watched:
				return err
			case <-time.After(changesWithin):
				return fmt.Errorf("the watch has no change after %s", changesWithin)
			}
		},
	)
}

// starts checks that the first calls of a program succeed.
func starts(r *trial) error {
	if err := together(r.put, r.burst); err != nil {
		return err
	}
	if err := r.call("lock", r.key("lock")); err != nil {
		return err
	}
	return r.checkLock()
}

// works checks that a program can write and lock, and that rollouts see it.
func works(r *trial) error {
	if err := together(r.put, r.register, func() error { return r.call("lock", r.key("folder/")) }); err != nil {
		return err
	}
	if err := r.call("put", r.key("config/first")); err != nil {
		return err
	}
	if err := r.call("follow", r.key("config/")); err != nil {
		return err
	}
	return within(changesWithin, func() error {
		reports, err := r.store.Tree(r.ctx, wire.RolloutPrefix+r.key("config/")+wire.ConsumerInfix)
		if err == nil && len(reports.Keys) == 0 {
			return errors.New("the program has no report")
		}
		return err
	})
}

// resumes checks only the writes, for a fault that makes new connections slow.
func resumes(r *trial) error {
	if err := together(r.put, r.burst); err != nil {
		return err
	}
	r.strike()
	return r.checkWrites()
}

// neverWaits checks that no write waits for the timeout of a connection, which is 3 s.
func neverWaits(r *trial) error {
	if err := r.burst(); err != nil {
		return err
	}
	for i := range 4 {
		began := time.Now()
		if err := r.put(); err != nil {
			return err
		}
		if took := time.Since(began); took > 2500*time.Millisecond {
			return fmt.Errorf("put %d took %s", i+1, took)
		}
	}
	return nil
}

// dialsSeldom checks that a proxy's quick errors don't refill the budget of connections.
func dialsSeldom(r *trial) error {
	const most = 16
	if err := together(r.register, r.burst); err != nil {
		return err
	}
	before := r.site.accepted()
	r.strike()
	<-time.After(observeFor)
	opened := r.site.accepted() - before
	r.site.t.Logf("%d new connections", opened)
	if opened > most {
		return fmt.Errorf("got %d new connections in %s, want at most %d", opened, observeFor, most)
	}
	return nil
}

// avoidsOldAddresses checks that the client stays away from addresses that may be somebody else's by now.
// It need only look the name up after a failure, so the nodes are down for one call.
func avoidsOldAddresses(r *trial) error {
	if err := together(r.put, r.burst); err != nil {
		return err
	}
	r.strike()
	r.site.atEntrances((*proxy.Port).Down)
	if r.put() == nil {
		return errors.New("a put has succeeded while all nodes were down")
	}
	before := r.site.accepted()
	r.site.atEntrances((*proxy.Port).Up)
	_ = r.put()                                             // only its connections count
	r.site.resolve(proxy.Record{Code: proxy.ServerFailure}) // must not revive a deleted name
	_ = r.put()
	if opened := r.site.accepted() - before; opened > 0 {
		return fmt.Errorf("got %d connections to the old addresses, want none", opened)
	}
	r.site.resolve(proxy.Record{Addresses: hostsOf(r.site.entrances)})
	return r.checkWrites()
}

func (r *trial) checkLock() error {
	<-time.After(observeFor)
	return r.call("held")
}

// checkWrites allows one call to fail, because it may spend its time on dead connections.
func (r *trial) checkWrites() error {
	if r.put() == nil {
		return nil
	}
	return r.put()
}

// checkNothingExpires watches the registration, if the client has one.
func (r *trial) checkNothingExpires(after uint64) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(r.ctx, observeFor)
	defer cancel()
	for event, err := range r.store.Watch(ctx, r.key("registration"), after) {
		switch {
		case ctx.Err() != nil:
		case err != nil:
			return err
		case event.Changes[0].Deleted:
			return fmt.Errorf("the registration has expired after %s", time.Since(began).Round(time.Second))
		}
	}
	return nil
}

// register returns when the store has the registration.
func (r *trial) register() error {
	if err := r.call("register", r.key("registration")); err != nil {
		return err
	}
	return within(observeFor, func() error {
		_, err := r.store.Get(r.ctx, r.key("registration"))
		return err
	})
}

// burst lets a busy client make many calls at once.
func (r *trial) burst() error {
	if !r.busy {
		return nil
	}
	if _, err := r.store.Put(r.ctx, r.key("read"), []byte("v")); err != nil {
		return err
	}
	get := func() error { return r.call("get", r.key("read")) }
	return together(slices.Repeat([]func() error{get}, burstSize)...)
}

func (r *trial) strike() {
	r.site.note("the fault strikes")
	r.fault.strike(r.site)
	r.site.struck.Store(true)
}

func (r *trial) put() error { return r.call("put", r.key("written")) }

func (r *trial) call(words ...string) error { return r.driver.call(r.ctx, r.site.name, words...) }

func (r *trial) key(name string) string { return r.site.name + "/" + name }

// within repeats check until it passes, and returns its last error if that takes too long.
func within(limit time.Duration, check func() error) error {
	for end := time.Now().Add(limit); ; <-time.After(time.Second) {
		if err := check(); err == nil || time.Now().After(end) {
			return err
		}
	}
}

// together runs tasks at the same time, and returns all their errors.
func together(tasks ...func() error) error {
	errs := make([]error, len(tasks))
	var running sync.WaitGroup
	for i, task := range tasks {
		running.Go(func() { errs[i] = task() })
	}
	running.Wait()
	return errors.Join(errs...)
}
