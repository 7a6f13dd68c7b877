package publish_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/client/publish"
)

// keptVersions is how many earlier values of a key a node keeps by default.
const keptVersions = 8

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// dropHistory writes the value of key again, until the store has dropped all other values.
func dropHistory(t *testing.T, c *client.Client, key string, options ...client.WriteOption) {
	e := must(c.Get(t.Context(), key))
	for range keptVersions {
		must(c.Put(t.Context(), key, e.Value, append(options, client.ContentType(e.ContentType))...))
	}
}

// shelf is a key that was published twice.
type shelf struct {
	t      *testing.T
	c      *client.Client
	bucket *publish.Memory
	key    string
	lease  *client.Lease
	old    *publish.Pointer
	value  []byte // of the old pointer
}

func newShelf(t *testing.T, server *clienttest.Server, key string) *shelf {
	s := &shelf{t: t, c: server.Client(), bucket: &publish.Memory{}, key: key, lease: lock(t, server, key)}
	s.old = s.publish()
	s.value = must(json.Marshal(s.old))
	s.publish()
	return s
}

func (s *shelf) publish() *publish.Pointer {
	return must(publish.New(s.c, s.bucket).Publish(s.t.Context(), s.key, s.lease.Token(), strings.NewReader("x"), ""))
}

func (s *shelf) dropHistory() { dropHistory(s.t, s.c, s.key, s.lease.Fence()) }

func (s *shelf) collect(c *client.Client) {
	must(publish.New(c, s.bucket).Collect(s.t.Context(), s.key, s.lease.Token(), publish.CollectOptions{Grace: publish.NoGrace}))
}

func (s *shelf) has(p *publish.Pointer) bool {
	_, err := s.bucket.Open(s.t.Context(), p.Object)
	return !errors.Is(err, fs.ErrNotExist)
}

// If this fails, gc deletes a file that a fetch or a rollback still needs, or never deletes anything.
func TestCollectKeepsNamedFiles(t *testing.T) {
	server := clienttest.New(t)
	c, ctx := server.Client(), t.Context()
	copyTo := func(s *shelf, key string, options ...client.WriteOption) {
		must(c.Put(ctx, key, s.value, options...))
		s.dropHistory()
	}
	pointer := client.ContentType(publish.PointerType)
	for name, row := range map[string]struct {
		prepare func(*shelf)
		kept    bool
	}{
		"nothing names it":               {(*shelf).dropHistory, false},
		"earlier version":                {func(*shelf) {}, true},
		"deleted key":                    {func(s *shelf) { must(c.Delete(ctx, s.key, s.lease.Fence())) }, true},
		"copy":                           {func(s *shelf) { copyTo(s, "a", pointer) }, true},
		"copy without type, & escapes ü": {func(s *shelf) { copyTo(s, "b") }, true},
		"earlier version of a copy":      {func(s *shelf) { copyTo(s, "c", pointer); must(c.Put(ctx, "c", nil)) }, true},
		"deleted copy":                   {func(s *shelf) { copyTo(s, "d", pointer); must(c.Delete(ctx, "d")) }, true},
		"only the name":                  {func(s *shelf) { s.value = []byte(path.Base(s.old.Object)); copyTo(s, "f") }, true},
		"path in a text":                 {func(s *shelf) { s.value = []byte("url: https://files.example/" + s.old.Object); copyTo(s, "e") }, true},
	} {
		s := newShelf(t, server, "reports/"+name)
		row.prepare(s)
		if s.collect(c); s.has(s.old) != row.kept {
			t.Errorf("%s: kept is %v, want %v", name, !row.kept, row.kept)
		}
	}
}

// If this fails, gc on a whole bucket deletes the current files of publishers that use a prefix of it.
func TestCollectAboveThePrefix(t *testing.T) {
	server, root := clienttest.New(t), t.TempDir()
	c, ctx := server.Client(), t.Context()
	if err := os.Mkdir(filepath.Join(root, "production"), 0o700); err != nil {
		t.Fatal(err)
	}
	below := publish.New(c, publish.Dir(filepath.Join(root, "production")))
	must(below.Publish(ctx, "daily", lock(t, server, "daily").Token(), strings.NewReader("x"), ""))
	key := "production/daily"
	done := must(publish.New(c, publish.Dir(root)).Collect(ctx, key, lock(t, server, key).Token(), publish.CollectOptions{Grace: publish.NoGrace}))
	if len(done.Deleted) > 0 || len(done.Kept) != 1 {
		t.Errorf("gc did %+v", done)
	}
}

