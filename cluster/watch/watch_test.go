package watch_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
)

// patience is how long the tests wait for events, which only a very busy machine delays.
const patience = time.Minute

// testStore applies commands and publishes their changes, as package cluster does.
type testStore struct {
	t   testing.TB
	hub *watch.Hub

	mu    sync.Mutex
	batch *fsm.Batch
	index uint64
	all   []fsm.Change // since the beginning
}

func newTestStore(t testing.TB, maxEvents int) *testStore {
	s := &testStore{t: t, batch: fsm.New().Begin()}
	s.hub = watch.NewHub(watch.Config{State: s.state, MaxEvents: maxEvents})
	return s
}

func (s *testStore) state() *fsm.State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.batch.State()
}

// apply applies ops and publishes their changes together.
func (s *testStore) apply(ops ...fsm.Op) fsm.Decision {
	s.t.Helper()
	var events []*watch.Event
	var d fsm.Decision
	s.mu.Lock()
	for _, op := range ops {
		s.index++
		command := fsm.NewCommand(fsm.Request{ID: fmt.Sprint(s.index)}, op)
		if err := fsm.Validate(command); err != nil {
			s.t.Fatal(err)
		}
		d = s.batch.Apply(fsm.Position{Index: s.index, Term: 1}, command)
		if changes := s.batch.Changes(); len(changes) > 0 {
			events = append(events, watch.NewEvent(changes))
			s.all = append(s.all, changes...)
		}
	}
	revision := s.batch.Head().Revision
	s.mu.Unlock()
	s.hub.Publish(events, revision)
	return d
}

func (s *testStore) put(key string) uint64 {
	return s.apply(&fsm.Put{Key: key, Value: []byte(key)}).Revision
}

func (s *testStore) watch(prefix string, after uint64) *watch.Watcher {
	s.t.Helper()
	w, err := s.hub.Watch(s.t.Context(), prefix, after)
	if err != nil {
		s.t.Fatalf("watch %q above %d: %v", prefix, after, err)
	}
	s.t.Cleanup(w.Close)
	return w
}

// mustRead reads the changes up to a revision.
func (s *testStore) mustRead(w *watch.Watcher, revision uint64) []fsm.Change {
	s.t.Helper()
	changes, upTo, err := s.read(w, revision)
	if err != nil {
		s.t.Fatalf("the watch ended after revision %d: %v", upTo, err)
	}
	return changes
}

// read reads changes until it has all up to a revision, or the watch ends.
func (s *testStore) read(w *watch.Watcher, revision uint64) (changes []fsm.Change, upTo uint64, err error) {
	s.t.Helper()
	limit := time.After(patience)
	for {
		var events []*watch.Event
		if events, upTo, err = w.NewEvents(); err != nil {
			return changes, upTo, err
		}
		for _, e := range events {
			changes = append(changes, e.Changes...)
			for _, c := range e.Changes {
				if c.Value.Revision != e.Revision {
					s.t.Errorf("an event of revision %d contains a change of revision %d", e.Revision, c.Value.Revision)
				}
			}
		}
		if upTo >= revision {
			return changes, upTo, nil
		}
		select {
		case <-w.Ready():
		case <-time.After(time.Millisecond): // Ready says nothing about revisions without a change under the prefix
		case <-limit:
			s.t.Errorf("got changes up to revision %d, want %d", upTo, revision)
			return changes, upTo, nil
		}
	}
}

// checkEnd waits for the end of a watch and checks the reason.
func (s *testStore) checkEnd(w *watch.Watcher, want error) {
	s.t.Helper()
	select {
	case <-w.Ended():
	case <-time.After(patience):
		s.t.Fatal("the watch never ended")
	}
	if events, _, err := w.NewEvents(); !errors.Is(err, want) || len(events) > 0 {
		s.t.Fatalf("the watch ended with %v and %d events, want %v", err, len(events), want)
	}
}

func changesUnder(all []fsm.Change, prefix string, after uint64) []fsm.Change {
	return slices.DeleteFunc(slices.Clone(all), func(c fsm.Change) bool {
		return c.Value.Revision <= after || !strings.HasPrefix(c.Key, prefix)
	})
}

// TestEveryChangeOnce starts watches at random revisions during random writes. Each must deliver
// all changes under its prefix, once and in order. If this fails, programs that follow a
// configuration have wrong values. A watch may be refused because the changes are compacted.
func TestEveryChangeOnce(t *testing.T) {
	const steps, readers = 3_000, 24
	s := newTestStore(t, 64)
	var writer, reading sync.WaitGroup
	var served atomic.Int64 // readers that have received a change
	done := make(chan struct{})
	writer.Go(func() {
		defer close(done)
		rng := rand.New(rand.NewPCG(1, 1))
		// On a busy machine, the writer can finish its steps before a reader has run.
		for step := 0; step < steps || step < 20*steps && served.Load() < readers; step++ {
			s.apply(randomOps(rng)...)
		}
	})
	received := make([]int, readers)
	compacted := make([]int, readers)
	for r := range readers {
		reading.Go(func() {
			rng := rand.New(rand.NewPCG(2, uint64(r)))
			for running := true; running; {
				select {
				case <-done:
					running = false // one last watch, without writes
				default:
				}
				n, complete := s.readSome(rng, []string{"", "app/", "app/1", "app/2/1"}[r%4])
				if received[r] == 0 && n > 0 {
					served.Add(1)
				}
				received[r] += n
				if !complete {
					compacted[r]++
				}
			}
		})
	}
	writer.Wait()
	reading.Wait()
	if slices.Max(compacted) == 0 || slices.Min(received) == 0 {
		t.Errorf("each reader: %v watches compacted, %v changes received. Want some of both", compacted, received)
	}
}

