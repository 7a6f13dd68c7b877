package publish_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/publish"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

var seeds = flag.Uint64("seeds", 2, "how many runs TestNoNamedFileIsMissing makes")

// Two clusters share a folder of a bucket, and reach it through every prefix. They publish, pause,
// collect, restore backups and move to new clusters. If this fails, gc deletes a file that is in use.
func TestNoNamedFileIsMissing(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &world{t: t, Rand: rand.New(rand.NewPCG(seed, 0)), objects: map[string]string{}}
				defer w.resumeAll()
				sites := []*site{{c: bubble.Start(t, 1).Client()}, {c: bubble.Start(t, 1).Client(), grace: 2 * time.Second}}
				for range 200 {
					w.step(pick(w, sites))
					for _, s := range sites {
						w.check(s)
					}
				}
				w.resumeAll()
				if w.deleted == 0 {
					t.Error("nothing was ever collected")
				}
			})
		})
	}
}

// folder has all uploads. Each address splits it into a prefix of the bucket and a key.
const folder = "production/eu/daily"

var prefixes = []string{"", "prod", "production/", "production/eu/"}

type world struct {
	*rand.Rand
	t       *testing.T
	bucket  publish.Memory
	objects map[string]string // the whole path of each upload, by its name
	paused  []func()          // each lets a worker finish
	deleted int
}

// site is a cluster with its operator, who restores only backups that are younger than the grace.
type site struct {
	c       *client.Client
	grace   time.Duration
	backups []backup
	since   uint64 // revision of the last restore
}

type backup struct {
	client.RestoreSource
	at time.Time
}

func pick[T any](w *world, from []T) T { return from[w.IntN(len(from))] }

func (w *world) step(s *site) {
	ctx, prefix := w.t.Context(), pick(w, prefixes)
	key := strings.TrimPrefix(folder, prefix)
	s.backups = slices.DeleteFunc(s.backups, func(b backup) bool { return time.Since(b.at) >= s.grace })
	switch n := w.IntN(100); {
	case n < 30:
		w.work(s, prefix, func(store *publish.Store, token uint64) error {
			_, err := store.Publish(ctx, key, token, strings.NewReader("x"), "")
			return err
		})
		if n < 15 { // before anybody takes the publisher's lock
			w.collect(s, pick(w, prefixes))
			w.resumeAll()
		}
	case n < 50:
		w.collect(s, prefix)
	case n < 68 && len(w.paused) > 0:
		i := w.IntN(len(w.paused))
		w.paused[i]()
		w.paused = slices.Delete(w.paused, i, i+1)
	case n < 76:
		if e, err := s.c.Get(ctx, key); err == nil && n%2 == 0 {
			must(s.c.Put(ctx, "copy", e.Value))
		} else if err == nil {
			dropHistory(w.t, s.c, key, client.Fence(w.takeOver(s, key)))
		}
	case n < 82 || s.grace == 0:
		<-time.After(time.Duration(w.IntN(900)) * time.Millisecond)
	case n < 92 || len(s.backups) == 0:
		s.backups = append(s.backups, backup{at: time.Now(), RestoreSource: backUp(w.t, s.c)})
	case n < 99: // restore, collect, and often undo the restore
		undo := backup{at: time.Now(), RestoreSource: backUp(w.t, s.c)}
		s.since = must(s.c.Restore(ctx, pick(w, s.backups).RestoreSource)).Floor
		for _, prefix := range prefixes {
			w.collect(s, prefix)
		}
		if w.check(s); n%2 == 0 && time.Since(undo.at) < s.grace {
			s.since = must(s.c.Restore(ctx, undo.RestoreSource)).Floor
		}
	default:
		w.resumeAll() // the old cluster stops
		last := backUp(w.t, s.c)
		s.c, s.backups = bubble.Start(w.t, 1).Client(), nil
		s.since = must(s.c.Restore(ctx, last)).Floor
	}
}

func (w *world) collect(s *site, prefix string) {
	w.work(s, prefix, func(store *publish.Store, token uint64) error {
		_, err := store.Collect(w.t.Context(), strings.TrimPrefix(folder, prefix), token, publish.CollectOptions{Grace: cmp.Or(s.grace, publish.NoGrace)})
		return err
	})
}

func backUp(t *testing.T, c *client.Client) client.RestoreSource {
	var file []byte
	must(0, c.Backup(t.Context(), func(r io.Reader) (err error) { file, err = io.ReadAll(r); return err }))
	return client.RestoreSource{Open: func() (io.ReadCloser, int64, error) {
		return io.NopCloser(bytes.NewReader(file)), int64(len(file)), nil
	}}
}

func (w *world) takeOver(s *site, key string) uint64 {
	_, _ = s.c.Revoke(w.t.Context(), key) // it may be free
	lease := must(s.c.Lock(w.t.Context(), key, client.LockOptions{TTL: time.Hour}))
	w.t.Cleanup(func() { _ = lease.Release(context.Background()) })
	return lease.Token()
}

// work runs a worker until it ends, or until it pauses before or after a call of the bucket.
func (w *world) work(s *site, prefix string, do func(*publish.Store, uint64) error) {
	token, pauseAt := w.takeOver(s, strings.TrimPrefix(folder, prefix)), w.IntN(7)
	yield, resume := make(chan struct{}), make(chan struct{})
	store := publish.New(s.c, view{w, prefix, func() {
		if pauseAt--; pauseAt == 0 {
			w.paused = append(w.paused, func() { close(resume); <-yield })
			yield <- struct{}{}
			<-resume
		}
	}})
	go func() {
		defer close(yield)
		err := do(store.WithTimeout(time.Hour), token)
		if _, stale := errors.AsType[*client.StaleOwnerError](err); err != nil && !stale && !strings.Contains(err.Error(), "restored") {
			w.t.Error(err)
		}
	}()
	<-yield
}

func (w *world) resumeAll() {
	for _, resume := range w.paused {
		resume()
	}
	w.paused = nil
}

// check looks for the file of each value. The grace doesn't cover a copy that a backup brings back.
func (w *world) check(s *site) {
	for e, err := range s.c.All(w.t.Context(), "", client.Values()) {
		must(0, err)
		if strings.HasPrefix(e.Key, "_") || e.Key == "copy" && e.Revision < s.since {
			continue
		}
		var p publish.Pointer
		must(0, json.Unmarshal(must(e.Bytes()), &p))
		if _, err := w.bucket.Open(w.t.Context(), w.objects[path.Base(p.Object)]); err != nil {
			w.t.Fatalf("the file of %s is missing: %v", e.Key, err)
		}
	}
}

// view is the bucket under a prefix.
type view struct {
	*world
	prefix string
	pause  func()
}

func (v view) Create(ctx context.Context, object string, size int64, r io.Reader) error {
	v.pause()
	defer v.pause()
	v.objects[path.Base(object)] = v.prefix + object
	return v.bucket.Create(ctx, v.prefix+object, size, r)
}

func (v view) Open(ctx context.Context, object string) (io.ReadCloser, error) {
	return v.bucket.Open(ctx, v.prefix+object)
}

func (v view) Delete(ctx context.Context, object string) error {
	v.pause()
	v.deleted++
	return v.bucket.Delete(ctx, v.prefix+object)
}

func (v view) List(ctx context.Context, prefix string, each func(string, int64, time.Time) error) error {
	v.pause()
	defer v.pause()
	return v.bucket.List(ctx, v.prefix+prefix, func(object string, size int64, modified time.Time) error {
		return each(strings.TrimPrefix(object, v.prefix), size, modified)
	})
}
