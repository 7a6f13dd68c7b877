package httpapi_test

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a program that calls its rollback again brings the bad value back.
func TestSecondRollbackIsRefused(t *testing.T) {
	const path = "/v1/rollback/app/"
	for name, first := range map[string]func(s *site, bad uint64) *answer{
		"tree": func(s *site, _ uint64) *answer { return s.do("POST", path, `{}`) },
		"only": func(s *site, bad uint64) *answer { return s.do("POST", path, fmt.Sprintf(`{"only":[%d]}`, bad)) },
		"key": func(s *site, _ uint64) *answer {
			return s.do("PUT", "/v1/kv/app/a", "good", "Change-Reason: rollback to v1: outage")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSiteAtLevel3(t)
			s.commit("a=good")
			bad := s.commit("a=bad")
			first(s, bad).is(200, wire.Applied)

			s.do("POST", path, `{}`).fails(wire.CodeInvalidRequest)
			s.do("POST", path, fmt.Sprintf(`{"ifUnchangedSince":%d}`, bad)).fails(wire.CodeRevisionMismatch)
			plan := decode[wire.RollbackPlan](s.do("POST", path+"?dry-run", `{}`))
			equal(t, "refusals of a dry run", 1, len(plan.Refusals))
			equal(t, "tree", "a=good", s.tree())

			s.do("POST", path, fmt.Sprintf(`{"to":%d}`, plan.To)).is(200, wire.Applied)
			equal(t, "tree after a named revision", "a=bad", s.tree())
		})
	}
}
