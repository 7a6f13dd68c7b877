package cluster

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

var (
	errFormerLeader = errors.New("this node no longer leads in that term")
	errAbstaining   = errors.New("this node has given way, and leaves the election to the others")
)

// leaderTransport controls what this node sends as a leader, and tells transfers and commitWatch what
// the members respond. Raft keeps that to itself.
type leaderTransport struct {
	measuredTransport
	transfers  *transfers
	commits    *commitWatch
	continuity *continuity
	heartbeat  time.Duration
	early      *headStart
}

// checkLeads refuses a call of a term that is over, or in which this node gave way.
//
// Raft's replication may run on for seconds after the leader has stepped down. It then reads a log that
// the next leader is rewriting, and sends what it finds under the old term. The term rises before the log
// changes. So a call that passes this check was made from the right log.
func (t leaderTransport) checkLeads(term uint64) error {
	if r := t.members.raft.Load(); r == nil || r.CurrentTerm() != term || t.commits.givenUp.Load() == term {
		return errFormerLeader
	}
	return nil
}

// AppendEntries implements raft.Transport.
func (t leaderTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	toReplica := len(q.Entries) > 0 && t.members.isReplica(id)
	if toReplica && len(q.Entries) == maxGroup { // before checkLeads, which covers all that was read from the log
		extendGroup(q, t.entries, t.members.raft.Load().LastIndex())
	}
	due := len(q.Entries)
	err := t.early.appendEntries(id, to, q, a)
	if isHeartbeat := q.PrevLogEntry == 0 && due == 0; err != nil || !a.Success || isHeartbeat {
		return err
	}
	t.transfers.noteAccepted(id, q, due < maxGroup && len(q.Entries) == due)
	if due > 0 && !toReplica { // no commit waits for a replica
		t.commits.stored.Store(true)
	}
	return nil
}

// sendEntries sends a call of Raft or of headStart.
func (t leaderTransport) sendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if err := t.checkLeads(q.Term); err != nil {
		return err
	}
	return t.measuredTransport.AppendEntries(id, to, q, a)
}

// InstallSnapshot implements raft.Transport.
func (t leaderTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, q *raft.InstallSnapshotRequest, a *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.checkLeads(q.Term); err != nil {
		return err
	}
	if t.members.isReplica(id) {
		return t.measuredTransport.InstallSnapshot(id, to, q, a, data)
	}
	sending := &sentSnapshot{Reader: data, commits: t.commits}
	defer sending.end()
	return t.measuredTransport.InstallSnapshot(id, to, q, a, sending)
}

// RequestPreVote implements raft.WithPreVote.
func (t leaderTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	if t.commits.abstaining.Load() {
		return errAbstaining
	}
	return t.measuredTransport.RequestPreVote(id, to, q, a)
}

// RequestVote implements raft.Transport.
func (t leaderTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	err := t.measuredTransport.RequestVote(id, to, q, a)
	if err == nil && a.Granted {
		t.continuity.noteVote(id, q.Term)
	}
	return err
}

// TimeoutNow implements raft.Transport. It is the last step of a transfer. Raft refuses all entries until
// it returns, so it waits no longer than the transfer itself.
func (t leaderTransport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, q *raft.TimeoutNowRequest, _ *raft.TimeoutNowResponse) error {
	ctx, cancel := context.WithTimeout(context.Background(), t.heartbeat)
	defer cancel()
	return waitFor(ctx, func() error { return t.measuredTransport.TimeoutNow(id, to, q, &raft.TimeoutNowResponse{}) })
}

// sentSnapshot counts as work from its first byte. Attempts to reach a member that is down don't count.
type sentSnapshot struct {
	io.Reader
	commits *commitWatch
	begun   bool
}

func (s *sentSnapshot) Read(p []byte) (int, error) {
	if !s.begun {
		s.begun = true
		s.commits.snapshots.Add(1)
	}
	return s.Reader.Read(p)
}

func (s *sentSnapshot) end() {
	if s.begun {
		s.commits.snapshots.Add(-1)
	}
}
