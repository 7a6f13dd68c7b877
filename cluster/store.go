package cluster

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/memory"
	"github.com/fencekv/fencekv/snapshot"
)

// store connects Raft with the state machine. It decodes and applies entries, publishes the result,
// and wakes those who wait for it. It decides nothing.
type store struct {
	applying sync.Mutex
	batch    *fsm.Batch  // guarded by applying
	decoder  fsm.Decoder // guarded by applying

	// What readers see of batch. A State is only made when somebody asks for one, and then kept
	// until the next entry, because later entries must copy whatever they change in it.
	current atomic.Pointer[fsm.State] // nil while nobody has asked
	head    atomic.Pointer[fsm.Head]

	changes *watch.Hub
	earlier chan struct{} // holds a value if the next deadline may be earlier than before
	fail    func(error)   // ends the node
	backlog backlog
	unasked atomic.Bool // the proposer waits for no decision, as on a follower
	broken  bool        // an entry could not be applied; owned by the goroutine in which Raft applies entries

	// Who waits for a future state. Guarded by mu, except for the counter: while it is 0,
	// applying entries need not lock mu.
	mu      sync.Mutex
	waiting atomic.Int64
	indexes map[chan struct{}]uint64            // until an index is applied
	queued  map[fsm.Wait]map[chan struct{}]bool // until an acquire has left its queue
}

var errBroken = errors.New("state machine stopped")

func newStore(fail func(error)) *store {
	s := &store{
		fail: fail, earlier: make(chan struct{}, 1),
		indexes: make(map[chan struct{}]uint64), queued: make(map[fsm.Wait]map[chan struct{}]bool),
	}
	s.changes = watch.NewHub(watch.Config{State: s.state, MaxBytes: memory.Share(64<<20, 32)})
	s.backlog.long = make(chan struct{}, 1)
	s.batch = fsm.New().Begin()
	s.publish()
	return s
}

// state returns a state with everything that was applied before the call.
func (s *store) state() *fsm.State {
	if current := s.current.Load(); current != nil {
		return current
	}
	s.applying.Lock()
	defer s.applying.Unlock()
	current := s.current.Load()
	if current == nil {
		current = s.batch.State()
		s.current.Store(current)
	}
	return current
}

// Apply applies one entry; Raft uses ApplyBatch where it can.
func (s *store) Apply(entry *raft.Log) any { return s.ApplyBatch([]*raft.Log{entry})[0] }

// ApplyBatch applies a group of committed entries and publishes the result once. If it cannot read
// an entry, the node stops: without the entry, this replica would differ from the others.
func (s *store) ApplyBatch(entries []*raft.Log) []any {
	answers := make([]any, len(entries))
	var decisions []fsm.Decision
	if !s.unasked.Load() { // they are large
		decisions = make([]fsm.Decision, len(entries))
	}
	events := batchEvents{list: make([]*watch.Event, 0, len(entries))}
	var ended []fsm.Wait
	s.applying.Lock()
	s.batch.OmitEach = decisions == nil
	for i, entry := range entries {
		if entry.Type != raft.LogCommand {
			continue
		}
		if !s.broken {
			command, err := s.decoder.Decode(entry.Data)
			if err == nil {
				err = s.attach(command)
			}
			if err == nil {
				decision := s.batch.Apply(fsm.Position{Index: entry.Index, Term: entry.Term}, command)
				if decisions != nil {
					decisions[i], answers[i] = decision, &decisions[i]
				}
				events.add(&decision, s.batch.Changes())
				ended = append(ended, s.batch.EndedWaits()...)
				if err = s.checkApplied(command.Op, &decision); err == nil {
					continue
				}
			}
			s.broken = true
			s.fail(fmt.Errorf("apply entry %d: %w", entry.Index, err))
		}
		answers[i] = errBroken
	}
	before := s.head.Load().Deadline
	s.publish()
	s.applying.Unlock()
	s.backlog.add(entries)
	if after := s.head.Load().Deadline; after != 0 && (before == 0 || after < before) {
		s.signalEarlier()
	}
	s.wakeUp(ended)
	if events.restored != 0 {
		s.releaseAll()
		s.changes.Reset(events.restored, watch.ErrRestored)
	}
	s.changes.Publish(events.list, s.head.Load().Revision)
	if events.access {
		s.changes.Wake() // watchers whose right is gone must end
	}
	return answers
}

