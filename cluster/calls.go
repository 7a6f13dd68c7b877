package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm/codec"
)

// Methods of the calls between nodes. A number, once given, keeps its meaning. 0 is the ping of
// package transport.
const (
	methodTerm      = 1 // → current term
	methodReadIndex = 2 // → index a linearizable read must have applied; leader only
	methodAnnounce  = 3 // own member record → announceReply
	methodApplied   = 4 // → index applied here
	methodPropose   = 6 // patience and command → decision or error, forward.go; leader only
	methodStorage   = 7 // → free bytes, whether they are below the mark
	methodAudit     = 8 // → index and sum of the newest audit applied here
	methodReady     = 9 // → as methodReadIndex, if writes can be committed; leader only

	methodRecord = 10 // → own member record
	methodClock  = 11 // → wall clock in Unix milliseconds

	methodWitness = 20 // → whether the node has been current since its start, and its wall clock
)

var errMethod = errors.New("method unknown to this build")

// peerService is the node as its port sees it.
type peerService struct{ *Node }

// Expects reports whether id may speak to this node.
func (n peerService) Expects(id raft.ServerID) bool { return n.members.expects(id) }

// Expelled reports whether id is certainly no member. Only the leader can know that.
func (n peerService) Expelled(id raft.ServerID) bool { return n.reader.expelled(id) }

// AddressOf returns where the member id is reached. It is empty if id is not a member.
func (n peerService) AddressOf(id raft.ServerID) raft.ServerAddress { return n.peers.addressOf(id) }

// StartPeer serves the calls on the path of a write or a read.
func (n peerService) StartPeer(method byte, payload []byte, answer transport.Answer) bool {
	switch r := n.members.raft.Load(); {
	case r == nil:
		answer(nil, &Error{Reason: NotReady})
	case method == methodTerm:
		answer(encodeNumber(r.CurrentTerm()), nil)
	case method == methodReadIndex:
		n.reader.terms.start(time.Now().Add(followLimit), func(err error) { answer(n.reader.indexUnless(err)) })
	case method == methodPropose:
		n.proposer.serveForwarded(payload, answer)
	default:
		return false
	}
	return true
}

// ServePeer answers the other calls of another node.
func (n *Node) ServePeer(ctx context.Context, from raft.ServerID, method byte, payload []byte) ([]byte, error) {
	if n.members.raft.Load() == nil {
		return nil, &Error{Reason: NotReady}
	}
	switch method {
	case methodApplied:
		return encodeNumber(n.store.head.Load().Index), nil
	case methodReady:
		return n.reader.indexUnless(n.reader.checkCommits(ctx))
	case methodAnnounce:
		return n.announcer.serveAnnounce(ctx, from, payload)
	case methodRecord:
		return encodeMember(n.announcer.ownRecord()), nil
	case methodClock:
		return encodeNumber(uint64(n.cfg.Wall().UnixMilli())), nil
	case methodWitness:
		return n.continuity.serve(), nil
	case methodStorage:
		return n.disk.serve(), nil
	case methodAudit:
		return n.comparer.serve(), nil
	}
	return nil, fmt.Errorf("method %d: %w", method, errMethod)
}

func encodeNumber(v uint64) []byte {
	var e codec.Encoder
	e.Uint(v)
	return e.Bytes
}

// askAll asks all servers at once. It waits for all of them, and returns the answers in the order
// of the servers.
func askAll[T any](servers []raft.Server, ask func(raft.Server) T) []T {
	answers := make([]T, len(servers))
	var asking sync.WaitGroup
	for i, s := range servers {
		asking.Go(func() { answers[i] = ask(s) })
	}
	asking.Wait()
	return answers
}

// majority asks all servers at once, and reports whether more than half of them say yes. It waits
// no longer than it takes to know that. Otherwise, yes is how many did.
func majority(servers []raft.Server, ask func(raft.Server) bool) (yes int, reached bool) {
	answers := make(chan bool, len(servers))
	for _, s := range servers {
		go func() { answers <- ask(s) }()
	}
	for range servers {
		if <-answers {
			yes++
		}
		if yes > len(servers)/2 {
			return yes, true
		}
	}
	return yes, false
}
