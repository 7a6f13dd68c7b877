package storage

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/internal/sys/memory"
)

// Limits of the entries kept in memory. Older entries are read from the disk.
const (
	recentEntries = 4096 // a follower applies a group only after it has stored the next one
	recentBytes   = 16 << 20
)

// Entries are read within moments, so a burst of large ones need not stay (make bench NAME=footprint). Beyond
// lastingBytes, they expire after one to two times recentTime. That is before a calm node shrinks its heap.
const (
	lastingBytes = 2 << 20
	recentTime   = 4 * time.Second
)

// recentLog is a raft.LogStore that keeps the newest entries in memory. A leader reads each entry
// again for every follower, and every node reads it to apply it. An entry is kept only when it is
// on disk.
type recentLog struct {
	raft.LogStore

	mu     sync.RWMutex
	ring   [recentEntries]raft.Log // by index modulo its length; index 0 is none
	bytes  int                     // of the data in ring
	oldest uint64                  // no lower index is in ring
	newest uint64                  // index of the entry that was stored last
	expiry *time.Timer             // nil unless entries wait to expire
	most   int                     // bytes; set by the first write
	replay replayCache
}

func (l *recentLog) GetLog(index uint64, log *raft.Log) error {
	l.mu.RLock()
	entry := l.ring[index%recentEntries]
	if kept := l.replay.get(index); kept != nil {
		entry = *kept
	}
	l.mu.RUnlock()
	if entry.Index == index && index != 0 {
		*log = entry
		return nil
	}
	return l.LogStore.GetLog(index, log)
}

// StoreLog stores one entry.
func (l *recentLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

func (l *recentLog) StoreLogs(logs []*raft.Log) error {
	if err := l.LogStore.StoreLogs(logs); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.most == 0 {
		l.most = int(memory.Share(recentBytes, 32))
	}
	for _, log := range logs {
		l.setSlot(log.Index, *log)
		l.oldest = max(l.oldest, log.Index+1-min(log.Index, recentEntries))
		l.newest = log.Index
		l.shrink(l.most, log.Index+1)
	}
	l.scheduleExpiry()
	return nil
}

// scheduleExpiry lets the present entries expire. The newest one stays, because an idle leader keeps
// reading it. Callers hold mu.
func (l *recentLog) scheduleExpiry() {
	if l.expiry != nil || l.bytes <= lastingBytes || l.oldest >= l.newest {
		return
	}
	end := l.newest + 1
	l.expiry = time.AfterFunc(recentTime, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.shrink(lastingBytes, min(end, l.newest))
		l.expiry = nil
		l.scheduleExpiry()
	})
}

// shrink drops the oldest entries below the index end, until at most so many bytes are left.
func (l *recentLog) shrink(bytes int, end uint64) {
	for ; l.bytes > bytes && l.oldest < end; l.oldest++ {
		l.setSlot(l.oldest, raft.Log{})
	}
}

func (l *recentLog) setSlot(index uint64, log raft.Log) {
	slot := &l.ring[index%recentEntries]
	l.bytes += len(log.Data) - len(slot.Data)
	*slot = log
}

func (l *recentLog) DeleteRange(low, high uint64) error {
	l.mu.Lock()
	for slot := range l.ring { // the others stay, because the disk may have lost them
		if index := l.ring[slot].Index; low <= index && index <= high {
			l.setSlot(index, raft.Log{})
		}
	}
	if high >= l.newest { // those indexes may come again
		l.oldest = min(l.oldest, low)
	}
	l.replay.forgetFrom(low)
	l.mu.Unlock()
	return l.LogStore.DeleteRange(low, high)
}

func (l *recentLog) endReplay() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.replay = replayCache{}
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l *recentLog) IsMonotonic() bool { return isMonotonic(l.LogStore) }
