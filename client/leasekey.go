package client

import (
	"context"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Slot returns the number of the slot, from 0, if the lock was taken with LockOptions.Slots. Otherwise
// it returns -1.
func (l *Lease) Slot() int {
	slot, err := strconv.Atoi(path.Base(l.granted.Resource))
	if !l.isSlot || err != nil {
		return -1
	}
	return slot
}

// PutWithTTL writes a key that is deleted after ttl, from MinTTL to MaxTTL. Call it again to replace the
// value and restart the time. For a key that lives as long as your program, use Register.
//
// A write with the token in the answer keeps the TTL, and any other write ends it. While somebody holds a
// lock that covers the key, a new value gets a [LockHeldError]. Below cluster level 3, the key has a lock of
// its own, so other writes need that token. PutWithTTL takes the options of Put, except for Fence and
// Sequence. If the key has expired or was replaced before a resend, the answer has no LeaseID and no time left.
//
// With a condition on the revision, even the same value gets a new revision and token, so only one of several
// callers wins. At cluster level 3 alone, that takes a value that differs from the stored one.
func (c *Client) PutWithTTL(ctx context.Context, key string, value []byte, ttl time.Duration, options ...WriteOption) (*Granted, error) {
	opts := collectOptions(options)
	if err := opts.allow("PutWithTTL", optIf|optContentType|optReason|optNow); err != nil {
		return nil, err
	}
	put := PutOp(key, value, opts.condition).wire()
	op, err := newPost(wire.RouteAcquire+wire.KeyPath(key), wire.Acquire{
		Holder: wire.TTLHolder, TTLMs: ttl.Milliseconds(), Replace: true,
		Key: key, Value: put.Value.Value, ValueBase64: put.ValueBase64, ContentType: strings.Trim(opts.contentType, " "),
		IfRevision: put.IfRevision, IfExists: put.IfExists,
	})
	if err != nil {
		return nil, err
	}
	op.scope = key
	opts.setRequestFields(&op)
	return send[Granted](ctx, c, op)
}

// addKeyAndSlots adds the options that need cluster level 2 to a request.
func (o *LockOptions) addKeyAndSlots(request *wire.Acquire) {
	request.Slots, request.Key, request.ContentType = int64(o.Slots), o.Key, o.ContentType
	if o.Key != "" || o.Value != nil {
		request.SetValue(o.Value)
	}
}
