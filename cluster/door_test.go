package cluster

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/fsm"
)

// Tamper changes the state of the node without a log entry, like a bug or a flipped bit in memory.
func (n *Node) Tamper() {
	n.store.Applying.Lock()
	defer n.store.Applying.Unlock()
	at := fsm.Position{Index: n.store.Head.Load().Index}
	n.store.Batch.Apply(at, fsm.NewCommand(fsm.Request{ID: "tampered"}, &fsm.Put{Key: "tampered"}))
	n.store.Publish()
}

// Fail stops the node as if it had found a fault.
func (n *Node) Fail(err error) { n.fail(err) }

// NewIdentity returns the identity of a new node.
func NewIdentity(name string) *Identity {
	identity := newIdentity(name)
	return &identity
}

// Expelled lets the simulation ask what the port asks.
func (n *Node) Expelled(id raft.ServerID) bool { return peerService{n}.Expelled(id) }

// HoldApplying keeps the node from applying entries until the returned function is called.
func (n *Node) HoldApplying() (release func()) {
	n.store.Applying.Lock()
	return n.store.Applying.Unlock
}

// ForceTransfer asks Raft for a transfer without any checks.
func (n *Node) ForceTransfer(name string) {
	to, _ := n.members.Named(name)
	_ = n.members.Running().(*raft.Raft).LeadershipTransferToServer(to.ID, to.Address).Error()
}

// TakeSnapshot takes a snapshot although none is due.
func (n *Node) TakeSnapshot() { _ = n.snapshotter.TakeSnapshot() }

// LastIndex returns where Raft believes that its log and snapshots end.
func (n *Node) LastIndex() uint64 { return n.members.Running().LastIndex() }

// OpenCalls returns how many writes and reads are under way.
func (n *Node) OpenCalls() int { return len(n.life.Calls.All()) }

// Proposes reports whether a write of at least this size is under way.
func (n *Node) Proposes(size int) bool {
	return slices.ContainsFunc(n.life.Calls.All(), func(call lifetime.Call) bool {
		p, ok := call.(*proposal)
		return ok && len(p.entry) >= size
	})
}

// SnapshotWithoutLog takes a snapshot and keeps no entry, as after an erase.
func (n *Node) SnapshotWithoutLog() error { return n.members.TakeSnapshot(raftfix.Retention{}) }
