// Package effects keeps a ledger of what a worker does outside the store, such as a payment, a mail
// or a webhook. No token can fence such a call. So the ledger helps to make it once, and to know
// whether it was made.
//
// Each effect is a key under a prefix that the worker's lock covers. Fenced writes move it through
// these states:
//
//	pending ──▶ claimed ──▶ confirmed ──▶ compensating ──▶ compensated
//	   │           │ ▲  └─▶ failed                             ▲
//	   │           ▼ │                                         │
//	   │        unknown                                        │
//	   └───────────────────────────────────────────────────────┘
//
// # Guarantees
//
// The intent is written in the same transaction as its cause ([Ledger.Intend]), and [Ledger.Settle]
// finds it until it has ended. It takes effect once if the provider uses its ID as the idempotency
// key. Settle asks the provider before it repeats a call. After a restore it asks before every
// call, because the store has forgotten the calls since the backup.
//
// # Limits
//
// A paused worker may still make its call after another has taken over. Only the idempotency key
// makes that harmless. So an effect is undone only once it is known to be done. If the provider
// can't be asked, a person must decide an unknown effect ([Ledger.Decide]).
package effects

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/jsonerror"
)

// State of an effect.
type State string

// The states. Confirmed, Failed and Compensated are ends.
const (
	Pending      State = "pending"      // intended; nobody has asked the provider
	Claimed      State = "claimed"      // the holder of Token asks the provider, or died doing so
	Unknown      State = "unknown"      // the provider was asked, and the answer is not known
	Confirmed    State = "confirmed"    // done
	Failed       State = "failed"       // refused by the provider, for good
	Compensating State = "compensating" // to be undone
	Compensated  State = "compensated"  // undone, or never done and never to be
)

func (s State) ended() bool { return s == Confirmed || s == Failed || s == Compensated }

// Effect is one effect as the ledger has it.
type Effect struct {
	ID      string          `json:"id"`
	Kind    string          `json:"kind"` // which provider, or which of its calls
	Payload json.RawMessage `json:"payload,omitempty"`
	State   State           `json:"state"`
	Token   uint64          `json:"token,omitempty"`  // of the holder that last claimed or decided it
	Result  json.RawMessage `json:"result,omitempty"` // the provider's, of an effect that was done
	Reason  string          `json:"reason,omitempty"` // why it failed, is unknown, or is undone

	revision uint64
}

// Outcome is what a provider says of an effect.
type Outcome struct {
	Done   bool            // it took effect, now or earlier
	Absent bool            // of Query: it never arrived; of Undo: there is nothing to undo
	Result json.RawMessage // of Done; one above 64 KiB is not kept
	Reason string          // of neither: refused for good, and why; of 1 KiB at most
}

// Provider does effects. Every method may be called again for the same effect, and
// by another worker at the same time: Effect.ID is the idempotency key of Do, and
// Effect.ID with "-undo" behind it of Undo. An error says that the outcome is not
// known.
//
// If the provider can't be asked, Query should return [errors.ErrUnsupported]. After any other
// error, a store that was once restored holds back even new effects.
type Provider interface {
	Do(ctx context.Context, e Effect) (Outcome, error)
	Query(ctx context.Context, e Effect) (Outcome, error)
	Undo(ctx context.Context, e Effect) (Outcome, error)
}

// Bounds, so that the value of an effect fits into the store in every state.
const (
	maxPayload = 64 << 10 // bytes of a payload, and of a result, as JSON
	maxReason  = 1 << 10  // bytes
)

// Ledger is the effects under a prefix.
type Ledger struct {
	client   *client.Client
	prefix   string
	settling sync.Mutex
	restored atomic.Pointer[restorePoint]
}

// New returns the ledger of the keys under prefix, which ends in a slash. The
// lock of whoever settles must cover it, and with one token one Ledger settles.
func New(c *client.Client, prefix string) *Ledger { return &Ledger{client: c, prefix: prefix} }

// Intend returns the operation that writes an effect down, for the transaction that
// makes the change which causes it. ID is one segment of a key, unique for good; if
// the effect is there already, the transaction is a [client.RevisionMismatchError].
// Payload is at most 64 KiB in JSON.
func (l *Ledger) Intend(id, kind string, payload any) (client.Op, error) {
	if id == "" || strings.Contains(id, "/") {
		return client.Op{}, fmt.Errorf("effects: ID %q must be one segment of a key", id)
	}
	body, err := json.Marshal(payload)
	if err != nil {
		return client.Op{}, fmt.Errorf("effects: payload of %s: %w", id, err)
	}
	if len(body) > maxPayload {
		return client.Op{}, fmt.Errorf("effects: payload of %s has %d bytes in JSON, above %d", id, len(body), maxPayload)
	}
	value, err := json.Marshal(Effect{ID: id, Kind: kind, Payload: body, State: Pending})
	return client.PutOp(l.prefix+id, value, client.Absent()), err
}

