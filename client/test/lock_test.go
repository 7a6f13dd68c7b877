package client_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
)

// If this fails, a caller that gave up still gets the lock later, and blocks everybody else until
// the lease ends.
func TestCanceledLockLeavesQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, c := simulate(t)
		held, err := c.Lock(t.Context(), "k", client.LockOptions{TTL: time.Minute, Holder: "first"})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, err = c.Lock(ctx, "k", client.LockOptions{TTL: time.Minute, Wait: time.Minute, Holder: "second"})
		if !is[*client.UnavailableError](err) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the context ended in the queue: %T %v", err, err)
		}
		if err := held.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		next, err := c.Lock(t.Context(), "k", client.LockOptions{TTL: time.Minute, Holder: "third"})
		if err != nil {
			t.Fatalf("after one that left the queue: %v", err)
		}
		if err := next.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}
