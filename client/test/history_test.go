package client_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/compat"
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

// If this fails, plans and rollbacks fail during an upgrade, or a history silently lacks what was asked for.
func TestIncludeLeasedOnOlderNode(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(wire.HeaderNode, "n1")
		if r.URL.Query().Has("leased") {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, `{"status":400,"code":"invalid_request","field":"leased"}`)
			return
		}
		fmt.Fprint(w, `{}`)
	}))
	defer old.Close()
	c, err := connect(t, client.Config{Endpoints: []string{old.URL}, OnlyEndpoints: true, Transport: http.DefaultTransport})
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv(compat.Variable, "0.3")
	for name, options := range map[string][]client.ReadOption{
		"switch": nil, "without": {client.IncludeLeased(false)}, "with": {client.IncludeLeased(true)},
	} {
		_, changesErr := c.Changes(t.Context(), "app/", options...)
		_, diffErr := c.Diff(t.Context(), "app/", 1, 0, options...)
		if refused := name == "with"; changesErr != nil != refused || diffErr != nil != refused {
			t.Errorf("%s: Changes: %v, Diff: %v", name, changesErr, diffErr)
		}
	}
}
