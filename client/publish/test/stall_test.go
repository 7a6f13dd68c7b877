package publish_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/publish"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// slowBucket calls wait before each call and each byte. Like a file system, it ignores the context.
type slowBucket struct {
	publish.Bucket
	wait func(place string)
}

type slowReader struct {
	io.Reader
	wait func()
}

func (r slowReader) Read(b []byte) (int, error) {
	r.wait()
	return r.Reader.Read(b[:1])
}

func (b slowBucket) Create(ctx context.Context, path string, size int64, r io.Reader) error {
	defer b.wait("commit")
	return b.Bucket.Create(ctx, path, size, slowReader{r, func() { b.wait("write") }})
}

func (b slowBucket) Open(ctx context.Context, path string) (io.ReadCloser, error) {
	b.wait("open")
	r, err := b.Bucket.Open(ctx, path)
	return io.NopCloser(slowReader{r, func() { b.wait("read") }}), err
}

func (b slowBucket) Delete(ctx context.Context, path string) error {
	b.wait("delete")
	return b.Bucket.Delete(ctx, path)
}

func (b slowBucket) List(ctx context.Context, prefix string, each func(string, int64, time.Time) error) error {
	b.wait("list")
	return b.Bucket.List(ctx, prefix, each)
}

// If this fails, a silent bucket holds a lock for ever, or slow work is given up.
func TestSilentBucket(t *testing.T) {
	for _, silent := range []string{"nowhere", "write", "commit", "open", "read", "list", "delete"} {
		t.Run(silent, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, ctx, bucket := bubble.Start(t, 1).Client(), t.Context(), &publish.Memory{}
				lease := must(c.Lock(ctx, "k", client.LockOptions{}))
				defer lease.Release(ctx)
				must(publish.New(c, bucket).Publish(ctx, "k", lease.Token(), strings.NewReader("old"), ""))
				store := publish.New(c, slowBucket{bucket, func(place string) {
					delay := 800 * time.Millisecond
					if place == silent {
						delay = 15 * time.Second
					}
					select {
					case <-time.After(delay):
					case <-ctx.Done():
					}
				}}).WithTimeout(time.Second)
				_, published := store.Publish(ctx, "k", lease.Token(), strings.NewReader("content"), "")
				file, _, fetched := store.Open(ctx, "k")
				if fetched == nil {
					<-time.After(3 * time.Second) // a slow caller is no stall
					_, fetched = io.ReadAll(file)
					file.Close()
				}
				dropHistory(t, c, "k", lease.Fence())
				_, collected := store.Collect(ctx, "k", lease.Token(), publish.CollectOptions{Grace: publish.NoGrace})
				want := publish.ErrStalled
				if silent == "nowhere" {
					want = nil
				}
				if err := errors.Join(published, fetched, collected); !errors.Is(err, want) {
					t.Errorf("got %v, want %v", err, want)
				}
			})
		})
	}
}

// bufferingBucket reads a whole upload, and then takes 20 s to send it.
type bufferingBucket struct {
	publish.Bucket
	watches bool
}

func (b bufferingBucket) WatchesUploads() bool { return b.watches }

func (b bufferingBucket) Create(ctx context.Context, path string, size int64, r io.Reader) error {
	err := b.Bucket.Create(ctx, path, size, r)
	select {
	case <-time.After(20 * time.Second):
	case <-ctx.Done():
	}
	return errors.Join(err, ctx.Err())
}

// If this fails, a short timeout has no effect on a large upload, or ends one that is known to move.
func TestBufferedUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := bubble.Start(t, 1).Client(), t.Context()
		lease := must(c.Lock(ctx, "k", client.LockOptions{}))
		defer lease.Release(ctx)
		for _, u := range []struct {
			timeout time.Duration
			watches bool
			want    error
		}{{5 * time.Second, false, publish.ErrStalled}, {15 * time.Second, false, nil}, {5 * time.Second, true, nil}} {
			store := publish.New(c, bufferingBucket{&publish.Memory{}, u.watches}).WithTimeout(u.timeout)
			if _, err := store.Publish(ctx, "k", lease.Token(), strings.NewReader(strings.Repeat("x", 1<<20)), ""); !errors.Is(err, u.want) {
				t.Errorf("%+v: got %v", u, err)
			}
		}
	})
}
