package httpapi_test

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, somebody can keep a node busy with lists that find nothing among a million keys.
func TestListEndsAmongSkippedKeys(t *testing.T) {
	s := newSite(t)
	const keys = 10_500
	base := decode[wire.Written](s.do("PUT", "/v1/kv/a", "x").is(201, wire.Applied)).Revision
	for i := 0; i < keys; {
		txn := &fsm.Txn{Resource: "b/"}
		for ; i < keys && len(txn.Ops) < fsm.MaxTxnOps; i++ {
			txn.Ops = append(txn.Ops, &fsm.Put{Key: fmt.Sprintf("b/%05d", i), Value: []byte("x")})
		}
		s.node.mu.Lock()
		s.node.apply(fsm.NewCommand(fsm.Request{}, txn))
		s.node.mu.Unlock()
	}
	found, after, pages := 0, "", 0
	for ; pages == 0 || after != ""; pages++ {
		page := decode[wire.List](s.do("GET", fmt.Sprintf("/v1/kv?revision=%d&after=%s", base, after), "").is(200, ""))
		found, after = found+len(page.Keys), page.Next
	}
	if found != 1 || pages != 2 {
		t.Errorf("%d keys on %d pages, want the one key, and two pages", found, pages)
	}
}
