package main

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
)

// If this fails, the job that loses a race for a stuck rollout is told to read a key again, and not who has won.
func TestTakeOverRace(t *testing.T) {
	const exitOutdated = 4
	inStuckShop := func(name string, test func(*shop)) {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.mergeInOutage("{password: typo, size: 2}")
				test(s)
			})
		})
	}
	// The first in the queue loses, because the second has the lock when it wants to abort.
	inStuckShop("another change", func(s *shop) {
		started := s.queue(s.applyLine(size2, "--take-over"), s.applyLine(size3, "--take-over"))
		started[0].ends(exitOutdated, "another job has taken over the rollout of app/.*\nThis run has applied nothing")
		started[1].ends(0, "rolled out: 3 of 3")
		s.allHave("password=old size=3")
	})
	inStuckShop("a revert", func(s *shop) {
		started := s.queue(s.applyLine(size2, "--take-over"), s.applyLine(size1, "--take-over"))
		started[0].ends(exitOutdated, "another job has taken over the rollout of app/: ci")
		started[1].ends(0, "nothing else is written")
	})
	inStuckShop("JSON", func(s *shop) {
		started := s.queue(s.applyLine(size2, "--take-over -o json"), s.applyLine(size1, "--take-over"))
		started[0].ends(exitOutdated, `"status":412,.*"code":"revision_mismatch"`)
		started[1].ends(0, "")
	})
	inStuckShop("a person", func(s *shop) {
		s.running.Go(func() {
			time.Sleep(500 * time.Millisecond) // behind the job in the queue
			lease, err := s.admin().Lock(s.t.Context(), "app/", client.LockOptions{Wait: time.Minute})
			if err != nil {
				s.t.Error(err)
				return
			}
			time.Sleep(100 * time.Millisecond) // so the job's abort has to try again
			if err := lease.Release(s.t.Context()); err != nil {
				s.t.Error(err)
			}
			s.fencekv("rollout abort app/"+s.asAdmin, "", 0, "")
		})
		s.queue(s.applyLine(size2, "--take-over"))[0].ends(exitOutdated, "admin has aborted the rollout of app/")
	})
}
