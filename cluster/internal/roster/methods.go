package roster

import (
	"errors"
	"sync"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// Methods of the calls between nodes. A number, once given, keeps its meaning. 0 is the ping of
// package transport.
const (
	MethodTerm      = 1 // → current term
	MethodReadIndex = 2 // → index a linearizable read must have applied; leader only
	MethodAnnounce  = 3 // own member record → announceReply
	MethodApplied   = 4 // → index applied here
	MethodPropose   = 6 // patience and command → decision or error, forward.go; leader only
	MethodStorage   = 7 // → free bytes, whether they are below the mark
	MethodAudit     = 8 // → index and sum of the newest audit applied here
	MethodReady     = 9 // → as MethodReadIndex, if writes can be committed; leader only

	MethodRecord = 10 // → own member record
	MethodClock  = 11 // → wall clock in Unix milliseconds

	MethodWitness  = 20 // → whether the node has been current since its start, and its wall clock
	MethodCallBack = 21 // → how many voters the node reaches if it can't dial the caller, or else 0

	MethodAddresses = 22 // → the address of each member, as JSON
	MethodDiskFull  = 23 // the caller has no space for its log
	MethodPresence  = 24 // → whether the node has caught up, and whether it wants to stop
	MethodReachRest = 25 // → 1 if the node reaches a majority of voters without the caller, or else 0

	MethodEncrypted = 30 // → 1 if the node encrypts its disk, or else 0

	MethodUsage = 40 // → what the node has on its disk, as JSON
)

// PresenceLimit is how long a busy member may take to answer that it is there.
const PresenceLimit = 5 * time.Second

// EncodeNumber encodes an answer for Peers.AskNumber.
func EncodeNumber(v uint64) []byte {
	var e codec.Encoder
	e.Uint(v)
	return e.Bytes
}

func decodeNumber(reply []byte, err error) (uint64, error) {
	if err != nil {
		return 0, err
	}
	d := codec.NewDecoder(reply)
	number := d.Uint()
	return number, d.Close()
}

// EncodeMember encodes a record for DecodeMember.
func EncodeMember(m fsm.Member) []byte {
	var e codec.Encoder
	fsm.EncodeMember(&e, &m)
	return e.Bytes
}

// DecodeMember decodes the record of the node id, and refuses that of any other. It also refuses a record
// that says the node has never run, because a removed member could join again with that.
func DecodeMember(id raftfix.ServerID, record []byte) (*fsm.Member, error) {
	d := codec.NewDecoder(record)
	m := fsm.DecodeMember(d)
	if err := d.Close(); err != nil {
		return nil, err
	}
	if m.ServerID != string(id) || m.Name != raftfix.NameOf(id) || !m.HasRun() {
		return nil, errors.New("conflict")
	}
	return &m, nil
}

// AskAll asks all servers at once. It waits for all of them, and returns the answers in the order
// of the servers.
func AskAll[T any](servers []raftfix.Server, ask func(raftfix.Server) T) []T {
	answers := make([]T, len(servers))
	var asking sync.WaitGroup
	for i, s := range servers {
		asking.Go(func() { answers[i] = ask(s) })
	}
	asking.Wait()
	return answers
}
