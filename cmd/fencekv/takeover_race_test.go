package main

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a job that waits for the lock comes between the abort of a take-over and its change.
func TestTakeOverKeepsItsLock(t *testing.T) {
	inShop(t, func(s *shop) {
		s.mergeInOutage("{password: typo, size: 2}")
		started := s.queue(s.applyLine(size2, ""), s.applyLine(size3, ""))
		started[0].ends(0, "(?s)aborted the stuck rollout.*rolled out: 3 of 3")
		started[1].ends(0, "rolled out: 3 of 3")
		s.allHave("password=old size=3")
	})
}

// If this fails, the next merge gives a dead password back to the instances that a stuck change has cured.
func TestDefaultTakeOverSparesCure(t *testing.T) {
	inShop(t, func(s *shop) {
		s.setPassword("new")
		j := s.merge("{password: new, size: 1}", "--unattended=false")
		time.Sleep(15 * time.Second)
		j.kill()
		time.Sleep(30 * time.Second)
		const next = "{password: new, size: 2}"
		s.launch("diff - app/"+s.asCI, next).ends(0, "warning: apply would fail now: .*some consumers work only with the change")
		s.merge(next, "").ends(wire.ExitUsage, `(?s)some consumers work only with the change.*fencekv rollout accept .*--take-over`)
		s.have("password=new", "w1")
		s.merge(next, "--unattended").ends(0, "(?s)aborted the stuck rollout.*rolled out: 3 of 3")
	})
}

// If this fails, a correction counts as a cure only if it has waited until the instances were sick.
func TestDefaultTakeOverSparesEarlyCure(t *testing.T) {
	inShop(t, func(s *shop) {
		s.merge("{password: typo, size: 1}", "--rollout=false").ends(0, "")
		time.Sleep(2 * time.Second)
		s.fencekv("rollout accept app/"+s.asCI, "", 0, "")
		time.Sleep(2 * time.Second)
		s.killAfter(3*time.Second, "{password: old, size: 1}", "")
		s.merge("{password: old, size: 2}", "").ends(wire.ExitUsage, "some consumers work only with the change")
	})
}
