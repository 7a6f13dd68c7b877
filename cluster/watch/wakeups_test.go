package watch_test

import (
	"testing"
	"testing/synctest"
)

// If this fails, a node misjudges the work that its watchers make, and takes too little or too much input beside it.
func TestWakeupsCountWatchersThatBecomeReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, 0)
		first := s.watch("app/", 0)
		s.watch("app/", 0)
		s.watch("other/", 0)
		check := func(when string, want uint64) {
			s.put("app/key")
			synctest.Wait()
			if got := s.hub.Wakeups(); got != want {
				t.Errorf("%s, there are %d wakeups, want %d", when, got, want)
			}
		}
		check("after one change", 2)
		check("while both are still ready", 2)
		<-first.Ready()
		check("after one has run", 3)
		s.watch("app/", 1).Close()
		check("after a watch of old events, which its caller has asked for", 3)
	})
}