// Get returns an effect. Errors: [client.NotFoundError].
func (l *Ledger) Get(ctx context.Context, id string) (Effect, error) {
	entry, err := l.client.Get(ctx, l.prefix+id)
	if err != nil {
		return Effect{}, err
	}
	return read(entry.Value, entry.Revision)
}

func read(value []byte, revision uint64) (e Effect, err error) {
	if err := jsonerror.Unmarshal(value, &e); err != nil {
		return e, fmt.Errorf("effects: read: %w", err)
	}
	e.revision = revision
	return e, nil
}

// Settle brings every effect that is not at its end to it, as far as the provider
// says. It returns an error for each that it could not, joined; those stay for the
// next Settle. It stops when the lease's Context ends or its token is no longer good.
func (l *Ledger) Settle(lease *client.Lease, p Provider) error {
	// Another Settle would take what this one has claimed for left behind.
	l.settling.Lock()
	defer l.settling.Unlock()
	var open []error
	for key, err := range l.client.All(lease.Context(), l.prefix, client.Values()) {
		if err != nil {
			return errors.Join(append(open, err)...)
		}
		value, err := key.Bytes()
		if err != nil {
			return err
		}
		e, err := read(value, key.Revision)
		if err != nil || e.State.ended() {
			open = append(open, err)
			continue
		}
		if err := l.settle(lease, p, e); err != nil {
			open = append(open, fmt.Errorf("effect %s: %w", e.ID, err))
			if over(err) {
				return errors.Join(open...)
			}
		}
		if lease.Context().Err() != nil {
			return errors.Join(append(open, context.Cause(lease.Context()))...)
		}
	}
	return errors.Join(open...)
}

// over tells the errors after which no write of this holder is taken any more.
func over(err error) bool {
	_, stale := errors.AsType[*client.StaleOwnerError](err)
	_, retired := errors.AsType[*client.TokenRetiredError](err)
	return stale || retired
}

// settle brings one effect on by what its state allows, step by step.
func (l *Ledger) settle(lease *client.Lease, p Provider, e Effect) error {
	ctx := lease.Context()
	switch e.State {
	case Claimed:
		// Whoever claimed it did not say what became of it: before anything else
		// the provider is asked.
		e.Reason = "claimed and left"
		return l.then(lease, p, e, Unknown)
	case Unknown:
		o, err := p.Query(ctx, e)
		switch {
		case err != nil:
			return fmt.Errorf("the outcome is unknown, and asking for it failed: %w", err)
		case o.Absent:
			return l.do(lease, p, e)
		}
		return l.end(lease, e, o)
	case Pending:
		return l.start(lease, p, e)
	case Compensating:
		// The store says first whether this is still ours to do.
		e.Token = lease.Token()
		if err := l.write(lease, &e, Compensating); err != nil {
			return err
		}
		o, err := p.Undo(ctx, e)
		if err != nil {
			return fmt.Errorf("undo: %w", err)
		}
		if !o.Done && !o.Absent {
			return fmt.Errorf("undo is refused, and a person has to decide: %s", o.Reason)
		}
		return l.write(lease, &e, Compensated)
	}
	return fmt.Errorf("is %q, which this program does not know", e.State)
}

// then writes the next state and goes on from there.
func (l *Ledger) then(lease *client.Lease, p Provider, e Effect, next State) error {
	if err := l.write(lease, &e, next); err != nil {
		return err
	}
	return l.settle(lease, p, e)
}

// do claims an effect and has the provider do it.
func (l *Ledger) do(lease *client.Lease, p Provider, e Effect) error {
	e.Token, e.Reason = lease.Token(), ""
	if err := l.write(lease, &e, Claimed); err != nil {
		return err
	}
	o, err := p.Do(lease.Context(), e)
	if err != nil {
		e.Reason = err.Error()
		return errors.Join(fmt.Errorf("the outcome is unknown: %w", err), l.write(lease, &e, Unknown))
	}
	return l.end(lease, e, o)
}

