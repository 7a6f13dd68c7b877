package raftfix

import (
	"sync"

	"github.com/hashicorp/raft"
)

// retries keeps Raft from trying again and again to replicate to a member that is away.
//
// Raft doubles its pause after each failed call, up to ten seconds, and nothing can wake it. A member that
// returns would get no entries for that long. So from the second failure in a row on, Raft learns of it only when
// the member responds again. Its pause then grows only if a member responds and still can't take what it gets.
type retries struct {
	node   *Raft
	failed sync.Map // has the IDs of the members whose last call has failed
}

// delay returns the result of a call of replication when it is time for the next one. That may take days,
// so release frees what the call has sent.
func (r *retries) delay(to raft.Server, term uint64, result error, release func()) error {
	if result == nil {
		r.failed.Delete(to.ID)
	} else if _, again := r.failed.Swap(to.ID, true); again {
		release()
		r.awaitResponse(to, term)
	}
	return result
}

// awaitResponse waits until a member responds, or until this node no longer replicates to it in term.
func (r *retries) awaitResponse(from raft.Server, term uint64) {
	g := r.node
	for pause := g.cfg.RTT; ; pause = min(2*pause, g.cfg.Heartbeat/2) {
		if g.checkLeads(term) != nil || g.raft.Load().State() != raft.Leader || !g.Has(from.ID) {
			r.failed.Delete(from.ID)
			return
		}
		if g.ping(from) == nil || !g.cfg.Life.Pause(pause) {
			return
		}
	}
}

// ping makes a call that takes the same way as entries. It has no term, so the member changes nothing.
func (g *Raft) ping(to raft.Server) error {
	return g.network.AppendEntries(to.ID, to.Address, &raft.AppendEntriesRequest{RPCHeader: anonymous}, &raft.AppendEntriesResponse{})
}
