package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// AtVersion makes a Get return the value with that Entry.Version. It returns a [CompactedError] if the
// value is no longer kept, and a [NotFoundError] if that version is a delete or was not written yet.
func AtVersion(version uint64) ReadOption { return withNumber("version", version) }

// Since limits Changes to those from a time on.
func Since(t time.Time) ReadOption {
	return func(q url.Values) { q.Set("since", t.UTC().Format(time.RFC3339Nano)) }
}

// AfterRevision limits Changes to those above a revision.
func AfterRevision(revision uint64) ReadOption { return withNumber("after", revision) }

// BeforeRevision limits Changes to those below a revision. Pass Changes.Next to get the next page.
func BeforeRevision(revision uint64) ReadOption { return withNumber("before", revision) }

// IncludeLeased says whether Changes and Diff include the keys that expire, see [TreeKey.Leased]. By default
// they don't.
func IncludeLeased(include bool) ReadOption {
	return func(q url.Values) { q.Set("leased", strconv.FormatBool(include)) }
}

func withNumber(name string, n uint64) ReadOption {
	return func(q url.Values) { q.Set(name, wire.FormatNumber(n)) }
}

// Changes is one page of the changes of a tree, the newest first. Next is 0 on the last page. Complete
// says whether the store still has all changes that you asked for.
type Changes = wire.Changes

// Changes returns who changed the keys that begin with prefix, when and why. It accepts Since,
// AfterRevision, BeforeRevision, IncludeLeased, Limit and Stale.
func (c *Client) Changes(ctx context.Context, prefix string, options ...ReadOption) (*Changes, error) {
	q := readQuery(options)
	q.Set("prefix", prefix)
	return get[Changes](ctx, c, wire.RouteHistory, q)
}

// TreeAt is Tree for an earlier revision. It returns a [CompactedError] unless the store still has
// all of that tree.
func (c *Client) TreeAt(ctx context.Context, prefix string, revision uint64) (*Tree, error) {
	return c.readTree(ctx, prefix, AsOf(revision))
}

// Diff lists the keys that differ between two revisions, in order.
type Diff = wire.Diff

// Diff compares the keys that begin with prefix at two revisions. If to is 0, it compares from with now.
// Pass Values to get the old and new values. It returns a [CompactedError], whose problem names the
// keys, unless the store still has both trees. It also accepts IncludeLeased.
func (c *Client) Diff(ctx context.Context, prefix string, from, to uint64, options ...ReadOption) (*Diff, error) {
	options = append([]ReadOption{Limit(wire.MaxPage), withNumber("from", from)}, options...)
	if to != 0 {
		options = append(options, withNumber("to", to))
	}
	q := readQuery(options)
	q.Set("prefix", prefix)
	return c.readDiff(ctx, q)
}

// readDiff reads all pages of a diff. It changes q.
func (c *Client) readDiff(ctx context.Context, q url.Values) (*Diff, error) {
	op := Call{Method: http.MethodGet, Path: wire.RouteDiff, Query: q}
	keys := []wire.KeyDiff{}
	for {
		page, answer, err := doJSON[Diff](ctx, c, op)
		if err != nil {
			return nil, err
		}
		if keys = append(keys, page.Keys...); page.Next == "" {
			page.Keys = keys
			return page, nil
		}
		After(page.Next)(q)
		withNumber("to", page.To)(q)
		op.first, op.store = answer.endpoint, answer.Header.Get(wire.HeaderStore)
	}
}

// IfUnchanged makes a Txn or Rollback succeed only if no key under prefix was written or deleted after
// the revision since, such as [Tree.Revision]. Otherwise the call returns a [RevisionMismatchError].
// The prefix must end in a slash. A Txn accepts up to 16 of them, and then needs no operation. Other
// calls refuse it, and send nothing.
func IfUnchanged(prefix string, since uint64) WriteOption {
	return func(o *writeOptions) { o.unchanged = append(o.unchanged, wire.Unchanged{Prefix: prefix, Since: since}) }
}

// IfConfigUnchanged is IfUnchanged without the keys that expire, see [TreeKey.Leased]. It needs cluster level 3.
func IfConfigUnchanged(prefix string, since uint64) WriteOption {
	return func(o *writeOptions) {
		o.unchanged = append(o.unchanged, wire.Unchanged{Prefix: prefix, Since: since, IgnoreLeased: true})
	}
}

