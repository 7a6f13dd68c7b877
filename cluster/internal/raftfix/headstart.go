package raftfix

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// appendFunc makes one call of AppendEntries.
type appendFunc func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error

// headStart sends new entries to the other voters while the leader writes them to its own disk. Raft sends
// them only afterwards, so a write would wait for two syncs in a row.
//
// Raft does not notice. It stores the entries, counts itself, and makes its call as always. Then it gets
// the response to the call that went ahead. So it commits nothing that this node does not have on disk.
//
// If the leader's write fails or the node crashes, followers may have entries that the leader lacks. Their
// outcome is unknown, as after any change of leaders. No other entry can get the same index and term,
// because this node never leads in that term again.
//
// Only commands go ahead. If one of two voters had its own removal and the leader lost it, the leader could
// never get that vote, and the other would never ask for one.
type headStart struct {
	node *Raft
	send appendFunc      // refuses calls of a term that is over
	down <-chan struct{} // closed when Raft has shut down

	mu      sync.Mutex      // guards the fields below
	term    uint64          // of the entries that this node has stored last
	senders chan *earlyCall // to those that are idle; closed when the term changes
	next    map[raft.ServerID]*earlyCall
}

// earlyCall is the call that follows the last one that a member has accepted.
type earlyCall struct {
	id   raft.ServerID
	to   raft.ServerAddress
	q    raft.AppendEntriesRequest
	done chan struct{} // nil until the call is made; closed when it has ended

	a   raft.AppendEntriesResponse
	err error
}

func newHeadStart(node *Raft, send appendFunc, down <-chan struct{}) *headStart {
	return &headStart{node: node, send: send, down: down, senders: make(chan *earlyCall), next: make(map[raft.ServerID]*earlyCall)}
}

// begin sends entries that Raft is about to store to each voter that has accepted all earlier ones from this
// node, in their term. So a follower sends nothing. It never waits. The entries must have their checksums.
func (h *headStart) begin(entries []*raft.Log) {
	h.mu.Lock()
	defer h.mu.Unlock()
	first := entries[0]
	if first.Term != h.term {
		close(h.senders)
		clear(h.next)
		h.term, h.senders = first.Term, make(chan *earlyCall)
	}
	if len(h.next) == 0 || slices.ContainsFunc(entries, isRaftsOwn) {
		return
	}
	for _, s := range h.node.Servers() {
		c := h.next[s.ID]
		if s.Suffrage != raft.Voter || c == nil || c.done != nil || c.q.Term != first.Term || c.q.PrevLogEntry+1 != first.Index {
			continue
		}
		c.q.Entries, c.q.LeaderCommitIndex, c.done = entries, h.node.raft.Load().CommitIndex(), make(chan struct{})
		select {
		case h.senders <- c:
		default:
			go h.runSender(c, h.senders)
		}
	}
}

func isRaftsOwn(entry *raft.Log) bool { return entry.Type != raft.LogCommand }

// runSender makes c and later calls. A new goroutine for each would have to grow its stack first.
func (h *headStart) runSender(c *earlyCall, later <-chan *earlyCall) {
	for c != nil {
		c.err = h.send(c.id, c.to, &c.q, &c.a)
		close(c.done)
		select {
		case c = <-later:
		case <-h.down:
			return
		}
	}
}

// appendEntries makes a call of Raft, unless it has gone ahead. If fewer entries went ahead, it removes the
// others from q, and Raft sends them next.
func (h *headStart) appendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) (err error) {
	if len(q.Entries) == 0 {
		return h.send(id, to, q, a)
	}
	h.mu.Lock()
	c := h.next[id]
	delete(h.next, id)
	h.mu.Unlock()
	if c != nil && c.done != nil && c.q.Term == q.Term && c.q.PrevLogEntry == q.PrevLogEntry {
		<-c.done
		q.Entries, *a, err = q.Entries[:min(len(q.Entries), len(c.q.Entries))], c.a, c.err
	} else {
		err = h.send(id, to, q, a)
	}
	if err != nil || !a.Success {
		return err
	}
	last := q.Entries[len(q.Entries)-1]
	c = &earlyCall{id: id, to: to, q: *q}
	c.q.Entries, c.q.PrevLogEntry, c.q.PrevLogTerm = nil, last.Index, last.Term
	h.mu.Lock()
	defer h.mu.Unlock()
	h.next[id] = c
	return nil
}
