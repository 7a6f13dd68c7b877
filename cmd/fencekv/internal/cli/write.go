package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// WriteFlags are the flags that put, delete and rollback have in common.
type WriteFlags struct {
	RequestID   string
	RequestBase uint64
	sequence    uint64
	ifRevision  uint64
	Reason      string
	noLock      bool
	Wait        time.Duration

	Summary func(wire.Written) term.Sheet // if set, it replaces the table of the result
}

// DefineRequest defines the flags that txn has, too.
func (f *WriteFlags) DefineRequest(cmd *cobra.Command) {
	f.DefineRepeat(cmd)
	cmd.Flags().StringVar(&f.Reason, "reason", "", "`text` kept in the history")
}

// DefineRepeat defines the flags that repeat an earlier request.
func (f *WriteFlags) DefineRepeat(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.RequestID, "request-id", "", "request `ID` of an earlier command, to repeat it (default: a new one)")
	flags.Uint64Var(&f.RequestBase, "request-base", 0, "`revision` of the store that you knew before you first sent the request ID")
}

func (f *WriteFlags) Define(cmd *cobra.Command) {
	f.DefineRequest(cmd)
	flags := cmd.Flags()
	flags.Uint64Var(&f.sequence, "sequence", 0, "`number` of this write among the writes with its token, starting with 1")
	flags.Uint64Var(&f.ifRevision, "if-revision", 0, "write only if the key is at this `revision`")
	flags.BoolVar(&f.noLock, "no-lock", false, "fail if the key is fenced, instead of taking its lock for the write")
	flags.DurationVar(&f.Wait, "wait", 2*time.Second, "how long to wait for the lock of a fenced key")
	cmd.MarkFlagsMutuallyExclusive("no-lock", "wait")
}

// Apply adds the flags to op.
func (f *WriteFlags) Apply(cmd *cobra.Command, op *client.Call, token uint64) error {
	flags := cmd.Flags()
	if op.Header == nil {
		op.Header = http.Header{}
	}
	if token > 0 {
		op.Header.Set(wire.HeaderToken, wire.FormatNumber(token))
	}
	if flags.Changed("request-id") && f.RequestID == "" {
		return errors.New("--request-id is empty")
	}
	if flags.Changed("request-base") {
		if f.RequestID == "" {
			return errors.New("--request-base needs --request-id")
		}
		op.RequestBase = &f.RequestBase
	}
	if flags.Changed("sequence") {
		if token == 0 {
			return errors.New("--sequence counts the writes under one token, so it needs --fence-token")
		}
		op.Header.Set(wire.HeaderSequence, wire.FormatNumber(f.sequence))
	}
	if flags.Changed("if-revision") {
		if f.ifRevision == 0 {
			return errors.New("revisions begin at 1" + term.Mark(flags.Lookup("if-absent") != nil, "; to write only if the key does not exist, use --if-absent"))
		}
		op.Header.Set(wire.HeaderIfMatch, wire.FormatETag(f.ifRevision))
	}
	if f.Reason != "" {
		op.Header.Set(wire.HeaderReason, f.Reason)
	}
	// A write with a sequence number needs no request ID, whose record would only use memory.
	op.WithRequestID = !flags.Changed("sequence") || f.RequestID != ""
	op.RequestID = f.RequestID
	return nil
}

// Write sends a put or delete of key and prints the result. If the key is fenced and the user gave
// no token, it takes the lock of the key for the duration of the write.
func (a *App) Write(cmd *cobra.Command, key string, op client.Call, bodyArg string, f *WriteFlags) error {
	if err := a.CheckLock(key); err != nil {
		return err
	}
	token := a.Flags.Token
	c, err := a.Caller()
	if err != nil {
		return err
	}
	c.BodyArg, op.Path = bodyArg, KVPathOf(key)
	if err := f.Apply(cmd, &op, token); err != nil {
		return err
	}
	var answered *client.Answer
	if token != 0 || f.noLock {
		answered, err = c.Send(cmd.Context(), op)
	} else {
		answered, err = a.writeWithoutToken(cmd.Context(), c, key, op, f.Wait)
	}
	if err != nil {
		return err
	}
	var w wire.Written
	defer func() { a.ShowWarnings(w.Warning) }()
	return a.Show(answered.Body, &w, func() term.Sheet {
		if f.Summary != nil {
			return f.Summary(w)
		}
		return term.Sheet{
			Head:     []string{"key", "revision", "version", "token", "request", ""},
			Optional: []string{"request"},
			Rows: [][]string{{
				w.Key, term.Number(w.Revision), term.Number(w.Version), term.Number(w.Token), w.RequestID,
				term.Mark(w.Created, "created") + term.Mark(w.Deleted, "deleted") + term.Mark(w.Replayed, " replayed"),
			}},
		}
	})
}

