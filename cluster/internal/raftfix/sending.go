package raftfix

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/internal/lifetime"
	"github.com/fencekv/fencekv/cluster/transport"
)

var (
	errFormerLeader = errors.New("this node no longer leads in that term")
	errAbstaining   = errors.New("this node leaves the election to the others")
)

// AbstainTimeouts is for how many heartbeat timeouts a node starts no election, after it gave way or could not
// store entries.
const AbstainTimeouts = 6

// checkLeads refuses a call of a term that is over, or in which this node gave way.
//
// Raft's replication may run on for seconds after the leader has stepped down. It then reads a log that
// the next leader is rewriting, and sends what it finds under the old term. The term rises before the log
// changes. So a call that passes this check was made from the right log.
func (g *Raft) checkLeads(term uint64) error {
	if r := g.raft.Load(); r == nil || r.CurrentTerm() != term || g.givenUp.Load() == term {
		return errFormerLeader
	}
	return nil
}

// AppendEntries implements raft.Transport.
func (t *guardedTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if isHeartbeat(q) {
		err := t.sendEntries(id, to, q, a)
		if err == nil && a.Success {
			t.node.pipelines.noteHeartbeat(id, q.Term)
		}
		return err
	}
	err := t.replicate(id, to, q, a)
	return t.retries.delay(raft.Server{ID: id, Address: to}, q.Term, err, func() { q.Entries = nil })
}

// replicate waits until the member has the entries of q, from its pipeline or from a call.
func (t *guardedTransport) replicate(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	due := len(q.Entries)
	p := t.node.pipelines.of(id, q.Term)
	if p != nil && p.rest(q) { // the member has not responded, so nothing below counts this call
		*a = raft.AppendEntriesResponse{Term: q.Term, Success: true}
		return nil
	}
	if p != nil && p.await(q) {
		*a = raft.AppendEntriesResponse{Term: q.Term, Success: true}
	} else if err := t.sendEntries(id, to, q, a); err != nil {
		return err
	} else if !a.Success {
		t.search.stepBack(id, q, a, t.node.cfg.Stores.Log)
		return nil
	} else {
		t.search.end(id)
		t.node.pipelines.open(id, q)
	}
	t.node.catchUps.noteAccepted(id, q)
	t.node.hooks.Transfers.noteAccepted(id, q, due < MaxGroup && len(q.Entries) == due)
	return nil
}

// sendEntries sends a call of Raft, and waits for the response.
func (t *guardedTransport) sendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	t.node.addMark(q) // before checkLeads, which covers all that was read from the log
	if err := t.node.checkLeads(q.Term); err != nil {
		return err
	}
	began := time.Now()
	err := t.sendPart(id, to, q, a)
	if err == nil {
		t.node.timers.noteContact(id)
	}
	if err == nil && a.Success && !isHeartbeat(q) {
		t.node.noteStored(id, sentCall{last: lastIndex(q), entries: len(q.Entries), at: began})
	} else if err == nil && isHeartbeat(q) && !t.node.IsReplica(id) {
		t.node.timers.beaten.Store(q.Term)
	}
	return err
}

// noteStored notes that a member has accepted a call.
func (g *Raft) noteStored(id raft.ServerID, call sentCall) {
	g.hooks.OnStored(id, call.last)
	if call.entries > 0 {
		g.noteWork(id)
		g.catchUps.noteProgress(id)
		g.timers.noteWrite(id, call.at, time.Since(call.at))
	}
}

// sendPart sends the first entries of q, and removes the others from it. Raft only limits the number of
// entries in a call, and many large ones would take too much memory. Raft continues after the
// last entry that it then finds in q.
func (t *guardedTransport) sendPart(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	size := 0
	for i, entry := range q.Entries {
		whole, err := t.node.loadData(entry)
		if err != nil {
			return err
		}
		size += len(whole.Data)
		if size > MaxGroupBytes && i > 0 {
			q.Entries = q.Entries[:i]
			break
		}
		q.Entries[i] = whole
	}
	if isHeartbeat(q) {
		id = transport.ForHeartbeats(id)
	}
	return t.checkAnswer(t.NetworkTransport.AppendEntries(id, to, q, a), &a.Term)
}

func isHeartbeat(q *raft.AppendEntriesRequest) bool {
	return q.PrevLogEntry == 0 && len(q.Entries) == 0
}

