package main

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, each election adds a bake to a rollout, or a new leader cuts one short.
func TestElectionRepeatsNoBake(t *testing.T) {
	for name, isKilled := range map[string]bool{"living job": false, "killed job": true} {
		t.Run(name, func(t *testing.T) {
			inShopWith(t, 3, func(s *shop) {
				j := s.merge(goodMerge, "--stages 1 --bake 5m")
				time.Sleep(3 * time.Minute)
				if isKilled {
					j.kill()
				}
				s.store.Leader().Kill()
				time.Sleep(110 * time.Second)
				s.have("size=2", "w1")
				time.Sleep(20 * time.Second)
				s.allHave("size=2")
				time.Sleep(5 * time.Minute)
				if r := s.rollout(); r.Phase != wire.PhaseDone || r.EndedByNode != isKilled {
					t.Errorf("the rollout is %+v", r)
				}
			})
		})
	}
}

// If this fails, a stage ends before the job's check has passed, or a rollout outlives the job that it needs.
func TestStageWaitsForItsJob(t *testing.T) {
	inShop(t, func(s *shop) {
		s.killAfter(25*time.Second, goodMerge, "--unattended=false") // its lease outlasts the bake
		time.Sleep(10 * time.Minute)
		s.have("size=2", "w1")
		s.fencekv("rollout status app/"+s.asCI, "", wire.ExitRollout, "the rollout is stuck")
	})
}
