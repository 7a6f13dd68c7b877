package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// address is a port that leads to one cluster, and later to another one.
type address struct{ *proxy.TCP }

func newAddress(t *testing.T, first *clienttest.Server) *address {
	return &address{proxy.NewTCP(t, strings.TrimPrefix(first.URL, "http://"))}
}

// leadTo breaks all connections. New ones reach server.
func (a *address) leadTo(server *clienttest.Server) {
	a.LeadTo(strings.TrimPrefix(server.URL, "http://"))
}

func (a *address) client(t *testing.T) *client.Client {
	c, err := connect(t, client.Config{Endpoints: []string{"http://" + a.Address()}, OnlyEndpoints: true})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// storeWith starts a store in which each key has its own revision, and the value text.
func storeWith(t *testing.T, text string, keys ...string) *clienttest.Server {
	server := clienttest.New(t)
	for _, key := range keys {
		if _, err := server.Client().Put(t.Context(), key, []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	return server
}

func contents(tree *client.Tree) string {
	values := map[string]string{}
	for key, k := range tree.Keys {
		values[key] = string(k.Value)
	}
	return fmt.Sprint(values)
}

// If this fails, a program keeps the configuration of a cluster that is gone, or mixes it with that of
// the new one.
func TestFollowAnotherStore(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name string
		keys []string
		want string
	}{
		{"older", []string{"c"}, "map[c:new]"},
		{"same revisions", []string{"a", "b"}, "map[a:new b:new]"},
		{"newer", []string{"c", "d", "e"}, "map[c:new d:new e:new]"},
	} {
		old, next := storeWith(t, "old", "a"), storeWith(t, "new", test.keys...)
		at := newAddress(t, old)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		var got []string
		for tree, err := range at.client(t).Follow(ctx, "") {
			switch replaced, ok := errors.AsType[*client.ReplacedError](err); {
			case ok && replaced.Old != replaced.New:
				got = append(got, "replaced")
			case err != nil:
				got = append(got, err.Error())
			default:
				got = append(got, contents(tree))
			}
			if len(got) == 1 {
				old.Client().Put(ctx, "b", []byte("old")) // when this arrives, a stream is open
			} else if len(got) == 2 {
				at.leadTo(next)
			} else if err == nil {
				break
			}
		}
		cancel()
		if diff := cmp.Diff([]string{"map[a:old]", "map[a:old b:old]", "replaced", test.want}, got); diff != "" {
			t.Errorf("%s: %s", test.name, diff)
		}
	}
}

// If this fails, a program applies the changes of one cluster to the keys of another one.
func TestWatchOfAnotherStore(t *testing.T) {
	t.Parallel()
	at, next := newAddress(t, storeWith(t, "old", "a")), storeWith(t, "new", "b", "c")
	c := at.client(t)
	tree, err := c.Tree(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	var ends []error
	for e, err := range at.client(t).Watch(t.Context(), "", 0) {
		if err != nil || e.Revision > 1 {
			ends = append(ends, err)
			break
		}
		at.leadTo(next)
	}
	for _, watch := range []func(func(*client.Event, error) bool){
		c.Watch(t.Context(), "", tree.Revision), at.client(t).WatchStore(t.Context(), tree.StoreID, "", tree.Revision),
	} {
		watch(func(_ *client.Event, err error) bool { ends = append(ends, err); return false })
	}
	for i, err := range ends {
		if !is[*client.CompactedError](err) {
			t.Errorf("watch %d got %v, want a CompactedError", i, err)
		}
	}
	if tree, err = c.Tree(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	for _, err := range c.Watch(t.Context(), "", tree.Revision-1) {
		if err != nil {
			t.Errorf("after reading the keys again: %v", err)
		}
		break
	}
}

// If this fails, a list begins with the keys of one cluster and ends with those of another one.
func TestPagesOfAnotherStore(t *testing.T) {
	t.Parallel()
	old, next := storeWith(t, "old", "a", "b"), storeWith(t, "new", "c", "d")
	for _, options := range [][]client.ReadOption{{client.Limit(1)}, {client.Limit(1), client.Stale()}} {
		at := newAddress(t, old)
		for key, err := range at.client(t).All(t.Context(), "", options...) {
			if at.leadTo(next); key.Key != "a" && !is[*client.CompactedError](err) {
				t.Errorf("got %q, %v, want a CompactedError", key.Key, err)
			}
		}
	}
	at := newAddress(t, old)
	c := at.client(t)
	e, err := c.Get(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	at.leadTo(next)
	if _, err := c.Get(t.Context(), "c", client.AsOf(e.StoreRevision)); !is[*client.CompactedError](err) {
		t.Errorf("a read at the old store's revision got %v, want a CompactedError", err)
	}
}

// A base from a store with higher revisions would never expire. If this fails, the new store runs a
// request although it can't know whether that has run before.
func TestBaseOfAnotherStore(t *testing.T) {
	t.Parallel()
	old, next := storeWith(t, "old", "a"), storeWith(t, "new", "a")
	restoreOwnBackup(t, next.Client())
	restoreOwnBackup(t, old.Client()) // later, so its revisions are higher
	at := newAddress(t, old)
	c := at.client(t)
	unknown := putUnheard(t, old, c, "k")
	at.leadTo(next)
	c.Close() // or the broken connection could put the next try in doubt
	if strings.HasPrefix(t.Name(), "TestOverPlainHTTP") {
		// The node takes the other port for a proxy, which may have sent a first copy to the old store.
		if _, err := c.Put(t.Context(), "new", nil); !is[*client.UnknownError](err) {
			t.Errorf("the first request through a proxy got %v, want an unknown outcome", err)
		}
	}
	if _, err := c.Put(t.Context(), "new", nil); err != nil {
		t.Errorf("a new request got %v", err)
	}
	if _, err := c.Put(t.Context(), "k", []byte("v"), unknown.Resend()); !is[*client.UnknownError](err) || !is[*client.RequestExpiredError](err) {
		t.Errorf("the resend got %v, want an unknown outcome because it has expired", err)
	}
}

func restoreOwnBackup(t *testing.T, c *client.Client) {
	backup, err := c.Do(t.Context(), client.Call{Method: http.MethodGet, Path: wire.RouteBackup})
	if err == nil {
		_, err = c.Do(t.Context(), client.Call{
			Method: http.MethodPost, Path: wire.RouteRestore, Body: backup.Body, WithRequestID: true,
			Header: http.Header{"Content-Type": {wire.TypeBytes}}, Wait: time.Minute,
		})
	}
	if err != nil {
		t.Fatal(err)
	}
}
