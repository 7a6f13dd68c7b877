package client_test

//lint:file-ignore SA1019 This file tests the deprecated names.

import (
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program for release 0.1.0 still compiles, but does something else.
func TestDeprecatedNames(t *testing.T) {
	t.Parallel()
	c := clientOf(t, clienttest.New(t))
	lease, err := c.Lock(t.Context(), "app/", client.LockOptions{Adopt: true})
	if err != nil {
		t.Fatal(err)
	}
	ops := []client.Op{client.PutOp("app/page", []byte("<p>"), client.Condition{}).As("text/html")}
	if _, err := c.Txn(t.Context(), "app/", ops, lease.Fence(), client.RequestID("first")); err != nil {
		t.Fatal(err)
	}
	if entry, err := c.Get(t.Context(), "app/page"); err != nil || entry.ContentType != "text/html" {
		t.Errorf("Op.As wrote %+v, %v", entry, err)
	}
	if fate, err := c.Request(t.Context(), "app/", "first"); err != nil || fate.State != wire.RequestApplied {
		t.Errorf("Request returned %+v, %v", fate, err)
	}
}