// atRequest runs do before the n-th request.
type atRequest struct {
	n  int
	do func()
}

func (a *atRequest) RoundTrip(r *http.Request) (*http.Response, error) {
	if a.n--; a.n == 0 {
		a.do()
	}
	return http.DefaultTransport.RoundTrip(r)
}

// Before each request of a collection in turn, the holder publishes, and somebody copies two
// pointers that then leave the history. If this fails, gc deletes the files of these copies.
func TestCollectBesidePublisher(t *testing.T) {
	server := clienttest.New(t)
	for n, reached := 1, true; reached; n++ {
		s := newShelf(t, server, fmt.Sprint("reports/", n))
		named := []*publish.Pointer{s.old}
		reached = false
		c := must(client.New(client.Config{Endpoints: []string{server.URL}, Transport: &atRequest{n, func() {
			reached = true
			named = append(named, s.publish())
			must(s.c.Put(t.Context(), fmt.Sprint("copies/", n), must(json.Marshal(named))))
			named = append(named, s.publish())
			s.dropHistory()
		}}}))
		s.collect(c)
		c.Close()
		for _, p := range named {
			if !s.has(p) {
				t.Errorf("request %d: %s was deleted", n, p.Object)
			}
		}
	}
}

// If this fails, the uploads of release 0.1.0 are never deleted, or deleted although they are named.
func TestCollectOldNames(t *testing.T) {
	server := clienttest.New(t)
	s := newShelf(t, server, "report")
	var old [2]publish.Pointer
	for i := range old {
		old[i].Object = fmt.Sprintf("report/1-%08d-aaaa-4bbb-8ccc-0123456789ab-%064d", i, 7)
		if err := s.bucket.Create(t.Context(), old[i].Object, 0, strings.NewReader("")); err != nil {
			t.Fatal(err)
		}
	}
	must(s.c.Put(t.Context(), "copy", must(json.Marshal(old[0]))))
	s.lease = lock(t, server, "report")
	if s.collect(s.c); !s.has(&old[1]) {
		t.Error("an upload of unknown origin was deleted")
	}
	must(publish.New(s.c, s.bucket).Collect(t.Context(), s.key, s.lease.Token(), publish.CollectOptions{Grace: publish.NoGrace, Adopt: true}))
	if !s.has(&old[0]) || s.has(&old[1]) {
		t.Errorf("the named upload is kept: %v, the other one: %v", s.has(&old[0]), s.has(&old[1]))
	}
}

// If this fails, the files of a publisher of release 0.3.0 pile up, or a cluster that was made from a
// backup deletes those of the original.
func TestCollectByLedger(t *testing.T) {
	original, copied, ctx := clienttest.New(t), clienttest.New(t), t.Context()
	s := newShelf(t, original, "report")
	old := &publish.Pointer{Object: fmt.Sprintf("report/%d-%032d-%064d", s.lease.Token(), 1, 7)}
	must(0, s.bucket.Create(ctx, old.Object, 0, strings.NewReader("")))
	must(s.c.Put(ctx, "_uploads/report", fmt.Appendf(nil, `{"marks":[{"upload":%q,"state":"published"}]}`, path.Base(old.Object))))
	must(copied.Client().Restore(ctx, backUp(t, s.c)))
	done := must(publish.New(copied.Client(), s.bucket).Collect(ctx, s.key, lock(t, copied, s.key).Token(), publish.CollectOptions{Grace: publish.NoGrace}))
	if len(done.Foreign) != 3 {
		t.Errorf("the copy did %+v", done)
	}
	if s.collect(s.c); s.has(old) {
		t.Error("the original keeps a file that its ledger shows to be its own")
	}
}
