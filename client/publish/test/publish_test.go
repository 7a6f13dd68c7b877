package publish_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/client/publish"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// buckets are the kinds this package has.
func buckets(t *testing.T) map[string]publish.Bucket {
	return map[string]publish.Bucket{"memory": &publish.Memory{}, "directory": publish.Dir(t.TempDir())}
}

// lock takes a lock whatever its holder thinks.
func lock(t *testing.T, server *clienttest.Server, resource string) *client.Lease {
	t.Helper()
	c := server.Client()
	_, _ = c.Revoke(t.Context(), resource)
	lease, err := c.Lock(t.Context(), resource, client.LockOptions{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = lease.Release(context.Background()) })
	return lease
}

func paths(t *testing.T, b publish.Bucket, prefix string) (all []string) {
	t.Helper()
	if err := b.List(t.Context(), prefix, func(path string, _ int64, _ time.Time) error {
		all = append(all, path)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	slices.Sort(all)
	return all
}

// TestLateWorker: worker A makes a report, and is paused before it uploads it. B
// takes over and publishes. Goal: when A wakes, readers see B's report, and A's is
// refused or lies unreferenced until it is collected. At a fixed path A's late
// write is what readers get from then on.
func TestLateWorker(t *testing.T) {
	server := clienttest.New(t)
	for name, bucket := range buckets(t) {
		t.Run(name, func(t *testing.T) {
			key := name + "/report.pdf"
			store := publish.New(server.Client(), bucket)
			a := lock(t, server, name+"/")
			// A's upload is done, and before it can publish it is paused.
			var b *client.Lease
			late := &between{Bucket: bucket, after: func() {
				b = lock(t, server, name+"/")
				if _, err := store.Publish(t.Context(), key, b.Token(), strings.NewReader("B"), ""); err != nil {
					t.Error(err)
				}
			}}
			var stale *client.StaleOwnerError
			_, err := publish.New(server.Client(), late).Publish(t.Context(), key, a.Token(), strings.NewReader("A"), "")
			if !errors.As(err, &stale) || stale.MaxToken != b.Token() {
				t.Fatalf("A's publish is %v", err)
			}
			// Nor can A upload once more.
			_, err = store.Publish(t.Context(), key, a.Token(), strings.NewReader("A"), "")
			if !errors.As(err, &stale) {
				t.Fatalf("A's second publish is %v", err)
			}
			read := func() string {
				var got bytes.Buffer
				if p, err := store.Fetch(t.Context(), key, &got); err != nil || p.Token != b.Token() {
					t.Errorf("%+v, %v", p, err)
				}
				return got.String()
			}
			if got := read(); got != "B" {
				t.Errorf("readers see %q", got)
			}
			before := paths(t, bucket, name+"/")
			if len(before) != 2 {
				t.Errorf("the bucket has %v", before)
			}
			dry, err := store.Collect(t.Context(), key, b.Token(), publish.CollectOptions{Grace: publish.NoGrace, Dry: true})
			if err != nil || len(dry.Deleted) != 1 || !slices.Equal(paths(t, bucket, name+"/"), before) {
				t.Errorf("a dry collection: %+v, %v", dry, err)
			}
			young, err := store.Collect(t.Context(), key, b.Token(), publish.CollectOptions{Grace: time.Hour})
			if err != nil || len(young.Deleted) != 0 || len(young.Kept) != 2 {
				t.Errorf("within the grace: %+v, %v", young, err)
			}
			done, err := store.Collect(t.Context(), key, b.Token(), publish.CollectOptions{Grace: publish.NoGrace})
			if err != nil || !slices.Equal(done.Deleted, dry.Deleted) || len(done.Kept) != 1 || len(paths(t, bucket, name+"/")) != 1 {
				t.Errorf("collected: %+v, %v", done, err)
			}
			if got := read(); got != "B" {
				t.Errorf("readers see %q", got)
			}
			_, err = store.Collect(t.Context(), key, a.Token(), publish.CollectOptions{Grace: publish.NoGrace})
			if !errors.As(err, &stale) {
				t.Errorf("A's collection is %v", err)
			}
		})
	}
}

// between is a bucket that does something once behind an upload.
type between struct {
	publish.Bucket
	after func()
}

func (b *between) Create(ctx context.Context, path string, size int64, r io.Reader) error {
	err := b.Bucket.Create(ctx, path, size, r)
	b.after()
	return err
}

// TestSameHolder: one worker publishes for as long as it likes. Goal: its earlier
// files are collected, and what it uploads just now is not.
func TestSameHolder(t *testing.T) {
	server := clienttest.New(t)
	bucket := &publish.Memory{}
	store := publish.New(server.Client(), bucket)
	lease := lock(t, server, "report")
	put := func(s *publish.Store, content string) error {
		_, err := s.Publish(t.Context(), "report", lease.Token(), strings.NewReader(content), "text/plain")
		return err
	}
	for _, content := range []string{"1", "2", "2"} {
		if err := put(store, content); err != nil {
			t.Fatal(err)
		}
	}
	dropHistory(t, server.Client(), "report", lease.Fence())
	var during *publish.Collection
	uploading := &between{Bucket: bucket, after: func() {
		var err error
		if during, err = store.Collect(t.Context(), "report", lease.Token(), publish.CollectOptions{Grace: publish.NoGrace}); err != nil {
			t.Error(err)
		}
	}}
	if err := put(publish.New(server.Client(), uploading), "3"); err != nil {
		t.Fatal(err)
	}
	if len(during.Deleted) != 2 || len(during.Kept) != 2 {
		t.Errorf("beside an upload %+v was collected", during)
	}
	var got bytes.Buffer
	if p, err := store.Fetch(t.Context(), "report", &got); err != nil || got.String() != "3" || p.ContentType != "text/plain" {
		t.Errorf("%q, %+v, %v", got.String(), p, err)
	}
}

// TestOften: a key is published over and over, each time long before the grace of the
// one before is over. Goal: no file is collected within its grace, and each is some
// time after it.
func TestOften(t *testing.T) {
	server := clienttest.New(t)
	bucket := &publish.Memory{}
	store := publish.New(server.Client(), bucket)
	lease := lock(t, server, "often")
	const grace = 300 * time.Millisecond
	type replaced struct {
		object string
		at     time.Time // not before it
	}
	var past []replaced
	gone := 0
	for begun := time.Now(); gone < 10; {
		if time.Since(begun) > time.Minute {
			t.Fatalf("%d uploads of %d were collected", gone, len(past))
		}
		at := time.Now()
		p, err := store.Publish(t.Context(), "often", lease.Token(), strings.NewReader("x"), "")
		if err != nil {
			t.Fatal(err)
		}
		if n := len(past); n > 0 {
			past[n-1].at = at
		}
		past = append(past, replaced{object: p.Object})
		done, err := store.Collect(t.Context(), "often", lease.Token(), publish.CollectOptions{Grace: grace})
		if err != nil {
			t.Fatal(err)
		}
		for _, object := range done.Deleted {
			i := slices.IndexFunc(past, func(r replaced) bool { return r.object == object })
			if past[i].at.IsZero() || time.Since(past[i].at) < grace {
				t.Fatalf("%s was collected within its grace", object)
			}
			gone++
		}
	}
}

// A collection under one token fails to delete. Goal: the next
// one under it goes on.
func TestStoppedCollection(t *testing.T) {
	server := clienttest.New(t)
	bucket := &stuck{Bucket: &publish.Memory{}}
	store := publish.New(server.Client(), bucket)
	lease := lock(t, server, "report")
	for _, content := range []string{"1", "2"} {
		if _, err := store.Publish(t.Context(), "report", lease.Token(), strings.NewReader(content), ""); err != nil {
			t.Fatal(err)
		}
	}
	dropHistory(t, server.Client(), "report", lease.Fence())
	bucket.failing = true
	second := must(store.Pointer(t.Context(), "report"))
	if _, err := store.Collect(t.Context(), "report", lease.Token(), publish.CollectOptions{Grace: publish.NoGrace}); !errors.Is(err, errStuck) {
		t.Fatal(err)
	}
	// One that stays for good keeps no other from being deleted.
	for range 2 {
		if _, err := store.Publish(t.Context(), "report", lease.Token(), strings.NewReader("3"), ""); err != nil {
			t.Fatal(err)
		}
	}
	dropHistory(t, server.Client(), "report", lease.Fence())
	bucket.only = second.Object
	if some, err := store.Collect(t.Context(), "report", lease.Token(), publish.CollectOptions{Grace: publish.NoGrace}); !errors.Is(err, errStuck) || len(some.Deleted) != 2 || len(some.Kept) != 2 {
		t.Fatalf("%+v, %v", some, err)
	}
	bucket.failing = false
	done, err := store.Collect(t.Context(), "report", lease.Token(), publish.CollectOptions{Grace: publish.NoGrace})
	if err != nil || len(done.Deleted) != 1 || len(paths(t, bucket, "")) != 1 {
		t.Errorf("%+v, %v", done, err)
	}
}

var errStuck = errors.New("stuck")

// stuck is a bucket that deletes nothing while it is failing.
type stuck struct {
	publish.Bucket
	failing bool
	only    string // empty for all
}

func (b *stuck) Delete(ctx context.Context, path string) error {
	if b.failing && (b.only == "" || b.only == path) {
		return errStuck
	}
	return b.Bucket.Delete(ctx, path)
}

// Every key the store takes can be published, however long its escapes are.
func TestLongKeys(t *testing.T) {
	server := clienttest.New(t)
	store := publish.New(server.Client(), &publish.Memory{})
	for _, key := range []string{strings.Repeat("k", 512), strings.Repeat("ä", 256), strings.Repeat("a/", 255) + "b", "sha256/x"} {
		lease := lock(t, server, key)
		for range 2 {
			if _, err := store.Publish(t.Context(), key, lease.Token(), strings.NewReader(key), ""); err != nil {
				t.Fatalf("%.20s: %v", key, err)
			}
		}
		dropHistory(t, server.Client(), key, lease.Fence())
		done, err := store.Collect(t.Context(), key, lease.Token(), publish.CollectOptions{Grace: publish.NoGrace})
		if err != nil || len(done.Deleted) != 1 || len(done.Kept) != 1 {
			t.Errorf("%.20s: %+v, %v", key, done, err)
		}
		var got bytes.Buffer
		if _, err := store.Fetch(t.Context(), key, &got); err != nil || got.String() != key {
			t.Errorf("%.20s: %q, %v", key, &got, err)
		}
	}
}

// The pointer of a key that is published often was moved by hand. Goal: what that
// replaced keeps its grace, and is collected behind it.
func TestMovedByHand(t *testing.T) {
	server := clienttest.New(t)
	bucket := &publish.Memory{}
	store := publish.New(server.Client(), bucket)
	lease := lock(t, server, "report")
	put := func() *publish.Pointer {
		p, err := store.Publish(t.Context(), "report", lease.Token(), strings.NewReader("x"), "")
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	move := func(to *publish.Pointer) {
		value, err := json.Marshal(to)
		if err == nil {
			_, err = server.Client().Put(t.Context(), "report", value, client.ContentType(publish.PointerType), lease.Fence())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	gone := func(p *publish.Pointer) bool {
		_, err := bucket.Open(t.Context(), p.Object)
		return errors.Is(err, fs.ErrNotExist)
	}
	collect := func(grace time.Duration) {
		if _, err := store.Collect(t.Context(), "report", lease.Token(), publish.CollectOptions{Grace: grace}); err != nil {
			t.Fatal(err)
		}
	}
	const grace = 300 * time.Millisecond
	first := put()
	if _, err := server.Client().Delete(t.Context(), "report", lease.Fence()); err != nil {
		t.Fatal(err)
	}
	for begun := time.Now(); !gone(first); put() {
		if collect(grace); time.Since(begun) > time.Minute {
			t.Fatal("what a delete replaced is not collected")
		}
	}

	back := put()
	other := put()
	replaced := time.Now()
	for time.Since(replaced) < grace { // back is past its grace
		collect(time.Hour)
	}
	move(back)
	collect(grace)
	moved := time.Now()
	move(other)
	if collect(grace); gone(back) && time.Since(moved) < grace {
		t.Error("what was replaced by hand just now is collected")
	}
	for begun := time.Now(); !gone(back); put() {
		if collect(grace); time.Since(begun) > time.Minute {
			t.Fatal("what was replaced by hand is not collected")
		}
	}
}

// Content that changes while it is uploaded is not published.
func TestContentChanges(t *testing.T) {
	server := clienttest.New(t)
	for name, bucket := range buckets(t) {
		store := publish.New(server.Client(), bucket)
		lease := lock(t, server, name)
		if _, err := store.Publish(t.Context(), name, lease.Token(), strings.NewReader("good"), ""); err != nil {
			t.Fatal(err)
		}
		_, err := store.Publish(t.Context(), name, lease.Token(), &changing{strings.NewReader("one!"), strings.NewReader("two!")}, "")
		if !errors.Is(err, publish.ErrChanged) {
			t.Errorf("%s: %v", name, err)
		}
		var got bytes.Buffer
		if _, err := store.Fetch(t.Context(), name, &got); err != nil || got.String() != "good" {
			t.Errorf("%s: %q, %v", name, &got, err)
		}
	}
}

// changing is a file that is another the second time.
type changing struct {
	io.ReadSeeker
	second io.ReadSeeker
}

func (c *changing) Seek(int64, int) (int64, error) {
	c.ReadSeeker = c.second
	return 0, nil
}

// Answers are lost before anything is uploaded. Goal: that is not taken for a publish
// whose outcome is unknown.
func TestTouchUnknown(t *testing.T) {
	server := clienttest.New(t)
	lease := lock(t, server, "report")
	c, err := client.New(client.Config{Endpoints: []string{server.URL}, Timeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	server.LoseAnswers(-1)
	defer server.LoseAnswers(0)
	bucket := &publish.Memory{}
	var away *client.UnavailableError
	if _, err := publish.New(c, bucket).Publish(t.Context(), "report", lease.Token(), strings.NewReader("x"), ""); !errors.As(err, &away) {
		t.Errorf("publish ends with %v", err)
	}
	if _, err := publish.New(c, bucket).Collect(t.Context(), "report", lease.Token(), publish.CollectOptions{Grace: publish.NoGrace}); !errors.As(err, &away) {
		t.Errorf("collect ends with %v", err)
	}
}

// Keys with uploads are found whatever became of them; what is not ours stays.
func TestKeys(t *testing.T) {
	server := clienttest.New(t)
	c := server.Client()
	for name, bucket := range buckets(t) {
		store := publish.New(c, bucket)
		prefix := name + "/r ü/"
		lease := lock(t, server, prefix)
		for _, key := range []string{"live", "deleted", "other", "a/b"} {
			if _, err := store.Publish(t.Context(), prefix+key, lease.Token(), strings.NewReader("x"), ""); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := c.Delete(t.Context(), prefix+"deleted", lease.Fence()); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Put(t.Context(), prefix+"other", []byte("plain"), lease.Fence()); err != nil {
			t.Fatal(err)
		}
		dropHistory(t, c, prefix+"other", lease.Fence())
		foreign := wire.KeyPath(prefix+"live") + "/1-report.pdf"
		if err := bucket.Create(t.Context(), foreign, 1, strings.NewReader("x")); err != nil {
			t.Fatal(err)
		}
		keys, err := store.Keys(t.Context(), prefix)
		if err != nil || !slices.Equal(keys, []string{prefix + "a/b", prefix + "deleted", prefix + "live", prefix + "other"}) {
			t.Fatalf("%q, %v", keys, err)
		}
		deleted := 0
		for _, key := range keys {
			done, err := store.Collect(t.Context(), key, lock(t, server, prefix).Token(), publish.CollectOptions{Grace: publish.NoGrace})
			if err != nil {
				t.Fatal(err)
			}
			deleted += len(done.Deleted)
		}
		if left := paths(t, bucket, wire.KeyPath(prefix)); deleted != 1 || len(left) != 4 || !slices.Contains(left, foreign) {
			t.Errorf("%d deleted, left %q", deleted, left)
		}
	}
}

// Files are what was published, or there is an error.
func TestVerified(t *testing.T) {
	server := clienttest.New(t)
	dir := t.TempDir()
	store := publish.New(server.Client(), publish.Dir(dir))
	lease := lock(t, server, "odd key/%/")
	key := "odd key/%/..:file"
	content := strings.Repeat("x", 1<<20)
	p, err := store.Publish(t.Context(), key, lease.Token(), strings.NewReader(content), "")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, filepath.FromSlash(p.Object))
	for name, damage := range map[string]func() error{
		"cut":    func() error { return os.Truncate(file, 1<<19) },
		"longer": func() error { return os.WriteFile(file, []byte(content+"x"), 0o600) },
		"other":  func() error { return os.WriteFile(file, []byte(strings.Repeat("y", 1<<20)), 0o600) },
	} {
		if err := damage(); err != nil {
			t.Fatal(err)
		}
		var bad *publish.ContentError
		if _, err := store.Fetch(t.Context(), key, io.Discard); !errors.As(err, &bad) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if _, err := store.Fetch(t.Context(), key, io.Discard); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing: %v", err)
	}
}

// A key with a value that is no pointer is left alone.
func TestNotPointer(t *testing.T) {
	server := clienttest.New(t)
	bucket := &publish.Memory{}
	store := publish.New(server.Client(), bucket)
	lease := lock(t, server, "limit")
	if _, err := server.Client().Put(t.Context(), "limit", []byte("7"), lease.Fence()); err != nil {
		t.Fatal(err)
	}
	if _, err := store.Publish(t.Context(), "limit", lease.Token(), strings.NewReader("x"), ""); !errors.Is(err, publish.ErrNotPointer) {
		t.Errorf("publish: %v", err)
	}
	if _, _, err := store.Open(t.Context(), "limit"); !errors.Is(err, publish.ErrNotPointer) {
		t.Errorf("open: %v", err)
	}
	var missing *client.NotFoundError
	if _, _, err := store.Open(t.Context(), "other"); !errors.As(err, &missing) {
		t.Errorf("open of nothing: %v", err)
	}
	if left := paths(t, bucket, ""); len(left) != 0 {
		t.Errorf("%v was uploaded", left)
	}
}

// An upload whose answer was lost on the way was sent again underneath, and finds
// itself. Goal: it is published if it is whole, and only then.
func TestOwnUpload(t *testing.T) {
	server := clienttest.New(t)
	lease := lock(t, server, "report")
	for name, content := range map[string]string{"whole": "content", "cut": "cont"} {
		bucket := &twice{Bucket: &publish.Memory{}, first: content}
		_, err := publish.New(server.Client(), bucket).Publish(t.Context(), "report", lease.Token(), strings.NewReader("content"), "")
		if bad := (*publish.ContentError)(nil); name == "whole" && err != nil || name == "cut" && !errors.As(err, &bad) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// twice is a bucket in which an object is there before its creation arrives.
type twice struct {
	publish.Bucket
	first string
}

func (b *twice) Create(ctx context.Context, path string, size int64, r io.Reader) error {
	first := b.Bucket.Create(ctx, path, int64(len(b.first)), strings.NewReader(b.first))
	return errors.Join(first, b.Bucket.Create(ctx, path, size, r))
}

// The ledger is bounded. What falls out of it is collected under a newer token.
func TestManyUploads(t *testing.T) {
	server := clienttest.New(t)
	bucket := &publish.Memory{}
	store := publish.New(server.Client(), bucket)
	lease := lock(t, server, "often")
	for range 300 {
		if _, err := store.Publish(t.Context(), "often", lease.Token(), strings.NewReader("x"), ""); err != nil {
			t.Fatal(err)
		}
	}
	same, err := store.Collect(t.Context(), "often", lease.Token(), publish.CollectOptions{Grace: publish.NoGrace})
	if err != nil || len(same.Deleted) != 255-keptVersions || len(same.Kept) != 45+keptVersions {
		t.Errorf("under the same token %d of 300 went, %v", len(same.Deleted), err)
	}
	next, err := store.Collect(t.Context(), "often", lock(t, server, "often").Token(), publish.CollectOptions{Grace: publish.NoGrace})
	if err != nil || len(next.Deleted) != 44 || len(next.Kept) != 1+keptVersions {
		t.Errorf("under the next %+v, %v", next, err)
	}
}

// What holds of every bucket.
func TestBucket(t *testing.T) {
	for name, b := range buckets(t) {
		t.Run(name, func(t *testing.T) {
			var creators sync.WaitGroup
			made := make(chan string, 16)
			for i := range 16 {
				creators.Go(func() {
					content := strings.Repeat(string(rune('a'+i)), 100_000)
					switch err := b.Create(t.Context(), "a/b", 100_000, strings.NewReader(content)); {
					case err == nil:
						made <- content
					case !errors.Is(err, fs.ErrExist):
						t.Error(err)
					}
				})
			}
			creators.Wait()
			if len(made) != 1 {
				t.Fatalf("%d created the same object", len(made))
			}
			r, err := b.Open(t.Context(), "a/b")
			if err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(r)
			if r.Close(); err != nil || string(got) != <-made {
				t.Errorf("%d bytes, %v", len(got), err)
			}
			for _, size := range []int64{0, 5} {
				if err := b.Create(t.Context(), "a/short", size, strings.NewReader("xyz")); err == nil {
					t.Errorf("3 bytes of %d are taken", size)
				}
			}
			if err := b.Create(t.Context(), "a/failing", 3, io.MultiReader(strings.NewReader("x"), failing{})); !errors.Is(err, errRead) {
				t.Errorf("a reader that fails: %v", err)
			}
			if got := paths(t, b, "a/"); !slices.Equal(got, []string{"a/b"}) {
				t.Errorf("there is %v", got)
			}
			if err := b.Delete(t.Context(), "a/b"); err != nil {
				t.Error(err)
			}
			if err := b.Delete(t.Context(), "a/b"); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("a second delete: %v", err)
			}
			if _, err := b.Open(t.Context(), "a/b"); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("open of nothing: %v", err)
			}
			if got := append(paths(t, b, "a/"), paths(t, b, "none/")...); len(got) != 0 {
				t.Errorf("there is %v", got)
			}
		})
	}
}

var errRead = errors.New("read fails")

type failing struct{}

func (failing) Read([]byte) (int, error) { return 0, errRead }

// If this fails, a collection with default options deletes a file that a recent backup names.
func TestDefaultGrace(t *testing.T) {
	server, root := clienttest.New(t), t.TempDir()
	c, ctx := server.Client(), t.Context()
	store, lease := publish.New(c, publish.Dir(root)), lock(t, server, "k")
	first := must(store.Publish(ctx, "k", lease.Token(), strings.NewReader("1"), ""))
	second := must(store.Publish(ctx, "k", lease.Token(), strings.NewReader("2"), ""))
	must(c.Erase(ctx, "k"))
	must(c.Delete(ctx, "_uploads/k")) // without the ledger, only the times of the files count
	token := lock(t, server, "k").Token()
	for _, step := range []struct{ days, deleted int }{{1, 0}, {29, 0}, {31, 1}} {
		replaced := time.Now().AddDate(0, 0, -step.days)
		must(0, os.Chtimes(filepath.Join(root, first.Object), time.Time{}, replaced.Add(-time.Hour)))
		must(0, os.Chtimes(filepath.Join(root, second.Object), time.Time{}, replaced))
		if done := must(store.Collect(ctx, "k", token, publish.CollectOptions{})); len(done.Deleted) != step.deleted {
			t.Errorf("after %d days, the collection did %+v", step.days, done)
		}
	}
}
