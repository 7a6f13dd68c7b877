package client

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// This file lets a report keep its lease. A put with the token costs the nodes far less than a new lease, and leaves
// the renewals of a fleet spread over time.

const (
	// After overwriteTimeout, a put that says healthy may be lost. The end of its call would count against the node.
	overwriteTimeout = DefaultTimeout - minContact
	// overtakeAfter replaces that if the put holds up a prompt one.
	overtakeAfter = 500 * time.Millisecond
)

// errAbandoned ends a put whose place a new lease takes at once.
var errAbandoned = errors.New("client: the put was abandoned")

// overwrites is what a report knows about its key. The goroutine in Registration.run owns it.
type overwrites struct {
	lease   *Lease // whose token may write the next value; nil after any put that has failed
	value   []byte // of the last put that has succeeded
	inDoubt bool   // a put with the token may still arrive
}

// putReport stores a value under the lease that the report has, or else under a new one.
func (r *Registration) putReport(ctx context.Context, kind traffic.Kind, value []byte) (*Lease, error) {
	last := &r.overwrites
	if lease := last.lease; lease != nil && lease.untilLate() > 0 {
		last.lease = nil
		err := r.overwrite(ctx, kind, lease, value)
		if err == nil {
			*last = overwrites{lease: lease, value: value}
			return lease, nil
		}
		_, last.inDoubt = errors.AsType[*UnknownError](err)
		if !isRefusal(err) {
			return nil, err
		}
	}
	if last.inDoubt && bytes.Equal(value, last.value) { // only a new value gets a new token, which shuts that put out
		value = append(slices.Clip(value), '\n')
	}
	last.lease = nil
	lease, err := r.putWithLease(ctx, value)
	if err == nil {
		*last = overwrites{lease: lease, value: value}
	}
	return lease, err
}

// overwrite puts a value with the token of lease.
func (r *Registration) overwrite(ctx context.Context, kind traffic.Kind, lease *Lease, value []byte) error {
	stay := r.newStay(kind, lease)
	ctx, abandon := context.WithCancelCause(ctx)
	defer abandon(nil)
	if kind == traffic.Patient {
		defer time.AfterFunc(overtakeAfter, func() {
			waiting, cancel := context.WithTimeout(ctx, overwriteTimeout-overtakeAfter)
			defer cancel()
			_ = r.await(waiting, func() bool { return r.prompt }) // or the time is over
			abandon(errAbandoned)
		}).Stop()
	}
	// Below cluster level 3, the token of an expired lease could create a key that never ends.
	options := []WriteOption{lease.Fence(), If(Exists()), ContentType(wire.TypeJSON)}
	put := newCompact(&link.Call{Op: link.Put, Key: r.key, Value: value})
	put.stay = stay
	_, err := write[Written](ctx, r.client, put, options)
	if err != nil && context.Cause(ctx) == errAbandoned {
		return errors.Join(err, errAbandoned)
	}
	return err
}
