package client_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a call ignores a token or a condition, and overwrites what that should have protected.
// Each guard here is false, so each call must either check it or refuse the option.
func TestNoCallDropsAGuard(t *testing.T) {
	c, ctx := clientOf(t, clienttest.New(t)), t.Context()
	const key = "app/k"
	var revisions []uint64
	for _, value := range []string{"old", "new"} {
		written, err := c.Put(ctx, key, []byte(value))
		if err != nil {
			t.Fatal(err)
		}
		revisions = append(revisions, written.Revision)
	}
	outdated, value := revisions[0], []byte("late")
	ops := []client.Op{client.PutOp(key, value, client.Condition{})}
	calls := map[string]func(client.WriteOption) error{
		"Put":        func(o client.WriteOption) error { return errorOf(c.Put(ctx, key, value, o)) },
		"Delete":     func(o client.WriteOption) error { return errorOf(c.Delete(ctx, key, o)) },
		"PutWithTTL": func(o client.WriteOption) error { return errorOf(c.PutWithTTL(ctx, key, value, time.Minute, o)) },
		"Txn":        func(o client.WriteOption) error { return errorOf(c.Txn(ctx, "app/", ops, o)) },
		"Rollback":   func(o client.WriteOption) error { return errorOf(c.Rollback(ctx, "app/", outdated, o)) },
		"Erase":      func(o client.WriteOption) error { return errorOf(c.Erase(ctx, key, o)) },
		"Require":    func(o client.WriteOption) error { return errorOf(c.Require(ctx, "other", o)) },
		"Acquire": func(o client.WriteOption) error {
			return errorOf(c.Acquire(ctx, "other", wire.Acquire{Holder: "h", TTLMs: 1000}, o))
		},
		"SetPolicy": func(o client.WriteOption) error {
			return errorOf(c.SetPolicy(ctx, "app/", client.PolicyChange{MaxKeys: new(int64(9))}, o))
		},
		"Batch": func(o client.WriteOption) error {
			results, err := c.Batch(ctx, ops, o)
			if err != nil {
				return err
			}
			return results[0].Err
		},
	}
	guards := map[string]client.WriteOption{
		"Fence":             client.Fence(999_999_999_999_999),
		"Sequence":          client.Sequence(7),
		"If(AtRevision)":    client.If(client.AtRevision(outdated)),
		"If(Absent)":        client.If(client.Absent()),
		"IfUnchanged":       client.IfUnchanged("app/", outdated),
		"IfConfigUnchanged": client.IfConfigUnchanged("app/", outdated),
	}
	for method, call := range calls {
		for name, guard := range guards {
			err := call(guard)
			_, byStore := errors.AsType[*client.Problem](err)
			if err == nil || !byStore && !strings.HasPrefix(err.Error(), "client: ") {
				t.Errorf("%s with %s: got %v, want a refusal", method, name, err)
			}
		}
	}
	if e, err := c.Get(ctx, key); err != nil || e.Revision != revisions[1] {
		t.Errorf("the key has changed: %+v, %v", e, err)
	}
}

// If this fails, programs break that pass an absent token, or an option that guards nothing.
func TestHarmlessOptionsAreAccepted(t *testing.T) {
	c, ctx := clientOf(t, clienttest.New(t)), t.Context()
	ops := []client.Op{client.PutOp("a", nil, client.Condition{})}
	if results, err := c.Batch(ctx, ops, client.Fence(0), client.If(client.Condition{}), client.PartOf("")); err != nil || results[0].Err != nil {
		t.Errorf("Batch: %+v, %v", results, err)
	}
	if _, err := c.PutWithTTL(ctx, "b", nil, time.Minute, client.If(client.Exists()), client.If(client.Condition{})); err != nil {
		t.Errorf("PutWithTTL: %v", err)
	}
}

// If this fails, a call succeeds although it has dropped one of its options.
func TestNoCallDropsAnOption(t *testing.T) {
	c, ctx := clientOf(t, clienttest.New(t)), t.Context()
	ops, quota := []client.Op{client.PutOp("a/k", nil, client.Condition{})}, client.PolicyChange{MaxKeys: new(int64(9))}
	first, err := c.Put(ctx, "a/k", nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]error{
		"SetPolicy does not accept Only":         errorOf(c.SetPolicy(ctx, "a/", quota, client.Only(1))),
		"SetPolicy does not accept AsRollback":   errorOf(c.SetPolicy(ctx, "a/", quota, client.AsRollback())),
		"Batch does not accept Only":             errorOf(c.Batch(ctx, ops, client.Only(1))),
		"Batch does not accept AsRollback":       errorOf(c.Batch(ctx, ops, client.AsRollback())),
		"PutWithTTL does not accept Only":        errorOf(c.PutWithTTL(ctx, "b", nil, time.Minute, client.Only(1))),
		"PutWithTTL does not accept AsRollback":  errorOf(c.PutWithTTL(ctx, "b", nil, time.Minute, client.AsRollback())),
		"this call does not accept ContentType":  errorOf(c.ReportPoint(ctx, "b", "db", client.Fence(1), client.ContentType("a/b"))),
		"this call got two different conditions": errorOf(c.Put(ctx, "a/k", nil, client.If(client.AtRevision(1)), client.If(client.Exists()))),
		"Rollback got Only twice":                errorOf(c.Rollback(ctx, "a/", 0, client.Only(1), client.Only(first.Revision))),
	} {
		if err == nil || !strings.HasPrefix(err.Error(), "client: "+name) {
			t.Errorf("got %v, want %q", err, name)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }
