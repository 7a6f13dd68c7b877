package cluster

// truncatedLog counts a whole segment towards the backlog whenever Raft truncates the log, as it does on a
// former leader. raft-wal then begins a new segment, and the old one keeps its full size until a snapshot
// removes it. So frequent elections would fill the disk.
type truncatedLog struct {
	configLog
	backlog      *backlog
	segmentBytes int64
}

// DeleteRange implements raft.LogStore.
func (l truncatedLog) DeleteRange(low, high uint64) error {
	if first, err := l.FirstIndex(); err == nil && low > first {
		l.backlog.written.Add(l.segmentBytes)
	}
	return l.configLog.DeleteRange(low, high)
}
