package cli

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
)

// Lock is the client's Lock with progress.
func (c *Caller) Lock(ctx context.Context, name string, o client.LockOptions) (*client.Lease, error) {
	defer c.ShowLockWait(ctx, name)()
	return c.Client.Lock(ctx, name, o)
}

// ShowLockWait shows that the command waits for a lock, and who holds it.
func (c *Caller) ShowLockWait(ctx context.Context, name string) (done func()) {
	if c.Progress == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var heldBy atomic.Value
	heldBy.Store("")
	go func() {
		for pause := term.ProgressDelay / 2; ; pause = 2 * time.Second {
			select {
			case <-ctx.Done():
				return
			case <-time.After(pause):
			}
			lock, err := c.LockDetail(ctx, name)
			if err != nil {
				heldBy.Store("")
				return // the caller may lack the right, and operators alert on refusals
			}
			heldBy.Store(term.Mark(lock.Held, ", held by "+lock.Holder))
		}
	}()
	hide := c.Progress.ShowFunc(func() string { return fmt.Sprint("waiting for the lock ", name, heldBy.Load()) })
	return func() {
		hide()
		cancel()
	}
}
