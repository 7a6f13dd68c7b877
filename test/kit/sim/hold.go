package sim

import (
	"maps"
	"path"
	"runtime"
	"slices"
	"time"
)

// The network can hold back single messages of Raft, so that others overtake them. TCP allows that,
// because each of Raft's calls has a connection to itself until its response has arrived. The calls of a pipeline
// wait behind one that is held.

// Kind is the kind of one of Raft's calls. A response has the kind of its request.
type Kind string

// The kinds.
const (
	KindNone      Kind = "" // handshakes, and everything that is not Raft's
	KindHeartbeat Kind = "heartbeat"
	KindPreVote   Kind = "pre-vote"
	KindVote      Kind = "vote"
	KindEntries   Kind = "entries"
	KindSnapshot  Kind = "snapshot"
	KindTransfer  Kind = "transfer" // tells the chosen member to start an election
)

// Kinds lists the kinds of Raft's calls.
var Kinds = []Kind{KindHeartbeat, KindPreVote, KindVote, KindEntries, KindSnapshot, KindTransfer}

// senders are the functions that send each kind. The innermost one on a stack counts.
var senders = map[string]Kind{
	"transport.(*Port).dial":                   KindNone,
	"raft.(*NetworkTransport).RequestPreVote":  KindPreVote,
	"raft.(*NetworkTransport).RequestVote":     KindVote,
	"raft.(*NetworkTransport).InstallSnapshot": KindSnapshot,
	"raft.(*NetworkTransport).TimeoutNow":      KindTransfer,
	"raft.(*Raft).heartbeat":                   KindHeartbeat,
	"raft.(*Raft).replicateTo":                 KindEntries,
	"raftfix.(*pipeline).send":                 KindEntries,
}

// kindBeingSent returns the kind of the request that the calling goroutine writes. The network sees
// only TLS records, so it looks at the writer's stack. That way all of the real transport takes part.
func kindBeingSent() Kind {
	var stack [32]uintptr
	for _, pc := range stack[:runtime.Callers(2, stack[:])] {
		if kind, sends := senders[path.Base(runtime.FuncForPC(pc-1).Name())]; sends {
			return kind
		}
	}
	return KindNone
}

// hold keeps messages from arriving until it is released. The network's mutex guards it.
type hold struct {
	matches func(Message) bool
	held    []heldPacket // the oldest first
}

type heldPacket struct {
	pipe   *pipe
	packet *packet
}

// Hold holds back each of Raft's messages that matches, until release is first called. The network is
// locked while matches runs.
func (net *Network) Hold(matches func(Message) bool) (release func()) {
	net.mu.Lock()
	defer net.mu.Unlock()
	h := &hold{matches: matches}
	net.holds = append(net.holds, h)
	return func() { net.release(h) }
}

// holdBack gives a new packet to the first hold that wants it. Callers hold mu.
func (net *Network) holdBack(p *pipe, packet *packet) {
	if p.Kind == KindNone {
		return
	}
	for _, h := range net.holds {
		if h.matches(p.Message) {
			packet.held = true
			h.held = append(h.held, heldPacket{p, packet})
			net.heldKinds[p.Kind]++
			return
		}
	}
}

// release ends a hold. Its messages arrive one by one, either as they were sent or in random order.
func (net *Network) release(h *hold) {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.holds = slices.DeleteFunc(net.holds, func(other *hold) bool { return other == h })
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

// HeldKinds returns how many packets of each kind were held back.
func (net *Network) HeldKinds() map[Kind]int {
	net.mu.Lock()
	defer net.mu.Unlock()
	return maps.Clone(net.heldKinds)
}
