// Package machine applies the log to the state of package fsm. It publishes the result, wakes those who wait for
// it, and takes snapshots.
package machine

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/memory"
	"github.com/fencekv/fencekv/snapshot"
)

// Store connects Raft with the state machine. It decodes and applies entries, publishes the result,
// and wakes those who wait for it. It decides nothing.
type Store struct {
	Applying sync.Mutex
	Batch    *fsm.Batch   // guarded by Applying
	decoder  fsm.Decoder  // guarded by Applying
	image    *imageReader // guarded by Applying; nil unless parts are staged

	// What readers see of Batch. A State is only made when somebody asks for one, and then kept
	// until the next entry, because later entries must copy whatever they change in it.
	current atomic.Pointer[fsm.State] // nil while nobody has asked
	Head    atomic.Pointer[fsm.Head]

	LastApplied atomic.Uint64 // index of the newest command that this process has applied; snapshots don't count

	Changes *watch.Hub
	Earlier chan struct{}               // holds a value if the next deadline may be earlier than before
	fail    func(error)                 // ends the node
	differs func(from, to uint64) error // makes the error of a replica that has applied these entries differently
	Backlog backlog
	Unasked atomic.Bool // the proposer waits for no decision, as on a follower
	broken  bool        // an entry could not be applied; owned by the goroutine in which Raft applies entries

	// Who waits for a future state. Guarded by mu, except for the counter: while it is 0,
	// applying entries need not lock mu.
	mu      sync.Mutex
	waiting atomic.Int64
	indexes map[chan struct{}]uint64            // until an index is applied
	queued  map[fsm.Wait]map[chan struct{}]bool // until an acquire has left its queue
}

// ErrBroken is the answer to all entries once one could not be applied.
var ErrBroken = errors.New("state machine stopped")

// NewStore returns an empty store.
func NewStore(fail func(error), differs func(from, to uint64) error) *Store {
	s := &Store{
		fail: fail, differs: differs, Earlier: make(chan struct{}, 1),
		indexes: make(map[chan struct{}]uint64), queued: make(map[fsm.Wait]map[chan struct{}]bool),
	}
	s.Changes = watch.NewHub(watch.Config{State: s.State, MaxBytes: memory.Share(64<<20, 32)})
	s.Backlog.long = make(chan struct{}, 1)
	s.Batch = fsm.New().Begin()
	s.Publish()
	return s
}

// State returns a state with everything that was applied before the call.
func (s *Store) State() *fsm.State {
	if current := s.current.Load(); current != nil {
		return current
	}
	s.Applying.Lock()
	defer s.Applying.Unlock()
	current := s.current.Load()
	if current == nil {
		current = s.Batch.State()
		s.current.Store(current)
	}
	return current
}

// Apply applies one entry; Raft uses ApplyBatch where it can.
func (s *Store) Apply(entry *raftfix.Log) any { return s.ApplyBatch([]*raftfix.Log{entry})[0] }

// ApplyBatch applies a group of committed entries and publishes the result once. If it cannot read
// an entry, the node stops: without the entry, this replica would differ from the others.
func (s *Store) ApplyBatch(entries []*raftfix.Log) []any {
	answers := make([]any, len(entries))
	var decisions []fsm.Decision
	if !s.Unasked.Load() { // they are large
		decisions = make([]fsm.Decision, len(entries))
	}
	events := batchEvents{list: make([]*watch.Event, 0, len(entries))}
	var ended []fsm.Wait
	s.Applying.Lock()
	s.Batch.OmitEach = decisions == nil
	for i, entry := range entries {
		if entry.Type != raftfix.LogCommand {
			continue
		}
		s.LastApplied.Store(entry.Index)
		if !s.broken {
			command, err := s.decoder.Decode(entry.Data)
			var decision fsm.Decision
			if err == nil {
				decision, err = s.apply(fsm.Position{Index: entry.Index, Term: entry.Term}, command)
			}
			if err == nil {
				if decisions != nil {
					decisions[i], answers[i] = decision, &decisions[i]
				}
				events.add(&decision, s.Batch.Changes())
				ended = append(ended, s.Batch.EndedWaits()...)
				if err = s.checkApplied(command.Op, &decision); err == nil {
					continue
				}
			}
			s.broken = true
			s.fail(fmt.Errorf("apply entry %d: %w", entry.Index, err))
		}
		answers[i] = ErrBroken
	}
	before := s.Head.Load().Deadline
	accessRevision := s.Head.Load().Access.AccessRevision()
	s.Publish()
	s.Applying.Unlock()
	s.Backlog.add(entries)
	if after := s.Head.Load().Deadline; after != 0 && (before == 0 || after < before) {
		s.signalEarlier()
	}
	s.wakeUp(ended)
	if events.restored != 0 {
		s.releaseAll()
		s.Changes.Reset(events.restored, watch.ErrRestored)
	}
	s.Changes.Publish(events.list, s.Head.Load().Revision)
	for _, e := range events.erased {
		s.Changes.Erase(e.key, e.before)
	}
	if s.Head.Load().Access.AccessRevision() != accessRevision {
		s.Changes.Wake() // watchers whose right is gone must end
	}
	return answers
}

