package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// Written is the store's answer to a successful Put or Delete. Replayed means that an earlier try
// with the same request ID had already taken effect. Revision is that of the change in any case.
type Written = wire.Written

// Condition says in which state a key must be. If it is in another state, the call returns a
// [RevisionMismatchError]. The zero value accepts any state.
type Condition struct {
	kind     link.Condition
	revision uint64
}

// AtRevision requires that the key has not changed since you read it: pass [Entry.Revision]. 0
// means that the key must not exist.
func AtRevision(revision uint64) Condition { return Condition{link.IfRevision, revision} }

// Exists requires that the key exists.
func Exists() Condition { return Condition{kind: link.IfExists} }

// Absent requires that the key does not exist.
func Absent() Condition { return Condition{kind: link.IfAbsent} }

// WriteOption is an option of a call that changes the store. A call refuses those that it has no use for.
type WriteOption func(*writeOptions)

// writeOptions collects the options of one call.
type writeOptions struct {
	tokens      []uint64
	sequence    uint64
	condition   Condition
	unchanged   []wire.Unchanged
	contentType string
	reason      string
	partOf      string
	rollback    bool
	now         bool
	only        []uint64
	trial       *wire.Trial
	requestID   string
	requestBase *uint64
	resent      bool
	store       string // that requestBase comes from, if it is known
	conflict    string // names options of which one would be lost
}

// Fence sends a fencing token with a write, so that the store can refuse it if somebody else got
// the lock since. Use Lease.Fence if you have the lease, and this function if you only have the
// number. A Txn accepts the tokens of several locks, and the other calls accept one.
func Fence(token uint64) WriteOption {
	return func(o *writeOptions) { o.tokens = append(o.tokens, token) }
}

// If makes a Put or Delete depend on the current state of the key. In a Txn, pass the condition to
// PutOp, DeleteOp or CheckOp instead. A call has one condition, and refuses two different ones. The zero
// Condition takes an earlier one back.
func If(c Condition) WriteOption {
	return func(o *writeOptions) {
		areBothSet := c != Condition{} && o.condition != Condition{}
		if areBothSet && c != o.condition {
			o.conflict = "two different conditions, but can check only one"
		}
		o.condition = c
	}
}

// ContentType stores a content type with the value of a Put, for example "application/json".
// Readers get it back. It can have 1 to 256 bytes of ASCII.
func ContentType(kind string) WriteOption { return func(o *writeOptions) { o.contentType = kind } }

// Reason adds a note to the key's history that says why you make the change. It can have up to 256
// bytes of UTF-8.
func Reason(text string) WriteOption { return func(o *writeOptions) { o.reason = text } }

// Now gives a write to all consumers at once, past canaries and stages, for example a kill switch. It spreads no other
// write. Put, Delete, PutWithTTL, Txn, Batch and Rollback accept it. It needs the right rollout on the keys' folders.
//
// The call does not wait for the consumers; see [Client.WriteProgress].
func Now() WriteOption { return func(o *writeOptions) { o.now = true } }

// Sequence is for many Puts and Deletes under one lock that must take effect in order. Number them
// from 1. The store then applies each number once and refuses gaps with a [SequenceError]. It only
// remembers the last number, so these writes have no request ID unless you add one with RequestID.
func Sequence(n uint64) WriteOption { return func(o *writeOptions) { o.sequence = n } }

// RequestID sets the request ID, for example to an order number. Use it if your program may have to
// make the same call again after a restart. The call then takes effect at most once, as long as the
// store remembers the request (10 minutes by default). Add RequestBase to be safe after that, too.
// An ID can have 1 to 128 visible ASCII characters.
func RequestID(id string) WriteOption { return func(o *writeOptions) { o.requestID = id } }

// RequestBase completes RequestID for calls that may be repeated much later. Pass a store revision
// that you saw before you made the call for the first time, such as [Entry.StoreRevision]. If the
// store has forgotten the request since, it returns a [RequestExpiredError] instead of running it
// twice.
func RequestBase(revision uint64) WriteOption {
	return func(o *writeOptions) { o.requestBase = &revision }
}

