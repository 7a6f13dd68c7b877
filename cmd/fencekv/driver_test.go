package main

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, an election ends a rollout, or a new leader passes a bake that it has not watched.
func TestNewLeaderBakesAgain(t *testing.T) {
	for name, isKilled := range map[string]bool{"living job": false, "killed job": true} {
		t.Run(name, func(t *testing.T) {
			inShopWith(t, 3, func(s *shop) {
				j := s.merge(goodMerge, "--stages 1 --bake 5m")
				time.Sleep(3 * time.Minute)
				if isKilled {
					j.kill()
				}
				s.store.Leader().Kill()
				time.Sleep(290 * time.Second)
				s.have("size=2", "w1")
				time.Sleep(40 * time.Second)
				s.allHave("size=2")
				time.Sleep(5 * time.Minute)
				if r := s.rollout(); r.Phase != wire.PhaseDone || r.EndedByNode != isKilled {
					t.Errorf("the rollout is %+v", r)
				}
			})
		})
	}
}

// If this fails, a value reaches all consumers because the store was down while it broke the canary.
func TestOutageIsNoBake(t *testing.T) {
	inShop(t, func(s *shop) {
		s.killAfter(5*time.Second, goodMerge, "--stages 1 --bake 30s")
		node := s.store.Leader()
		node.Kill()
		s.setBroken("w1", true)
		time.Sleep(32 * time.Second)
		node.Start()
		for range 120 {
			time.Sleep(time.Second)
			if r := s.rollout(); r.Stage != nil && r.Stage.Number > 1 {
				s.t.Fatalf("the first stage has passed: %+v", r)
			}
		}
		s.nodeHasEnded(wire.PhaseRolledBack)
	})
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

// editRecord changes the record of app/ with the flags of a principal.
func (s *shop) editRecord(as string, edit func(*records.Record)) {
	s.t.Helper()
	store := s.admin()
	defer store.Close()
	stored, err := store.Get(s.t.Context(), "rollouts/app/@rollout")
	if err != nil {
		s.t.Fatal(err)
	}
	r := records.Decode(stored.Value, stored.Revision)
	edit(r)
	s.fencekv("put rollouts/app/@rollout -"+as, string(r.Encode()), 0, "")
}

func failForRefusal(r *records.Record) {
	r.Fail(records.Verdict{Failure: string(steering.Refused), Undoes: true})
}

// If this fails, one refused write of the leader stops a rollout until its job gives up.
func TestLeaderOutlastsRefusal(t *testing.T) {
	inShop(t, func(s *shop) {
		j := s.merge(goodMerge, "")
		time.Sleep(25 * time.Second)
		s.fencekv("access grant ci app/ read,lock,rollout"+s.asAdmin, "", 0, "")
		time.Sleep(15 * time.Second)
		s.fencekv("access grant ci app/ read,write,lock,rollout"+s.asAdmin, "", 0, "")
		j.ends(0, "rolled out")
	})
}

// If this fails, a quick retry spreads a change that has failed, because its canary has recovered.
func TestRetryKeepsVerdict(t *testing.T) {
	inShop(t, func(s *shop) {
		s.killAfter(10*time.Second, goodMerge, "")
		s.editRecord(s.asCI, failForRefusal)
		s.merge(goodMerge, "--unattended").ends(wire.ExitRollout, "the old values are back")
		s.fencekv("get app/size"+s.asCI, "", 0, "^1")
	})
}

// If this fails, a retry ends a bake in which nobody has run its check.
func TestRetryBakesInFull(t *testing.T) {
	inShop(t, func(s *shop) {
		s.killAfter(10*time.Second, goodMerge, "--stages= --bake 5m")
		time.Sleep(4 * time.Minute)
		j := s.merge(goodMerge, "--stages= --bake 5m --unattended")
		j.takes(5*time.Minute, 6*time.Minute)
		j.ends(0, "rolled out")
	})
}

// If this fails, Ctrl-C undoes a rollout that the leader has just finished.
func TestInterruptAfterFinish(t *testing.T) {
	inShop(t, func(s *shop) {
		j := s.merge(goodMerge, "--stages=")
		time.Sleep(10 * time.Second)
		s.editRecord(s.asCI, (*records.Record).Finish)
		j.interrupt()
		j.ends(0, "rolled out")
		s.fencekv("get app/size"+s.asCI, "", 0, "^2")
	})
}

// If this fails, whoever can write a record makes the job take back an earlier change, with the rights of the job.
func TestJobUndoesOnlyItsOwnChange(t *testing.T) {
	inShop(t, func(s *shop) {
		earlier := s.forgeRecord()
		j := s.merge("{password: old, size: 2, extra: 1}", "")
		time.Sleep(10 * time.Second)
		s.editRecord(s.grantForger(), func(r *records.Record) {
			r.Revision, r.Previous = earlier.Revision, earlier.Previous
			failForRefusal(r)
		})
		j.ends(wire.ExitRollout, "the old values are back")
		s.fencekv("get app/size"+s.asCI, "", 0, "^2")
		s.fencekv("get app/extra"+s.asCI, "", wire.ExitNotFound, "")
	})
}
