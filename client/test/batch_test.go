package client_test

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
)

// If this fails, a batch whose answer is lost runs twice, one refusal keeps other writes out, or the
// writes of a key change places.
func TestBatch(t *testing.T) {
	t.Parallel()
	server := clienttest.New(t)
	c := server.Client()
	lease, err := c.Lock(t.Context(), "app/", client.LockOptions{TTL: client.MaxTTL})
	if err != nil {
		t.Fatal(err)
	}
	var ops []client.Op
	for i := range 200 {
		ops = append(ops, client.PutOp(fmt.Sprint("app/", i%50), fmt.Append(nil, i), client.Condition{}))
	}
	ops[100] = client.PutOp("app/0", []byte("x"), client.Absent())
	ops[101] = client.DeleteOp("app/none", client.Condition{})
	server.LoseAnswers(1)
	results, err := c.Batch(t.Context(), ops, lease.Fence(), client.Reason("import"))
	if err != nil || len(results) != len(ops) {
		t.Fatalf("%d results, %v", len(results), err)
	}
	if !is[*client.RevisionMismatchError](results[100].Err) || !is[*client.NotFoundError](results[101].Err) {
		t.Errorf("refusals: %+v", results[100:102])
	}
	for i, r := range results[150:] {
		if r.Err != nil || !r.Written.Replayed || r.Written.Token != lease.Token() {
			t.Errorf("result %d: %+v, %v", 150+i, r.Written, r.Err)
		}
	}
	tree, err := c.Tree(t.Context(), "app/")
	if err != nil {
		t.Fatal(err)
	}
	for i := 2; i < 50; i++ {
		if k := tree.Keys[fmt.Sprint("app/", i)]; string(k.Value) != fmt.Sprint(150+i) || k.Version != 4 {
			t.Errorf("app/%d is %q at version %d, want %d at version 4", i, k.Value, k.Version, 150+i)
		}
	}
	if h, err := c.History(t.Context(), "app/7"); err != nil || h.Reason != "import" {
		t.Errorf("history: %+v, %v", h, err)
	}
	if _, err := c.Batch(t.Context(), make([]client.Op, client.MaxBatch+1)); err == nil {
		t.Error("a batch above the limit was sent")
	}
}
