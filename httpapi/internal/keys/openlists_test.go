package keys

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/internal/state/packing"
)

// listedStore is a node with open lists.
type listedStore struct {
	t     *testing.T
	state atomic.Pointer[fsm.State] // the timer of the lists reads it, too
	index uint64
	gate  *admit.Gate
	lists *openLists
}

func newListedStore(t *testing.T, limit int64) *listedStore {
	s := &listedStore{t: t, gate: admit.NewGate(t.Context(), admit.Limits{Lists: limit})}
	s.state.Store(fsm.New())
	s.lists = NewOpenLists(s, s.gate)
	settings := fsm.DefaultSettings()
	settings.History = 1
	s.apply(&fsm.Configure{Settings: settings})
	s.apply(&fsm.Raise{Level: fsm.KnownLevel()})
	return s
}

func (s *listedStore) Stale() (*fsm.State, time.Duration) { return s.state.Load(), 0 }

func (s *listedStore) apply(op fsm.Op) {
	s.index++
	c := fsm.NewCommand(fsm.Request{ID: fmt.Sprintf("%032x", s.index)}, op)
	batch := s.state.Load().Begin()
	if d := batch.Apply(fsm.Position{Index: s.index, Term: 1}, c); d.Outcome != fsm.OutcomeApplied {
		s.t.Fatalf("%T: %+v", op, d)
	}
	s.state.Store(batch.State())
}

func (s *listedStore) put(key, size int) {
	s.apply(&fsm.Put{Key: fmt.Sprint("app/", key), Value: make([]byte, size)})
}

// open opens a list, and returns its revision.
func (s *listedStore) open() uint64 {
	s.lists.keep(s.state.Load(), s.state.Load().Revision())
	return s.state.Load().Revision()
}

// close lets all lists expire. It returns what they have counted, and how much memory became free.
func (s *listedStore) close() (counted, freed int64) {
	time.Sleep(2 * listCheckInterval)
	counted = s.gate.Usage().ListBytes
	before := liveBytes()
	time.Sleep(2 * listIdleTime)
	freed = before - liveBytes()
	runtime.KeepAlive(s)
	return counted, freed
}

func liveBytes() int64 {
	var heap runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&heap)
	return int64(heap.HeapAlloc)
}

const listedKeys = 2_000

// overwrite opens lists between small writes to random keys, and returns their revisions.
func (s *listedStore) overwrite() (revisions []uint64) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 30 {
		revisions = append(revisions, s.open())
		for range 50 {
			s.put(random.IntN(listedKeys), 1)
		}
	}
	return revisions
}

func (s *listedStore) fill(keys, size int) {
	for key := range keys {
		s.put(key, size)
	}
}

// If this fails, open lists take more memory than their limit, or are dropped although they fit.
func TestOpenListsCountWhatTheyKeep(t *testing.T) {
	for name, story := range map[string]func(*listedStore){
		"whole entries": func(s *listedStore) {
			s.fill(listedKeys, 600)
			s.overwrite()
		},
		"packed entries": func(s *listedStore) {
			defer packing.From(packing.From(1))
			s.fill(listedKeys, 600)
			s.fill(listedKeys, 600)
			s.overwrite()
		},
		"retention": func(s *listedStore) {
			s.apply(&fsm.SetPolicy{Prefix: "app/", RetentionMs: time.Hour.Milliseconds()})
			for range 3 {
				s.fill(listedKeys, 600)
			}
			s.overwrite()
		},
		"deleted keys that come back": func(s *listedStore) {
			s.fill(listedKeys, 4<<10)
			for key := range listedKeys {
				s.apply(&fsm.Delete{Key: fmt.Sprint("app/", key)})
			}
			s.overwrite()
		},
		"small writes over large values": func(s *listedStore) {
			s.fill(50, 64<<10)
			s.open()
			s.fill(50, 1)
			s.fill(50, 1)
		},
		"retention that ends": func(s *listedStore) {
			s.apply(&fsm.SetPolicy{Prefix: "app/", RetentionMs: time.Hour.Milliseconds()})
			for range 50 {
				s.put(0, 64<<10)
			}
			s.open()
			s.apply(&fsm.SetPolicy{Prefix: "app/"})
			s.apply(&fsm.Tick{})
		},
		"busy key": func(s *listedStore) {
			s.fill(20, 64<<10)
			s.open()
			for range 10 {
				s.fill(20, 64<<10)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newListedStore(t, 1<<30)
				story(s)
				counted, freed := s.close()
				t.Logf("counted %d bytes, kept %d", counted, freed)
				if counted < freed*9/10 || counted > 2*freed {
					t.Error("the lists count too little or too much")
				}
			})
		})
	}
}

// If this fails, many lists exceed the limit until the next check, or the wrong ones are dropped.
func TestOpenListsStayWithinTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		s := newListedStore(t, limit)
		s.fill(listedKeys, 600)
		revisions := s.overwrite()
		if s.lists.find(s.state.Load(), revisions[0]) != nil {
			t.Error("the oldest list is still open")
		}
		if s.lists.find(s.state.Load(), revisions[len(revisions)-2]) == nil {
			t.Error("a recent list was dropped")
		}
		if _, freed := s.close(); freed > limit {
			t.Errorf("the lists kept %d bytes, and the limit is %d", freed, limit)
		}
	})
}