// writeWithoutToken sends op, under the lock of key if the key is fenced. It asks first, because
// operators alert on refused writes.
func (a *App) writeWithoutToken(ctx context.Context, c *Caller, key string, op client.Call, wait time.Duration) (_ *client.Answer, err error) {
	sent := false
	defer func() {
		if !sent && op.RequestID != "" {
			err = &unsentError{err, op.RequestID}
		}
	}()
	answered, err := c.Do(ctx, client.Call{Method: http.MethodGet, Path: wire.RouteFenced + wire.KeyPath(key)})
	if problem, ok := errors.AsType[*wire.Problem](err); ok {
		return nil, &Refusal{Problem: problem, write: true}
	} else if err != nil {
		return nil, err
	}
	var found wire.Fenced
	if err := json.Unmarshal(answered.Body, &found); err != nil {
		return nil, fmt.Errorf("ask whether %s is fenced: %w", term.Printable(key), err)
	}
	if !found.Fenced {
		answered, err = c.Send(ctx, op)
		if p, ok := errors.AsType[*Refusal](err); !ok || p.Code != wire.CodeTokenRequired {
			sent = true
			return answered, err
		}
		// Somebody has locked the key since. An ID from --request-id is still unused, because the
		// store does not record this refusal.
	}
	err = a.locked(ctx, c, key, wait, func(lease *client.Lease) (err error) {
		sent = true
		op.Header.Set(wire.HeaderToken, wire.FormatNumber(lease.Token()))
		answered, err = c.Send(ctx, op)
		return err
	})
	return answered, err
}

// unsentError means that a repeated write failed before it was sent, for example on the lock. The
// outcome of that step says nothing about earlier tries of the write.
type unsentError struct {
	error
	requestID string // of the write
}

func (e *unsentError) Unwrap() error { return e.error }

// locked takes the lock of key, runs work and releases the lock.
func (a *App) locked(ctx context.Context, c *Caller, key string, wait time.Duration, work func(*client.Lease) error) error {
	ttl := max(a.Flags.Timeout+5*time.Second, client.MinTTL)
	lease, err := c.Lock(Shown(ctx, wire.RouteAcquire+wire.KeyPath(key), ""), key, client.LockOptions{
		Holder: DefaultHolder(a), TTL: ttl, Wait: wait,
	})
	if err != nil {
		return &lockError{fmt.Errorf("take the lock of %s: %w", key, err)}
	}
	err = work(lease)
	release := Shown(context.WithoutCancel(ctx), wire.RouteRelease+wire.KeyPath(key), "")
	defer a.Progress.Show("releasing the lock " + key)()
	if failed := lease.Release(release); failed != nil && !LeaseOver(failed) {
		Notef(a, "fencekv: the lock of %s was not released, and ends in %s: %v\n", key, ttl, failed)
	}
	return err
}

// WithToken runs work with the fencing token that was given, or else under the lock of key.
func (a *App) WithToken(ctx context.Context, c *Caller, key string, wait time.Duration, work func(context.Context, uint64) error) error {
	if a.Flags.Token != 0 {
		return work(ctx, a.Flags.Token)
	}
	return a.locked(ctx, c, key, wait, func(lease *client.Lease) error {
		return work(context.WithValue(lease.Context(), leaseKey{}, lease), lease.Token())
	})
}

type leaseKey struct{}

// LeaseOf returns the lock that WithToken has taken for the work with this context, if it took one.
func LeaseOf(ctx context.Context) (lease *client.Lease, taken bool) {
	lease, taken = ctx.Value(leaseKey{}).(*client.Lease)
	return lease, taken
}

// uncoveredError refuses a write under the token of a lock that does not cover the key.
type uncoveredError struct{ lock, resource string }

func (e *uncoveredError) Error() string {
	return fmt.Sprintf("the lock %q does not cover %s\nLock %s instead. Or write without a token: add --fence-token '' to this command",
		e.lock, term.Printable(e.resource), term.Printable(wire.LocksFor(e.resource)))
}

// CheckLock refuses a write to resource if the command runs under fencekv lock, and that lock does
// not cover resource. The store would also refuse it, but only checkLock knows the name of the lock
// and can say it in the error.
func (a *App) CheckLock(resource string) error {
	lock := a.Env(EnvLock)
	inherited := lock != "" && a.Env(EnvFenceToken) == wire.FormatNumber(a.Flags.Token)
	if inherited && !fsm.Covers(lock, resource) {
		return &uncoveredError{lock, resource}
	}
	return nil
}

func KVPathOf(key string) string { return wire.RouteKV + "/" + wire.KeyPath(key) }
