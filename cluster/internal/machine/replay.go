package machine

import (
	"math"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// A start reads the newest snapshot, and replays the log behind it. The work of both is counted in bytes, to which each
// entry and each thing held adds its own share. See the restarts in make bench NAME=footprint.
const (
	workPerEntry = 256
	workPerHeld  = 64

	readPerReplay   = 8       // a byte takes about five times as long to replay, so the log then adds a third to a start
	leastReplayWork = 8 << 20 // less is replayed too quickly to matter
	earlyShare      = 8       // of --snapshot-entries, so that a higher setting also makes these snapshots rarer

	timePerSnapshot = 20              // at a steady load, these snapshots take a twentieth of the time at most
	loadMemory      = 5 * time.Second // after which a change of the load counts by two thirds
)

// replayLimit decides when a snapshot is worth taking only to shorten the next start.
//
// That is when the log is a good part of a start, and has more than the present load writes in the time of twenty
// snapshots. A fixed pause would do the same for a steady load. But it would keep the long log of a burst, during which
// snapshots are slow.
type replayLimit struct {
	snapshotTime time.Duration // of the newest one that this process has taken

	lookedAt time.Duration // by Elapsed
	total    float64       // work of all entries at that time
	rate     float64       // work a second, smoothed
}

func newReplayLimit(now time.Duration, b *backlog, head *fsm.Head) *replayLimit {
	return &replayLimit{lookedAt: now, total: replayWork(b.Written.Load(), head.Index)}
}

// look measures the load. Call it regularly.
func (l *replayLimit) look(now time.Duration, b *backlog, head *fsm.Head) {
	passed := (now - l.lookedAt).Seconds()
	if passed <= 0 {
		return
	}
	total := replayWork(b.Written.Load(), head.Index)
	weight := 1 - math.Exp(-passed/loadMemory.Seconds())
	l.rate += weight * ((total-l.total)/passed - l.rate)
	l.lookedAt, l.total = now, total
}

// isReached reports whether the snapshot is due. least and stretch are those of backlog.due.
func (l *replayLimit) isReached(b *backlog, head *fsm.Head, least uint64, stretch float64) bool {
	replay := replayWork(b.bytes(), head.Index-min(head.Index, b.index.Load()))
	read := float64(b.size.Load() + head.Held*workPerHeld)
	worthwhile := max(leastReplayWork, replayWork(0, least/earlyShare), read/readPerReplay)
	affordable := l.rate * timePerSnapshot * l.snapshotTime.Seconds()
	return replay >= max(worthwhile, affordable)*stretch
}

func replayWork(bytes int64, entries uint64) float64 {
	return float64(bytes) + float64(entries)*workPerEntry
}
