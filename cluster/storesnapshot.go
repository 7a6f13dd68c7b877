package cluster

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// Snapshot returns the current state. It needs no copy, because a State does not change.
func (s *store) Snapshot() (raft.FSMSnapshot, error) {
	if s.broken {
		return nil, errBroken
	}
	return frozen{state: s.state(), written: s.backlog.written.Load(), backlog: &s.backlog}, nil
}

var errOlder = errors.New("the snapshot is older than the state")

// Restore replaces the state with that of a snapshot, once it has read and verified all of it. If a
// later build wrote the snapshot, the node stops. Otherwise Raft would fall back to an older one, or
// only say that there is none.
//
// A delayed snapshot can arrive after entries that follow it. Raft would accept it and remove these
// entries, although the leader counts on them. An error makes Raft keep them.
func (s *store) Restore(r io.ReadCloser) error {
	defer r.Close()
	next, info, err := snapshot.Read(r, snapshot.NoLimit)
	if err != nil {
		err = fmt.Errorf("read snapshot: %w", err)
		if errors.Is(err, snapshot.ErrNewer) {
			s.fail(err)
		}
		return err
	}
	if next.Index() < s.head.Load().Index {
		return errOlder
	}
	s.backlog.noteSnapshot(info, s.backlog.written.Load())
	s.applying.Lock()
	s.batch = next.Begin()
	s.publish()
	s.applying.Unlock()
	s.changes.Reset(s.head.Load().Revision, watch.ErrReplaced)
	s.signalEarlier()
	s.wakeUp(nil)
	s.releaseAll()
	return nil
}

// frozen is a state on its way into a snapshot file.
type frozen struct {
	state   *fsm.State
	written int64
	backlog *backlog
}

// Persist writes the snapshot while the store continues to apply entries. It also reads the bytes
// that it writes: a snapshot from which no node could start must not replace an older one and the
// log behind that.
func (f frozen) Persist(sink raft.SnapshotSink) error {
	read, write := io.Pipe()
	verified := make(chan error, 1)
	go func() {
		_, err := snapshot.Verify(read, snapshot.NoLimit)
		verified <- err
		_ = read.CloseWithError(err) // which ends the writing too
	}()
	info, err := snapshot.Write(io.MultiWriter(sink, write), f.state)
	_ = write.Close()
	if err = errors.Join(<-verified, err); err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	f.backlog.noteSnapshot(info, f.written)
	return nil
}

// Release does nothing. The garbage collector frees the state.
func (f frozen) Release() {}
