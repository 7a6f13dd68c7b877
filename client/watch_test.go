package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// A program lists the keys and then watches from that revision. If this fails, it misses changes
// and works with old values.
func TestWatch(t *testing.T) {
	server := clienttest.New(t)
	c := clientOf(t, server)
	for i := range 3 {
		if _, err := c.Put(t.Context(), fmt.Sprint("app/", i), []byte("old")); err != nil {
			t.Fatal(err)
		}
	}
	page, err := c.List(t.Context(), "app/")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Txn(t.Context(), "app/", []client.Op{
		client.PutOp("app/0", []byte("new"), client.Condition{}), client.DeleteOp("app/1", client.Condition{}),
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Put(t.Context(), "elsewhere", nil); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Put(t.Context(), "app/3", []byte("newest")); err != nil {
		t.Fatal(err)
	}
	var seen []string
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // in case a change is missed
	defer cancel()
	for e, err := range c.Watch(ctx, "app/", page.StoreRevision) {
		if err != nil {
			t.Fatal(err)
		}
		for _, k := range e.Changes {
			seen = append(seen, fmt.Sprint(e.Revision-page.StoreRevision, " ", k.Key, " ", k.Deleted))
		}
		if len(seen) == 3 {
			break
		}
	}
	if got := strings.Join(seen, ", "); got != "1 app/0 false, 1 app/1 true, 3 app/3 false" {
		t.Errorf("saw %s", got)
	}
	cancel()
	for e, err := range c.Watch(ctx, "", 0) {
		if e != nil || !errors.Is(err, context.Canceled) {
			t.Errorf("%v, %v", e, err)
		}
	}
	for e, err := range c.Watch(t.Context(), "", 1<<40) { // a revision that this store never had
		if compacted := (*client.CompactedError)(nil); e != nil || !errors.As(err, &compacted) {
			t.Errorf("%v, %v", e, err)
		}
	}
}

// Two nodes close connections, refuse the watch and repeat events. If this fails, a watching
// program misses a change or sees it twice. The watch must continue after the last event, and end
// only when no node can continue it.
func TestWatchReconnects(t *testing.T) {
	var calls atomic.Int64
	line := func(kind wire.WatchType, revision uint64, code wire.Code) string {
		return fmt.Sprintf(`{"type":%q,"revision":%d,"code":%q,"changes":[{"key":"k"}]}`+"\n", kind, revision, code)
	}
	node := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(wire.HeaderNode, "n")
		after := r.URL.Query().Get("after")
		switch call := calls.Add(1); call {
		case 1:
			fmt.Fprint(w, line("change", 1, ""), line("bookmark", 5, ""))
		case 2, 3:
			if after != "5" {
				t.Errorf("reconnected after revision %s, want 5", after)
			}
			info, _ := wire.Lookup([]wire.Code{wire.CodeNotReady, wire.CodeRemovedFromCluster}[call-2])
			w.Header().Set("Content-Type", wire.TypeProblem)
			w.WriteHeader(info.Status)
			fmt.Fprintf(w, `{"code":%q,"status":%d,"outcome":"not_applied"}`, info.Code, info.Status)
		case 4:
			fmt.Fprint(w, line("change", 4, ""), line("change", 6, ""), line("end", 6, wire.CodeSlowReader))
		case 5:
			if after != "6" {
				t.Errorf("reconnected after revision %s, want 6", after)
			}
			fmt.Fprint(w, line("change", 7, ""))
			http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler) // closes the connection
		case 6: // the next request may have a new credential
			fmt.Fprint(w, line("change", 8, ""), line("end", 8, wire.CodeUnauthenticated))
		case 7:
			fmt.Fprint(w, line("change", 9, ""), line("end", 9, wire.CodeCompacted))
		default:
			t.Error("reconnected after the final refusal")
		}
	}
	a, b := httptest.NewServer(http.HandlerFunc(node)), httptest.NewServer(http.HandlerFunc(node))
	defer a.Close()
	defer b.Close()
	c, err := client.New(client.Config{Endpoints: []string{a.URL, b.URL}, PlainHTTP: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var seen []uint64
	for e, err := range c.Watch(ctx, "", 0) {
		if err != nil {
			if compacted := (*client.CompactedError)(nil); !errors.As(err, &compacted) {
				t.Errorf("ended with %v, want a CompactedError", err)
			}
			break
		}
		seen = append(seen, e.Revision)
	}
	if fmt.Sprint(seen) != "[1 6 7 8 9]" {
		t.Errorf("saw revisions %v", seen)
	}
}

// If this fails, a service that reads its configuration sees half of a large change, or its watch
// can never get past the change. The transaction is as large as it can be: in JSON its values
// become twice as long.
func TestLargestTxnArrivesAtOnce(t *testing.T) {
	c, err := connect(t, client.Config{Endpoints: []string{clienttest.New(t).URL}, Timeout: time.Minute}) // it is slow with -race
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ops := make([]client.Op, fsm.MaxTxnOps)
	for i := range ops {
		key := fmt.Sprintf("app/%04d", i)
		value := strings.Repeat("\n", fsm.MaxTxnBytes/fsm.MaxTxnOps-len(key))
		ops[i] = client.PutOp(key, []byte(value), client.Condition{})
	}
	done, err := c.Txn(t.Context(), "app/", ops, client.Reason(strings.Repeat(`"`, fsm.MaxReasonBytes)))
	if err != nil {
		t.Fatal(err)
	}
	for e, err := range c.Watch(t.Context(), "app/", done.Revision-1) {
		if err != nil {
			t.Fatal(err)
		}
		if len(e.Changes) != len(ops) || e.Revision != done.Revision {
			t.Errorf("the watch shows %d changes at revision %d, want %d at revision %d", len(e.Changes), e.Revision, len(ops), done.Revision)
		}
		break
	}
	now, err := c.Tree(t.Context(), "app/")
	if err != nil {
		t.Fatal(err)
	}
	if len(now.Keys) != len(ops) || now.Revision != done.Revision {
		t.Errorf("the tree has %d keys at revision %d, want %d at revision %d", len(now.Keys), now.Revision, len(ops), done.Revision)
	}
}
