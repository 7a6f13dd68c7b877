package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
)

// A program lists the keys and then watches from that revision. If this fails, it misses changes
// and works with old values.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c := simulate(t)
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
	})
}

// If this fails, a service that reads its configuration sees half of a large change, or its watch
// can never get past the change. The transaction is as large as it can be: in JSON its values
// become twice as long.
func TestLargestTxnArrivesAtOnce(t *testing.T) { synctest.Test(t, largestTxnArrivesAtOnce) }

func largestTxnArrivesAtOnce(t *testing.T) {
	_, c := simulate(t)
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
