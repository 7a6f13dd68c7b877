package client_test

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, Tree returns something else in the compact form than in JSON, mixes two states of the
// store, or needs many round trips.
func TestTreeInBothForms(t *testing.T) { synctest.Test(t, treeInBothForms) }

func treeInBothForms(t *testing.T) {
	server, c := simulate(t)
	want := &client.Tree{Keys: map[string]client.TreeKey{}}
	put := func(key string, value []byte, contentType string) {
		t.Helper()
		var options []client.WriteOption
		if contentType != "" {
			options = append(options, client.ContentType(contentType))
		}
		written, err := c.Put(t.Context(), key, value, options...)
		if err != nil {
			t.Fatal(err)
		}
		want.Keys[key] = client.TreeKey{Value: value, ContentType: contentType, Revision: written.Revision, Version: written.Version}
		want.Revision = written.Revision
	}
	for numbers := range slices.Chunk(make([]int, 1200), 100) {
		var ops []client.Op
		var keys []string
		for i := range numbers {
			keys = append(keys, fmt.Sprintf("app/a/%04d", len(want.Keys)+i))
			ops = append(ops, client.PutOp(keys[i], []byte("v"), client.Absent()))
		}
		committed, err := c.Txn(t.Context(), "app/", ops)
		if err != nil {
			t.Fatal(err)
		}
		for _, key := range keys {
			want.Keys[key] = client.TreeKey{Value: []byte("v"), Revision: committed.Revision, Version: 1}
		}
	}
	put("app/empty", []byte{}, "")
	for i := range 20 { // more than a page
		put(fmt.Sprint("app/large/", i), bytes.Repeat([]byte{0xff, byte(i)}, 120<<10), "image/png")
	}
	for _, way := range []struct {
		name   string
		accept bool
		pages  int64
	}{{"compact", true, 2}, {"JSON", false, 4}} {
		put("app/zürich", []byte(way.name), "text/plain")
		var pages atomic.Int64
		forward := server.Nodes[0].Proxy()
		front := server.Serve(proxy.WithoutLinks(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !way.accept {
				r.Header.Del("Accept")
			}
			if r.URL.Path == wire.RouteKV && pages.Add(1) == 2 {
				if _, err := c.Put(r.Context(), "app/zürich", []byte("too late")); err != nil {
					t.Error(err)
				}
			}
			forward.ServeHTTP(w, r)
		})))
		behind := server.Connect(client.Config{Endpoints: []string{front}})
		for _, reader := range []*client.Client{c, behind} {
			got, err := reader.Tree(t.Context(), "app/")
			if err != nil {
				t.Fatalf("%s: %v", way.name, err)
			}
			want.StoreID = got.StoreID
			if diff := cmp.Diff(want, got, cmp.Comparer(bytes.Equal)); diff != "" || got.StoreID == "" {
				t.Errorf("%s, store %q (-want +got):\n%.2000s", way.name, got.StoreID, diff)
			}
		}
		if pages.Load() != way.pages {
			t.Errorf("%s: %d pages, want %d", way.name, pages.Load(), way.pages)
		}
	}
}

// If this fails, Tree loses keys where their names, and not their values, fill a page.
func TestTreeOfLongNames(t *testing.T) { synctest.Test(t, treeOfLongNames) }

func treeOfLongNames(t *testing.T) {
	_, c := simulate(t)
	const keys = 8500
	for first := 0; first < keys; first += 500 {
		var ops []client.Op
		for i := range 500 {
			ops = append(ops, client.PutOp(fmt.Sprintf("app/%s%d", strings.Repeat("n", 500), first+i), []byte("v"), client.Absent()))
		}
		if _, err := c.Txn(t.Context(), "app/", ops); err != nil {
			t.Fatal(err)
		}
	}
	tree, err := c.Tree(t.Context(), "app/")
	if err != nil {
		t.Fatal(err)
	}
	if len(tree.Keys) != keys {
		t.Errorf("got %d keys, want %d", len(tree.Keys), keys)
	}
}
