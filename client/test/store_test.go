package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// lockAndStall takes a lock and never renews it, like a worker that is paused just after it got the
// lock.
func lockAndStall(t *testing.T, c *client.Client, resource, holder string) *client.Lease {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	lease, err := c.Lock(ctx, resource, client.LockOptions{Holder: holder})
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

// lossyServer is a real or a simulated node.
type lossyServer interface {
	Client() *client.Client
	LoseAnswers(n int)
}

// putUnheard writes "v" to a new key while server loses all responses. It gives up once the write has
// taken effect.
func putUnheard(t *testing.T, server lossyServer, c *client.Client, key string, options ...client.WriteOption) *client.UnknownError {
	t.Helper()
	server.LoseAnswers(-1)
	defer server.LoseAnswers(0)
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	go func() {
		defer giveUp()
		for _, err := range server.Client().Follow(ctx, key) {
			if err == nil {
				return
			}
		}
	}()
	_, err := c.Put(ctx, key, []byte("v"), options...)
	unknown, ok := errors.AsType[*client.UnknownError](err)
	if !ok || unknown.RequestID == "" || unknown.RequestBase == nil {
		t.Fatalf("got %T %v, want an UnknownError with the request's ID and base", err, err)
	}
	return unknown
}

// This is the promise of fencekv. Worker A is paused, and B gets the lock when A's lease ends. If
// this fails, A overwrites B's result when it wakes up. The refusal must say who took over. If A
// repeats a write that took effect earlier, the refusal must say that, too.
func TestLateWorker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, c := simulate(t)
		a := lockAndStall(t, c, "app/report", "A")
		before, err := c.Put(t.Context(), "app/report", []byte("A's draft"), a.Fence(), client.RequestID("draft"))
		if err != nil {
			t.Fatal(err)
		}
		b, err := c.Lock(t.Context(), "app/report", client.LockOptions{Wait: time.Minute, Holder: "B"})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Put(b.Context(), "app/report", []byte("B's result"), b.Fence()); err != nil {
			t.Fatal(err)
		}

		_, err = c.Put(t.Context(), "app/report", []byte("A's result"), a.Fence())
		stale, ok := errors.AsType[*client.StaleOwnerError](err)
		if !ok || stale.Token != a.Token() || stale.MaxToken != b.Token() || stale.EnforcedBy == nil ||
			stale.EnforcedBy.Holder != "B" || stale.Applied != nil {
			t.Fatalf("A's late write: %T %v", err, err)
		}
		_, err = c.Put(t.Context(), "app/report", []byte("A's draft"), a.Fence(), client.RequestID("draft"))
		if stale, ok := errors.AsType[*client.StaleOwnerError](err); !ok || stale.Applied == nil || stale.Applied.Revision != before.Revision || stale.Outcome != wire.Applied {
			t.Fatalf("A's repeated write, which had taken effect: %T %v", err, err)
		}
		entry, err := c.Get(t.Context(), "app/report")
		if err != nil || string(entry.Value) != "B's result" || entry.Token != b.Token() || entry.MaxToken != b.Token() {
			t.Fatalf("%+v, %v", entry, err)
		}
		if err := b.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err = c.Put(t.Context(), "app/report", nil, b.Fence()); !is[*client.TokenRetiredError](err) {
			t.Errorf("a write after the release: %v", err)
		}
		if err = a.Release(t.Context()); !is[*client.NotHolderError](err) {
			t.Errorf("A's release: %v", err)
		}
	})
}

// If this fails, a caller cannot recover from a lost answer. There are three ways to find out what
// happened: send the call again, look the request up, or seal it.
func TestUnknownBecomesKnown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server, c := simulate(t)
		unknown := func(key string) *client.UnknownError {
			t.Helper()
			return putUnheard(t, server, c, key, client.If(client.Absent()))
		}
		u := unknown("sent/again")
		if w, err := c.Put(t.Context(), "sent/again", []byte("v"), client.If(client.Absent()), u.Resend()); err != nil || !w.Replayed || w.Version != 1 {
			t.Errorf("sent again: %+v, %v", w, err)
		}
		if _, err := c.Put(t.Context(), "sent/again", []byte("another"), u.Resend()); !is[*client.RequestMismatchError](err) {
			t.Errorf("sent again with another value: %v", err)
		}
		u = unknown("asked")
		if f, err := c.RequestFate(t.Context(), "asked", u.RequestID); err != nil || f.State != wire.RequestApplied || f.Version != 1 {
			t.Errorf("looked up: %+v, %v", f, err)
		}
		if f, err := c.Seal(t.Context(), "asked", u.RequestID, u.RequestBase); err != nil || f.State != wire.RequestApplied {
			t.Errorf("sealed after it took effect: %+v, %v", f, err)
		}
		if _, err := c.RequestFate(t.Context(), "asked", "never"); !is[*client.NotFoundError](err) {
			t.Errorf("looked up a request that was never sent: %v", err)
		}
		if f, err := c.Seal(t.Context(), "sealed", "never", nil); err != nil || f.State != wire.RequestSealed {
			t.Errorf("sealed: %+v, %v", f, err)
		}
		if _, err := c.Put(t.Context(), "sealed", nil, client.RequestID("never")); !is[*client.RequestSealedError](err) {
			t.Errorf("after the seal: %v", err)
		}
	})
}

