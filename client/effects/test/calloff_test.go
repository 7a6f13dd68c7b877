package effects_test

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/client/effects"
)

// TestCallOff: nobody knows what became of the transaction of an order, and the
// order is called off. A copy of the transaction comes late. Goal: nothing is paid,
// whether the first copy had arrived or not, and the call-off may be repeated.
func TestCallOff(t *testing.T) {
	for _, row := range []struct {
		name  string
		lose  func(*clienttest.Server, int)
		pay   bool // a worker settles before the call-off
		state effects.State
	}{
		{name: "request lost", lose: (*clienttest.Server).LoseRequests},
		{name: "answer lost", lose: (*clienttest.Server).LoseAnswers, state: effects.Compensated},
		{name: "answer lost, and paid", lose: (*clienttest.Server).LoseAnswers, pay: true, state: effects.Compensated},
	} {
		t.Run(row.name, func(t *testing.T) {
			o := newOrder(t)
			row.lose(o.server, -1)
			unknown, ok := errors.AsType[*client.UnknownError](o.place(o.hasty))
			if !ok {
				t.Fatal("the outcome is known")
			}
			row.lose(o.server, 0)
			if row.pay {
				o.settle()
			}
			for range 2 {
				if err := o.callOff(unknown, "17"); err != nil {
					t.Fatal(err)
				}
			}
			late := o.place(o.server.Client(), unknown.Resend())
			if _, refused := errors.AsType[*client.RequestSealedError](late); refused != (row.state == "") || !refused && late != nil {
				t.Errorf("the late copy is answered %v", late)
			}
			o.settle()
			if o.bank.charged["17"] != 0 || !row.pay && o.bank.calls["17"] != 0 {
				t.Errorf("charged %d, in %d calls", o.bank.charged["17"], o.bank.calls["17"])
			}
			e, err := o.ledger.Get(t.Context(), "17")
			if _, missing := errors.AsType[*client.NotFoundError](err); e.State != row.state || missing != (row.state == "") {
				t.Errorf("the effect is %+v, %v; want %q", e, err, row.state)
			}
		})
	}
}

// TestCallOffAnother: the request took effect, and intended another effect than the
// caller says. Goal: the caller is not told that all is well.
func TestCallOffAnother(t *testing.T) {
	o := newOrder(t)
	if err := o.place(o.server.Client(), client.RequestID("order-17")); err != nil {
		t.Fatal(err)
	}
	err := o.callOff(&client.UnknownError{RequestID: "order-17"}, "18")
	if _, missing := errors.AsType[*client.NotFoundError](err); !missing {
		t.Errorf("calling off another order ends with %v", err)
	}
}

// order is order 17 of a shop, which is paid through a ledger.
type order struct {
	t      *testing.T
	server *clienttest.Server
	hasty  *client.Client // gives up soon
	lease  *client.Lease
	ledger *effects.Ledger
	bank   *bank
}

func newOrder(t *testing.T) *order {
	t.Helper()
	server := clienttest.New(t)
	c, err := client.New(client.Config{Endpoints: []string{server.URL}, Timeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	lease, err := server.Client().Lock(t.Context(), "shop/", client.LockOptions{TTL: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	// It learns the store's revision while there are answers.
	if _, err := c.List(t.Context(), "shop/"); err != nil {
		t.Fatal(err)
	}
	return &order{t, server, c, lease, effects.New(server.Client(), "shop/effects/"), &bank{
		rng: rand.New(rand.NewPCG(1, 1)), charged: map[string]int{}, calls: map[string]int{},
		step: func() error { return nil },
	}}
}

// place sends the transaction of the order.
func (o *order) place(c *client.Client, options ...client.WriteOption) error {
	o.t.Helper()
	pay, err := o.ledger.Intend("17", "pay", map[string]int{"amount": 10})
	if err != nil {
		o.t.Fatal(err)
	}
	ops := []client.Op{client.PutOp("shop/orders/17", []byte("ordered"), client.Absent()), pay}
	_, err = c.Txn(o.lease.Context(), "shop/", ops, append(options, o.lease.Fence())...)
	return err
}

func (o *order) callOff(unknown *client.UnknownError, id string) error {
	return o.ledger.CallOff(o.lease, "shop/", unknown.RequestID, unknown.RequestBase, id, "called off")
}

func (o *order) settle() {
	o.t.Helper()
	if err := o.ledger.Settle(o.lease, o.bank); err != nil {
		o.t.Fatal(err)
	}
}
