package effects_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/effects"
)

// provider is one whose calls a test plays.
type provider struct {
	do, query, undo func(effects.Effect) (effects.Outcome, error)
}

func (p *provider) Do(_ context.Context, e effects.Effect) (effects.Outcome, error) { return p.do(e) }

func (p *provider) Query(_ context.Context, e effects.Effect) (effects.Outcome, error) {
	return p.query(e)
}

func (p *provider) Undo(_ context.Context, e effects.Effect) (effects.Outcome, error) {
	return p.undo(e)
}

// is asserts the state of the order's effect.
func (o *order) is(want effects.State) effects.Effect {
	o.t.Helper()
	e, err := o.ledger.Get(o.t.Context(), "17")
	if err != nil || e.State != want {
		o.t.Fatalf("the effect is %+v, %v; want %s", e, err, want)
	}
	return e
}

// TestLateCall: worker A is paused in its call of the bank. B takes over, cannot ask
// the bank, and the order is called off. Goal: whenever A's call comes, nothing is
// charged in the end.
func TestLateCall(t *testing.T) {
	o := newOrder(t)
	if err := o.place(o.server.Client()); err != nil {
		t.Fatal(err)
	}
	paused, wake, woken := make(chan struct{}), make(chan struct{}), make(chan error)
	go func() {
		woken <- effects.New(o.server.Client(), "shop/effects/").Settle(o.lease, &provider{do: func(e effects.Effect) (effects.Outcome, error) {
			close(paused)
			<-wake
			return o.bank.Do(t.Context(), e)
		}})
	}()
	<-paused
	if _, err := o.server.Client().Revoke(t.Context(), "shop/"); err != nil {
		t.Fatal(err)
	}
	b, err := o.server.Client().Lock(t.Context(), "shop/", client.LockOptions{TTL: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	away := &provider{query: func(effects.Effect) (effects.Outcome, error) { return effects.Outcome{}, errLost }}
	if err := o.ledger.Settle(b, away); !errors.Is(err, errLost) {
		t.Fatal(err)
	}
	o.is(effects.Unknown)
	if err := o.ledger.Compensate(b, "17", "called off"); !errors.Is(err, effects.ErrUnsettled) {
		t.Fatalf("an effect that may yet come is undone: %v", err)
	}
	for range 2 {
		if err := o.ledger.Settle(b, o.bank); err != nil {
			t.Fatal(err)
		}
		if o.is(effects.Confirmed); o.bank.charged["17"] != 1 {
			t.Fatalf("charged %d", o.bank.charged["17"])
		}
	}
	if err := o.ledger.Compensate(b, "17", "called off"); err != nil {
		t.Fatal(err)
	}
	if err := o.ledger.Settle(b, o.bank); err != nil {
		t.Fatal(err)
	}
	close(wake)
	stale := (*client.StaleOwnerError)(nil)
	if err := <-woken; !errors.As(err, &stale) {
		t.Errorf("A ends with %v", err)
	}
	if o.is(effects.Compensated); o.bank.charged["17"] != 0 || o.bank.calls["17"] != 1 {
		t.Errorf("charged %d, in %d calls", o.bank.charged["17"], o.bank.calls["17"])
	}
}

// Two goroutines of a worker settle at one time. Goal: neither takes what the other
// has under way for left behind, with a provider that knows no keys.
func TestSettleOneAtATime(t *testing.T) {
	o := newOrder(t)
	if err := o.place(o.server.Client()); err != nil {
		t.Fatal(err)
	}
	o.bank.keyless = true
	begun := make(chan struct{})
	slow := &provider{query: func(e effects.Effect) (effects.Outcome, error) { return o.bank.Query(t.Context(), e) }}
	slow.do = func(e effects.Effect) (effects.Outcome, error) {
		close(begun)
		<-time.After(100 * time.Millisecond) // for the other, were it let in
		return o.bank.Do(t.Context(), e)
	}
	var both sync.WaitGroup
	both.Go(func() {
		if err := o.ledger.Settle(o.lease, slow); err != nil {
			t.Error(err)
		}
	})
	<-begun
	o.settle()
	both.Wait()
	if o.is(effects.Confirmed); o.bank.calls["17"] != 1 {
		t.Errorf("made in %d calls", o.bank.calls["17"])
	}
}

// A person decides what the provider does not say.
func TestDecide(t *testing.T) {
	for _, row := range []struct {
		name    string
		undoing bool
		found   effects.Outcome
		state   effects.State
		then    effects.State // behind the next Settle
		calls   int
		charged int
	}{
		{name: "done", found: effects.Outcome{Done: true}, state: effects.Confirmed, then: effects.Confirmed},
		{name: "refused", found: effects.Outcome{Reason: "no account"}, state: effects.Failed, then: effects.Failed},
		{name: "never arrived", found: effects.Outcome{Absent: true}, state: effects.Pending, then: effects.Confirmed, calls: 1, charged: 1},
		{name: "undone", undoing: true, found: effects.Outcome{Done: true}, state: effects.Compensated, then: effects.Compensated, calls: 1, charged: 1},
		{name: "cannot be undone", undoing: true, found: effects.Outcome{Reason: "too late"}, state: effects.Confirmed, then: effects.Confirmed, calls: 1, charged: 1},
	} {
		t.Run(row.name, func(t *testing.T) {
			o := newOrder(t)
			if err := o.place(o.server.Client()); err != nil {
				t.Fatal(err)
			}
			if err := o.ledger.Decide(o.lease, "17", row.found); err == nil {
				t.Fatal("decided while it was pending")
			}
			if row.undoing {
				o.settle()
				if err := o.ledger.Compensate(o.lease, "17", "called off"); err != nil {
					t.Fatal(err)
				}
				refusing := &provider{undo: func(effects.Effect) (effects.Outcome, error) { return effects.Outcome{Reason: "too late"}, nil }}
				if err := o.ledger.Settle(o.lease, refusing); err == nil || !strings.Contains(err.Error(), "too late") {
					t.Fatalf("undo is refused: %v", err)
				}
				o.is(effects.Compensating)
			} else {
				lost := &provider{do: func(effects.Effect) (effects.Outcome, error) { return effects.Outcome{}, errLost }}
				if err := o.ledger.Settle(o.lease, lost); !errors.Is(err, errLost) {
					t.Fatal(err)
				}
				o.is(effects.Unknown)
			}
			if err := o.ledger.Decide(o.lease, "17", row.found); err != nil {
				t.Fatal(err)
			}
			o.is(row.state)
			o.settle()
			if o.is(row.then); o.bank.calls["17"] != row.calls || o.bank.charged["17"] != row.charged {
				t.Errorf("charged %d, in %d calls", o.bank.charged["17"], o.bank.calls["17"])
			}
		})
	}
}

// A worker whose lock was taken away is to undo. Goal: it stops before it asks the
// provider for anything, and does not try the others.
func TestStaleUndoesNothing(t *testing.T) {
	o := newOrder(t)
	var ops []client.Op
	for _, id := range []string{"17", "18", "19"} {
		op, err := o.ledger.Intend(id, "pay", nil)
		if err != nil {
			t.Fatal(err)
		}
		ops = append(ops, op)
	}
	if _, err := o.server.Client().Txn(t.Context(), "shop/", ops, o.lease.Fence()); err != nil {
		t.Fatal(err)
	}
	o.settle()
	for _, id := range []string{"17", "18", "19"} {
		if err := o.ledger.Compensate(o.lease, id, "called off"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := o.server.Client().Revoke(t.Context(), "shop/"); err != nil {
		t.Fatal(err)
	}
	if _, err := o.server.Client().Lock(t.Context(), "shop/", client.LockOptions{TTL: time.Minute}); err != nil {
		t.Fatal(err)
	}
	stale := (*client.StaleOwnerError)(nil)
	if err := o.ledger.Settle(o.lease, &provider{}); !errors.As(err, &stale) || strings.Count(err.Error(), "effect ") != 1 {
		t.Errorf("it ends with %v", err)
	}
	o.is(effects.Compensating)
}

// What a provider says fits into the store, however long it is.
func TestEffectIsBounded(t *testing.T) {
	o := newOrder(t)
	if _, err := o.ledger.Intend("18", "pay", strings.Repeat("x", 64<<10)); err == nil {
		t.Error("a payload above the bound is taken")
	}
	large, err := o.ledger.Intend("17", "pay", strings.Repeat("x", 64<<10-2))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := o.server.Client().Txn(t.Context(), "shop/", []client.Op{large}, o.lease.Fence()); err != nil {
		t.Fatal(err)
	}
	talkative := &provider{do: func(effects.Effect) (effects.Outcome, error) {
		return effects.Outcome{}, errors.New(strings.Repeat("\x01", 1<<20))
	}}
	if err := o.ledger.Settle(o.lease, talkative); err == nil {
		t.Error("a lost answer is none")
	}
	o.is(effects.Unknown)
	talkative.query = func(effects.Effect) (effects.Outcome, error) {
		return effects.Outcome{Done: true, Result: json.RawMessage(`"` + strings.Repeat("x", 1<<20) + `"`)}, nil
	}
	if err := o.ledger.Settle(o.lease, talkative); err != nil {
		t.Fatal(err)
	}
	if e := o.is(effects.Confirmed); e.Result != nil || e.Reason == "" {
		t.Errorf("it is confirmed as %.80s, %s", e.Result, e.Reason)
	}
}
