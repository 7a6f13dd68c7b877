package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// lease is how long a lock stays held after its worker has stopped renewing it.
const lease = 3 * time.Second

// store is a store that is used in one way. To try another store or another way, write an adapter with
// these methods and add it to ways.
type store interface {
	// lock takes a lock. The lock of "a" covers the keys that begin with "a/". If another worker has it,
	// lock waits until ctx ends. The worker renews the lock until ctx ends.
	lock(ctx context.Context, name, worker string) (lock, error)
	// held reports whether anybody has the lock. It may wait until the lock is free.
	held(ctx context.Context, name string) (bool, error)
	// read returns what any reader sees, and an empty value if the key does not exist.
	read(ctx context.Context, key string) (string, error)
	// put writes without a lock, as a program does that knows nothing about it.
	put(ctx context.Context, key, value string) error
	close()
}

// lock is a lock that a worker has, or believes to have.
type lock interface {
	// read reads a key that the worker is about to change.
	read(ctx context.Context, key string) (string, error)
	// write prepares a request that writes value under the lock.
	write(key, value string) request
	// remove prepares a request that deletes key under the lock.
	remove(key string) request
	release(ctx context.Context) error
}

// request sends a prepared request and waits for its answer. A second call sends the same request again,
// as a client does that has lost the answer, or a network that delivers twice. The error is errRefused
// if the store has decided against the request.
type request func(ctx context.Context) error

// forger is a store with a way to pretend to have a lock.
type forger interface {
	// forge returns a lock that nobody has granted, with the highest token that is possible. The error is
	// errImpossible if writes carry nothing that could be made up.
	forge(ctx context.Context, name string) (lock, error)
}

var (
	errRefused = errors.New("refused")
	// errImpossible means that a request can't be made in this way of using the store.
	errImpossible = errors.New("not possible")
)

func refused(why any) error { return fmt.Errorf("%w: %v", errRefused, why) }

// renewing calls renew again and again until ctx ends.
func renewing(ctx context.Context, renew func(context.Context) error) {
	go func() {
		for tick := time.NewTicker(lease / 4); ; {
			select {
			case <-ctx.Done():
				tick.Stop()
				return
			case <-tick.C:
				_ = renew(ctx) // if it fails, the lease ends
			}
		}
	}()
}

// retrying calls try until it succeeds or ctx ends.
func retrying(ctx context.Context, try func(context.Context) (bool, error)) error {
	for {
		taken, err := try(ctx)
		if taken || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}