func randomOps(rng *rand.Rand) []fsm.Op {
	key := func(n int) string { return fmt.Sprintf("app/%d/%d", n, rng.IntN(12)) }
	switch rng.IntN(8) {
	case 0:
		return []fsm.Op{&fsm.Delete{Key: key(rng.IntN(3))}}
	case 1, 2:
		txn := &fsm.Txn{Resource: "app/", Ops: []fsm.Op{&fsm.Put{Key: key(0)}, &fsm.Put{Key: key(1)}}}
		return []fsm.Op{txn, &fsm.Put{Key: key(rng.IntN(3))}}
	}
	return []fsm.Op{&fsm.Put{Key: key(rng.IntN(3))}}
}

// readSome watches for a while, sometimes from an earlier revision, and compares the changes with
// those that were made. complete is false if the store no longer has all of them.
func (s *testStore) readSome(rng *rand.Rand, prefix string) (received int, complete bool) {
	after := s.state().Revision()
	if rng.IntN(2) == 0 {
		after -= min(after, rng.Uint64N(90))
	}
	w, err := s.hub.Watch(s.t.Context(), prefix, after)
	if err != nil {
		if !errors.Is(err, watch.ErrCompacted) {
			s.t.Error(err)
		}
		return 0, false
	}
	defer w.Close()
	got, upTo, err := s.read(w, min(after+rng.Uint64N(20), s.state().Revision()))
	if err != nil && !errors.Is(err, watch.ErrSlow) {
		s.t.Error(err)
	}
	s.mu.Lock()
	want := changesUnder(s.all, prefix, after)
	s.mu.Unlock()
	want = slices.DeleteFunc(want, func(c fsm.Change) bool { return c.Value.Revision > upTo })
	if !sameChanges(got, want) {
		s.t.Errorf("%q above %d up to %d: got %v, want %v", prefix, after, upTo, got, want)
	}
	return len(got), true
}

func sameChanges(got, want []fsm.Change) bool {
	return slices.EqualFunc(got, want, func(a, b fsm.Change) bool { return a.Key == b.Key && a.Value.Revision == b.Value.Revision })
}

// TestTransactionWhole: the keys of a transaction arrive in one event, whether it comes live, from
// the recent events or from the state. If this fails, a reader sees half a transaction.
func TestTransactionWhole(t *testing.T) {
	txn := &fsm.Txn{Resource: "app/", Ops: []fsm.Op{&fsm.Put{Key: "app/a"}, &fsm.Put{Key: "app/b"}, &fsm.Put{Key: "else"}}}
	s := newTestStore(t, 4)
	live := s.watch("app/", 0)
	d := s.apply(txn)
	check := func(how string, w *watch.Watcher) {
		t.Helper()
		if got := s.mustRead(w, d.Revision); len(got) != 2 || got[0].Key != "app/a" || got[1].Key != "app/b" {
			t.Errorf("%s: %v", how, got)
		}
	}
	check("live", live)
	check("from the recent events", s.watch("app/", d.Revision-1))
	for range 5 {
		s.put("else")
	}
	check("from the state", s.watch("app/", d.Revision-1))
}

// TestTransactionNotSplit reads while large transactions are delivered. If this fails, a reader
// sees half a transaction.
func TestTransactionNotSplit(t *testing.T) {
	s := newTestStore(t, 100_000)
	w := s.watch("app/", 0)
	var ops []fsm.Op
	for i := range 200 {
		ops = append(ops, &fsm.Put{Key: fmt.Sprintf("app/%03d", i)})
	}
	var writer sync.WaitGroup
	writer.Go(func() {
		for range 30 {
			s.apply(&fsm.Txn{Resource: "app/", Ops: ops})
		}
	})
	if got := s.mustRead(w, 30); len(got) != 30*len(ops) {
		t.Errorf("got %d changes, want %d", len(got), 30*len(ops))
	}
	writer.Wait()
}