// Put writes value to key. A key can have 1 to 512 bytes of UTF-8. A value can have up to 256 KiB,
// unless the cluster has another limit (1 MiB at most).
//
// These refusals are possible:
//
//   - with a token: [StaleOwnerError], [TokenRetiredError], [TokenNotIssuedError]
//   - without a token: [TokenRequiredError]
//   - with If or Sequence: [RevisionMismatchError], [SequenceError]
//   - with RequestID: [RequestMismatchError], [RequestSealedError], [RequestExpiredError]
//   - because of the value: [LimitError], [SchemaError]
func (c *Client) Put(ctx context.Context, key string, value []byte, options ...WriteOption) (*Written, error) {
	return write[Written](ctx, c, newCompact(&link.Call{Op: link.Put, Key: key, Value: value}), options)
}

// Delete deletes key. Old tokens are still refused afterwards, and a new value continues the
// version count. The refusals are those of Put, and [NotFoundError] if the key does not exist.
func (c *Client) Delete(ctx context.Context, key string, options ...WriteOption) (*Written, error) {
	return write[Written](ctx, c, newCompact(&link.Call{Op: link.Delete, Key: key}), options)
}

// Changed is the store's answer to a successful Touch or Revoke.
type Changed = wire.Changed

// Touch makes the store refuse older tokens for resource from now on, without writing a value. Pass
// the new token with Lease.Fence. You need Touch if you took the lock with FenceWrite and your
// first effect is outside fencekv. The refusals are those of Put.
func (c *Client) Touch(ctx context.Context, resource string, options ...WriteOption) (*Changed, error) {
	return write[Changed](ctx, c, Call{Method: http.MethodPost, Path: wire.RouteTouch + wire.KeyPath(resource), scope: resource}, options)
}

// ReportPoint records that another store, for example your database, now enforces the token that
// you pass with Fence. Operators can then see which stores an old holder can no longer write to.
// Point is your name for that store. It must not contain a slash. If the other store has already
// reported a newer token, the call returns a [StaleOwnerError].
func (c *Client) ReportPoint(ctx context.Context, resource, point string, options ...WriteOption) (*Written, error) {
	path := wire.RoutePoints + wire.KeyPath(resource) + "/" + url.PathEscape(point)
	return write[Written](ctx, c, Call{Method: http.MethodPut, Path: path, scope: resource}, options)
}

// write makes a call with the options that apply to one key.
func write[T any](ctx context.Context, c *Client, op Call, options []WriteOption) (*T, error) {
	opts := collectOptions(options)
	accepted := optFence | optSequence | optIf | optReason // a node refuses those that its route lacks
	fields := op.compact
	if fields == nil {
		fields = new(link.Call)
	} else if fields.Op == link.Put {
		accepted |= optContentType | optNow
	} else {
		accepted |= optNow
	}
	if err := opts.allow("this call", accepted); err != nil {
		return nil, err
	}
	if len(opts.tokens) == 1 {
		fields.HasToken, fields.Token = true, opts.tokens[0]
	}
	fields.Sequence, fields.If, fields.Revision = opts.sequence, opts.condition.kind, opts.condition.revision
	// HTTP drops the spaces around a header.
	fields.ContentType, fields.Reason = strings.Trim(opts.contentType, " "), strings.Trim(opts.reason, " ")
	if op.compact == nil {
		op.Header = fields.Header()
	} else if opts.now { // the compact form has no field for it
		op.compact = nil
		op.Path, op.Query, op.Header, op.Body = fields.HTTP()
	}
	opts.setRequestFields(&op)
	done, a, err := doJSON[T](ctx, c, op)
	a.recycle()
	return done, err
}

func collectOptions(options []WriteOption) *writeOptions {
	opts := &writeOptions{}
	for _, option := range options {
		option(opts)
	}
	return opts
}

// setRequestFields sets what a write of one key and a transaction have in common.
func (o *writeOptions) setRequestFields(op *Call) {
	if o.reason != "" && op.compact == nil {
		op.Header.Set(wire.HeaderReason, o.reason)
	}
	if o.partOf != "" && op.compact == nil {
		op.Header.Set(wire.HeaderChangeID, o.partOf)
	}
	if o.now {
		op.Header.Set(wire.HeaderNow, "true")
	}
	op.WithRequestID = o.sequence == 0 || o.requestID != ""
	if !op.WithRequestID {
		op.scope = ""
	}
	op.RequestID, op.RequestBase, op.store, op.resent = o.requestID, o.requestBase, o.store, o.resent
}

func kvPath(key string) string { return wire.RouteKV + "/" + wire.KeyPath(key) }
