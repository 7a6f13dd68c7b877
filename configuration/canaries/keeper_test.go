package canaries

import (
	"fmt"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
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

// If this fails, a full store gives a failed write to all instances, or holds them up after its rollback.
func TestFailureOutlastsFullStore(t *testing.T) {
	for _, isStored := range []bool{true, false} {
		t.Run(fmt.Sprint("the failure is stored: ", isStored), func(t *testing.T) {
			w := newTestStore(t)
			node := &Index{Recent: w.recent}
			keeper := &Keeper{Index: node, Since: w.now}
			w.apply(&fsm.Put{Key: "app/mode", Value: []byte("old")})
			follower, canary := w.start("app/"), w.start("app/")
			w.settle(keeper)
			w.apply(&fsm.Put{Key: "app/mode", Value: []byte("bad")})
			w.settle(keeper)
			w.report(node, canary, wire.ConsumerRefused)
			if isStored {
				w.settle(keeper)
			}

			settings := w.s.Settings()
			settings.MaxSize = 1000
			w.apply(&fsm.Configure{Settings: settings})
			w.stop(canary)
			for range 3 {
				w.settle(keeper)
				w.now = w.now.Add(time.Minute)
			}
			if w.verdict(node, w.s, follower).Hold == nil {
				t.Fatal("the other instance gets the failed write")
			}
			if _, count, _ := keeper.Problem(); count != 1 {
				t.Errorf("the leader reports %d services, want 1", count)
			}

			w.try(fsm.Request{Reason: "rollback to v1"}, &fsm.Put{Key: "app/mode", Value: []byte("old")})
			if e := w.s.Entry("app/mode"); string(e.Now.Data) != "old" || len(e.Earlier) > 0 {
				t.Fatalf("the key has %s and %d earlier values, want only the old value", e.Now.Data, len(e.Earlier))
			}
			if hold := w.verdict(node, w.s, follower).Hold; hold != nil {
				t.Errorf("after the rollback, the other instance still waits: %+v", hold)
			}
		})
	}
}
