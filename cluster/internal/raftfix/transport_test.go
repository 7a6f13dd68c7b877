package raftfix

import (
	"crypto/ed25519"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/internal/trouble"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// The two nodes of transportPair.
var (
	senderID, senderKey     = nodetest.NewKey("a")
	receiverID, receiverKey = nodetest.NewKey("b")
)

// transportPair returns the checked transport of the receiving node, and an unchecked one of the
// sending node.
func transportPair(t *testing.T, watch *storage.Watchdog) (*guardedTransport, *raft.NetworkTransport) {
	t.Helper()
	raftTransport := func(self raft.ServerID, key ed25519.PrivateKey, members map[raft.ServerID]raft.ServerAddress) (raft.ServerAddress, *raft.NetworkTransport) {
		port, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0", Self: self, Key: key})
		if err != nil {
			t.Fatal(err)
		}
		port.Serve(&nodetest.Outsider{Cluster: "c1", Members: members})
		over := port.RaftTransport(10 * time.Second)
		t.Cleanup(func() { _ = over.Close() })
		return raft.ServerAddress(port.Addr().String()), over
	}
	at, receiving := raftTransport(receiverID, receiverKey, nil)
	_, sender := raftTransport(senderID, senderKey, map[raft.ServerID]raft.ServerAddress{receiverID: at})
	node := &Raft{
		Self: receiverID, log: hclog.NewNullLogger(),
		cfg:   Config{Life: lifetime.New(), Stores: &storage.Stores{Log: raft.NewInmemStore(), Watch: watch}, Troubles: trouble.NewSet(t.Context().Done())},
		hooks: Hooks{AddressOf: func(raft.ServerID) raft.ServerAddress { return "" }, LastApplied: func() uint64 { return 0 }},
	}
	node.raft.Store(startRaft(t, "b"))
	receiver := &guardedTransport{NetworkTransport: receiving, node: node, calls: make(chan raft.RPC)}
	go receiver.deliver()
	t.Cleanup(func() { close(node.cfg.Life.Down) })
	return receiver, sender
}

// If this fails, a node that receives a large snapshot stops, because its main loop seems to hang,
// or the sender gets no answer.
func TestSnapshotOnItsWay(t *testing.T) {
	const limit = 50 * time.Millisecond
	stalled := make(chan error, 1)
	watch := storage.StartWatchdog("data/raft", limit, func(err error) { stalled <- err })
	defer watch.Stop()
	receiver, sender := transportPair(t, watch)

	answered := make(chan error, 1)
	var answer raft.InstallSnapshotResponse
	go func() {
		answered <- sender.InstallSnapshot(receiverID, "", &raft.InstallSnapshotRequest{Size: 5}, &answer, strings.NewReader("state"))
	}()
	call := <-receiver.Consumer()
	watch.Begin(storage.MainLoop)
	select {
	case err := <-stalled:
		t.Errorf("the main loop may wait for the snapshot: %v", err)
	case <-time.After(5 * limit):
	}
	if _, err := io.ReadAll(call.Reader); err != nil {
		t.Error(err)
	}
	call.Respond(&raft.InstallSnapshotResponse{Success: true}, nil)
	if err := <-answered; err != nil || !answer.Success {
		t.Errorf("the sender got %+v, %v", answer, err)
	}
	if err := <-stalled; !strings.Contains(err.Error(), "main loop") {
		t.Errorf("reported %v", err)
	}
}

// If this fails, one forged message with a term near the highest number stops all elections for
// good, even after restarts.
func TestImpossibleTerm(t *testing.T) {
	receiver, sender := transportPair(t, nil)
	arrived := make(chan raft.RPC, 100)
	answer := func(call raft.RPC) {
		arrived <- call
		call.Respond(&raft.RequestVoteResponse{}, nil)
	}
	receiver.heartbeat = answer
	receiver.SetHeartbeatHandler(answer)
	go func() {
		for call := range receiver.Consumer() {
			answer(call)
		}
	}()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("a"), Addr: []byte("a")}
	for name, send := range map[string]func(term uint64) error{
		"heartbeat": func(term uint64) error {
			return sender.AppendEntries(receiverID, "", &raft.AppendEntriesRequest{RPCHeader: header, Term: term}, &raft.AppendEntriesResponse{})
		},
		"entries": func(term uint64) error {
			return sender.AppendEntries(receiverID, "", &raft.AppendEntriesRequest{RPCHeader: header, Term: term, LeaderCommitIndex: 1}, &raft.AppendEntriesResponse{})
		},
		"vote": func(term uint64) error {
			return sender.RequestVote(receiverID, "", &raft.RequestVoteRequest{RPCHeader: header, Term: term}, &raft.RequestVoteResponse{})
		},
		"pre-vote": func(term uint64) error {
			return sender.RequestPreVote(receiverID, "", &raft.RequestPreVoteRequest{RPCHeader: header, Term: term}, &raft.RequestPreVoteResponse{})
		},
		"snapshot": func(term uint64) error {
			return sender.InstallSnapshot(receiverID, "", &raft.InstallSnapshotRequest{RPCHeader: header, Term: term}, &raft.InstallSnapshotResponse{}, strings.NewReader(""))
		},
	} {
		t.Run(name, func(t *testing.T) {
			if err := send(1 << 32); err != nil {
				t.Errorf("a term that may be true: %v", err)
			}
			<-arrived
			for _, term := range []uint64{1<<32 + 1, math.MaxUint64} {
				if err := send(term); err == nil || len(arrived) > 0 {
					t.Errorf("term %d reached Raft: %v", term, err)
				}
			}
		})
	}
}

