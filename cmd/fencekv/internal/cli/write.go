package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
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
	Now         bool

	Stored *StoredWrite // nil until the command has written something

	Summary func(wire.Written) term.Sheet // if set, it replaces the table of the result

	Before func(context.Context, *Caller) error            // if set, it runs before the lock is taken
	After  func(context.Context, *Caller, *client.Written) // if set, it runs when the result is printed
}

// StoredWrite is a write for whose consumers a command may wait.
type StoredWrite struct {
	wire.Receipt
	Caller *Caller
	Name   string // its key, or a prefix with its keys
}

// SetStored notes that the command has written a key, or keys under a prefix.
func (f *WriteFlags) SetStored(c *Caller, name string, r wire.Receipt) {
	f.Stored = &StoredWrite{Receipt: r, Caller: c, Name: name}
}

// Urgency returns the option of --now, if that is given.
func (f *WriteFlags) Urgency() []client.WriteOption {
	if !f.Now {
		return nil
	}
	return []client.WriteOption{client.Now()}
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
	DefineWait(cmd, &f.Wait)
	cmd.MarkFlagsMutuallyExclusive("no-lock", "wait")
}

// DefineWait defines --wait for a command that may take a lock for its write.
func DefineWait(cmd *cobra.Command, wait *time.Duration) {
	cmd.Flags().DurationVar(wait, "wait", 2*time.Second, "how long to wait for the lock, if the command needs to take one")
}

// Options checks the flags, and returns them as options of a write with a token. 0 means none.
func (f *WriteFlags) Options(cmd *cobra.Command, token uint64) ([]client.WriteOption, error) {
	flags := cmd.Flags()
	options := []client.WriteOption{client.Reason(f.Reason), client.RequestID(f.RequestID), client.Sequence(f.sequence)}
	switch {
	case flags.Changed("request-id") && f.RequestID == "":
		return nil, errors.New("--request-id is empty")
	case flags.Changed("request-base") && f.RequestID == "":
		return nil, errors.New("--request-base needs --request-id")
	case flags.Changed("sequence") && token == 0:
		return nil, errors.New("--sequence counts the writes under one token, so it needs --fence-token")
	case flags.Changed("sequence") && f.sequence == 0:
		return nil, errors.New("--sequence begins at 1")
	case flags.Changed("if-revision") && f.ifRevision == 0:
		return nil, errors.New("revisions begin at 1" + term.Mark(flags.Lookup("if-absent") != nil, "; to write only if the key does not exist, use --if-absent"))
	}
	if token > 0 {
		options = append(options, client.Fence(token))
	}
	if flags.Changed("request-base") {
		options = append(options, client.RequestBase(f.RequestBase))
	}
	if f.ifRevision != 0 {
		options = append(options, client.If(client.AtRevision(f.ifRevision)))
	}
	return append(options, f.Urgency()...), nil
}

// Condition returns the condition of --if-revision, if there is one.
func (f *WriteFlags) Condition() client.Condition {
	if f.ifRevision == 0 {
		return client.Condition{}
	}
	return client.AtRevision(f.ifRevision)
}

// KeyWrite puts or deletes a key, with the options that come from the flags and the lock.
type KeyWrite func(context.Context, *Caller, []client.WriteOption) (*client.Written, error)

