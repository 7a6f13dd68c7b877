package cluster_test

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// askForVote reports whether a node votes for p in term, if the log of p ends with last.
func (p *played) askForVote(of string, term uint64, last raft.Log) bool {
	q := &raft.RequestVoteRequest{RPCHeader: p.header, Term: term, LastLogIndex: last.Index, LastLogTerm: last.Term, LeadershipTransfer: true}
	var a raft.RequestVoteResponse
	for range 5 { // the first tries may use connections from before a restart
		if p.RequestVote(p.net.serverID(of), "", q, &a) == nil {
			return a.Granted
		}
	}
	p.net.t.Fatalf("%s does not respond", of)
	return false
}

// crashingVotes loses all votes after the first few.
type crashingVotes struct {
	raft.StableStore
	left int
}

func (s *crashingVotes) SetUint64(key []byte, value uint64) error {
	if string(key) == "LastVoteTerm" {
		if s.left--; s.left < 0 {
			return errors.New("crashed")
		}
	}
	return s.StableStore.SetUint64(key, value)
}

// restartWith restarts a node on the given stable store.
func (net *simNet) restartWith(name string, stable raft.StableStore) {
	net.crash(name)
	net.nodes[name].stores.Stable = stable
	net.start(name)
	time.Sleep(10 * time.Millisecond)
}

// If this fails, a crash in the middle of a vote lets a candidate without the acknowledged writes lead.
func TestCrashInMidVote(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		a, voter, b := w.settledCluster()
		earlier, later := net.play(a), net.play(b)
		defer earlier.stop()
		defer later.stop()
		last, disk := net.lastEntry(voter), net.nodes[voter].stores.Stable
		term := last.Term + 1
		net.restartWith(voter, &crashingVotes{StableStore: disk, left: 1})
		first, again := earlier.askForVote(voter, term, last), earlier.askForVote(voter, term, last)
		if !first || again || later.askForVote(voter, term+1, last) {
			t.Fatal("only the first candidate should get the vote, and only once, because another node may have its address next")
		}
		if stored, _ := disk.GetUint64([]byte("LastVoteTerm")); stored != term {
			t.Errorf("the disk has a vote of term %d, want %d", stored, term)
		}
		net.restartWith(voter, disk)
		if later.askForVote(voter, term, last) {
			t.Error("a second candidate gets the vote of the earlier term")
		}
		if earlier.askForVote(voter, term+1, raft.Log{}) {
			t.Error("a candidate with an empty log gets the vote")
		}
		if !later.askForVote(voter, term+1, last) {
			t.Error("the interrupted vote can't be repeated")
		}
		net.restartWith(voter, disk)
		if earlier.askForVote(voter, term+1, last) {
			t.Error("a restart makes the node forget its vote")
		}
		return true
	})
}

// If this fails, the same happens with half a vote that an earlier release has left on the disk.
func TestHalfVoteOnDisk(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		a, voter, b := w.settledCluster()
		candidate := net.play(a)
		defer candidate.stop()
		net.crash(b)
		net.crash(voter)
		last, disk := net.lastEntry(voter), net.nodes[voter].stores.Stable
		term := last.Term + 1
		if err := errors.Join(
			disk.Set([]byte("LastVoteCand"), candidate.header.Addr), // from an earlier term
			disk.SetUint64([]byte("CurrentTerm"), term), disk.SetUint64([]byte("LastVoteTerm"), term),
		); err != nil {
			t.Fatal(err)
		}
		net.restartWith(voter, disk)
		if candidate.askForVote(voter, term, raft.Log{}) {
			t.Error("a candidate with an empty log gets the vote")
		}
		if !candidate.askForVote(voter, term+1, last) {
			t.Error("the node does not vote in the next term")
		}
		return true
	})
}
