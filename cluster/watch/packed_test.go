package watch_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/packing"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// If this fails, the watches of a large store get other events than those of a small one, or can't resume from
// as far back. Packing is a setting of the process, so the test must not be parallel.
func TestPackingChangesNoWatch(t *testing.T) {
	var recent, fromState, compacted int
	for run := range uint64(12) {
		want := resumeEverywhere(t, run, 0)
		got := resumeEverywhere(t, run, 1+int(run))
		for i, w := range want {
			if !reflect.DeepEqual(w, got[i]) {
				t.Fatalf("-rapid.seed %d, run %d (-whole +packed):\n%s", seed.Get(), run, cmp.Diff(w, got[i]))
			}
			switch {
			case w.Error != "":
				compacted++
			case w.FromState:
				fromState++
			case len(w.Events) > 0:
				recent++
			}
		}
	}
	if min(recent, fromState, compacted) == 0 {
		t.Errorf("%d watches read recent events, %d the state, and %d were refused: want some of each", recent, fromState, compacted)
	}
}

// resumed is what a new watch has got.
type resumed struct {
	Prefix      string
	After, UpTo uint64
	Events      [][]fsm.Change
	FromState   bool
	Error       string
}

// resumeEverywhere applies random operations to a store that packs from so many keys on. Now and then it
// resumes from each revision.
func resumeEverywhere(t *testing.T, run uint64, packFrom int) (all []resumed) {
	defer packing.From(packing.From(packFrom))
	random := rand.New(rand.NewPCG(seed.Get(), run))
	s := newTestStore(t, 0)
	s.hub = watch.NewHub(watch.Config{State: s.state, MaxEvents: 5 + random.IntN(30), MaxBytes: 5_000 + random.Int64N(30_000)})
	settings := fsm.DefaultSettings()
	settings.History = int64(run % 6)
	s.apply(&fsm.Raise{Level: fsm.Level2}, &fsm.Configure{Settings: settings})
	for range 6 {
		for range 10 {
			if d := s.apply(randomOperation(random)); d.Code == fsm.Erased {
				s.hub.Erase(d.Resource, d.Current)
			}
		}
		for after := range s.state().Revision() {
			all = append(all, s.resume("", after), s.resume("app/1", after))
		}
	}
	return all
}

func randomOperation(random *rand.Rand) fsm.Op {
	key := func(n int) string { return fmt.Sprint("app/", n) }
	put := func(n int) fsm.Op {
		op := &fsm.Put{Key: key(n), ContentType: fmt.Sprint("text/", random.IntN(3))}
		if size := []int{0, 1, 256, 1024, 1 + random.IntN(1500)}[random.IntN(5)]; size > 0 {
			op.Value = bytes.Repeat([]byte{byte(random.Int())}, size)
		}
		return op
	}
	keys := random.Perm(40)
	switch random.IntN(10) {
	case 0:
		return &fsm.Erase{Key: key(keys[0])}
	case 1, 2:
		return &fsm.Delete{Key: key(keys[0])}
	case 3, 4, 5:
		return &fsm.Txn{Resource: "app/", Ops: []fsm.Op{put(keys[0]), put(keys[1]), put(keys[2])}}
	}
	return put(keys[0])
}

func (s *testStore) resume(prefix string, after uint64) resumed {
	r := resumed{Prefix: prefix, After: after}
	w, err := s.hub.Watch(s.t.Context(), prefix, after)
	if err != nil {
		r.Error = err.Error()
		return r
	}
	defer w.Close()
	events, upTo, err := w.NewEvents()
	if err != nil {
		s.t.Fatal(err)
	}
	r.UpTo, r.FromState = upTo, w.History() > 0
	for _, e := range events {
		r.Events = append(r.Events, e.Changes)
	}
	return r
}