// Write makes a put or delete of key and prints the result. If the key is fenced and the user gave
// no token, it takes the lock of the key for the duration of the write, unless a token is required.
func (a *App) Write(cmd *cobra.Command, key, bodyArg string, f *WriteFlags, write KeyWrite) error {
	if err := a.CheckLock(key); err != nil {
		return err
	}
	c, err := a.Caller()
	if err != nil {
		return err
	}
	c.BodyArg = bodyArg
	options, err := f.Options(cmd, a.Flags.Token)
	if err != nil {
		return err
	}
	if err := f.RunBefore(cmd.Context(), c); err != nil {
		return err
	}
	var w *client.Written
	traced, trace := calltrace.Start(cmd.Context())
	send := func(lease *client.Lease) (err error) {
		var fence []client.WriteOption
		token := a.Flags.Token
		if lease != nil {
			token = lease.Token()
			fence = append(fence, client.Fence(token))
		}
		w, err = Call(traced, c, func(ctx context.Context) (*client.Written, error) { return write(ctx, c, append(fence, options...)) })
		if err == nil && w.Token == 0 && token != 0 && !w.Replayed { // the response to a transaction has none
			w.Token, w.MaxToken = token, token
		}
		return err
	}
	if a.Flags.Token != 0 || f.noLock {
		err = send(nil)
	} else {
		err = a.writeWithoutToken(cmd.Context(), c, key, f, send)
	}
	if err != nil {
		return err
	}
	f.SetStored(c, key, w.Receipt)
	if f.After != nil {
		defer f.After(cmd.Context(), c, w)
	}
	if a.Flags.Output != AsJSON { // which has them in a field
		defer a.ShowWarnings(w.Warning)
	}
	return a.show(trace, w, func() term.Sheet {
		if f.Summary != nil {
			return f.Summary(*w)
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

// RunBefore runs Before. Its failure says nothing about earlier tries of a repeated request.
func (f *WriteFlags) RunBefore(ctx context.Context, c *Caller) error {
	if f.Before == nil {
		return nil
	}
	defer c.Progress.ShowIfIdle(WaitingForCluster)()
	err := f.Before(ctx, c)
	if err != nil && f.RequestID != "" {
		return &unsentError{err, f.RequestID}
	}
	return err
}

// writeWithoutToken calls send, under the lock of key if the key is fenced. It asks first, because
// operators alert on refused writes. A key that requires a token gets the write as it is, and the store
// refuses that.
func (a *App) writeWithoutToken(ctx context.Context, c *Caller, key string, f *WriteFlags, send func(*client.Lease) error) (err error) {
	sent := false
	defer func() {
		if !sent && f.RequestID != "" {
			err = &unsentError{err, f.RequestID}
		}
	}()
	found, err := c.fencing(ctx, key)
	if err != nil {
		return err
	}
	if !found.Fenced || found.Required {
		refusal := send(nil)
		sent = true
		if found.Required || !hasType[*Refusal](refusal) || client.CodeOf(refusal) != wire.CodeTokenRequired {
			return refusal
		}
		// Somebody has locked the key since, or required a token. An ID from --request-id is still unused,
		// because the store does not record this refusal.
		if found, err = c.fencing(ctx, key); err != nil || found.Required {
			return refusal
		}
		sent = false
	}
	return a.locked(ctx, c, key, f.Wait, f.Reason, func(lease *client.Lease) error {
		sent = true
		return send(lease)
	})
}

// unsentError means that a repeated write failed before it was sent, for example on the lock. The
// outcome of that step says nothing about earlier tries of the write.
type unsentError struct {
	error
	requestID string // of the write
}

func (e *unsentError) Unwrap() error { return e.error }

// locked takes the lock of key, runs work and releases the lock.
func (a *App) locked(ctx context.Context, c *Caller, key string, wait time.Duration, reason string, work func(*client.Lease) error) error {
	ttl := max(a.Flags.Timeout+5*time.Second, client.MinTTL)
	lease, err := c.Lock(Shown(ctx, wire.RouteAcquire+wire.KeyPath(key), ""), key, client.LockOptions{
		Holder: DefaultHolder(a), TTL: ttl, Wait: wait, Reason: reason,
	})
	if err != nil {
		return &lockError{fmt.Errorf("take the lock of %s: %w", key, err)}
	}
	err = work(lease)
	release := Shown(context.WithoutCancel(ctx), wire.RouteRelease+wire.KeyPath(key), "")
	defer a.Progress.Show("releasing the lock " + key)()
	if failed := lease.Release(release); failed != nil && !LeaseOver(failed) {
		Notef(a, "fencekv: the lock of %s was not released, and expires in %s: %v\n", key, ttl, failed)
	}
	return err
}

// WithToken runs work with the fencing token that was given, or else under the lock of key.
func (a *App) WithToken(ctx context.Context, c *Caller, key string, wait time.Duration, reason string, work func(context.Context, uint64) error) error {
	if a.Flags.Token != 0 {
		return work(ctx, a.Flags.Token)
	}
	return a.locked(ctx, c, key, wait, reason, func(lease *client.Lease) error {
		return work(context.WithValue(lease.Context(), leaseKey{}, lease), lease.Token())
	})
}

type leaseKey struct{}

// LeaseOf returns the lock that WithToken has taken for the work with this context, if it took one.
func LeaseOf(ctx context.Context) (lease *client.Lease, taken bool) {
	lease, taken = ctx.Value(leaseKey{}).(*client.Lease)
	return lease, taken
}
