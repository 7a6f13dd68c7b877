package raftfix

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
)

// guardedTransport is the transport as Raft gets it. It checks the messages of other nodes before Raft sees
// them, because Raft believes all of them. It also controls what this node sends, see sending.go.
type guardedTransport struct {
	*raft.NetworkTransport
	node    *Raft
	retries retries
	search  backtracking

	pipelined chan raft.RPC  // from the inboxes
	calls     chan raft.RPC  // that passed the checks, to Raft
	heartbeat func(raft.RPC) // handles a heartbeat that passed them
}

// maxTermLead is how far another node's term may be above this node's. Elections without a
// pause would take years to get there. Without a limit, one forged message with the highest
// term there is would end all elections for good: Raft adopts it and then counts from 0 again.
const maxTermLead = 1 << 32

// deliver passes the calls of other nodes on to Raft until it shuts down. It takes one at a time, so that no entries
// come between the check of a snapshot and its installation.
func (t *guardedTransport) deliver() {
	for {
		select {
		case call := <-t.NetworkTransport.Consumer():
			t.deliverOne(call)
		case call := <-t.pipelined:
			t.deliverOne(call)
		case <-t.node.cfg.Life.Down:
			return
		}
	}
}

func (t *guardedTransport) deliverOne(call raft.RPC) {
	if err := t.check(call); err != nil {
		call.Respond(nil, err)
		return
	}
	switch q := call.Command.(type) {
	case *raft.AppendEntriesRequest:
		limitCommit(q)
		q.LeaderCommitIndex = t.node.lastToApply(q.LeaderCommitIndex)
		t.skipToLog(q)
	case *raft.RequestPreVoteRequest:
		if t.node.isVoting(q.Term) {
			call.Respond(&raft.RequestPreVoteResponse{Term: q.Term}, nil)
			return
		}
	case *raft.InstallSnapshotRequest:
		if t.hasEntriesOf(q) {
			go skipSnapshot(call, q.Term, nil)
			return
		}
		if t.node.wouldRemoveUncompared(q.LastLogIndex) {
			go skipSnapshot(call, q.Term, errEntriesLost)
			return
		}
		if !t.node.busyWithSnapshot.CompareAndSwap(false, true) {
			go skipSnapshot(call, q.Term, errors.New("this node is busy with another snapshot"))
			return
		}
		if err := t.node.checkRoomFor(q); err != nil {
			t.node.busyWithSnapshot.Store(false)
			go skipSnapshot(call, q.Term, err)
			return
		}
		call.RespChan = t.watchInstall(q, call.RespChan)
	}
	select {
	case t.calls <- call:
	case <-t.node.cfg.Life.Down:
	}
}

// limitCommit keeps a call from committing more than it has compared. Raft would commit up to the end of
// this node's log, where entries of an earlier leader may be left.
func limitCommit(q *raft.AppendEntriesRequest) {
	q.LeaderCommitIndex = min(q.LeaderCommitIndex, lastIndex(q))
}

// skipToLog shortens a call that begins before this node's log. Those entries are in its snapshot, so they
// are committed, and forks.go has checked what can be known about them. Raft compares the others as usual.
//
// Such a call comes if the answer to the first entries after a snapshot was lost. Raft would refuse it,
// because it looks for the entry before them only in its log. It also refuses the first call if the
// snapshot has replaced a log that ended at the same index, in another term (hashicorp/raft#697).
func (t *guardedTransport) skipToLog(q *raft.AppendEntriesRequest) {
	first, err := t.node.firstToCompare()
	if first == 0 { // the log is empty
		first = loadMark(&t.node.history.snapshot).index + 1
	}
	if err != nil || q.PrevLogEntry == 0 || q.PrevLogEntry >= first {
		return
	}
	q.Entries = q.Entries[min(uint64(len(q.Entries)), first-1-q.PrevLogEntry):]
	q.PrevLogEntry, q.PrevLogTerm = 0, 0
}

// hasEntriesOf reports whether this node has all entries of a snapshot already. Then Raft must not install
// it, because it would remove the later entries, which the leader may count on.
//
// It asks Raft with an empty call in the leader's name. So the answer includes all earlier calls.
func (t *guardedTransport) hasEntriesOf(q *raft.InstallSnapshotRequest) bool {
	if q.LastLogIndex == 0 { // Raft would compare nothing
		return false
	}
	// A heartbeat comes first. No timeout is long enough for a follower that has never had one.
	t.askRaft(&raft.AppendEntriesRequest{RPCHeader: q.RPCHeader, Term: q.Term})
	a := t.askRaft(&raft.AppendEntriesRequest{RPCHeader: q.RPCHeader, Term: q.Term, PrevLogEntry: q.LastLogIndex, PrevLogTerm: q.LastLogTerm})
	first, err := t.node.firstToCompare()
	return a != nil && err == nil && a.Term == q.Term && (a.Success || q.LastLogIndex < first)
}