func (l *Ledger) end(lease *client.Lease, e Effect, o Outcome) error {
	e.Result, e.Reason = o.Result, o.Reason
	if n := len(o.Result); n > maxPayload {
		e.Result, e.Reason = nil, fmt.Sprintf("its result of %d bytes is not kept", n)
	}
	if o.Done {
		return l.write(lease, &e, Confirmed)
	}
	return l.write(lease, &e, Failed)
}

// ErrUnsettled says that it is not known yet whether there is anything to undo.
var ErrUnsettled = errors.New("effects: it must be settled first")

// Compensate asks for an effect to be undone, at the next Settle. One that is
// pending is over with it: nobody can claim it any more. One that is claimed or
// unknown must be settled, or decided, first, and is ErrUnsettled: a call of an
// earlier worker may still be under way, and would take effect behind the undoing.
// The same holds for a pending effect that a restore brought back.
func (l *Ledger) Compensate(lease *client.Lease, id, reason string) error {
	e, err := l.Get(lease.Context(), id)
	if err != nil {
		return err
	}
	e.Reason = reason
	switch e.State {
	case Pending:
		if err := l.checkNotRestored(lease, e); err != nil {
			return err
		}
		return l.write(lease, &e, Compensated)
	case Confirmed:
		return l.write(lease, &e, Compensating)
	case Claimed, Unknown:
		return fmt.Errorf("%w: %s is %s", ErrUnsettled, id, e.State)
	}
	return fmt.Errorf("effects: %s is %s and cannot be compensated", id, e.State)
}

// CallOff makes sure that an effect is not to be, although it is not known whether
// the request that intends it took effect: it seals that request, which nothing can
// bring back afterwards, and if it had taken effect compensates the effect. Scope,
// request ID and base are those of the [client.UnknownError] of its transaction. It
// may be called again, and must be once an ErrUnsettled effect is settled. Without a
// base, which every call has that was given no request ID, a copy is kept out only as
// long as the store keeps the seal, its request retention. If the request took effect
// and the effect is not there, it intended another, and CallOff is a
// [client.NotFoundError].
func (l *Ledger) CallOff(lease *client.Lease, scope, requestID string, base *uint64, id, reason string) error {
	ctx := lease.Context()
	// One that is expired takes no effect any more either.
	fate, err := l.client.Seal(ctx, scope, requestID, base)
	if expired := (*client.RequestExpiredError)(nil); err != nil && !errors.As(err, &expired) {
		return fmt.Errorf("effects: seal the request of %s: %w", id, err)
	}
	e, err := l.Get(ctx, id)
	another := fate != nil && fate.State == wire.RequestApplied
	if never := (*client.NotFoundError)(nil); errors.As(err, &never) && !another {
		return nil
	}
	if err != nil {
		return err
	}
	switch e.State {
	case Compensating, Compensated, Failed:
		return nil
	}
	return l.Compensate(lease, id, reason)
}

// Decide brings an effect on by what a person has found out: an unknown one to its
// end, or, if it is Absent, back to pending, so that the next Settle does it; one that
// is compensating, if it is undone or Absent, to its end, and else back to confirmed.
func (l *Ledger) Decide(lease *client.Lease, id string, o Outcome) error {
	e, err := l.Get(lease.Context(), id)
	if err != nil {
		return err
	}
	switch {
	case e.State == Unknown && o.Absent && !o.Done:
		e.Token, e.Reason = lease.Token(), o.Reason
		return l.write(lease, &e, Pending)
	case e.State == Unknown:
		return l.end(lease, e, o)
	case e.State == Compensating && (o.Done || o.Absent):
		return l.write(lease, &e, Compensated)
	case e.State == Compensating:
		e.Reason = o.Reason
		return l.write(lease, &e, Confirmed)
	}
	return fmt.Errorf("effects: %s is %s, and there is nothing to decide", id, e.State)
}

// write moves an effect on from where it was read.
func (l *Ledger) write(lease *client.Lease, e *Effect, next State) error {
	e.State, e.Reason = next, e.Reason[:min(len(e.Reason), maxReason)]
	value, err := json.Marshal(e)
	if err != nil {
		return err
	}
	written, err := l.client.Put(lease.Context(), l.prefix+e.ID, value, lease.Fence(), client.If(client.AtRevision(e.revision)))
	if err != nil {
		return err
	}
	e.revision = written.Revision
	return nil
}
