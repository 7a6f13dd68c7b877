package cluster_test

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/test/kit/nodetest"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// played is a member of a simulated cluster whose part the test plays, one message of Raft at a time.
type played struct {
	*raft.NetworkTransport
	net     *simNet
	header  raft.RPCHeader
	stop    func()
	stopped <-chan struct{}
}

// play stops a node and takes its place. Call stop before the story ends.
func (net *simNet) play(name string) *played {
	others := &nodetest.Outsider{Cluster: net.node(name).ClusterID(), Members: map[raft.ServerID]raft.ServerAddress{}}
	for _, other := range net.names {
		others.Members[net.serverID(other)] = raft.ServerAddress(net.address(other))
	}
	net.crash(name)
	life, die := context.WithCancel(context.Background())
	port, err := transport.Listen(transport.Config{
		Listener: net.Listen(name, sim.PeerPort), Dial: net.Dial(life, name), Self: net.serverID(name), Key: net.nodes[name].identity.PrivateKey(),
	})
	if err != nil {
		net.t.Fatal(err)
	}
	p := &played{
		NetworkTransport: port.RaftTransport(time.Minute), net: net, stopped: life.Done(),
		header: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(net.serverID(name)), Addr: []byte(net.address(name))},
	}
	port.Serve(others)
	p.stop = func() {
		die()
		net.HangUp(name)
		_, _ = p.Close(), port.Close()
	}
	return p
}

func (net *simNet) serverID(name string) raft.ServerID { return net.nodes[name].identity.ServerID() }

// send sends q as the leader of its term, and reports whether the node accepts it. With only a term, q is
// a heartbeat.
func (p *played) send(to string, q raft.AppendEntriesRequest) bool {
	q.RPCHeader = p.header
	var a raft.AppendEntriesResponse
	return p.AppendEntries(p.net.serverID(to), "", &q, &a) == nil && a.Success
}

// awaitVoteRequest grants pre-votes until a candidate asks for the vote itself, and returns that call.
func (p *played) awaitVoteRequest() (raft.RPC, *raft.RequestVoteRequest) {
	for {
		call := <-p.Consumer()
		switch q := call.Command.(type) {
		case *raft.RequestPreVoteRequest:
			call.Respond(&raft.RequestPreVoteResponse{Term: q.Term, Granted: true}, nil)
		case *raft.RequestVoteRequest:
			return call, q
		default:
			call.Respond(nil, sim.ErrCut)
		}
	}
}

// follow responds to all calls until stop. It accepts entries as if it stored them, unless intercept returns
// true for the call.
func (p *played) follow(intercept func(raft.RPC) bool) {
	p.SetHeartbeatHandler(func(call raft.RPC) { call.Respond(&raft.AppendEntriesResponse{Success: true}, nil) })
	go func() {
		for {
			select {
			case call := <-p.Consumer():
				if intercept(call) {
					continue
				}
				if _, ok := call.Command.(*raft.AppendEntriesRequest); ok {
					call.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
				} else {
					call.Respond(nil, sim.ErrCut)
				}
			case <-p.stopped:
				return
			}
		}
	}()
}

// noops returns a call that appends count entries of term after the entry last.
func noops(term uint64, last raft.Log, count uint64) raft.AppendEntriesRequest {
	q := raft.AppendEntriesRequest{Term: term, PrevLogEntry: last.Index, PrevLogTerm: last.Term}
	for i := range count {
		q.Entries = append(q.Entries, &raft.Log{Index: last.Index + 1 + i, Term: term, Type: raft.LogNoop})
	}
	return q
}

// lastEntry returns the newest entry in the log of a node.
func (net *simNet) lastEntry(name string) (entry raft.Log) {
	log := net.nodes[name].stores.Log
	last, _ := log.LastIndex()
	if err := log.GetLog(last, &entry); err != nil {
		net.t.Fatal(err)
	}
	return entry
}

// measured returns the sum of a counter or gauge over the running nodes.
func (net *simNet) measured(metric string) (sum float64) {
	for _, name := range net.names {
		node := net.node(name)
		if node == nil {
			continue
		}
		registry := prometheus.NewRegistry()
		registry.MustRegister(node.Metrics()...)
		families, err := registry.Gather()
		if err != nil {
			net.t.Fatal(err)
		}
		for _, family := range families {
			if m := family.GetMetric()[0]; family.GetName() == metric {
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return sum
}

// settledCluster waits until all nodes have applied the first write, and returns their names.
func (w *simWorld) settledCluster() (leader, first, second string) {
	if _, err := w.put(w.awaitLeader(""), "first"); err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(3 * time.Second)
	leader = w.awaitLeader("")
	first, second = w.followers(leader)
	return leader, first, second
}

// expectNoElection returns a function that fails the test if a node has become a candidate meanwhile.
func (w *simWorld) expectNoElection() (check func()) {
	before := w.net.measured("fencekv_elections_total")
	return func() {
		w.t.Helper()
		if more := w.net.measured("fencekv_elections_total") - before; more != 0 {
			w.t.Errorf("%v times a node became a candidate", more)
		}
	}
}
