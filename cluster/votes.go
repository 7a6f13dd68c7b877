package cluster

import "github.com/hashicorp/raft"

// Raft's keys for its newest vote.
const (
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
)

// atomicVotes is a stable store in which a vote is stored completely or not at all.
//
// Raft writes the term of a vote and then the candidate. After a crash in between, the previous candidate
// seems to have the vote of the new term, and gets it without a comparison of logs (hashicorp/raft#661).
//
// This store writes the candidate first, so the write of the term commits the vote. A crash before that
// only changes the candidate of an earlier term. Raft has stored its new term by then, and refuses all
// requests of earlier ones.
//
// Raft repeats a vote for the same candidate, whom it knows only by address. But nodes may swap their
// addresses, and an earlier release may have left half a vote. So a stored vote counts as given to nobody:
// the node grants no other in that term. Raft only asks once in a term anyway.
//
// Only Raft's main loop reads and writes votes.
type atomicVotes struct {
	raft.StableStore
	term uint64 // of the vote that is being stored
}

// SetUint64 implements raft.StableStore.
func (s *atomicVotes) SetUint64(key []byte, value uint64) error {
	if string(key) != keyVoteTerm {
		return s.StableStore.SetUint64(key, value)
	}
	s.term = value
	return nil
}

// Set implements raft.StableStore.
func (s *atomicVotes) Set(key, value []byte) error {
	if string(key) != keyVoteCandidate {
		return s.StableStore.Set(key, value)
	}
	if err := s.StableStore.Set(key, value); err != nil {
		return err
	}
	return s.StableStore.SetUint64([]byte(keyVoteTerm), s.term)
}

// Get implements raft.StableStore.
func (s *atomicVotes) Get(key []byte) ([]byte, error) {
	if string(key) != keyVoteCandidate {
		return s.StableStore.Get(key)
	}
	return []byte("nobody"), nil // no address looks like this
}