// lastIndex returns where a member's log ends, at least, once it has accepted q.
func lastIndex(q *raft.AppendEntriesRequest) uint64 { return q.PrevLogEntry + uint64(len(q.Entries)) }

func sizeOf(entries []*raft.Log) (bytes int) {
	for _, entry := range entries {
		bytes += len(entry.Data)
	}
	return bytes
}

// checkAnswer returns the error of a call, or that of the term in its answer.
func (t *guardedTransport) checkAnswer(err error, term *uint64) error {
	if err == nil {
		err = t.checkTerm(*term)
	}
	return err
}

// InstallSnapshot implements raft.Transport.
func (t *guardedTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.node.checkLeads(q.Term); err != nil {
		return err
	}
	if p := t.node.pipelines.of(id, q.Term); p != nil {
		p.close(errSendingSnapshot)
	}
	member := t.node.catchUps.beginSnapshot(id, q)
	err := t.checkAnswer(t.NetworkTransport.InstallSnapshot(id, to, q, a, data), &a.Term)
	t.node.catchUps.endSnapshot(member, err == nil && a.Success)
	return t.retries.delay(raft.Server{ID: id, Address: to}, q.Term, err, func() {
		if file, ok := data.(io.Closer); ok {
			_ = file.Close() // Raft closes it again, and ignores the error
		}
	})
}

// RequestPreVote implements raft.WithPreVote.
func (t *guardedTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	if t.node.abstains() {
		return errAbstaining
	}
	if !t.node.canApplyLog() {
		return errEntriesLost
	}
	return t.askVoter(votePart{id, true}, &a.Term, func() error { return t.NetworkTransport.RequestPreVote(id, to, q, a) })
}

// RequestVote implements raft.Transport.
func (t *guardedTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	if !t.node.canApplyLog() { // a transfer has no pre-vote
		return errEntriesLost
	}
	err := t.askVoter(votePart{id, false}, &a.Term, func() error { return t.NetworkTransport.RequestVote(id, to, q, a) })
	if err == nil && a.Granted {
		t.node.hooks.OnVote(id, q.Term)
	}
	return err
}

// askVoter makes a call of an election, and notes how long the response took.
func (t *guardedTransport) askVoter(part votePart, term *uint64, call func() error) error {
	began := t.node.timers.now()
	err := t.checkAnswer(call(), term)
	if err == nil {
		t.node.timers.noteCost(part, began, 1)
	}
	return err
}

// TimeoutNow implements raft.Transport. It is the last step of a transfer. Raft refuses all entries until
// it returns, so it waits no longer than the transfer itself.
func (t *guardedTransport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, q *raft.TimeoutNowRequest, _ *raft.TimeoutNowResponse) error {
	ctx, cancel := context.WithTimeout(context.Background(), t.node.cfg.Heartbeat)
	defer cancel()
	t.node.awaitCommits()
	return lifetime.WaitFor(ctx, func() error { return t.NetworkTransport.TimeoutNow(id, to, q, &raft.TimeoutNowResponse{}) })
}

// awaitCommits gives the last entries of a leader a moment to be committed. Raft only waits until the successor
// has them, and their outcome would be unknown.
func (g *Raft) awaitCommits() {
	r := g.raft.Load()
	for began := time.Now(); r.CommitIndex() < r.LastIndex() && time.Since(began) < g.cfg.Heartbeat/4; {
		time.Sleep(g.cfg.RTT / 10)
	}
}

// GiveWay ends this node's leadership in term, and abstains.
//
// To step down or to transfer leadership needs a Raft that works. So the node stops sending as
// the leader of its term. Its lease then expires, and the others elect a leader.
func (g *Raft) GiveWay(term uint64) {
	g.abstain()
	g.givenUp.Store(term)
}

// abstain leaves elections to the others for AbstainTimeouts. The node still votes.
func (g *Raft) abstain() {
	g.abstainUntil.Store(int64(g.timers.now() + AbstainTimeouts*g.cfg.Heartbeat))
}

func (g *Raft) abstains() bool { return g.timers.now() < time.Duration(g.abstainUntil.Load()) }

// SawWork reports whether a voter has stored entries since the last call, or has been busy with a call of Raft.
func (g *Raft) SawWork() bool { return g.worked.Swap(false) }

// noteWork notes that a member is busy with a call, or has stored entries. No commit waits for a replica.
func (g *Raft) noteWork(id raft.ServerID) {
	if !g.IsReplica(id) {
		g.worked.Store(true)
	}
}
