package client_test

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program can't review a change and undo exactly what it has reviewed.
func TestReviewedRollback(t *testing.T) {
	c, ctx := clientOf(t, clienttest.New(t)), t.Context()
	var revisions []uint64
	for _, value := range []string{"good", "bad"} {
		var ops []client.Op
		for i := range 3 {
			ops = append(ops, client.PutOp(fmt.Sprint("app/", i), []byte(value), client.Condition{}))
		}
		done, err := c.Txn(ctx, "app/", ops, client.Reason(value))
		if err != nil {
			t.Fatal(err)
		}
		revisions = append(revisions, done.Revision)
	}
	good := revisions[0]
	if page, err := c.Changes(ctx, "app/", client.AfterRevision(good)); err != nil || len(page.Changes) != 1 || page.Changes[0].Reason != "bad" {
		t.Fatalf("changes: %+v, %v", page, err)
	}
	if diff, err := c.Diff(ctx, "app/", good, 0, client.Limit(2)); err != nil || len(diff.Keys) != 3 {
		t.Fatalf("diff of two pages: %+v, %v", diff, err)
	}
	if tree, err := c.TreeAt(ctx, "app/", good); err != nil || string(tree.Keys["app/2"].Value) != "good" {
		t.Fatalf("earlier tree: %+v, %v", tree, err)
	}
	plan, err := c.CheckRollback(ctx, "app/", 0)
	if err != nil || plan.To != good {
		t.Fatalf("plan: %+v, %v", plan, err)
	}
	reviewed := client.IfUnchanged("app/", plan.StoreRevision)
	if _, err := c.Rollback(ctx, "app/", plan.To, reviewed); err != nil {
		t.Fatal(err)
	}
	if e, err := c.Get(ctx, "app/0", client.AtVersion(3)); err != nil || string(e.Value) != "good" {
		t.Fatalf("after the rollback: %+v, %v", e, err)
	}
	if _, err := c.Txn(ctx, "app/", nil, reviewed); client.CodeOf(err) != wire.CodeRevisionMismatch {
		t.Errorf("a transaction on the changed tree: %v", err)
	}
}
