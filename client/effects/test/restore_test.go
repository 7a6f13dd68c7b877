package effects_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/effects"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// backup takes a backup. It returns a function that restores it and takes the lock again.
func (o *order) backup() (restore func()) {
	send := func(method, route string, body []byte) []byte {
		o.t.Helper()
		request, err := http.NewRequestWithContext(o.t.Context(), method, o.server.URL+route, bytes.NewReader(body))
		o.must(err)
		response, err := http.DefaultClient.Do(request)
		o.must(err)
		defer response.Body.Close()
		if body, err = io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK {
			o.t.Fatalf("%s: %s, %v", route, body, err)
		}
		return body
	}
	file := send(http.MethodGet, wire.RouteBackup, nil)
	return func() {
		send(http.MethodPost, wire.RouteRestore, file)
		_, err := o.server.Client().List(o.t.Context(), "shop/") // so that new requests have a new base
		o.must(err)
		o.lease, err = o.server.Client().Lock(o.t.Context(), "shop/", client.LockOptions{TTL: time.Minute})
		o.must(err)
	}
}

func (o *order) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

// restoredOrder returns an order that is pending again after a restore, at a bank that has forgotten
// its idempotency keys. If paid, it was paid after the backup.
func restoredOrder(t *testing.T, paid bool) *order {
	o := newOrder(t)
	o.bank.keyless = true
	o.must(o.place(o.server.Client()))
	restore := o.backup()
	if paid {
		o.settle()
	}
	restore()
	o.is(effects.Pending)
	return o
}

func (o *order) ends(state effects.State, charged int) {
	o.t.Helper()
	if o.is(state); o.bank.charged["17"] != charged {
		o.t.Errorf("charged %d times, want %d", o.bank.charged["17"], charged)
	}
}

// If this fails, a restore makes customers pay twice, or not at all.
func TestRestoreChargesOnce(t *testing.T) {
	for _, paid := range []bool{true, false} {
		o := restoredOrder(t, paid)
		o.settle()
		o.ends(effects.Confirmed, 1)
	}
}

// If this fails, a customer who repeats an order that the restore has lost pays twice.
func TestRestoreLosesIntent(t *testing.T) {
	o := newOrder(t)
	o.bank.keyless = true
	restore := o.backup()
	o.must(o.place(o.server.Client()))
	o.settle()
	restore()
	o.must(o.place(o.server.Client()))
	o.settle()
	o.ends(effects.Confirmed, 1)
}

// If this fails, a customer who cancels after a restore gets no refund.
func TestRestoreThenCancel(t *testing.T) {
	o := restoredOrder(t, true)
	if err := o.ledger.Compensate(o.lease, "17", "cancelled"); !errors.Is(err, effects.ErrUnsettled) {
		t.Fatalf("got %v, want ErrUnsettled", err)
	}
	o.settle()
	o.must(o.ledger.Compensate(o.lease, "17", "cancelled"))
	o.settle()
	o.ends(effects.Compensated, 0)
}

// If this fails, a provider that can't be asked charges twice after a restore, or never again.
func TestRestoreWithoutQuery(t *testing.T) {
	o := restoredOrder(t, false)
	mute := &provider{
		do:    func(e effects.Effect) (effects.Outcome, error) { return o.bank.Do(t.Context(), e) },
		query: func(effects.Effect) (effects.Outcome, error) { return effects.Outcome{}, errors.ErrUnsupported },
	}
	fresh, err := o.ledger.Intend("18", "pay", nil)
	o.must(err)
	_, err = o.server.Client().Txn(t.Context(), "shop/", []client.Op{fresh}, o.lease.Fence())
	o.must(err)
	if err := o.ledger.Settle(o.lease, mute); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v, want ErrUnsupported", err)
	}
	if o.ends(effects.Unknown, 0); o.bank.charged["18"] != 1 {
		t.Errorf("the new order was charged %d times", o.bank.charged["18"])
	}
	o.must(o.ledger.Decide(o.lease, "17", effects.Outcome{Absent: true}))
	o.must(o.ledger.Settle(o.lease, mute))
	o.ends(effects.Confirmed, 1)
}
