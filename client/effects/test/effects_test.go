package effects_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/client/effects"
	"github.com/fencekv/fencekv/client/internal/steps"
)

var runs = flag.Int("runs", 20, "how often to kill workers at each kind of step")

// bank takes payments, each once by its key, and loses calls and answers.
type bank struct {
	mu      sync.Mutex
	rng     *rand.Rand
	charged map[string]int // by key, charges less refunds
	calls   map[string]int // charges ever made
	lossy   bool
	keyless bool         // it does not know a key it has seen
	step    func() error // of the worker that calls; an error is its death
}

var errLost = errors.New("the bank does not answer")

// call runs act unless the call is lost; its answer may be.
func (b *bank) call(act func() effects.Outcome) (o effects.Outcome, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.step(); err != nil {
		return o, err
	}
	if b.lossy && b.rng.IntN(4) == 0 {
		return o, errLost
	}
	o = act()
	if err := b.step(); err != nil {
		return o, err
	}
	if b.lossy && b.rng.IntN(4) == 0 {
		return effects.Outcome{}, errLost
	}
	return o, nil
}

func (b *bank) Do(_ context.Context, e effects.Effect) (effects.Outcome, error) {
	return b.call(func() effects.Outcome {
		switch {
		case e.Kind == "refused":
			return effects.Outcome{Reason: "no such account"}
		case b.calls[e.ID] == 0 || b.keyless: // the key makes the second call the first one's
			b.calls[e.ID]++
			b.charged[e.ID]++
		}
		return effects.Outcome{Done: true, Result: json.RawMessage(`"receipt"`)}
	})
}

func (b *bank) Query(_ context.Context, e effects.Effect) (effects.Outcome, error) {
	return b.call(func() effects.Outcome {
		if b.calls[e.ID] == 0 {
			return effects.Outcome{Absent: true}
		}
		return effects.Outcome{Done: true, Result: json.RawMessage(`"receipt"`)}
	})
}

func (b *bank) Undo(_ context.Context, e effects.Effect) (effects.Outcome, error) {
	return b.call(func() effects.Outcome {
		b.charged[e.ID] = 0
		return effects.Outcome{Done: true}
	})
}

// TestKilled: workers order and pay, and are killed, each at another step, of the
// store's or the bank's. Goal: in the end every order that stands is paid once,
// every order that was called off is not, and the ledger says the same as the bank.
func TestKilled(t *testing.T) {
	server := clienttest.New(t)
	violations, killed, payments := 0, 0, 0
	for run := range *runs {
		d := newDrill(t, server, run)
		for kill := 12 + run%33; !d.work(kill); kill = d.rng.IntN(60) {
			killed++
		}
		payments += d.check(&violations)
	}
	if violations > 0 {
		t.Errorf("%d violations", violations)
	}
	t.Logf("%d workers were killed, %d payments made", killed, payments)
}

// drill is the orders of one run.
type drill struct {
	t      *testing.T
	server *clienttest.Server
	root   string
	bank   *bank
	rng    *rand.Rand
}

func newDrill(t *testing.T, server *clienttest.Server, run int) *drill {
	rng := rand.New(rand.NewPCG(uint64(run), 7))
	return &drill{t, server, fmt.Sprintf("shop%d/", run), &bank{
		rng: rng, charged: map[string]int{}, calls: map[string]int{}, lossy: run%2 == 1, keyless: run%4 < 2,
	}, rng}
}

// work is one worker's life of so many steps. It reports whether all was done.
func (d *drill) work(after int) (done bool) {
	d.t.Helper()
	ctx, cancel := context.WithCancel(d.t.Context())
	defer cancel()
	if after > 50 {
		after = -1
	}
	life := &steps.Life{Left: after, Then: func() error { cancel(); return steps.ErrDead }}
	d.bank.step = life.Step
	c, err := client.New(client.Config{Endpoints: []string{d.server.URL}, Transport: life, Timeout: client.DefaultTTL})
	if err != nil {
		d.t.Fatal(err)
	}
	defer c.Close()
	// Whoever takes over does not wait for the lease of the dead to end.
	_, _ = d.server.Client().Revoke(ctx, d.root)
	return d.live(ctx, c) == nil
}

