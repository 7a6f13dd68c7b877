package watch_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
)

func revisionsIn(events []*watch.Event) (revisions []uint64) {
	for _, e := range events {
		revisions = append(revisions, e.Revision)
	}
	return revisions
}

// If this fails, an index that follows the store misses a write, and gives it to consumers without a canary.
func TestRecentHasAllEventsOrSaysSo(t *testing.T) {
	const kept = 4
	s := newTestStore(t, kept)
	var all []uint64
	for range 10 {
		all = append(all, s.apply(&fsm.Put{Key: "a", Value: []byte("1")}).Revision)
	}
	for first, after := range all {
		for last := first; last < len(all); last++ {
			want, wantKnown := all[first+1:last+1], first >= len(all)-1-kept
			if !wantKnown {
				want = nil
			}
			events, known := s.hub.Recent(after, all[last])
			if got := revisionsIn(events); known != wantKnown || !slices.Equal(got, want) {
				t.Errorf("Recent(%d, %d) = %v, %t, want %v, %t", after, all[last], got, known, want, wantKnown)
			}
		}
	}
	newest := all[len(all)-1]
	s.hub.Reset(newest+5, watch.ErrRestored)
	if _, known := s.hub.Recent(newest, newest+5); known {
		t.Error("Recent claims to know the changes of a restore")
	}
}

// A state is visible a moment before its events are published.
func TestRecentWaitsForEventsOfAVisibleState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, 4)
		first := s.apply(&fsm.Put{Key: "a", Value: []byte("1")}).Revision
		result := make(chan []uint64)
		go func() {
			events, _ := s.hub.Recent(first, first+1)
			result <- revisionsIn(events)
		}()
		synctest.Wait()
		second := s.apply(&fsm.Put{Key: "a", Value: []byte("2")}).Revision
		if got := <-result; !slices.Equal(got, []uint64{second}) {
			t.Errorf("Recent returned the events %v, want %d", got, second)
		}
	})
}
