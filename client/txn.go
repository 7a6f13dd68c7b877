package client

import (
	"context"
	"net/url"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// Op is one operation of a transaction. Create it with PutOp, DeleteOp or CheckOp.
type Op struct {
	kind        string
	key         string
	value       []byte
	contentType string
	valueKind   string
	condition   Condition
}

// PutOp writes value to key if c holds.
func PutOp(key string, value []byte, c Condition) Op {
	return Op{kind: wire.OpPut, key: key, value: value, condition: c}
}

// DeleteOp deletes key if c holds.
func DeleteOp(key string, c Condition) Op {
	return Op{kind: wire.OpDelete, key: key, condition: c}
}

// CheckOp changes nothing, but the transaction only succeeds if c holds for key.
func CheckOp(key string, c Condition) Op {
	return Op{kind: wire.OpCheck, key: key, condition: c}
}

// WithContentType adds a content type to the value of a PutOp, like ContentType does for a Put.
func (o Op) WithContentType(contentType string) Op {
	o.contentType = contentType
	return o
}

// WithKind says what the value of a PutOp is in the document of its tree: "string", "number", "boolean" or
// "date", or the TreeKey.Kind of an earlier value. It needs cluster level 3.
// From level 4 on, a put without a kind keeps the type of its key if the text fits.
func (o Op) WithKind(kind string) Op {
	o.valueKind = kind
	return o
}

func (o Op) wire() wire.TxnOp {
	w := wire.TxnOp{Op: o.kind, Key: o.key, ContentType: o.contentType, Kind: o.valueKind}
	if o.kind == wire.OpPut {
		w.Value = wire.MakeValue(o.value)
	}
	switch yes, no := true, false; o.condition.kind {
	case link.IfRevision:
		w.IfRevision = &o.condition.revision
	case link.IfExists:
		w.IfExists = &yes
	case link.IfAbsent:
		w.IfExists = &no
	}
	return w
}

// Committed is the store's answer to a successful transaction. All changed keys have the same
// Revision. Versions lists the new version of the key for each operation, in order. It is 0 for a
// CheckOp.
type Committed = wire.Committed

// Txn applies all operations or none. It takes 1 to 4,000 operations on different keys, with at most
// 4 MiB of keys and values.
//
// Resource is a key, or a prefix that ends in a slash. The store records the request ID under this
// resource, so pass the same one to RequestFate and Seal.
//
// The refusals are those of Put and Delete. Their fields Key and FailedOp say which operation was
// refused.
func (c *Client) Txn(ctx context.Context, resource string, ops []Op, options ...WriteOption) (*Committed, error) {
	op, err := newTxn(resource, ops, collectOptions(options))
	if err != nil {
		return nil, err
	}
	return send[Committed](ctx, c, op)
}

// CheckTxn returns the reasons for which the store would refuse a Txn with the same arguments now, at
// most 100. It changes nothing. Without Fence it does not check tokens, so you can call it before you
// take a lock.
func (c *Client) CheckTxn(ctx context.Context, resource string, ops []Op, options ...WriteOption) ([]Problem, error) {
	refusals, _, err := c.CheckKinds(ctx, resource, ops, options...)
	return refusals, err
}

// CheckKinds is like CheckTxn, and also returns the kinds that schemas would choose, by key. A key that ops
// don't write is older than its schema, and gets that kind with its next write.
func (c *Client) CheckKinds(ctx context.Context, resource string, ops []Op, options ...WriteOption) ([]Problem, map[string]string, error) {
	return c.checkTxn(ctx, url.Values{"dry-run": {""}}, resource, ops, options)
}

// CheckUndo is like CheckTxn, but quotas and the store must also have space to write the keys under
// resource back afterwards. That space is not reserved.
func (c *Client) CheckUndo(ctx context.Context, resource string, ops []Op, options ...WriteOption) ([]Problem, error) {
	refusals, _, err := c.checkTxn(ctx, url.Values{"dry-run": {""}, "undo": {""}}, resource, ops, options)
	return refusals, err
}

// CheckPart is like CheckKinds for one part of a change, but limits apply to the sum of the parts. Pass the
// Trial of each result to the next call.
func (c *Client) CheckPart(ctx context.Context, resource string, ops []Op, trial wire.Trial, options ...WriteOption) (*wire.Refusals, error) {
	opts := collectOptions(options)
	opts.trial = &trial
	return c.dryRun(ctx, url.Values{"dry-run": {""}}, resource, ops, opts)
}

func (c *Client) checkTxn(ctx context.Context, query url.Values, resource string, ops []Op, options []WriteOption) ([]Problem, map[string]string, error) {
	answer, err := c.dryRun(ctx, query, resource, ops, collectOptions(options))
	if err != nil {
		return nil, nil, err
	}
	return answer.Refusals, answer.Kinds, nil
}

func (c *Client) dryRun(ctx context.Context, query url.Values, resource string, ops []Op, opts *writeOptions) (*wire.Refusals, error) {
	op, err := newTxn(resource, ops, opts)
	if err != nil {
		return nil, err
	}
	op.Query, op.WithRequestID = query, false
	return send[wire.Refusals](ctx, c, op)
}

func newTxn(resource string, ops []Op, opts *writeOptions) (Call, error) {
	if err := opts.allow("Txn", optFence|optSeveralFences|optUnchanged|optReason|optPartOf|optAsRollback|optNow); err != nil {
		return Call{}, err
	}
	body := wire.Txn{Resource: resource, Ops: []wire.TxnOp{}, Tokens: opts.tokens, Unchanged: opts.unchanged, Rollback: opts.rollback, Trial: opts.trial}
	for _, o := range ops {
		body.Ops = append(body.Ops, o.wire())
	}
	op, err := newPost(wire.RouteTxn, body)
	if err != nil {
		return Call{}, err
	}
	op.scope = resource
	opts.setRequestFields(&op)
	return op, nil
}