// PartOf makes a Txn or Batch a part of the change with that name. If the parts follow each other, the history
// has them as one change, and Rollback undoes them together. It has no effect below cluster level 3.
func PartOf(change string) WriteOption { return func(o *writeOptions) { o.partOf = change } }

// AsRollback says that a Txn writes earlier values back. It may exceed a quota if each is the one from before
// its key's last change. It needs cluster level 3.
func AsRollback() WriteOption { return func(o *writeOptions) { o.rollback = true } }

// Only makes a Rollback undo just the changes of some revisions, and keep all others. Pass 0 as its revision.
// It returns a [RevisionMismatchError] if a later change has written one of their keys.
// A Rollback accepts one Only, so pass all revisions at once.
func Only(revisions ...uint64) WriteOption {
	return func(o *writeOptions) {
		if o.only != nil {
			o.conflict = "Only twice. Pass all revisions at once"
		}
		o.only = append([]uint64{}, revisions...)
	}
}

// Rollback returns the keys under prefix to their values at the revision to. It deletes the keys that were
// added since. If to is 0, it undoes the last change. The result has one version for each key that changed.
//
// It is one transaction if that fits. Otherwise the store writes parts, and the result may lack the versions of
// an earlier try. If it stops in between, it returns an [UnknownError], and the same call does the rest.
//
// It accepts the options of Txn except PartOf, and has its refusals. It returns a [RevisionMismatchError] if somebody
// writes to the tree meanwhile, and a [CompactedError] unless the store still has all old values.
func (c *Client) Rollback(ctx context.Context, prefix string, to uint64, options ...WriteOption) (*Committed, error) {
	op, err := newRollback(prefix, to, collectOptions(options))
	if err != nil {
		return nil, err
	}
	return send[Committed](ctx, c, op)
}

// RollbackPlan says what a Rollback would change, and why the store would refuse it.
type RollbackPlan = wire.RollbackPlan

// CheckRollback returns what a Rollback with the same arguments would do now, and changes nothing. To do
// exactly that, call Rollback with the plan's To or the same Only, and with its StoreRevision in IfUnchanged.
func (c *Client) CheckRollback(ctx context.Context, prefix string, to uint64, options ...WriteOption) (*RollbackPlan, error) {
	op, err := newRollback(prefix, to, collectOptions(options))
	if err != nil {
		return nil, err
	}
	op.Query, op.WithRequestID = url.Values{"dry-run": {""}}, false
	return send[RollbackPlan](ctx, c, op)
}

func newRollback(prefix string, to uint64, opts *writeOptions) (Call, error) {
	if err := opts.allow("Rollback", optFence|optSeveralFences|optUnchanged|optReason|optAsRollback|optOnly|optNow); err != nil {
		return Call{}, err
	}
	if opts.only != nil && (len(opts.only) == 0 || to != 0) {
		return Call{}, errors.New("client: Only is for a Rollback to revision 0, and needs a revision")
	}
	body := wire.Rollback{Tokens: opts.tokens, Only: opts.only}
	if to != 0 {
		body.To = &to
	}
	for _, u := range opts.unchanged {
		if u.Prefix != prefix || body.IfUnchangedSince != nil {
			return Call{}, errors.New("client: a Rollback accepts one IfUnchanged, with the same prefix")
		}
		body.IfUnchangedSince = &u.Since
	}
	op, err := newPost(wire.RouteRollback+wire.KeyPath(prefix), body)
	if err != nil {
		return Call{}, err
	}
	op.scope = prefix
	opts.setRequestFields(&op)
	return op, nil
}

// Erase drops all earlier values of key for good, also if the key is deleted. The current value stays, so
// overwrite or delete a secret first. Backups keep the values. It needs the right admin, and accepts
// Reason, RequestID and RequestBase.
func (c *Client) Erase(ctx context.Context, key string, options ...WriteOption) (*Changed, error) {
	return write[Changed](ctx, c, Call{Method: http.MethodPost, Path: wire.RouteErase + wire.KeyPath(key), scope: key}, options)
}
