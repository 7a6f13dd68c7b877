package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// If this fails, a new quota on a large prefix is not enforced for minutes, because nobody proposes the entries
// that count its keys.
func TestLeaderFinishesSweeps(t *testing.T) {
	n := startAlone(t, raft.NewInmemStore(), func(*Config) {})
	defer n.Close(t.Context())
	nodetest.Await(t, "the node to lead", n.IsLeader)
	propose := func(id string, op fsm.Op) fsm.Decision {
		t.Helper()
		d, err := n.Propose(t.Context(), time.Minute, fsm.NewCommand(fsm.Request{ID: id}, op))
		if err != nil {
			t.Fatalf("%s: %v", id, err)
		}
		return d
	}
	const txns = 3
	for number := range txns {
		txn := &fsm.Txn{Resource: "app/"}
		for i := range fsm.MaxTxnOps {
			txn.Ops = append(txn.Ops, &fsm.Put{Key: fmt.Sprint("app/", number, "/", i)})
		}
		propose(fmt.Sprint("txn", number), txn)
	}
	before := n.store.State().Index()
	propose("policy", &fsm.SetPolicy{Prefix: "app/", MaxKeys: txns * fsm.MaxTxnOps})
	nodetest.Await(t, "the end of the sweep", func() bool { return len(slices.Collect(n.store.State().Sweeps())) == 0 })
	if entries := n.store.State().Index() - before; entries < 2 {
		t.Errorf("counting took %d entries, want several", entries)
	}
	if d := propose("more", &fsm.Put{Key: "app/more"}); d.Limit != fsm.LimitQuotaKeys {
		t.Errorf("a key beyond the quota: %+v", d)
	}
}
