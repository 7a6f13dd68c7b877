package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client/internal/logs"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// DefaultRegisterTTL is the default of RegisterOptions.TTL.
const DefaultRegisterTTL = 5 * time.Second

// RegisterOptions are the options of Register.
type RegisterOptions struct {
	// TTL is how long the key stays if your program dies, from MinTTL to MaxTTL. Default:
	// DefaultRegisterTTL.
	TTL time.Duration
	// ContentType is stored with the value, for example "application/json".
	ContentType string
	// OnError, if set, is called from another goroutine when the store begins to refuse the key, for
	// example because of rights, a quota or a schema. It is also called once if the store can't be
	// reached for some seconds. The registration keeps trying.
	OnError func(error)
}

// Registration keeps a key in the store until Close. It is no lock and has no token, so your program
// keeps working whatever happens to the store. If the key is lost, for example in a restore, it is back
// within two seconds of the store's return. All methods may be called from several goroutines.
//
// While the key is listed, the registration only has a lease in the client's renewer. It needs a
// goroutine only to put the key.
type Registration struct {
	client  *Client
	key     string
	request wire.Acquire // without the value
	pace    pace
	onError func(error) // may be nil
	notices logs.Queue  // calls onError, which usually logs

	overwrites overwrites
	leaving    atomic.Bool // the last flush has begun, so no put waits at a busy node

	open  context.Context
	close context.CancelCauseFunc

	mu      sync.Mutex    // guards the fields below
	changed chan struct{} // closed at their next change; nil if nobody waits for that
	value   *[]byte       // the newest one; nil before the first
	stored  *[]byte       // what the key has as long as lease lasts; nil if that is not known
	lease   *Lease        // of the last put that succeeded; may have ended
	prompt  bool          // the next put skips the backoff
	running bool          // there is a goroutine in run
	putting bool          // it waits for the store
	putAt   time.Time     // since when
	err     error         // of the last put
	doubt   *doubtfulPut  // the last one since a success; may be nil
}

// pace says how soon a registration makes up for a lost key.
type pace struct {
	traffic traffic.Kind // urgent or patient
	// horizon is the longest time for which it trusts a renewal. It renews after a third of that, and
	// puts the key again at the end.
	horizon time.Duration
	// minPut is the least time that a put gets.
	minPut time.Duration
	// maxFault is the longest pause after a put that the store has not decided on.
	maxFault time.Duration
	// The pauses after a lasting refusal grow from minRefused to maxRefusedPause.
	minRefused time.Duration
}

// maxRefusedPause is at most 27 s with its jitter, so that a new right takes effect within 30 s.
const maxRefusedPause = 18 * time.Second

var (
	registrationPace = pace{
		traffic: traffic.Urgent, horizon: 4500 * time.Millisecond, minPut: time.Second, maxFault: 300 * time.Millisecond,
		minRefused: 2 * time.Second,
	}
	// No request depends on a report, and many programs have no right to one. So it takes its time.
	reportPace = pace{
		traffic: traffic.Patient, horizon: DefaultTTL, minPut: DefaultTimeout, maxFault: nodes.MaxPatientPause,
		minRefused: maxRefusedPause,
	}
)

// doubtfulPut is a put that may have taken effect, or still may.
type doubtfulPut struct {
	request wire.Acquire
	unknown *UnknownError
}

// closePatience is how long Close waits for the store. It is enough for an election.
const closePatience = 3 * time.Second

var errClosed = errors.New("client: the registration is closed")

// Register lists a key for as long as your program runs, for example the address of a server. It returns
// at once, also if the store is down. Call Close at the end.
//
// If name ends in a slash, the value completes the key, as in "web/10.0.0.7:8080". A value with more than
// 128 characters, or with others than letters, digits and ".:_-[]", is replaced there by its hash. The
// value can have up to 32,000 bytes. You need the rights write and lock, and cluster level 2.
func (c *Client) Register(name string, value []byte, o RegisterOptions) (*Registration, error) {
	o.TTL = cmp.Or(o.TTL, DefaultRegisterTTL)
	switch {
	case name == "":
		return nil, errors.New("client: Register needs a key, or a prefix that ends in a slash")
	case o.TTL < MinTTL || o.TTL > MaxTTL:
		return nil, fmt.Errorf("client: TTL %s must be %s to %s", o.TTL, MinTTL, MaxTTL)
	}
	r := c.newRegistration(wire.RegisteredKey(name, value), wire.TTLHolder, o, registrationPace)
	r.Update(value)
	return r, nil
}

// newRegistration returns a registration that writes nothing before its first Update.
func (c *Client) newRegistration(key, holder string, o RegisterOptions, p pace) *Registration {
	p.horizon = min(p.horizon, o.TTL)
	r := &Registration{client: c, key: key, pace: p, onError: o.OnError, request: wire.Acquire{
		Holder: holder, TTLMs: o.TTL.Milliseconds(), Replace: true, Key: key, ContentType: strings.Trim(o.ContentType, " "),
	}}
	r.open, r.close = context.WithCancelCause(context.Background())
	return r
}

