package koanf_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"

	knadh "github.com/knadh/koanf/v2"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/client/koanf"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func put(t *testing.T, c *client.Client, key, value string, options ...client.WriteOption) {
	t.Helper()
	if _, err := c.Put(t.Context(), key, []byte(value), options...); err != nil {
		t.Fatal(err)
	}
}

func TestRead(t *testing.T) {
	c := clienttest.New(t).Client()
	put(t, c, "app/web/name", "web")
	put(t, c, "app/web/limits/rps", "100")
	put(t, c, "app/web/servers", `["a","b"]`, client.ContentType("application/json; charset=utf-8"))
	put(t, c, "app/web/gone", "x")
	put(t, c, "app/other", "x")
	if _, err := c.Delete(t.Context(), "app/web/gone"); err != nil {
		t.Fatal(err)
	}
	p := koanf.Provider(c, koanf.Options{Prefix: "app/web/"})
	k := knadh.New(".")
	if err := k.Load(p, nil); err != nil {
		t.Fatal(err)
	}
	if got, want := k.All(), (map[string]any{"name": "web", "limits.rps": "100", "servers": []any{"a", "b"}}); !reflect.DeepEqual(got, want) {
		t.Errorf("loaded %v, want %v", got, want)
	}
	if k.Int("limits.rps") != 100 {
		t.Errorf("as a number it is %d", k.Int("limits.rps"))
	}
	if _, err := p.ReadBytes(); !errors.Is(err, koanf.ErrBytes) {
		t.Errorf("ReadBytes: %v", err)
	}
	put(t, c, "app/web/name/first", "x")
	var collision *koanf.CollisionError
	if _, err := p.Read(); !errors.As(err, &collision) || collision.Key != "app/web/name" || collision.Below != "app/web/name/first" {
		t.Errorf("a key that is also a parent: %v", err)
	}
	put(t, c, "app/json/x", "{", client.ContentType("application/json"))
	if _, err := koanf.Provider(c, koanf.Options{Prefix: "app/json/"}).Read(); err == nil {
		t.Error("what is no JSON is read as such")
	}
}

// A program reloads at each change, and reads beside that. Goal: it never runs on half
// a transaction, is told each once, sees the last one, and its watch ends when it says so.
func TestWatch(t *testing.T) {
	server := clienttest.New(t)
	c := server.Client()
	flip := func(n int) {
		value := fmt.Append(nil, n)
		if _, err := c.Txn(t.Context(), "app/", []client.Op{
			client.PutOp("app/a", value, client.Condition{}), client.PutOp("app/nested/b", value, client.Condition{}),
		}); err != nil {
			t.Error(err)
		}
	}
	flip(0)
	p := koanf.Provider(c, koanf.Options{Prefix: "app/"})
	k := knadh.New("/")
	if err := k.Load(p, nil); err != nil {
		t.Fatal(err)
	}
	flip(1) // between the first read and the watch
	const last = 200
	seen, done := 0, make(chan struct{})
	watched := func(event any, err error) {
		if err != nil {
			t.Error(err)
			return
		}
		fresh := knadh.New("/")
		if err := fresh.Load(p, nil); err != nil {
			t.Error(err)
			return
		}
		a, b := fresh.Int("a"), fresh.Int("nested/b")
		if _, isRevision := event.(uint64); a != b || seen != 0 && a != seen+1 || !isRevision {
			t.Errorf("at %v a is %d and b %d, after %d", event, a, b, seen)
		}
		if seen = a; seen == last {
			close(done)
		}
	}
	if err := p.Watch(watched); err != nil {
		t.Fatal(err)
	}
	if err := p.Watch(watched); !errors.Is(err, koanf.ErrWatched) {
		t.Errorf("a second watch: %v", err)
	}
	var beside sync.WaitGroup
	beside.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
			}
			values, err := p.Read()
			if nested, _ := values["nested"].(map[string]any); err != nil || nested["b"] != values["a"] {
				t.Errorf("beside the callbacks it reads %v, %v", values, err)
				return
			}
		}
	})
	for n := 2; n <= last; n++ {
		if n%50 == 0 {
			server.LoseRequests(1)
		}
		flip(n)
	}
	<-done
	beside.Wait()
	for range 2 {
		if err := p.Unwatch(); err != nil {
			t.Fatal(err)
		}
	}
	flip(last + 1) // told to nobody, or done would be closed twice
	if values, err := p.Read(); err != nil || values["a"] != fmt.Sprint(last+1) {
		t.Errorf("without a watch it reads %v, %v", values, err)
	}
}

// Keys elsewhere change, and one is deleted. Goal: what is told is the deletion alone.
func TestWatchTellsOnlyChanges(t *testing.T) {
	c := clienttest.New(t).Client()
	put(t, c, "app/a", "1")
	put(t, c, "app/b", "1")
	p := koanf.Provider(c, koanf.Options{Prefix: "app/"})
	if _, err := p.Read(); err != nil {
		t.Fatal(err)
	}
	put(t, c, "other", "1") // the store is at another revision, the keys are not
	told := make(chan any, 10)
	if err := p.Watch(func(event any, err error) {
		values, readErr := p.Read()
		if want := map[string]any{"a": "1"}; err != nil || readErr != nil || !reflect.DeepEqual(values, want) {
			t.Errorf("told %v, %v: reads %v, %v", event, err, values, readErr)
		}
		told <- event
	}); err != nil {
		t.Fatal(err)
	}
	await(t, "the first tree, told or not", func() bool { return runs("client.(*watch).readStream(") })
	gone, err := c.Delete(t.Context(), "app/b")
	if err != nil {
		t.Fatal(err)
	}
	if event := <-told; event != gone.Revision {
		t.Errorf("told %v, deleted at %d", event, gone.Revision)
	}
	if err := p.Unwatch(); err != nil || len(told) > 0 {
		t.Errorf("%d told beside the deletion; %v", len(told), err)
	}
}

