package cluster_test

import (
	"context"
	"path"
	"runtime"
	"slices"
	"testing"
	"time"
)

// The network can hold back single messages of Raft, so that others overtake them. TCP allows that,
// because each of Raft's calls has a connection to itself until its response has arrived.

// simKind is the kind of one of Raft's calls. A response has the kind of its request.
type simKind string

const (
	kindNone      simKind = "" // handshakes, and everything that is not Raft's
	kindHeartbeat simKind = "heartbeat"
	kindPreVote   simKind = "pre-vote"
	kindVote      simKind = "vote"
	kindEntries   simKind = "entries"
	kindSnapshot  simKind = "snapshot"
	kindTransfer  simKind = "transfer" // tells the chosen member to start an election
)

var simKinds = []simKind{kindHeartbeat, kindPreVote, kindVote, kindEntries, kindSnapshot, kindTransfer}

// simSenders are the functions that send each kind. The innermost one on a stack counts.
var simSenders = map[string]simKind{
	"transport.(*Port).dial":                   kindNone,
	"transport.(*resendingStream).resend":      kindEntries, // or a heartbeat, which the stack doesn't tell
	"raft.(*NetworkTransport).RequestPreVote":  kindPreVote,
	"raft.(*NetworkTransport).RequestVote":     kindVote,
	"raft.(*NetworkTransport).InstallSnapshot": kindSnapshot,
	"raft.(*NetworkTransport).TimeoutNow":      kindTransfer,
	"raft.(*Raft).heartbeat":                   kindHeartbeat,
	"raft.(*Raft).replicateTo":                 kindEntries,
}

// kindBeingSent returns the kind of the request that the calling goroutine writes. The network sees
// only TLS records, so it looks at the writer's stack. That way all of the real transport takes part.
func kindBeingSent() simKind {
	var stack [32]uintptr
	for _, pc := range stack[:runtime.Callers(2, stack[:])] {
		if kind, sends := simSenders[path.Base(runtime.FuncForPC(pc-1).Name())]; sends {
			return kind
		}
	}
	return kindNone
}

// simHold keeps messages from arriving until it is released. The network's mutex guards it.
type simHold struct {
	matches func(simMessage) bool
	held    []simHeld // the oldest first
}

type simHeld struct {
	pipe   *simPipe
	packet *simPacket
}

// hold holds back each of Raft's messages that matches, until release is first called. The network is
// locked while matches runs.
func (net *simNet) hold(matches func(simMessage) bool) (release func()) {
	net.mu.Lock()
	defer net.mu.Unlock()
	h := &simHold{matches: matches}
	net.holds = append(net.holds, h)
	return func() { net.release(h) }
}

// holdBack gives a new packet to the first hold that wants it. Callers hold mu.
func (net *simNet) holdBack(p *simPipe, packet *simPacket) {
	if p.kind == kindNone {
		return
	}
	for _, h := range net.holds {
		if h.matches(p.simMessage) {
			packet.held = true
			h.held = append(h.held, simHeld{p, packet})
			net.heldKinds[p.kind]++
			return
		}
	}
}

// release ends a hold. Its messages arrive one by one, either as they were sent or in random order.
func (net *simNet) release(h *simHold) {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.holds = slices.DeleteFunc(net.holds, func(other *simHold) bool { return other == h })
	if net.rng.IntN(3) == 0 {
		net.rng.Shuffle(len(h.held), func(i, j int) { h.held[i], h.held[j] = h.held[j], h.held[i] })
	}
	next := time.Now()
	for _, one := range h.held {
		next = next.Add(time.Duration(net.rng.Int64N(int64(net.slow) + 1)))
		one.packet.held = false
		if one.packet.arrives.Before(next) {
			one.packet.arrives = next
		}
		one.pipe.wake()
	}
	h.held = nil
}

// If this fails, the simulation can't tell Raft's messages apart, or they get around a hold. Its faults
// would then miss them. Perhaps one of simSenders was renamed, or there is a new one.
func TestHoldingMessages(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		seen := map[simMessage]bool{}
		release := net.hold(func(m simMessage) bool {
			seen[simMessage{kind: m.kind, answer: m.answer}] = true
			return false
		})
		w.agree("at the beginning")
		time.Sleep(simSettle)
		leader := w.leader()
		behind := net.names[(net.place(leader)+1)%3]
		before := net.node(behind).Status()
		w.fallBehind(leader, behind)()
		if now := net.node(behind).Status(); now.AppliedIndex != before.AppliedIndex || now.Role != "follower" {
			t.Errorf("%s should have got heartbeats but no entries: it was %+v, and is %+v", behind, before, now)
		}
		w.agree("after the snapshot")
		if err := net.node(leader).Transfer(context.Background(), behind); err != nil {
			return false
		}
		w.awaitLeader(leader)
		release()
		for _, kind := range simKinds {
			if request, response := seen[simMessage{kind: kind}], seen[simMessage{kind: kind, answer: true}]; !request || !response {
				t.Errorf("kind %s: saw a request %t, a response %t", kind, request, response)
			}
		}
		return true
	})
}