// askRaft returns the response of this node's Raft to q, or nil if there is none.
func (t *guardedTransport) askRaft(q *raft.AppendEntriesRequest) *raft.AppendEntriesResponse {
	answers := make(chan raft.RPCResponse, 1)
	select {
	case t.calls <- raft.RPC{Command: q, RespChan: answers}:
	case <-t.node.cfg.Life.Down:
		return nil
	}
	a, _ := (<-answers).Response.(*raft.AppendEntriesResponse)
	return a
}

// skipSnapshot reads a snapshot to its end. Unless there is a refusal, the leader continues after it.
func skipSnapshot(call raft.RPC, term uint64, refusal error) {
	_, err := io.Copy(io.Discard, call.Reader)
	err = errors.Join(refusal, err)
	call.Respond(&raft.InstallSnapshotResponse{Term: term, Success: err == nil}, err)
}

// Consumer implements raft.Transport. It has the calls that passed the checks.
func (t *guardedTransport) Consumer() <-chan raft.RPC { return t.calls }

// SetHeartbeatHandler implements raft.Transport. It ignores Raft's handler, see heartbeats.
func (t *guardedTransport) SetHeartbeatHandler(_ func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(call raft.RPC) {
		if err := t.check(call); err != nil {
			call.Respond(nil, err)
			return
		}
		t.heartbeat(call)
	})
}

// check refuses a call that must not reach Raft.
func (t *guardedTransport) check(call raft.RPC) error {
	if q, ok := call.Command.(raft.WithRPCHeader); ok {
		if err := t.checkSender(q.GetRPCHeader()); err != nil {
			return err
		}
	}
	switch q := call.Command.(type) {
	case *raft.AppendEntriesRequest:
		if err := checkEntries(q); err != nil {
			return err
		}
		if err := t.checkTerm(q.Term); err != nil {
			return err
		}
		return t.node.checkEntriesFork(q)
	case *raft.RequestVoteRequest:
		return t.checkTerm(q.Term)
	case *raft.RequestPreVoteRequest:
		return t.checkTerm(q.Term)
	case *raft.InstallSnapshotRequest:
		if err := t.checkTerm(q.Term); err != nil {
			return err
		}
		if q.SnapshotVersion > 0 {
			if err := checkConfiguration(q.Configuration); err != nil {
				return err
			}
		}
		return t.node.checkFork(q.Term, true, mark{index: q.LastLogIndex, term: q.LastLogTerm})
	}
	return nil // the others have no term
}

// checkEntries refuses entries that would make Raft panic.
func checkEntries(q *raft.AppendEntriesRequest) error {
	for i, entry := range q.Entries {
		if entry == nil || entry.Index != q.PrevLogEntry+uint64(i)+1 || entry.Type > raft.LogConfiguration {
			return fmt.Errorf("entry %d of the call cannot be one of Raft's", i)
		}
		if entry.Type == raft.LogConfiguration {
			if err := checkConfiguration(entry.Data); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkConfiguration returns an error for a configuration that Raft can't decode. Raft panics
// then, after it has stored the entry, so the node would panic at each start.
func checkConfiguration(data []byte) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("unusable configuration: %v", reason)
		}
	}()
	raft.DecodeConfiguration(data)
	return nil
}

// checkSender refuses a member that runs at another address than the known one. It may be an old
// copy, whose vote or acknowledgement must not count beside the other's. A member that has moved
// is accepted once this node has checked that.
func (t *guardedTransport) checkSender(from raft.RPCHeader) error {
	known := t.node.hooks.AddressOf(raft.ServerID(from.ID))
	if known == "" || string(known) == string(from.Addr) {
		return nil
	}
	t.node.hooks.OnElsewhere(raft.ServerID(from.ID), raft.ServerAddress(from.Addr))
	return fmt.Errorf("%s is known at %s, not at %s", from.ID, known, from.Addr)
}

func (t *guardedTransport) checkTerm(term uint64) error {
	r := t.node.raft.Load()
	if r == nil {
		return errors.New("not_ready")
	}
	if own := r.CurrentTerm(); term > own && term-own > maxTermLead {
		err := fmt.Errorf("term %d is too far above this node's, %d, to be true", term, own)
		t.node.log.Warn("message of another node refused", "reason", err)
		return err
	}
	return nil
}

// watchInstall tells the watchdog that Raft's main loop is receiving a snapshot, which takes
// as long as the network needs. The loop counts as busy until Raft has answered. The answer goes
// through the returned channel to the given one.
func (t *guardedTransport) watchInstall(q *raft.InstallSnapshotRequest, to chan<- raft.RPCResponse) chan<- raft.RPCResponse {
	answers := make(chan raft.RPCResponse, 1)
	receiving := t.node.cfg.Stores.Watch.Begin(storage.Unlimited)
	go func() {
		defer receiving.End()
		select {
		case answer := <-answers:
			if a, ok := answer.Response.(*raft.InstallSnapshotResponse); ok && a.Success {
				t.node.history.snapshot.Store(&mark{index: q.LastLogIndex, term: q.LastLogTerm})
			}
			t.node.busyWithSnapshot.Store(false)
			to <- answer
		case <-t.node.cfg.Life.Down:
		}
	}()
	return answers
}