// A watch is ended while its callback runs, and then watches are started and ended by
// many at once. Goal: Unwatch waits for the callback, and no goroutine is left of any.
func TestUnwatch(t *testing.T) {
	c := clienttest.New(t).Client()
	put(t, c, "app/a", "1")
	p := koanf.Provider(c, koanf.Options{Prefix: "app/"})
	inside, release, ended := make(chan bool), make(chan bool), make(chan error, 1)
	if err := p.Watch(func(any, error) { inside <- true; <-release }); err != nil {
		t.Fatal(err)
	}
	<-inside
	go func() { ended <- p.Unwatch() }()
	select {
	case err := <-ended:
		t.Fatalf("Unwatch returns while the callback runs: %v", err)
	case <-time.After(50 * time.Millisecond): // a longer wait could only find more
	}
	close(release)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	var users sync.WaitGroup
	for range 4 {
		users.Go(func() {
			for range 500 {
				if err := p.Watch(func(any, error) {}); err != nil && !errors.Is(err, koanf.ErrWatched) {
					t.Error(err)
				}
				if err := p.Unwatch(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	users.Wait()
	await(t, "the goroutines to end", func() bool { return !runs(follow) })
}

// The store refuses what it had granted. Goal: the callback is told why and the watch
// ends; afterwards the store is read again, and can be watched again.
func TestWatchRefused(t *testing.T) {
	server, door := clienttest.New(t), new(door)
	c, err := client.New(client.Config{Endpoints: []string{server.URL}, Transport: door})
	if err != nil {
		t.Fatal(err)
	}
	put(t, server.Client(), "app/a", "1")
	p := koanf.Provider(c, koanf.Options{Prefix: "app/"})
	told := make(chan error, 10)
	watch := func() {
		t.Helper()
		if err := p.Watch(func(_ any, err error) {
			if values, readErr := p.Read(); err != nil && readErr == nil {
				t.Errorf("the end is told, and %v read as if it were new", values)
			}
			told <- err
		}); err != nil {
			t.Fatal(err)
		}
		if err := <-told; err != nil {
			t.Fatal(err)
		}
	}
	watch()
	door.shut(true)
	err = <-told
	if problem, ok := errors.AsType[*client.Problem](err); !ok || problem.Code != wire.CodeForbidden {
		t.Errorf("told %v", err)
	}
	await(t, "the goroutine to end", func() bool { return !runs(follow) })
	put(t, server.Client(), "app/a", "2")
	door.shut(false)
	if values, err := p.Read(); err != nil || values["a"] != "2" {
		t.Errorf("after the end it reads %v, %v", values, err)
	}
	put(t, server.Client(), "app/a", "3")
	watch()
	if values, err := p.Read(); err != nil || values["a"] != "3" {
		t.Errorf("watched anew it reads %v, %v", values, err)
	}
	if err := p.Unwatch(); err != nil {
		t.Error(err)
	}
}

// If this fails, a watch ends for good if its prefix has no keys.
func TestWatchEmpty(t *testing.T) {
	c := clienttest.New(t).Client()
	p := koanf.Provider(c, koanf.Options{Prefix: "app/"})
	told := make(chan error, 10)
	if err := p.Watch(func(_ any, err error) { told <- err }); err != nil {
		t.Fatal(err)
	}
	defer p.Unwatch()
	if err := <-told; err != nil {
		t.Fatal(err)
	}
	put(t, c, "app/a", "1")
	if err := <-told; err != nil {
		t.Fatal(err)
	}
}

// door lets requests through, or cuts off those under way and refuses the rest.
type door struct {
	mu   sync.Mutex
	cut  []context.CancelFunc // of the requests let through
	deny bool
}

func (d *door) shut(deny bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, cut := range d.cut {
		cut()
	}
	d.cut, d.deny = nil, deny
}

func (d *door) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cut := context.WithCancel(r.Context())
	d.mu.Lock()
	d.cut = append(d.cut, cut)
	deny := d.deny
	d.mu.Unlock()
	if !deny {
		return http.DefaultTransport.RoundTrip(r.WithContext(ctx))
	}
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", wire.TypeProblem)
	w.Header().Set(wire.HeaderNode, "door")
	w.WriteHeader(http.StatusForbidden)
	err := json.NewEncoder(w).Encode(wire.Problem{Code: wire.CodeForbidden, Status: http.StatusForbidden, Outcome: wire.NotApplied})
	return w.Result(), err
}

// follow is the function a watch's goroutine runs.
const follow = "koanf.(*Config).follow("

// runs tells whether a goroutine is in a function, of any test of the package.
func runs(function string) bool {
	var stacks strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&stacks, 2) // to memory: cannot fail
	return strings.Contains(stacks.String(), function)
}

func await(t *testing.T, what string, met func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !met(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited a minute for %s", what)
		}
	}
}
