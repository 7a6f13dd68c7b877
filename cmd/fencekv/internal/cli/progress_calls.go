package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Do is the client's Do with progress.
func (c *Caller) Do(ctx context.Context, op client.Call) (*client.Answer, error) {
	if open := op.GetBody; open != nil && c.Progress != nil {
		meter, done := c.Progress.ShowBytes("sending")
		defer done()
		op.GetBody = func() (io.ReadCloser, int64, error) {
			body, size, err := open()
			return struct {
				io.Reader
				io.Closer
			}{meter.Count(body, size), body}, size, err
		}
	}
	defer c.Progress.ShowIfIdle(WaitingForCluster)()
	return c.Client.Do(ctx, op)
}

// Begin prepares a typed call of the client, as Send does for others: it shows progress, and --curl
// prints the request for path.
func (c *Caller) Begin(ctx context.Context, path string) (_ context.Context, done func()) {
	return Shown(ctx, path, c.BodyArg), c.Progress.ShowIfIdle(WaitingForCluster)
}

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
			var lock wire.Lock
			answered, err := c.Client.Do(ctx, client.Call{Method: http.MethodGet, Path: wire.RouteLocks + "/" + wire.KeyPath(name)})
			if err != nil || json.Unmarshal(answered.Body, &lock) != nil {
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
