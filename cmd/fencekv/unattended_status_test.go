package main

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, the words for a rollout that a node continues don't fit what a real leader does.
func TestStatusFollowsLeader(t *testing.T) {
	t.Run("good change", func(t *testing.T) {
		inShop(t, func(s *shop) {
			s.killAfter(10*time.Second, goodMerge, "")
			watch := s.launch("rollout status app/ --watch"+s.asCI, "")
			s.awaitNode()
			s.fencekv("rollout status app/"+s.asCI, "", 0, `(?s)^state +continuing: .*continuing on node n\d.*Nobody has to act`)
			s.fencekv("rollout status"+s.asCI, "", 0, `(?s)(app/ +continuing on node n\d.*){2}`)
			s.fencekv("rollout status app/web/"+s.asCI, "", 0, `other rollout +continuing on node n\d`)
			s.merge("{password: old, size: 3}", "--take-over=false").ends(wire.ExitUsage, `(?s)Nothing was changed.*Nobody has to act.*add --take-over`)
			watch.ends(0, `(?s)node n\d continues: .*3 of 3 consumers healthy.*finished by +node n\d`)
		})
	})
	t.Run("bad change", func(t *testing.T) {
		inShop(t, func(s *shop) {
			s.killAfter(2*time.Second, badMerge, "")
			s.launch("rollout status app/ --watch"+s.asCI, "").ends(wire.ExitRollout, `(?s)3 of 3 consumers healthy.*was undone by node n\d`)
		})
	})
}