// Key returns the key that is listed.
func (r *Registration) Key() string { return r.key }

// Update replaces the value in the background. The key stays the same. While the store refuses the new
// value, the old one stays listed.
func (r *Registration) Update(value []byte) { r.update(value, false) }

// update is Update. With isPrompt, the put skips the backoff of patient traffic.
func (r *Registration) update(value []byte, isPrompt bool) {
	r.edit(func() {
		if r.value != nil && bytes.Equal(*r.value, value) {
			return
		}
		r.value, r.prompt = new(append([]byte{}, value...)), r.prompt || isPrompt
		if isPrompt && r.isCutOffLocked() && !r.client.nodes.Backoff.AllSilent() { // it is from before the backoff
			r.err = nil
		}
	})
}

// Wait returns nil as soon as the key is listed with its newest value. If ctx ends first, the error also
// says why the key is not listed.
func (r *Registration) Wait(ctx context.Context) error {
	var last error
	err := r.await(ctx, func() bool {
		last = r.err
		return r.isListed() || r.open.Err() != nil
	})
	if err != nil && last != nil {
		return fmt.Errorf("%w: %w", err, last)
	}
	return cmp.Or(err, context.Cause(r.open))
}

// Close removes the key, and waits up to three seconds for that. If it fails, the key ends with its TTL.
func (r *Registration) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closePatience)
	defer cancel()
	return r.remove(ctx, nil)
}

// remove ends the registration and its key. It first calls farewell, if that is set and the key may exist.
func (r *Registration) remove(ctx context.Context, farewell func(ctx context.Context, token uint64)) error {
	r.edit(func() { r.close(errClosed) })
	if r.pace.traffic == traffic.Patient {
		ctx = traffic.With(ctx, traffic.Prompt)
	}
	var lease *Lease
	var doubt *doubtfulPut
	err := r.await(ctx, func() bool {
		if !r.putting {
			lease, doubt, r.lease, r.doubt = r.lease, r.doubt, nil, nil
		}
		return !r.putting
	})
	if lease != nil {
		if farewell != nil {
			farewell(ctx, lease.Token())
		}
		err = r.release(ctx, lease)
	}
	if doubt != nil && ctx.Err() == nil {
		undone := make(chan error, 1) // undoAcquire ignores the end of ctx
		go func() { undone <- r.client.undoAcquire(ctx, r.key, doubt.request, doubt.unknown) }()
		select {
		case failure := <-undone:
			return cmp.Or(err, failure)
		case <-ctx.Done():
		}
	}
	if doubt != nil {
		return cmp.Or(err, error(doubt.unknown))
	}
	return err
}

// release makes short tries, so that a silent node doesn't use up the time.
func (r *Registration) release(ctx context.Context, lease *Lease) error {
	end, _ := ctx.Deadline()
	for pause := newFaultBackoff(registrationPace); ; {
		try, cancel := context.WithTimeout(ctx, time.Second)
		err := lease.Release(try)
		cancel()
		if CodeOf(err) == wire.CodeNotHolder {
			return nil
		}
		if err == nil || isRefusal(err) || !sleep(ctx, end, pause.NextBackOff()) {
			return err
		}
	}
}

// flush waits until the newest value is listed, but not while puts fail.
func (r *Registration) flush(ctx context.Context) {
	_ = r.await(ctx, func() bool { return !r.needsPut() || r.err != nil || r.isCutOffLocked() }) // the caller continues in any case
}

// isCutOff reports whether the last put has not reached the store, or has been trying for seconds.
func (r *Registration) isCutOff() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.isCutOffLocked()
}

// edit changes the fields under r.mu. Then it wakes those who wait, and starts run if there is work.
func (r *Registration) edit(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
	if !r.running && r.needsPut() {
		r.running = true
		go r.run()
	}
}

// await waits until done is true. It calls that with r.mu held.
func (r *Registration) await(ctx context.Context, done func() bool) error {
	for {
		r.mu.Lock()
		if done() {
			r.mu.Unlock()
			return nil
		}
		if r.changed == nil {
			r.changed = make(chan struct{})
		}
		changed := r.changed
		r.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// The callers of the methods below hold r.mu.

func (r *Registration) isCutOffLocked() bool {
	return r.err != nil && !isRefusal(r.err) || r.putting && time.Since(r.putAt) >= closePatience && r.client.nodes.Backoff.AllSilent()
}

func (r *Registration) isListed() bool {
	return r.stored == r.value && r.lease != nil && r.lease.ctx.Err() == nil
}

func (r *Registration) needsPut() bool { return r.value != nil && r.open.Err() == nil && !r.isListed() }