// If this fails, a healthy worker loses its lock to a waiting one. The lease must live on, even if
// the answer to a renewal is lost.
func TestLeaseIsKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server, c := simulate(t)
		const ttl = client.DefaultTTL
		lease, err := c.Lock(t.Context(), "k", client.LockOptions{TTL: ttl, Holder: "A"})
		if err != nil {
			t.Fatal(err)
		}
		first := lease.Deadline()
		server.LoseAnswers(1) // to the first renewal
		for end := time.Now().Add(time.Minute); lease.Deadline() == first && time.Now().Before(end); {
			time.Sleep(5 * time.Millisecond)
		}
		_, err = c.Lock(t.Context(), "k", client.LockOptions{Wait: ttl * 4 / 3, Holder: "B"})
		held, ok := errors.AsType[*client.LockHeldError](err)
		if !ok || held.Holder != "A" {
			t.Fatalf("B's wait: %T %v", err, err)
		}
		if lease.Context().Err() != nil || lease.Deadline().Sub(first) < ttl {
			t.Errorf("%v, renewed by %s", context.Cause(lease.Context()), lease.Deadline().Sub(first))
		}
		if err := lease.Release(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// Conditions, options and answers of Put, Delete, Get and History must mean what their
// documentation says.
func TestWrites(t *testing.T) {
	t.Parallel()
	c := clientOf(t, clienttest.New(t))
	w, err := c.Put(t.Context(), "a b/ü%", []byte{0xff, 0}, client.If(client.Absent()), client.ContentType("image/png"), client.Reason("why"))
	if err != nil || !w.Created || w.Key != "a b/ü%" {
		t.Fatalf("%+v, %v", w, err)
	}
	_, err = c.Put(t.Context(), "a b/ü%", nil, client.If(client.Absent()))
	if r, ok := errors.AsType[*client.RevisionMismatchError](err); !ok || r.Current == nil || *r.Current != w.Revision {
		t.Errorf("absent: %v", err)
	}
	e, err := c.Get(t.Context(), "a b/ü%")
	if err != nil || !bytes.Equal(e.Value, []byte{0xff, 0}) || e.ContentType != "image/png" || e.Revision != w.Revision || e.Version != 1 || e.Node != "test" {
		t.Errorf("%+v, %v", e, err)
	}
	if e, err = c.Get(t.Context(), "a b/ü%", client.Stale()); err != nil || e.Revision != w.Revision {
		t.Errorf("stale: %+v, %v", e, err)
	}
	d, err := c.Delete(t.Context(), "a b/ü%", client.If(client.AtRevision(w.Revision)))
	if err != nil || !d.Deleted {
		t.Errorf("%+v, %v", d, err)
	}
	if _, err = c.Delete(t.Context(), "a b/ü%", client.If(client.Exists())); !is[*client.RevisionMismatchError](err) {
		t.Errorf("exists: %v", err)
	}
	if _, err = c.Delete(t.Context(), "a b/ü%"); !is[*client.NotFoundError](err) {
		t.Errorf("again: %v", err)
	}
	if e, err = c.Get(t.Context(), "a b/ü%", client.AsOf(w.Revision)); err != nil || e.Version != 1 {
		t.Errorf("as of %d: %+v, %v", w.Revision, e, err)
	}
	h, err := c.History(t.Context(), "a b/ü%")
	if err != nil || !h.Deleted || len(h.History) != 1 || h.History[0].Reason != "why" {
		t.Errorf("%+v, %v", h, err)
	}
}

// If this fails, a numbered write takes effect twice after a lost answer, or out of order.
func TestSequence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server, c := simulate(t)
		lease, err := c.Lock(t.Context(), "k", client.LockOptions{})
		if err != nil {
			t.Fatal(err)
		}
		server.LoseAnswers(1)
		w, err := c.Put(t.Context(), "k", []byte("1"), lease.Fence(), client.Sequence(1))
		if err != nil || !w.Replayed || w.Version != 1 || w.RequestID != "" {
			t.Errorf("%+v, %v", w, err)
		}
		_, err = c.Put(t.Context(), "k", []byte("3"), lease.Fence(), client.Sequence(3))
		if gap, ok := errors.AsType[*client.SequenceError](err); !ok || gap.Expected != 2 || gap.Code != wire.CodeSequenceGap {
			t.Errorf("%v", err)
		}
		if err := lease.Release(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// With FenceWrite, the previous holder can write until the new one does. If this fails, Touch does
// not stop the previous holder, or the store believes a late report of another store's token.
func TestTouch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, c := simulate(t)
		a := lockAndStall(t, c, "k", "A")
		b, err := c.Lock(t.Context(), "k", client.LockOptions{Wait: time.Minute, Holder: "B", Fence: client.FenceWrite})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Put(t.Context(), "k", nil, a.Fence()); err != nil {
			t.Errorf("a late write before B's touch: %v", err)
		}
		if _, err := c.ReportPoint(t.Context(), "k", "postgres", a.Fence()); err != nil {
			t.Errorf("a report of A's token: %v", err)
		}
		touched, err := c.Touch(t.Context(), "k", b.Fence())
		if err != nil || touched.MaxToken != b.Token() {
			t.Errorf("%+v, %v", touched, err)
		}
		if _, err := c.Put(t.Context(), "k", nil, a.Fence()); !is[*client.StaleOwnerError](err) {
			t.Errorf("a late write after B's touch: %v", err)
		}
		if _, err := c.ReportPoint(t.Context(), "k", "postgres", b.Fence()); err != nil {
			t.Errorf("a report of B's token: %v", err)
		}
		if _, err := c.ReportPoint(t.Context(), "k", "postgres", a.Fence()); !is[*client.StaleOwnerError](err) {
			t.Errorf("a late report: %v", err)
		}
		if err := b.Release(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// If this fails, half of a transaction takes effect, or the caller cannot find out which operation
// was refused.
func TestTxn(t *testing.T) {
	t.Parallel()
	c := clientOf(t, clienttest.New(t))
	x, errX := c.Lock(t.Context(), "x", client.LockOptions{})
	y, errY := c.Lock(t.Context(), "y/", client.LockOptions{})
	if errX != nil || errY != nil {
		t.Fatal(errX, errY)
	}
	ops := []client.Op{
		client.PutOp("x", []byte("1"), client.Absent()).WithContentType("text/plain"),
		client.PutOp("y/a", []byte{0xff}, client.Condition{}),
		client.CheckOp("z", client.AtRevision(0)),
	}
	if _, err := c.Txn(t.Context(), "x", ops, x.Fence()); !is[*client.StaleOwnerError](err) {
		t.Errorf("with one of the two tokens: %v", err)
	}
	done, err := c.Txn(t.Context(), "x", ops, x.Fence(), y.Fence())
	if err != nil || fmt.Sprint(done.Versions) != "[1 1 0]" {
		t.Fatalf("%+v, %v", done, err)
	}
	_, err = c.Txn(t.Context(), "x", []client.Op{
		client.DeleteOp("x", client.AtRevision(done.Revision)), client.CheckOp("z", client.Exists()),
	}, x.Fence())
	if r, ok := errors.AsType[*client.RevisionMismatchError](err); !ok || r.FailedOp == nil || *r.FailedOp != 1 || r.Key != "z" {
		t.Errorf("%v", err)
	}
	if e, err := c.Get(t.Context(), "x"); err != nil || e.Version != 1 || e.ContentType != "text/plain" {
		t.Errorf("%+v, %v", e, err)
	}
	if err := errors.Join(x.Release(t.Context()), y.Release(t.Context())); err != nil {
		t.Error(err)
	}
}

// If this fails, a program that reads many keys misses some. All pages together must be the whole
// list, in order. The caller can stop early.
func TestPages(t *testing.T) {
	t.Parallel()
	c := clientOf(t, clienttest.New(t))
	var ops []client.Op
	for i := range 7 {
		ops = append(ops, client.PutOp(fmt.Sprintf("p/%d", i), []byte{byte(i)}, client.Condition{}))
	}
	if _, err := c.Txn(t.Context(), "p/", append(ops, client.PutOp("q", nil, client.Condition{}))); err != nil {
		t.Fatal(err)
	}
	page, err := c.List(t.Context(), "p/", client.Limit(3), client.After("p/1"))
	if err != nil || len(page.Keys) != 3 || page.Keys[0].Key != "p/2" || page.Next != "p/4" {
		t.Errorf("%+v, %v", page, err)
	}
	next := byte(0)
	for key, err := range c.All(t.Context(), "p/", client.Limit(3), client.Values()) {
		if err != nil {
			t.Fatal(err)
		}
		if value, err := key.Bytes(); err != nil || key.Key != fmt.Sprintf("p/%d", next) || !bytes.Equal(value, []byte{next}) {
			t.Errorf("%+v, %v", key, err)
		}
		next++
	}
	for range c.All(t.Context(), "") {
		next++
		break
	}
	if next != 8 {
		t.Errorf("saw %d keys", next)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, err := range c.All(ended, "") {
		if !is[*client.UnavailableError](err) {
			t.Errorf("%v", err)
		}
	}
}
