package cli

import (
	"context"
	"fmt"
	"io"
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

// ShowLockWait shows that the command waits for a lock, and who holds it. Until a node responds, it shows
// that the command waits for the cluster.
func (c *Caller) ShowLockWait(ctx context.Context, name string) (done func()) {
	if c.Progress == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var label atomic.Value
	label.Store(WaitingForCluster)
	waiting := "waiting for the lock " + name
	go func() {
		for pause := term.ProgressDelay / 2; ; pause = 2 * time.Second {
			select {
			case <-ctx.Done():
				return
			case <-time.After(pause):
			}
			switch lock, err := c.LockDetail(ctx, name); {
			case err == nil:
				label.Store(waiting + term.Mark(lock.Held, ", held by "+lock.Holder))
			case hasType[*client.UnavailableError](err):
				label.Store(WaitingForCluster)
			default:
				label.Store(waiting)
				return // the caller may lack the right, and operators alert on refusals
			}
		}
	}()
	hide := c.Progress.ShowFunc(func() string { return fmt.Sprint(label.Load()) })
	return func() {
		hide()
		cancel()
	}
}

// LogLockWait replaces ShowLockWait in a log. After two seconds, it writes one line that says whether the command
// waits for the lock or for the cluster. To find that out, it asks for the status, which needs no right.
func (c *Caller) LogLockWait(ctx context.Context, log io.Writer, name string, limit time.Duration) (done func()) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(time.Second, func() {
		probe, stop := context.WithTimeout(ctx, time.Second)
		defer stop()
		_, err := c.StoreID(probe)
		<-probe.Done()
		switch {
		case ctx.Err() != nil:
		case err == nil || hasType[*client.Problem](err):
			fmt.Fprintf(log, "fencekv: waiting for the lock %s, for at most %s\n", name, limit)
		default:
			fmt.Fprintf(log, "fencekv: %s, and then for the lock %s\n", WaitingForCluster, name)
		}
	})
	return func() {
		timer.Stop()
		cancel()
	}
}