// checkApplied returns an error if this node cannot continue after a decision.
func (s *store) checkApplied(op fsm.Op, d *fsm.Decision) error {
	switch {
	case d.Code == fsm.Differs:
		last := s.batch.Head().Audit
		return &DiffersError{From: last.From, To: last.Index}
	case d.Op == fsm.KindRaise && d.Outcome == fsm.OutcomeApplied && fsm.LevelOf(op) > fsm.KnownLevel():
		return fmt.Errorf("the cluster is at level %d, and this build knows only level %d: upgrade this node", fsm.LevelOf(op), fsm.KnownLevel())
	}
	return nil
}

func (s *store) signalEarlier() {
	select {
	case s.earlier <- struct{}{}:
	default:
	}
}

// batchEvents are the events of a group of entries for watchers.
type batchEvents struct {
	restored uint64         // revision of the last restore among the entries; 0 for none
	list     []*watch.Event // since then
	access   bool           // somebody's rights have changed
}

func (b *batchEvents) add(d *fsm.Decision, changes []fsm.Change) {
	if d.Code == fsm.Restored && d.Outcome == fsm.OutcomeApplied {
		b.restored, b.list = d.Revision, nil
	}
	if len(changes) > 0 {
		b.list = append(b.list, watch.NewEvent(changes))
	}
	b.access = b.access || d.Code == fsm.AccessChanged
}

// attach reads the image of a restore from its staged parts, and adds it to the command. The parts
// are the same on every node. So if the image is damaged or too large, the state machine refuses it
// on all of them. If this build does not know the format of the image, the node stops.
func (s *store) attach(c *fsm.Command) error {
	op, ok := c.Op.(*fsm.Restore)
	if !ok {
		return nil
	}
	sum := sha256.New()
	var parts []io.Reader
	for _, p := range s.batch.Staged() {
		sum.Write(p.Data)
		parts = append(parts, bytes.NewReader(p.Data))
	}
	if [32]byte(sum.Sum(nil)) != op.Sum {
		return nil
	}
	image, _, err := snapshot.Read(io.MultiReader(parts...), s.batch.ImageLimit())
	if err == nil {
		op.Image = image
	}
	op.TooLarge = errors.Is(err, snapshot.ErrTooLarge)
	if errors.Is(err, snapshot.ErrNewer) {
		return err
	}
	return nil
}

// publish makes the applied state visible to readers.
func (s *store) publish() {
	head := s.batch.Head()
	s.current.Store(nil) // first, or a reader who waited for this head could still get the old state
	s.head.Store(&head)
}

// wakeUp wakes the callers affected by the new state: those that wait for an index to be
// applied, and those whose acquire has left its queue.
func (s *store) wakeUp(ended []fsm.Wait) {
	head := s.head.Load()
	if s.waiting.Load() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for ready, index := range s.indexes {
		if head.Index >= index {
			close(ready)
			delete(s.indexes, ready)
			s.waiting.Add(-1)
		}
	}
	for _, w := range ended {
		s.release(w)
	}
}

func (s *store) release(w fsm.Wait) {
	for ready := range s.queued[w] {
		close(ready)
		s.waiting.Add(-1)
	}
	delete(s.queued, w)
}

// applied returns a channel that is closed once index is applied here, and a function to stop
// waiting.
func (s *store) applied(index uint64) (ready chan struct{}, stop func()) {
	ready = make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.indexes[ready] = index
	s.waiting.Add(1)
	stop = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if _, waits := s.indexes[ready]; waits {
			delete(s.indexes, ready)
			s.waiting.Add(-1)
		}
	}
	if s.head.Load().Index >= index {
		close(ready)
		delete(s.indexes, ready)
		s.waiting.Add(-1)
	}
	return ready, stop
}

// decided returns a channel that is closed once an acquire has left its queue or is marked as absent,
// and a function to stop waiting, which reports whether nobody else waits for the same acquire.
func (s *store) decided(key fsm.Wait) (ready chan struct{}, stop func() (last bool)) {
	ready = make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queued[key] == nil {
		s.queued[key] = make(map[chan struct{}]bool)
	}
	s.queued[key][ready] = true
	s.waiting.Add(1)
	stop = func() (last bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.queued[key][ready] {
			delete(s.queued[key], ready)
			s.waiting.Add(-1)
		}
		last = len(s.queued[key]) == 0
		if last {
			delete(s.queued, key)
		}
		return last
	}
	if state := s.state(); state.Waiter(key.Resource, key.RequestID) == nil || state.IsAbsent(key) {
		s.release(key)
	}
	return ready, stop
}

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

// releaseAll wakes everybody who waits for an acquire, because the new state may not know it.
func (s *store) releaseAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.queued {
		s.release(key)
	}
}