// If this fails, a member can do the same with its answer to a heartbeat.
func TestImpossibleTermInAnswer(t *testing.T) {
	b, a := transportPair(t, nil)
	asking := &guardedTransport{NetworkTransport: a, node: b.node}
	go func() {
		for call := range b.Consumer() {
			call.Respond(&raft.AppendEntriesResponse{Term: math.MaxUint64}, nil)
		}
	}()
	q := &raft.AppendEntriesRequest{Term: 1, LeaderCommitIndex: 1}
	if err := asking.sendPart(receiverID, "", q, &raft.AppendEntriesResponse{}); err == nil {
		t.Error("the answer reached Raft")
	}
}

// If this fails, one call with many large entries takes gigabytes of memory on both nodes.
func TestLargeEntriesAreSentInParts(t *testing.T) {
	b, a := transportPair(t, nil)
	asking := &guardedTransport{NetworkTransport: a, node: b.node}
	arrived := make(chan int, 1)
	go func() {
		for call := range b.Consumer() {
			arrived <- len(call.Command.(*raft.AppendEntriesRequest).Entries)
			call.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
		}
	}()
	for size, most := range map[int]int{0: MaxGroup, 1 << 20: 4, MaxGroupBytes - 1: 1, MaxGroupBytes + 1: 1} {
		q := &raft.AppendEntriesRequest{Term: 1}
		data := make([]byte, size)
		for i := range MaxGroup {
			q.Entries = append(q.Entries, &raft.Log{Index: uint64(i + 1), Term: 1, Data: data})
		}
		if err := asking.sendPart(receiverID, "", q, &raft.AppendEntriesResponse{}); err != nil {
			t.Fatal(err)
		}
		if got := <-arrived; got != most || len(q.Entries) != most {
			t.Errorf("of entries of %d bytes %d arrived and Raft counts %d, want %d", size, got, len(q.Entries), most)
		}
	}
}

// If this fails, one forged call ends a node, and some end it again at each start.
func TestUnusableEntries(t *testing.T) {
	receiver, sender := transportPair(t, nil)
	arrived := make(chan raft.RPC, 100)
	go func() {
		for call := range receiver.Consumer() {
			arrived <- call
			call.Respond(&raft.AppendEntriesResponse{}, nil)
		}
	}()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("a"), Addr: []byte("a")}
	send := func(entries ...*raft.Log) error {
		q := &raft.AppendEntriesRequest{RPCHeader: header, Term: 1, PrevLogEntry: 4, Entries: entries}
		return sender.AppendEntries(receiverID, "", q, &raft.AppendEntriesResponse{})
	}
	good := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}})
	if err := send(&raft.Log{Index: 5}, &raft.Log{Index: 6, Type: raft.LogConfiguration, Data: good}); err != nil {
		t.Errorf("good entries: %v", err)
	}
	<-arrived
	for name, entry := range map[string]*raft.Log{
		"none":                    nil,
		"a gap":                   {Index: 6},
		"an unknown type":         {Index: 5, Type: 99},
		"a damaged configuration": {Index: 5, Type: raft.LogConfiguration, Data: []byte("x")},
	} {
		if err := send(entry); err == nil || len(arrived) > 0 {
			t.Errorf("%s reached Raft: %v", name, err)
		}
	}
	snapshot := &raft.InstallSnapshotRequest{RPCHeader: header, SnapshotVersion: 1, Term: 1, Configuration: []byte("x")}
	if err := sender.InstallSnapshot(receiverID, "", snapshot, &raft.InstallSnapshotResponse{}, strings.NewReader("")); err == nil || len(arrived) > 0 {
		t.Errorf("a snapshot with a damaged configuration reached Raft: %v", err)
	}
}

// startRaft runs Raft without a node, on real stores.
func startRaft(t *testing.T, name string) *raft.Raft {
	t.Helper()
	stores := nodetest.OpenStores(t, t.TempDir())
	_, transport := raft.NewInmemTransport(raft.ServerAddress(name))
	config := raft.DefaultConfig()
	config.LocalID, config.Logger = raft.ServerID(name), hclog.NewNullLogger()
	r, err := raft.NewRaft(config, &raft.MockFSM{}, stores.Log, stores.Stable, stores.Snapshots, transport)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	})
	return r
}
