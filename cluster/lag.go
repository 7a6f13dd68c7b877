package cluster

import (
	"sync"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
)

var lagDesc = prometheus.NewDesc("fencekv_member_lag_entries",
	"Committed log entries that a member has not stored yet. Only the leader reports it.", []string{"member"}, nil)

// memberLag knows on the leader how far behind the other members are. They cannot know that
// themselves: a follower's commit index never exceeds its own log.
type memberLag struct {
	members *membership

	// Guarded by mu.
	mu      sync.Mutex
	stored  map[raft.ServerID]uint64 // the last entry that each has confirmed since the election
	elected uint64                   // the last entry at the election; a silent member lacks all later ones
}

func (l *memberLag) reset(lastIndex uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.stored)
	l.elected = lastIndex
}

func (l *memberLag) noteStored(id raft.ServerID, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stored[id] = index
}

func (l *memberLag) lastStored(id raft.ServerID) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if index, ok := l.stored[id]; ok {
		return index
	}
	return l.elected
}

// Describe implements prometheus.Collector.
func (*memberLag) Describe(to chan<- *prometheus.Desc) { to <- lagDesc }

// Collect implements prometheus.Collector.
func (l *memberLag) Collect(to chan<- prometheus.Metric) {
	if !l.members.leads() {
		return
	}
	committed := l.members.raft.Load().CommitIndex()
	for _, s := range l.members.servers() {
		if s.ID != l.members.self {
			lag := committed - min(committed, l.lastStored(s.ID))
			to <- prometheus.MustNewConstMetric(lagDesc, prometheus.GaugeValue, float64(lag), NameOf(s.ID))
		}
	}
}

// measuredTransport notes which entries the other members confirm. Raft keeps that to itself.
type measuredTransport struct {
	checkedTransport
	lag *memberLag
}

// AppendEntries implements raft.Transport.
func (t measuredTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	err := t.checkedTransport.AppendEntries(id, to, q, a)
	last := q.PrevLogEntry + uint64(len(q.Entries)) // 0 in a heartbeat
	if err == nil && a.Success && last > 0 {
		t.lag.noteStored(id, last)
	}
	return err
}
