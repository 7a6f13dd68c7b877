package machine

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/memory"
	"github.com/fencekv/fencekv/snapshot"
)

// A snapshot costs as much as the store holds, and the log behind it as much as was written since.
// So the log may grow in proportion: its entries to an eighth of the keys, fences and request
// records, its bytes to three quarters of the newest snapshot.
const (
	heldPerEntry     = 8
	leastBacklogSize = 64 << 20 // bytes that are never too many
	markEvery        = 4 << 20  // bytes between two marks of a backlog

	// backlogPerLock is how many more bytes the log may have for each lock that is held. That is
	// about four renewals, which take as long to apply as a lock takes in a snapshot.
	backlogPerLock = 512

	// backlogPerHeld is how many bytes the log may have in any case for each key, fence and request record.
	// Those make a snapshot slow although they are small, and large entries are quick to apply.
	backlogPerHeld = 256

	// A member that catches up can keep as much log as so many snapshots, or leastCatchUpSize if that is more. It lacks
	// the entries from before its transfer, and those written meanwhile. If it can catch up at all, each part is
	// about a snapshot at most. Raft may take as long again to count them as stored.
	catchUpSnapshots = 4
	leastCatchUpSize = 256 << 20
)

// backlog is what a node would have to apply again after a restart.
type backlog struct {
	Written atomic.Int64  // bytes of all entries ever applied by this process, and those that truncatedLog adds
	long    chan struct{} // holds a value if the backlog may outgrow the memory before the next tick

	// Of the newest snapshot, or of the one from which the state was read.
	index  atomic.Uint64 // newest command in it
	before atomic.Int64  // written when it was taken
	size   atomic.Int64  // bytes of its file

	mu    sync.Mutex
	marks []mark // guarded by mu; the oldest first. Before the first one are entries of unknown size
}

// mark says how much was written up to an entry, and with it.
type mark struct {
	index   uint64
	written int64
}

func (b *backlog) add(entries []*raftfix.Log) {
	bytes := 0
	for _, entry := range entries {
		bytes += len(entry.Data)
	}
	now := mark{entries[len(entries)-1].Index, b.Written.Add(int64(bytes))}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.marks) == 0 || now.written-b.marks[len(b.marks)-1].written >= markEvery {
		b.marks = append(b.marks, now)
		if now.written-b.before.Load() > memory.Share(math.MaxInt64, 16) {
			select {
			case b.long <- struct{}{}:
			default:
			}
		}
	}
}

// markStored marks the entries that the newest snapshot covers when the process starts. Without
// marks the next snapshot would remove them. But a follower that is a little late needs them, and
// so does this node if a snapshot turns out to be damaged.
func (b *backlog) markStored(log raftfix.LogStore) {
	first, err := log.FirstIndex()
	last, lastErr := log.LastIndex()
	if err != nil || lastErr != nil || first == 0 {
		return
	}
	var stored []mark
	bytes, marked := int64(0), int64(0)
	for index := min(last, b.index.Load()); index >= first && bytes < b.maxBytes(); index-- {
		var entry raftfix.Log
		if log.GetLog(index, &entry) != nil {
			break
		}
		if bytes-marked >= markEvery || len(stored) == 0 {
			stored, marked = append(stored, mark{index, -bytes}), bytes
		} else {
			stored[len(stored)-1] = mark{index, -bytes}
		}
		bytes += int64(len(entry.Data))
	}
	slices.Reverse(stored)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.marks = append(stored, b.marks...)
}

// noteSnapshot notes a new snapshot, and how much was written before it was taken.
func (b *backlog) noteSnapshot(info snapshot.Info, written int64) {
	b.index.Store(info.Index)
	b.before.Store(written)
	b.size.Store(info.Bytes)
}

// bytes returns how much was written since the newest snapshot.
func (b *backlog) bytes() int64 { return b.Written.Load() - b.before.Load() }

// NextSize guesses the size of the next snapshot, as if all entries since the last one had made the store larger.
func (b *backlog) NextSize() uint64 { return uint64(b.size.Load() + b.bytes()) }

// maxBytes returns how many bytes of entries are worth keeping. With more, it is faster to read the
// snapshot. They must also fit into memory: Raft limits only the number of entries that it loads at once,
// for a slow follower or at a start.
func (b *backlog) maxBytes() int64 {
	return memory.Share(max(leastBacklogSize, b.size.Load()/4*3), 16)
}

// trailing returns how many entries up to head may stay in the log behind a snapshot for slow
// followers. Raft itself only limits their number, and 10,000 large ones are gigabytes.
func (b *backlog) trailing(head uint64) uint64 { return b.newestWithin(head, b.maxBytes()) }

// newestWithin returns how many entries up to head have no more than so many bytes.
func (b *backlog) newestWithin(head uint64, bytes int64) uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	least := b.Written.Load() - bytes
	first := slices.IndexFunc(b.marks, func(m mark) bool { return m.written >= least })
	if first < 0 || b.marks[first].index > head {
		return 0
	}
	return head - b.marks[first].index
}

// catchUpBytes returns how many bytes of entries may stay for a member that catches up.
func (b *backlog) catchUpBytes() int64 { return max(leastCatchUpSize, catchUpSnapshots*b.size.Load()) }

// oldestForCatchUp returns the first entry that may stay for such a member, or 0 for any. It forgets the marks before it.
func (b *backlog) oldestForCatchUp() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	least := b.Written.Load() - b.catchUpBytes()
	beyond := 0
	for beyond < len(b.marks) && b.marks[beyond].written < least {
		beyond++
	}
	if beyond == 0 {
		return 0
	}
	b.marks = slices.Delete(b.marks, 0, beyond-1)
	return b.marks[0].index
}

// due reports whether a store at head should take a snapshot, because of the number of entries
// since the newest one or because of their bytes. Fewer entries than least are never too many.
// Both limits are multiplied by stretch, which is 1 or more.
func (b *backlog) due(head *fsm.Head, least uint64, stretch float64) bool {
	entries := float64(max(least, uint64(head.Held)/heldPerEntry))
	bytes := max(b.maxBytes(), memory.Share(head.Held*backlogPerHeld, 16)) + head.Locks*backlogPerLock
	return float64(head.Index) >= float64(b.index.Load())+entries*stretch ||
		float64(b.bytes()) >= float64(bytes)*stretch
}
