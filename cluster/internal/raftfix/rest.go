package raftfix

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/internal/sys/coarse"
)

const (
	// looksPerTimeout is how often in a heartbeat timeout a rest checks that the member still answers heartbeats. Empty
	// calls keep the leader in office if the connection for those stalls.
	looksPerTimeout = 5
	// looksPerRest ends a rest in any case, because only a call shows that a pipeline has died silently.
	looksPerRest = 2 * looksPerTimeout
)

// rest holds back an empty call that would tell the member nothing. Raft makes one every few round trips to announce
// commits, which a pipeline does by itself. Those calls were half the work of an idle cluster, see make bench NAME=idle.
//
// A rest ends at once with a new entry, a transfer, or the end of the pipeline. So Raft's own pace returns whenever
// something depends on it. rest returns true if q is needless, because there are entries to send.
func (p *pipeline) rest(q *raft.AppendEntriesRequest) (needless bool) {
	select {
	case <-p.stirred: // before the check, so that no reason to wake is lost
	default:
	}
	if !p.mayRest(q) {
		return false
	}
	for range looksPerRest {
		select {
		case <-p.stirred:
			return p.node.pipelines.lastOffered.Load() > q.PrevLogEntry
		case <-p.ctx.Done():
			return false
		case <-time.After(coarse.Wait(p.node.cfg.Heartbeat / looksPerTimeout)):
		}
		if !p.beaten.Swap(false) || p.check() != nil {
			break
		}
	}
	return false
}

// noteHeartbeat notes that a member has answered a heartbeat.
func (ps *pipelines) noteHeartbeat(id raft.ServerID, term uint64) {
	if p := ps.of(id, term); p != nil {
		p.beaten.Store(true)
	}
}

// mayRest reports whether the member has confirmed the whole log, that is committed, and no transfer counts the calls.
func (p *pipeline) mayRest(q *raft.AppendEntriesRequest) bool {
	if len(q.Entries) > 0 || q.LeaderCommitIndex < q.PrevLogEntry || p.node.pipelines.lastOffered.Load() > q.PrevLogEntry {
		return false
	}
	p.mu.Lock()
	confirmed := p.connected && p.stored >= q.PrevLogEntry
	p.mu.Unlock()
	return confirmed && !p.node.hooks.Transfers.needCalls(p.to, p.term) && p.check() == nil
}

// endRests wakes the calls that rest.
func (ps *pipelines) endRests() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.newest {
		wake(p.stirred)
	}
}
