package canaries

import (
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, consumers go back to older values, because the leader has planned its record before a write.
func TestWriteStaysWhenOutageEnds(t *testing.T) {
	w := newTestStore(t)
	node := &Index{Recent: w.recent}
	keeper := &Keeper{Index: node, Since: w.now}
	w.put("app/mode")
	follower, first := w.start("app/"), w.start("app/")
	w.settle(keeper)
	w.report(node, follower, wire.ConsumerRefused)
	w.report(node, first, wire.ConsumerRefused)
	w.settle(keeper)
	expect := func(when string, wantHold bool) {
		t.Helper()
		if isHeld := w.verdict(node, w.s, follower).Hold != nil; isHeld != wantHold {
			t.Fatalf("%s, a write is held: %t, want %t", when, isHeld, wantHold)
		}
	}

	w.report(node, first, wire.ConsumerHealthy)
	planned := keeper.Plan(w.s, w.now)
	w.put("app/mode")
	expect("while the service counts as down", false)
	w.store(planned)
	expect("with the record that ends the outage", false)
	w.settle(keeper)
	expect("after the leader has seen the write", false)

	w.put("app/mode")
	w.settle(keeper)
	expect("after the next write", true)
}
