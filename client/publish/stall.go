package publish

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// DefaultTimeout is how long a call of the bucket may make no progress, see [Store.WithTimeout].
const DefaultTimeout = time.Minute

// ErrStalled says that a call of the bucket was given up.
var ErrStalled = errors.New("the bucket has made no progress")

const (
	// A bucket may read this many bytes ahead, and then send them unseen at this many per second.
	// A timeout below the default expects a rate that is higher in proportion.
	maxBuffered, slowestRate = 64 << 20, 32 << 10
	// cancelLimit is how long a cancelled call may take to clean up. One that hangs in a file system
	// can't be interrupted, so it is left behind.
	cancelLimit = 10 * time.Second
)

// watchedBucket gives up the calls that make no progress, so that they can't hold a lock for ever.
type watchedBucket struct {
	bucket  Bucket
	timeout time.Duration
}

// progress is the state of one call.
type progress struct {
	ctx      context.Context
	steps    atomic.Int64 // odd while the call waits for the caller instead of the bucket
	buffered atomic.Int64 // bytes that the bucket may still be sending
}

// step runs code of the caller, which may take any time. A call that was given up makes no more steps.
func (p *progress) step(do func() error) error {
	if p.ctx.Err() != nil {
		return context.Cause(p.ctx)
	}
	p.steps.Add(1)
	defer p.steps.Add(1)
	return do()
}

// watch runs a call. It counts ticks instead of reading a clock, so a paused process sees no stall.
func (b watchedBucket) watch(ctx context.Context, call func(*progress) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p, done := &progress{ctx: ctx}, make(chan error, 1)
	go func() { done <- call(p) }()
	tick := max(b.timeout/10, time.Millisecond)
	for seen, quiet := int64(0), time.Duration(0); ctx.Err() == nil; {
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
		case <-time.After(tick):
			quiet += tick
		}
		if steps := p.steps.Load(); steps != seen || steps%2 == 1 {
			seen, quiet = steps, 0
		}
		if quiet-b.sendingTime(p.buffered.Load()) >= b.timeout {
			cancel(fmt.Errorf("%w for %s", ErrStalled, quiet))
		}
	}
	select {
	case err := <-done:
		if err == nil || !errors.Is(context.Cause(ctx), ErrStalled) {
			return err
		}
	case <-time.After(cancelLimit):
	}
	return context.Cause(ctx)
}

// sendingTime returns how long the bucket may take to send the bytes that it has read.
func (b watchedBucket) sendingTime(buffered int64) time.Duration {
	timeout := min(b.timeout, DefaultTimeout)
	if own, ok := b.bucket.(interface{ WatchesUploads() bool }); ok && own.WatchesUploads() {
		timeout = DefaultTimeout // only in case it hangs itself
	}
	return time.Duration(min(buffered, maxBuffered)/slowestRate) * timeout / (DefaultTimeout / time.Second)
}

// Create implements Bucket.
func (b watchedBucket) Create(ctx context.Context, path string, size int64, r io.Reader) error {
	return b.watch(ctx, func(p *progress) error {
		return b.bucket.Create(p.ctx, path, size, stream(func(data []byte) (n int, err error) {
			err = p.step(func() error { n, err = r.Read(data); return err })
			p.buffered.Add(int64(n))
			return n, err
		}))
	})
}

// Open implements Bucket.
func (b watchedBucket) Open(ctx context.Context, path string) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	opened, ended := make(chan struct{}), make(chan struct{})
	var err error
	go func() {
		defer close(ended)
		err = b.watch(ctx, func(p *progress) error {
			object, err := b.bucket.Open(p.ctx, path)
			if err != nil {
				return err
			}
			defer object.Close()
			_ = p.step(func() error { close(opened); return nil }) // if it fails, so does the copy
			_, err = io.Copy(stream(func(data []byte) (n int, err error) {
				err = p.step(func() error { n, err = w.Write(data); return err })
				return n, err
			}), object)
			return err
		})
		w.CloseWithError(err)
	}()
	select {
	case <-opened:
	case <-ended:
		if err != nil {
			cancel()
			return nil, err
		}
	}
	return &download{r, cancel, ended}, nil
}

// download is an object that another goroutine reads from the bucket.
type download struct {
	*io.PipeReader
	cancel func()
	ended  <-chan struct{}
}

// Close implements io.Closer.
func (d *download) Close() error {
	d.cancel()
	err := d.PipeReader.Close()
	<-d.ended
	return err
}

// Delete implements Bucket.
func (b watchedBucket) Delete(ctx context.Context, path string) error {
	return b.watch(ctx, func(p *progress) error { return b.bucket.Delete(p.ctx, path) })
}

// List implements Bucket.
func (b watchedBucket) List(ctx context.Context, prefix string, each func(string, int64, time.Time) error) error {
	return b.watch(ctx, func(p *progress) error {
		return b.bucket.List(p.ctx, prefix, func(path string, size int64, modified time.Time) error {
			return p.step(func() error { return each(path, size, modified) })
		})
	})
}

// stream makes a function a reader or a writer.
type stream func([]byte) (int, error)

func (s stream) Read(data []byte) (int, error)  { return s(data) }
func (s stream) Write(data []byte) (int, error) { return s(data) }
