package trees

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
)

// If this fails, a long export shows no count.
func TestReadCountsKeys(t *testing.T) {
	c := clienttest.New(t).Client()
	var ops []client.Op
	for i := range wire.MaxPage + 1 {
		ops = append(ops, client.PutOp(fmt.Sprint("p/", i), nil, client.Condition{}))
	}
	if _, err := c.Txn(t.Context(), "p/", ops); err != nil {
		t.Fatal(err)
	}
	ctx, count := calltrace.CountKeys(t.Context())
	if _, err := Read(ctx, c, "p/"); err != nil || count.Load() != int64(len(ops)) {
		t.Errorf("counted %d keys, %v; want %d", count.Load(), err, len(ops))
	}
}