// live does all there is to do, and ends at its death.
func (d *drill) live(ctx context.Context, c *client.Client) error {
	lease, err := c.Lock(ctx, d.root, client.LockOptions{})
	if err != nil {
		return err
	}
	ledger := effects.New(c, d.root+"effects/")
	for _, order := range []string{"a", "b", "refused", "off"} {
		kind := "pay"
		if order == "refused" {
			kind = order
		}
		intent, err := ledger.Intend(order, kind, map[string]int{"amount": 10})
		if err != nil {
			return err
		}
		ops := []client.Op{client.PutOp(d.root+"orders/"+order, []byte("ordered"), client.Absent()), intent}
		_, err = c.Txn(ctx, d.root, ops, lease.Fence())
		if there := (*client.RevisionMismatchError)(nil); err != nil && !errors.As(err, &there) {
			return err
		}
	}
	if err := d.settle(lease, ledger); err != nil {
		return err
	}
	off, err := ledger.Get(ctx, "off")
	if err != nil {
		return err
	}
	if off.State == effects.Confirmed {
		if err := ledger.Compensate(lease, "off", "called off"); err != nil {
			return err
		}
	}
	if err := d.callOff(ctx, c, lease, ledger); err != nil {
		return err
	}
	if err := d.settle(lease, ledger); err != nil {
		return err
	}
	return lease.Release(ctx)
}

// callOff calls an order off that this worker or one before it may have sent.
func (d *drill) callOff(ctx context.Context, c *client.Client, lease *client.Lease, ledger *effects.Ledger) error {
	const id, request = "maybe", "order-maybe"
	if d.rng.IntN(2) == 0 {
		intent, err := ledger.Intend(id, "pay", nil)
		if err != nil {
			return err
		}
		_, err = c.Txn(ctx, d.root, []client.Op{intent}, lease.Fence(), client.RequestID(request))
		if sealed := (*client.RequestSealedError)(nil); err != nil && !errors.As(err, &sealed) {
			return err
		}
	}
	return ledger.CallOff(lease, d.root, request, nil, id, "called off")
}

// settle settles until the bank has answered.
func (d *drill) settle(lease *client.Lease, ledger *effects.Ledger) error {
	for {
		err := ledger.Settle(lease, d.bank)
		if err == nil || !errors.Is(err, errLost) || errors.Is(err, steps.ErrDead) || lease.Context().Err() != nil {
			return err
		}
	}
}

func (d *drill) check(violations *int) (payments int) {
	ledger := effects.New(d.server.Client(), d.root+"effects/")
	want := map[string]effects.State{"a": effects.Confirmed, "b": effects.Confirmed, "refused": effects.Failed, "off": effects.Compensated}
	for id, state := range want {
		e, err := ledger.Get(d.t.Context(), id)
		paid := 0
		if state == effects.Confirmed {
			paid = 1
		}
		if err != nil || e.State != state || d.bank.charged[id] != paid || d.bank.calls[id] > 1 {
			d.t.Errorf("%s%s is %+v (%v), want %s; charged %d, in %d calls", d.root, id, e, err, state, d.bank.charged[id], d.bank.calls[id])
			*violations++
		}
		payments += d.bank.calls[id]
	}
	maybe, err := ledger.Get(d.t.Context(), "maybe")
	_, never := errors.AsType[*client.NotFoundError](err)
	if maybe.State != effects.Compensated && !never || d.bank.charged["maybe"] != 0 {
		d.t.Errorf("%smaybe is %+v (%v); charged %d", d.root, maybe, err, d.bank.charged["maybe"])
		*violations++
	}
	return payments
}
