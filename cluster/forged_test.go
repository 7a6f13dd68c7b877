package cluster_test

import (
	"context"
	"crypto/ed25519"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// portAs returns a port that claims to be the server id. It knows everything that nodes tell anybody.
func (c *tcpCluster) portAs(id raft.ServerID, key ed25519.PrivateKey) *transport.Port {
	c.t.Helper()
	port, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0", Self: id, Key: key})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = port.Close() })
	outsider := &nodetest.Outsider{Members: map[raft.ServerID]raft.ServerAddress{}}
	for _, n := range c.nodes {
		if p := n.process.Load(); p != nil {
			hello := p.Hello()
			outsider.Cluster = hello.ClusterID
			outsider.Members[raft.ServerID(hello.ServerID)] = raft.ServerAddress(hello.RaftAddress)
		}
	}
	port.Serve(outsider)
	return port
}

// callAs calls a node through a port of portAs.
func (c *tcpCluster) callAs(port *transport.Port, to string, method byte, payload []byte) error {
	c.t.Helper()
	peers := transport.NewPeers(port, 10*time.Second)
	defer peers.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	victim := c.nodes[to].process.Load().Hello()
	_, err := peers.Call(ctx, raft.ServerID(victim.ServerID), raft.ServerAddress(victim.RaftAddress), method, payload)
	return err
}

// follower returns the name of a node that does not lead, and its identity.
func (c *tcpCluster) follower() (string, *cluster.Identity) {
	c.t.Helper()
	leader := c.leader()
	for name, n := range c.nodes {
		if n.process.Load() != leader {
			identity, err := cluster.LoadOrCreateIdentity(n.options.Dir, name)
			if err != nil {
				c.t.Fatal(err)
			}
			return name, identity
		}
	}
	panic("every node leads")
}

func (c *tcpCluster) refused(what string, err error, why string) {
	c.t.Helper()
	if err == nil || !strings.Contains(err.Error(), why) {
		c.t.Errorf("%s: %v, want %q", what, err, why)
	}
}

// If this fails, anybody who reaches the port between nodes can stop all writes for good, end a node,
// or change what the cluster holds. A stranger has the IDs of all nodes, but not their keys.
func TestStrangersAtThePort(t *testing.T) {
	t.Parallel()
	c := newSteadyCluster(t)
	c.put("before", "k", "v")
	c.holds("k", "v")
	terms := map[string]uint64{}
	for name, n := range c.nodes {
		terms[name] = n.process.Load().Status().Term
	}
	key := cluster.NewIdentity("x").PrivateKey()
	for name, claimed := range map[string]string{"n1": "n2", "n2": "n3", "n3": "n1"} {
		victim, member := c.nodes[name].process.Load().Hello(), c.nodes[claimed].process.Load().Hello()
		port := c.portAs(raft.ServerID(member.ServerID), key)
		votes := port.RaftTransport(10 * time.Second)
		defer votes.Close()
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(member.ServerID), Addr: []byte(member.RaftAddress)}
		forged := &raft.RequestVoteRequest{RPCHeader: header, Term: math.MaxUint64, LeadershipTransfer: true}
		verdict := "refused by the node"
		if c.leader() == c.nodes[name].process.Load() {
			verdict = transport.ErrRemoved.Error() // only the leader can be sure that somebody is no member
		}
		c.refused("a request for a vote, to "+name, votes.RequestVote(raft.ServerID(victim.ServerID), "", forged, &raft.RequestVoteResponse{}), verdict)
		for method := range byte(16) {
			c.refused("a call of "+name, c.callAs(port, name, method, nil), verdict)
		}
	}
	c.put("after", "k", "w")
	c.holds("k", "w")
	for name, n := range c.nodes {
		if now := n.process.Load().Status().Term; now != terms[name] {
			t.Errorf("%s was in term %d and is now in %d", name, terms[name], now)
		}
	}
}

// If this fails, a follower can end another member, or change the address at which clients and nodes
// find it. Only the leader may do that.
func TestFollowerGivesNoOrders(t *testing.T) {
	t.Parallel()
	c := newSteadyCluster(t)
	c.put("before", "k", "v")
	c.holds("k", "v")
	leader := c.leader().Hello()
	own, follower := c.follower()
	port := c.portAs(follower.ServerID(), follower.PrivateKey())
	for _, op := range []fsm.Op{
		&fsm.SetMember{Member: fsm.Member{
			Name: leader.Name, ServerID: leader.ServerID, HTTPAddress: leader.HTTPAddress, RaftAddress: "127.0.0.1:1",
			Moves: 9, Build: leader.Build, Format: leader.Format,
		}},
		&fsm.Configure{Settings: fsm.DefaultSettings()},
	} {
		var call codec.Encoder
		call.Int(10_000) // milliseconds to wait
		call.Blob(fsm.Encode(fsm.NewCommand(fsm.Request{}, op)))
		for name := range c.nodes {
			if name != own {
				c.refused("the call that once ended a node", c.callAs(port, name, 5, nil), "method unknown")
				c.refused(op.Kind().String(), c.callAs(port, name, 6, call.Bytes), "only the leader itself")
			}
		}
	}
	guard := fsm.NewCommand(fsm.Request{ID: "guard", Credential: fsm.SocketCredential}, &fsm.ChangeAccess{Control: fsm.SwitchOn})
	if d, err := c.leader().Propose(t.Context(), time.Minute, guard); err != nil || d.Code != fsm.AccessChanged {
		t.Fatalf("switch access control on: %+v, %v", d, err)
	}
	part := fsm.NewCommand(fsm.Request{}, &fsm.Stage{Upload: "u", Data: []byte("x")})
	if d, err := c.nodes[own].process.Load().Propose(t.Context(), time.Minute, part); err != nil || d.Code != fsm.Unauthenticated {
		t.Errorf("a part of an image that nobody has uploaded: %+v, %v", d, err)
	}
	for _, m := range c.leader().Members() {
		if m.Name == leader.Name && m.RaftAddress != leader.RaftAddress {
			t.Errorf("%s is now known at %s", m.Name, m.RaftAddress)
		}
	}
}

// If this fails, somebody who has the data of a removed member can still speak to the cluster.
func TestKeyOfRemovedMember(t *testing.T) {
	t.Parallel()
	c := newSteadyCluster(t)
	c.put("before", "k", "v")
	name, removed := c.follower()
	port := c.portAs(removed.ServerID(), removed.PrivateKey())
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := c.leader().Remove(ctx, name, operator); err != nil {
		t.Fatal(err)
	}
	c.stop(name)
	c.put("after", "k", "w")
	c.holds("k", "w")
	leader := c.leader()
	for other, n := range c.nodes {
		why := "refused by the node"
		if n.process.Load() == leader {
			why = transport.ErrRemoved.Error()
		}
		if other != name {
			c.refused("a call of "+other, c.callAs(port, other, 1, nil), why)
		}
	}
}
