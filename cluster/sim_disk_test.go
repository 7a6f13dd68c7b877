package cluster_test

import (
	"slices"

	"github.com/fencekv/fencekv/test/kit/sim"
)

// logOf returns the log of a node.
func (net *simNet) logOf(name string) *sim.Log { return net.nodes[name].stores.Log.(*sim.Log) }

// copyData gives a new machine the data of a node that is down.
func (net *simNet) copyData(from, to string) {
	old := net.nodes[from]
	stores, err := sim.CopyStores(old.stores)
	if err != nil {
		net.t.Fatalf("copy the data of %s: %v", from, err)
	}
	net.mu.Lock()
	defer net.mu.Unlock()
	net.setNames(append(slices.Clone(net.names), to))
	net.nodes[to] = &simNode{name: to, copied: true, free: old.free, join: old.join, joinURL: old.joinURL, identity: new(*old.identity), stores: stores}
}

// forgetLast removes the machine that copyData has added. It must be down.
func (net *simNet) forgetLast() {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.setNames(net.names[:len(net.names)-1])
}
