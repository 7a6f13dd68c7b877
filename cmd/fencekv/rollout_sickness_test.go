package main

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, one sick instance gives the dead password back to a whole service.
func TestApplyKeepsCure(t *testing.T) {
	const cure = "{password: new, size: 1}"
	relapse := func(s *shop, j *job, after time.Duration) {
		time.Sleep(after)
		s.setBroken("w1", true)
		time.Sleep(20 * time.Second)
		s.setBroken("w1", false)
		j.ends(wire.ExitRollout, "has recovered with the change, but one of its consumers fails again")
		j.says(0, "rollout abort")
		s.fencekv("get app/password"+s.asCI, "", 0, "^new")
		time.Sleep(20 * time.Second)
		s.merge(cure, "--unattended=false").ends(0, "rolled out")
		s.allHave("password=new")
	}
	t.Run("in the last bake", func(t *testing.T) {
		inShop(t, func(s *shop) {
			s.setPassword("new")
			relapse(s, s.merge(cure, "--unattended=false"), 40*time.Second)
		})
	})
	t.Run("in a resumed run", func(t *testing.T) {
		inShop(t, func(s *shop) {
			s.setPassword("new")
			first := s.merge(cure, "--unattended=false")
			time.Sleep(10 * time.Second)
			first.kill()
			time.Sleep(20 * time.Second)
			relapse(s, s.merge(cure, ""), 10*time.Second)
		})
	})
}

// If this fails, nobody learns in time that a change can't be tested, or status later blames a dead pipeline.
func TestApplyWarnsOfSickService(t *testing.T) {
	inShop(t, func(s *shop) {
		const change, warning = "{password: old, size: 2}", "has no healthy consumer, and its health check fails in 3 consumers"
		s.setPassword("")
		s.fencekv("diff "+s.files(change)+s.asCI, "", 0, warning)
		s.merge(change, "").ends(wire.ExitRollout, "(?s)"+warning+".*1 change applied.*can't be tested")
		s.setPassword("old")
		s.fencekv("rollout status app/ -o json"+s.asCI, "", wire.ExitRollout, `"case":"outage"`)
		s.have("size=2", "w1")
	})
}

// If this fails, a value that fails every second check reaches all, or a check that does so everywhere undoes a change.
func TestApplyUndoesFlapping(t *testing.T) {
	const warning = "has failed three health checks with the change: no database"
	flap := func(s *shop, names ...string) *job {
		j := s.merge("{password: old, size: 2}", "")
		for i := range 10 {
			for _, name := range names {
				s.setBroken(name, i%2 == 1)
			}
			time.Sleep(5 * time.Second)
		}
		for _, name := range names {
			s.setBroken(name, false)
		}
		return j
	}
	t.Run("only the canary", func(t *testing.T) {
		inShop(t, func(s *shop) {
			flap(s, "w1").ends(wire.ExitRollout, "(?s)"+warning+".*the consumers without the change have passed: no database.*rolled back")
			s.allHave("size=1")
		})
	})
	t.Run("another one too", func(t *testing.T) {
		inShop(t, func(s *shop) {
			j := flap(s, "w1", "w3")
			j.ends(0, "(?s)"+warning+".*rolled out")
			j.says(1, "three health checks")
		})
	})
}

// If this fails, a correction bakes without a word while instances fail, or CI is refused the shortcut.
func TestCorrectionNamesShortcut(t *testing.T) {
	const cure, note = "{password: new, size: 1}", "the bake keeps it from 2 failing consumers\n"
	t.Run("first run", func(t *testing.T) {
		inShop(t, func(s *shop) {
			s.setPassword("new")
			j := s.merge(cure, "--unattended=false")
			j.ends(0, note+".*apply it again with --stages ''\n")
			j.says(1, note)
		})
	})
	t.Run("by default", func(t *testing.T) {
		inShop(t, func(s *shop) {
			s.setPassword("new")
			s.merge(cure, "").ends(0, "the other consumers still fail, so all get the change now")
		})
	})
}

// If this fails, a take-over makes cured instances fail without a word, or gives advice when it is too late.
func TestTakeOverWarnsOfLostCure(t *testing.T) {
	const next, advice = "{password: new, size: 2}", "To avoid that, first run: fencekv rollout accept"
	for name, isLockFree := range map[string]bool{"right after the kill": false, "later": true} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.setPassword("new")
				first := s.merge("{password: new, size: 1}", "--unattended=false")
				time.Sleep(25 * time.Second)
				first.kill()
				if isLockFree {
					time.Sleep(20 * time.Second)
					s.merge(next, "--take-over --dry-run").ends(0, advice)
				}
				j := s.merge(next, "--take-over")
				j.ends(0, "(?s)aborted the stuck rollout.*worked only with the aborted change.*rolled out: 3 of 3")
				j.says(0, advice)
			})
		})
	}
}

// If this fails, a job that is run again too early hides that a later run will get through.
func TestResumedRunSaysWhenToRetry(t *testing.T) {
	inShop(t, func(s *shop) {
		const change, advice = "{password: old, size: 2}", "When rollout status shows that the consumers work again, run the same apply"
		s.setPassword("")
		s.merge(change, "--take-over").ends(wire.ExitRollout, "can't be tested")
		s.merge(change, "--take-over").ends(wire.ExitRollout, "(?s)nothing to write back.*"+advice)
		s.setPassword("old")
		s.merge(change, "--take-over").ends(0, "rolled out: 3 of 3")
	})
}
