package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/internal/roster"
	"github.com/fencekv/fencekv/cluster/transport"
)

var errMethod = errors.New("method unknown to this build")

// peerService is the node as its port sees it.
type peerService struct{ *Node }

// Expects reports whether id may speak to this node.
func (n peerService) Expects(id raftfix.ServerID) bool { return n.members.Expects(id) }

// Expelled reports whether id is certainly no member. Only the leader can know that.
func (n peerService) Expelled(id raftfix.ServerID) bool { return n.reader.expelled(id) }

// AddressOf returns where the member id is reached. It is empty if id is not a member.
func (n peerService) AddressOf(id raftfix.ServerID) raftfix.ServerAddress {
	return n.peers.AddressOf(id)
}

// StartPeer serves the calls on the path of a write or a read.
func (n peerService) StartPeer(method byte, payload []byte, answer transport.Answer) bool {
	switch r := n.members.Running(); {
	case r == nil:
		answer(nil, &Error{Reason: NotReady})
	case method == roster.MethodTerm:
		answer(roster.EncodeNumber(r.CurrentTerm()), nil)
	case method == roster.MethodReadIndex:
		n.reader.terms.Start(time.Now().Add(followLimit), func(err error) { answer(n.reader.indexUnless(err)) })
	case method == roster.MethodPropose:
		n.proposer.serveForwarded(payload, answer)
	default:
		return false
	}
	return true
}

// ServePeer answers the other calls of another node.
func (n *Node) ServePeer(ctx context.Context, from raftfix.ServerID, method byte, payload []byte) ([]byte, error) {
	if n.members.Running() == nil {
		return nil, &Error{Reason: NotReady}
	}
	switch method {
	case roster.MethodApplied:
		return roster.EncodeNumber(n.store.Head.Load().Index), nil
	case roster.MethodReady:
		return n.reader.indexUnless(n.reader.checkCommits(ctx))
	case roster.MethodAnnounce:
		return n.announcer.ServeAnnounce(ctx, from, payload)
	case roster.MethodAddresses:
		return n.announcer.ServeAddresses()
	case roster.MethodRecord:
		return roster.EncodeMember(n.announcer.OwnRecord()), nil
	case roster.MethodEncrypted:
		return n.restorer.serveEncrypted(), nil
	case roster.MethodClock:
		return roster.EncodeNumber(uint64(n.cfg.Wall().UnixMilli())), nil
	case roster.MethodWitness:
		return n.continuity.Serve(), nil
	case roster.MethodCallBack:
		return n.leader.reach.Serve(ctx, from), nil
	case roster.MethodStorage:
		return n.disk.own.serve(), nil
	case roster.MethodUsage:
		return n.backupRoom.serve()
	case roster.MethodDiskFull:
		n.disk.own.noteOtherFull()
		return nil, nil
	case roster.MethodPresence:
		return n.departure.ServePresence(), nil
	case roster.MethodReachRest:
		return n.departure.ServeReachRest(ctx, from), nil
	case roster.MethodAudit:
		return n.comparer.Serve(), nil
	}
	return nil, fmt.Errorf("method %d: %w", method, errMethod)
}
