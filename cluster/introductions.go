package cluster

import (
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/hashicorp/raft"
)

// introduction is what a member says about who belongs to the cluster. A node that was away needs
// it, because the leader may have joined meanwhile. The entry that says so can only come from that
// leader.
type introduction struct {
	LogEnd  logEnd   // of the member that makes the introduction
	Members []string // server IDs
}

// introductions has the newest introduction from each member.
type introductions struct {
	mu   sync.Mutex
	from map[raft.ServerID]introduction
}

// introduce returns this node's introduction for another member.
func (m *membership) introduce() introduction {
	end := endOfLog(m.raft.Load()) // first, so that the members are not older than it claims
	return introduction{LogEnd: end, Members: m.serverIDs()}
}

// rememberIntroduction keeps what the member from has said, and forgets what former members said.
func (m *membership) rememberIntroduction(from raft.ServerID, said introduction) {
	m.introductions.mu.Lock()
	defer m.introductions.mu.Unlock()
	m.introductions.from[from] = said
	maps.DeleteFunc(m.introductions.from, func(id raft.ServerID, _ introduction) bool { return !m.knows(id) })
}

// introduced reports whether a member whose log is ahead of ours counts id as a member. One that is
// not ahead may have missed the removal of id. The leader has missed nothing, and believes nobody.
func (m *membership) introduced(id raft.ServerID) bool {
	if m.leads() {
		return false
	}
	m.introductions.mu.Lock()
	defer m.introductions.mu.Unlock()
	for from, said := range m.introductions.from {
		if slices.Contains(said.Members, string(id)) && m.knows(from) && said.LogEnd.after(endOfLog(m.raft.Load())) {
			return true
		}
	}
	return false
}

// logEnd names the last entry of a log.
type logEnd struct{ Term, Index uint64 }

// after compares two logs as Raft does in an election. The longer log is not always ahead: a former
// leader may have many entries that were never committed.
func (e logEnd) after(other logEnd) bool {
	return e.Term > other.Term || e.Term == other.Term && e.Index > other.Index
}

// endOfLog returns the last entry that r has, in its log or in its snapshot.
func endOfLog(r *raft.Raft) logEnd {
	stats := r.Stats() // Raft reveals the terms in no other way
	read := func(name string) (end logEnd) {
		end.Term, _ = strconv.ParseUint(stats[name+"_term"], 10, 64)
		end.Index, _ = strconv.ParseUint(stats[name+"_index"], 10, 64)
		return end
	}
	log, snapshot := read("last_log"), read("last_snapshot")
	if snapshot.after(log) {
		return snapshot
	}
	return log
}