// TestSlow: a watcher that reads nothing is ended once its events are no longer recent. Others are
// not affected. If this fails, slow readers fill the memory of the node.
func TestSlow(t *testing.T) {
	s := newTestStore(t, 8)
	slow, other := s.watch("app/", 0), s.watch("app/", 0)
	for range 40 {
		s.mustRead(other, s.put("app/a"))
	}
	s.checkEnd(slow, watch.ErrSlow)
	// It could continue from its revision, but the store no longer has those changes.
	if _, err := s.hub.Watch(t.Context(), "app/", 0); !errors.Is(err, watch.ErrCompacted) {
		t.Errorf("watch from the beginning: %v", err)
	}
	s.mustRead(s.watch("app/", s.state().Revision()-4), s.put("app/a"))
}

// TestGoneBeforeItsTurn: reading the history of a large store takes seconds, and few do so
// at a time. If this fails, callers that gave up long ago keep the node busy and the others
// waiting.
func TestGoneBeforeItsTurn(t *testing.T) {
	s := newTestStore(t, 2)
	for range 8 {
		s.put("app/a")
	}
	reading, goOn := make(chan struct{}), make(chan struct{})
	hub := watch.NewHub(watch.Config{MaxEvents: 2, State: func() *fsm.State {
		reading <- struct{}{}
		<-goOn
		return s.state()
	}})
	hub.Reset(8, watch.ErrReplaced)
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			if w, err := hub.Watch(t.Context(), "", 1); err != nil {
				t.Error(err)
			} else {
				w.Close()
			}
		})
		<-reading
	}
	gone, leave := context.WithCancel(t.Context())
	leave()
	if _, err := hub.Watch(gone, "", 1); !errors.Is(err, context.Canceled) {
		t.Errorf("the third, which has gone: %v", err)
	}
	close(goOn)
	readers.Wait()
}

// TestReset: if a restore or a snapshot replaces the state, all watches end and say why. New ones
// begin at the new revision. If this fails, readers keep values that the store no longer has.
func TestReset(t *testing.T) {
	s := newTestStore(t, 8)
	w := s.watch("app/", 0)
	seen := s.put("app/a")
	s.mustRead(w, seen)
	s.hub.Reset(5*fsm.EpochSize, watch.ErrRestored)
	s.checkEnd(w, watch.ErrRestored)
	late := s.watch("app/", 5*fsm.EpochSize)
	if events, upTo, err := late.NewEvents(); len(events) > 0 || upTo != 5*fsm.EpochSize || err != nil {
		t.Errorf("after the reset: %d events up to %d, %v", len(events), upTo, err)
	}
}

// TestForm: an event is encoded once for all watchers that get the whole of it. One that gets only
// some of its keys has its own encoding. If this fails, a reader sees keys outside its prefix, or
// many watchers cost much more processor time.
func TestForm(t *testing.T) {
	s := newTestStore(t, 8)
	all, part := s.watch("", 0), s.watch("app/a", 0)
	d := s.apply(&fsm.Txn{Resource: "app/", Ops: []fsm.Op{&fsm.Put{Key: "app/a"}, &fsm.Put{Key: "app/b"}}})
	forms := map[string]int{}
	for _, w := range []*watch.Watcher{all, s.watch("app/", d.Revision-1), part} {
		<-w.Ready()
		events, _, _ := w.NewEvents()
		forms[string(events[0].EncodeOnce(func(e *watch.Event) []byte {
			forms["encoded"]++
			return fmt.Append(nil, len(e.Changes))
		}))]++
	}
	if forms["2"] != 2 || forms["1"] != 1 || forms["encoded"] != 2 {
		t.Errorf("forms: %v", forms)
	}
}

// TestTenThousandReaders watches all keys, some keys or one key each. Each reader must get exactly
// the changes under its prefix.
func TestTenThousandReaders(t *testing.T) {
	s := newTestStore(t, 0)
	const parts = 100
	readers := make([]*watch.Watcher, 10_000)
	prefix := func(i int) string {
		switch {
		case i%100 == 0:
			return ""
		case i%10 == 0:
			return fmt.Sprintf("p%02d/", i%parts)
		}
		return fmt.Sprintf("p%02d/k%d", i%parts, i%7)
	}
	for i := range readers {
		readers[i] = s.watch(prefix(i), 0)
	}
	var last uint64
	for i := range 500 {
		last = s.put(fmt.Sprintf("p%02d/k%d", i%parts, i%7))
	}
	want := map[string][]fsm.Change{}
	for i, w := range readers {
		p := prefix(i)
		if want[p] == nil {
			want[p] = changesUnder(s.all, p, 0)
		}
		if got := s.mustRead(w, last); !sameChanges(got, want[p]) {
			t.Fatalf("reader %d of %q got %d changes, want %d", i, p, len(got), len(want[p]))
		}
	}
}

// BenchmarkPublish measures how much watchers of other keys slow down a write.
func BenchmarkPublish(b *testing.B) {
	for _, readers := range []int{0, 1_000, 10_000} {
		b.Run(fmt.Sprintf("readers=%d", readers), func(b *testing.B) {
			s := newTestStore(b, 0)
			for i := range readers {
				s.watch(fmt.Sprintf("other/%d", i), 0)
			}
			b.ReportAllocs()
			for b.Loop() {
				s.put("k")
			}
		})
	}
}
