package raftfix

import (
	"time"

	"github.com/hashicorp/raft"
)

// Raft's keys for its newest vote.
const (
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
)

// nobody is the candidate of every stored vote. No address looks like this.
var nobody = []byte("nobody")

// writesPerVote are those of the term and of the vote.
const writesPerVote = 2

// guardedStable is a stable store in which a vote is one write, so it is stored completely or not at all.
//
// Raft writes the term of a vote and then the candidate. After a crash in between, the previous candidate
// seems to have the vote of the new term, and gets it without a comparison of logs (hashicorp/raft#661).
// Raft also knows the candidate only by address, and nodes may swap their addresses.
//
// So a stored vote counts as given to nobody: the node grants no other in that term. Raft only asks once in a
// term anyway.
//
// Only Raft's main loop reads and writes votes.
type guardedStable struct {
	raft.StableStore
	node *Raft
}

// ballot is the newest term for which this node has written to its disk.
type ballot struct {
	term   uint64
	stored time.Time // zero during the write
}

// isVoting reports whether this node has just taken sides in term, so that another candidate would split the vote.
// Raft grants a pre-vote all the same, and on slow disks there is always time to ask for one.
//
// That must not last. The other may be the only one who can win, and may never have heard of this term.
func (g *Raft) isVoting(term uint64) bool {
	b := g.ballot.Load()
	return b != nil && term == b.term && (b.stored.IsZero() || time.Since(b.stored) < time.Duration(g.timers.patience.Load()))
}

// SetUint64 implements raft.StableStore. Raft also writes its term if that has not changed.
func (s *guardedStable) SetUint64(key []byte, value uint64) error {
	if stored, err := s.GetUint64(key); err == nil && stored == value {
		return nil
	}
	s.node.ballot.Store(&ballot{term: value})
	defer func() { s.node.ballot.Store(&ballot{value, time.Now()}) }()
	began := s.node.timers.now()
	err := s.StableStore.SetUint64(key, value)
	s.node.timers.noteCost(votePart{}, began, writesPerVote)
	return err
}

// Set implements raft.StableStore.
func (s *guardedStable) Set(key, value []byte) error {
	if string(key) == keyVoteCandidate {
		return nil
	}
	return s.StableStore.Set(key, value)
}

// Get implements raft.StableStore.
func (s *guardedStable) Get(key []byte) ([]byte, error) {
	if string(key) == keyVoteCandidate {
		return nobody, nil
	}
	return s.StableStore.Get(key)
}
