package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
)

// Tamper changes the state of the node without a log entry, like a bug or a flipped bit in memory.
func (n *Node) Tamper() {
	n.store.applying.Lock()
	defer n.store.applying.Unlock()
	at := fsm.Position{Index: n.store.head.Load().Index}
	n.store.batch.Apply(at, fsm.NewCommand(fsm.Request{ID: "tampered"}, &fsm.Put{Key: "tampered"}))
	n.store.publish()
}

// Fail stops the node as if it had found a fault.
func (n *Node) Fail(err error) { n.fail(err) }

// NewIdentity returns the identity of a new node.
func NewIdentity(name string) *Identity {
	identity := newIdentity(name)
	return &identity
}

// Outsider is the transport.Node behind a port that is not a node's. It only makes calls.
type Outsider struct {
	Cluster string
	Members map[raft.ServerID]raft.ServerAddress
}

func (o *Outsider) ClusterID() string                             { return o.Cluster }
func (o *Outsider) Expects(raft.ServerID) bool                    { return true }
func (o *Outsider) Expelled(raft.ServerID) bool                   { return false }
func (o *Outsider) AddressOf(id raft.ServerID) raft.ServerAddress { return o.Members[id] }
func (o *Outsider) ServePeer(context.Context, raft.ServerID, byte, []byte) ([]byte, error) {
	return nil, errMethod
}

// Expelled lets the simulation ask what the port asks.
func (n *Node) Expelled(id raft.ServerID) bool { return peerService{n}.Expelled(id) }

func (o *Outsider) StartPeer(byte, []byte, func([]byte, error)) bool { return false }

// HoldApplying keeps the node from applying entries until the returned function is called.
func (n *Node) HoldApplying() (release func()) {
	n.store.applying.Lock()
	return n.store.applying.Unlock
}

// ForceTransfer asks Raft for a transfer without any checks.
func (n *Node) ForceTransfer(name string) {
	to, _ := n.members.named(name)
	_ = n.members.raft.Load().LeadershipTransferToServer(to.ID, to.Address).Error()
}

// TakeSnapshot takes a snapshot although none is due.
func (n *Node) TakeSnapshot() { _ = n.snapshotter.takeSnapshot() }

// LastIndex returns where Raft believes that its log and snapshots end.
func (n *Node) LastIndex() uint64 { return n.members.raft.Load().LastIndex() }

// OpenCalls returns how many writes and reads are under way.
func (n *Node) OpenCalls() int { return len(n.life.calls.all()) }