// checkApplied returns an error if this node cannot continue after a decision.
func (s *Store) checkApplied(op fsm.Op, d *fsm.Decision) error {
	switch {
	case d.Code == fsm.Differs:
		last := s.Batch.Head().Audit
		return s.differs(last.From, last.Index)
	case d.Op == fsm.KindRaise && d.Outcome == fsm.OutcomeApplied && fsm.LevelOf(op) > fsm.KnownLevel():
		return fmt.Errorf("the cluster is at level %d, and this build knows only level %d: upgrade this node", fsm.LevelOf(op), fsm.KnownLevel())
	}
	return nil
}

func (s *Store) signalEarlier() {
	select {
	case s.Earlier <- struct{}{}:
	default:
	}
}

// batchEvents are the events of a group of entries for watchers.
type batchEvents struct {
	restored uint64         // revision of the last restore among the entries; 0 for none
	list     []*watch.Event // since then
	erased   []erasure
}

// erasure says that the values of key below a revision were erased.
type erasure struct {
	key    string
	before uint64
}

func (b *batchEvents) add(d *fsm.Decision, changes []fsm.Change) {
	if d.Code == fsm.Restored && d.Outcome == fsm.OutcomeApplied {
		b.restored, b.list = d.Revision, nil
	}
	if d.Code == fsm.Erased && d.Outcome == fsm.OutcomeApplied {
		b.erased = append(b.erased, erasure{d.Resource, d.Current})
	}
	b.list = watch.AppendEvents(b.list, changes)
}

// Publish makes the applied state visible to readers.
func (s *Store) Publish() {
	head := s.Batch.Head()
	s.current.Store(nil) // first, or a reader who waited for this head could still get the old state
	s.Head.Store(&head)
}

// Snapshot returns the current state. It needs no copy, because a State does not change.
func (s *Store) Snapshot() (raftfix.FSMSnapshot, error) {
	if s.broken {
		return nil, ErrBroken
	}
	return frozen{state: s.State(), written: s.Backlog.Written.Load(), backlog: &s.Backlog}, nil
}

var errOlder = errors.New("the snapshot is older than the state")

// Restore replaces the state with that of a snapshot, once it has read and verified all of it. If a
// later build wrote the snapshot, the node stops. Otherwise Raft would fall back to an older one, or
// only say that there is none.
//
// A delayed snapshot can arrive after entries that follow it. Raft would accept it and remove these
// entries, although the leader counts on them. An error makes Raft keep them.
func (s *Store) Restore(r io.ReadCloser) error {
	defer r.Close()
	next, info, err := snapshot.Read(r, snapshot.NoLimit)
	if err != nil {
		err = fmt.Errorf("read snapshot: %w", err)
		if errors.Is(err, snapshot.ErrNewer) {
			s.fail(err)
		}
		return err
	}
	if next.Index() < s.Head.Load().Index {
		return errOlder
	}
	s.Backlog.noteSnapshot(info, s.Backlog.Written.Load())
	s.Applying.Lock()
	s.Batch = next.Begin()
	s.dropImage()
	s.Publish()
	s.Applying.Unlock()
	s.Changes.Reset(s.Head.Load().Revision, watch.ErrReplaced)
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
func (f frozen) Persist(sink raftfix.SnapshotSink) error {
	read, write := io.Pipe()
	verified := make(chan error, 1)
	go func() {
		_, err := snapshot.Verify(read, snapshot.NoLimit)
		verified <- err
		_ = read.CloseWithError(err) // which ends the writing too
	}()
	info, err := snapshot.Write(io.MultiWriter(sink, write), f.state)
	_ = write.Close()
	if err = cmp.Or(err, <-verified); err != nil { // what the disk has cut short is not damaged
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
