package transport_test

import (
	"bytes"
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/test/kit/nodetest"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// streamPair has Raft's transports of the machines a and b on a simulated network. b responds to every call.
type streamPair struct {
	*sim.Network
	a, b   *raft.NetworkTransport
	to     raft.ServerID
	takes  atomic.Int64 // time until b responds
	pulses atomic.Int64 // that a has heard
}

func newStreamPair(t *testing.T) *streamPair {
	p := &streamPair{Network: sim.NewNetwork(1, time.Millisecond, "a", "b")}
	members := map[raft.ServerID]raft.ServerAddress{}
	start := func(name string) (raft.ServerID, *raft.NetworkTransport) {
		id, key := nodetest.NewKey(name)
		port, err := transport.Listen(transport.Config{Listener: p.Listen(name, sim.PeerPort), Dial: p.Dial(t.Context(), name), Self: id, Key: key})
		if err != nil {
			t.Fatal(err)
		}
		members[id] = raft.ServerAddress(port.Addr().String())
		port.OnPulse(func(raft.ServerID) { p.pulses.Add(1) })
		port.Serve(&nodetest.Outsider{Cluster: "c1", Members: members})
		over := port.RaftTransport(10 * time.Second)
		t.Cleanup(func() {
			p.HangUp(name)
			_, _ = over.Close(), port.Close()
		})
		return id, over
	}
	_, p.a = start("a")
	p.to, p.b = start("b")
	go p.respond(t.Context())
	return p
}

func (p *streamPair) respond(ctx context.Context) {
	for {
		select {
		case call := <-p.b.Consumer():
			if call.Reader != nil {
				_, _ = io.Copy(io.Discard, call.Reader)
			}
			time.AfterFunc(time.Duration(p.takes.Load()), func() { call.Respond(struct{}{}, nil) })
		case <-ctx.Done():
			return
		}
	}
}

const largeCall = 1 << 20

var streamCalls = map[string]func(*streamPair) error{
	"vote": func(p *streamPair) error {
		return p.a.RequestVote(p.to, "", &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
	},
	"entries": func(p *streamPair) error {
		q := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Data: make([]byte, largeCall)}}}
		return p.a.AppendEntries(p.to, "", q, &raft.AppendEntriesResponse{})
	},
	"snapshot": func(p *streamPair) error {
		q := &raft.InstallSnapshotRequest{Size: largeCall}
		return p.a.InstallSnapshot(p.to, "", q, &raft.InstallSnapshotResponse{}, bytes.NewReader(make([]byte, largeCall)))
	},
}

// If this fails, a member on a thin line or a slow disk never catches up, or an election waits for a connection that a
// firewall has forgotten.
func TestDeadOrSlowStream(t *testing.T) {
	forget := func(p *streamPair) { p.Forget("a", "b", true, false) }
	for name, c := range map[string]struct {
		fault      func(*streamPair)
		lostWithin time.Duration // 0 if the call must succeed
	}{
		"thin line":            {fault: func(p *streamPair) { p.SetLink("a", "b", sim.Link{Rate: 16 << 10}) }},
		"slow disk":            {fault: func(p *streamPair) { p.takes.Store(int64(5 * time.Minute)) }},
		"forgotten while idle": {fault: func(p *streamPair) { forget(p); time.Sleep(time.Minute) }},
		"forgotten during the call": {lostWithin: 4500 * time.Millisecond, fault: func(p *streamPair) {
			p.takes.Store(int64(time.Minute))
			time.AfterFunc(3*time.Second, func() { forget(p) })
		}},
		"host is gone": {fault: func(p *streamPair) { p.Silence("b") }, lostWithin: 21 * time.Second},
	} {
		for kind, send := range streamCalls {
			t.Run(name+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := newStreamPair(t)
					if err := streamCalls["vote"](p); err != nil {
						t.Fatal(err)
					}
					c.fault(p)
					began := time.Now()
					err := send(p)
					if took := time.Since(began); (err != nil) != (c.lostWithin > 0) || err != nil && took > c.lostWithin {
						t.Errorf("the call ended after %s with the error %v", took, err)
					}
				})
			})
		}
	}
}

// If this fails, a node can't stop in time while a member is silent or slow.
func TestCloseEndsCalls(t *testing.T) {
	for name, fault := range map[string]func(*streamPair){
		"dialing": func(p *streamPair) { p.Silence("b") },
		"waiting": func(p *streamPair) { p.takes.Store(int64(time.Minute)) },
	} {
		synctest.Test(t, func(t *testing.T) {
			p, began := newStreamPair(t), time.Now()
			fault(p)
			time.AfterFunc(time.Second, func() { _ = p.a.Close() })
			if err := streamCalls["vote"](p); err == nil || time.Since(began) > time.Second {
				t.Errorf("%s: the call ended after %s with the error %v", name, time.Since(began), err)
			}
		})
	}
}
