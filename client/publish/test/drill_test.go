package publish_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/client/internal/steps"
	"github.com/fencekv/fencekv/client/publish"
)

var runs = flag.Int("runs", 12, "how often to stop workers at each kind of step")

// TestStopped: workers publish and collect, and are killed, or paused while the
// next works, each at another step of the store's or the bucket's. Goal: whenever
// anybody looks, the pointer names an object that is there and whole, nothing is
// deleted that it names, and it never goes back behind a publish that was
// acknowledged; in the end only the last file is left.
func TestStopped(t *testing.T) {
	server := clienttest.New(t)
	violations, killed, paused, published := 0, 0, 0, 0
	for run := range *runs {
		d := &drill{
			t: t, server: server, key: fmt.Sprintf("reports/%d.pdf", run), bucket: &publish.Memory{},
			rng: rand.New(rand.NewPCG(uint64(run), 11)), contents: map[string]string{},
		}
		for at := range 4 {
			d.work(at, 2+run%31+d.rng.IntN(8))
		}
		d.work(4, -1)
		d.end()
		violations += d.violations
		killed, paused, published = killed+d.killed, paused+d.paused, published+d.published
	}
	if violations > 0 {
		t.Errorf("%d violations", violations)
	}
	t.Logf("%d workers were killed, %d paused, %d have published", killed, paused, published)
}

// drill is one key.
type drill struct {
	t        *testing.T
	server   *clienttest.Server
	key      string
	bucket   *publish.Memory
	rng      *rand.Rand
	contents map[string]string // by object, of all that was ever uploaded
	acked    uint64            // newest token whose publish was acknowledged
	depth    int               // workers that are paused

	violations, killed, paused, published int
}

// work is one worker's life, which ends or is paused after so many steps.
func (d *drill) work(number, after int) {
	ctx, cancel := context.WithCancel(d.t.Context())
	defer cancel()
	life := &steps.Life{Left: after}
	life.Then = func() error {
		if d.depth < 2 && d.rng.IntN(2) == 0 {
			d.paused++
			d.depth++
			d.work(number+100, 2+d.rng.IntN(40))
			d.depth--
			return nil
		}
		d.killed++
		cancel()
		return steps.ErrDead
	}
	c, err := client.New(client.Config{Endpoints: []string{d.server.URL}, Transport: life, Timeout: time.Minute})
	if err != nil {
		d.t.Fatal(err)
	}
	defer c.Close()
	// Whoever takes over does not wait for the lease of the one before to end.
	_, _ = d.server.Client().Revoke(ctx, d.key)
	lease, err := c.Lock(ctx, d.key, client.LockOptions{TTL: time.Hour})
	if err != nil {
		return
	}
	content := fmt.Sprintf("report %d of the holder of token %d", number, lease.Token())
	store := publish.New(c, &watched{d, life})
	p, err := store.Publish(lease.Context(), d.key, lease.Token(), bytes.NewReader([]byte(content)), "application/pdf")
	if err == nil {
		d.published++
		d.acked = max(d.acked, p.Token)
	}
	d.look("after a publish")
	_, _ = store.Collect(lease.Context(), d.key, lease.Token(), publish.CollectOptions{Grace: publish.NoGrace})
	d.look("after a collection")
	_ = lease.Release(ctx)
}

// look is a reader.
func (d *drill) look(when string) *publish.Pointer {
	var got bytes.Buffer
	p, err := publish.New(d.server.Client(), d.bucket).Fetch(d.t.Context(), d.key, &got)
	if missing := (*client.NotFoundError)(nil); errors.As(err, &missing) && d.acked == 0 {
		return &publish.Pointer{}
	}
	if err != nil {
		d.violate("%s: %v", when, err)
		return &publish.Pointer{}
	}
	if got.String() != d.contents[p.Object] || p.Token < d.acked {
		d.violate("%s: %+v is %q; acknowledged was token %d", when, p, got.String(), d.acked)
	}
	return p
}

func (d *drill) violate(format string, args ...any) {
	d.violations++
	d.t.Errorf(d.key+" "+format, args...)
}

// end checks that only the last file is left once the history has dropped the others.
func (d *drill) end() {
	last := d.look("in the end")
	lease := lock(d.t, d.server, d.key)
	dropHistory(d.t, d.server.Client(), d.key, lease.Fence())
	must(publish.New(d.server.Client(), d.bucket).Collect(d.t.Context(), d.key, lease.Token(), publish.CollectOptions{Grace: publish.NoGrace}))
	err := d.bucket.List(d.t.Context(), "", func(path string, _ int64, _ time.Time) error {
		if path != last.Object {
			d.violate("%s was not collected", path)
		}
		return nil
	})
	e, got := d.server.Client().Get(d.t.Context(), "_uploads/"+url.PathEscape(d.key))
	want := `{"marks":[{"upload":"` + last.Object[len(d.key)+1:] + `","state":"published"}]}`
	if err != nil || got != nil || string(e.Value) != want {
		d.violate("the ledger is %s, %v %v, want %s", e.Value, err, got, want)
	}
}

// watched is the bucket as a worker sees it, who may be stopped before and after
// each call.
type watched struct {
	d    *drill
	life *steps.Life
}

func (w *watched) step(act func() error) error {
	if err := w.life.Step(); err != nil {
		return err
	}
	err := act()
	w.d.look("after a call of the bucket")
	return errors.Join(err, w.life.Step())
}

func (w *watched) Create(ctx context.Context, path string, size int64, r io.Reader) error {
	return w.step(func() error {
		content, err := io.ReadAll(r)
		if err != nil {
			return err
		}
		w.d.contents[path] = string(content)
		return w.d.bucket.Create(ctx, path, size, bytes.NewReader(content))
	})
}

func (w *watched) Open(ctx context.Context, path string) (io.ReadCloser, error) {
	return w.d.bucket.Open(ctx, path)
}

func (w *watched) Delete(ctx context.Context, path string) error {
	return w.step(func() error { return w.d.bucket.Delete(ctx, path) })
}

func (w *watched) List(ctx context.Context, prefix string, each func(string, int64, time.Time) error) error {
	return w.step(func() error { return w.d.bucket.List(ctx, prefix, each) })
}
