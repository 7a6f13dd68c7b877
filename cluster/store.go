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

	lastApplied atomic.Uint64 // index of the newest entry that this process has applied; snapshots don't count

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
	if n := len(entries); n > 0 {
		s.lastApplied.Store(entries[n-1].Index)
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
	for _, e := range events.erased {
		s.changes.Erase(e.key, e.before)
	}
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
