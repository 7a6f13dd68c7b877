package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// lastChange returns the revision of the newest change of app/.
func (s *service) lastChange() uint64 {
	s.t.Helper()
	status, err := s.store.Client().RolloutStatus(s.t.Context(), "app/")
	if err != nil {
		s.t.Fatal(err)
	}
	return status.Revision
}

// If this fails, rollback --only touches another change, or takes back half of its own.
func TestRollbackOnly(t *testing.T) {
	inService(t, func(s *service) {
		s.run("apply - app/ --prune", "{name: new, added: 2}", 0, "")
		first := s.lastChange()
		s.run("apply - app/", "{name: newer}", 0, "")
		second := s.lastChange()
		s.run("put app/later 3", "", 0, "")
		for flags, pattern := range map[string]string{
			"app/ 1 --only 2": "no revision to go back to", "app/ --only=": "needs the revisions", "app/ --only 0": "not a revision",
			"app/ --only v1": "not a revision", "app/name --only 2": "a single key",
		} {
			s.run("rollback "+flags, "", wire.ExitUsage, pattern)
		}
		s.run(fmt.Sprint("rollback app/ --only ", s.lastChange()+100), "", wire.ExitNotFound, "no change of revision")
		s.run(fmt.Sprint("rollback app/ --only ", first), "", wire.ExitRevisionMismatch, fmt.Sprintf(`"app/name" was written again at revision %d.*\nList revision %[1]d too`, second))
		both := fmt.Sprintf("rollback app/ --only %d,%d", second, first)
		s.run(both+" --dry-run", "", 0, `(?s)newer.*old.*1 to add, 1 to update, 1 to delete`)
		s.run("get app/name", "", 0, "^newer")
		s.run(both+" --reason errors", "", 0, "3 keys rolled back")
		s.run(both, "", 0, "")
		s.run("diff - app/ --prune --exit-code", "{name: old, extra: 1, later: 3}", 0, "")
		s.run("history app/", "", 0, fmt.Sprintf("rollback of revision %d and 1 more: errors", first))
		s.run("rollback app/", "", wire.ExitUsage, "is a rollback itself")
	})
}

// If this fails, a change that took several transactions is undone only in part.
func TestRollbackOnlyInParts(t *testing.T) {
	inService(t, func(s *service) {
		var file strings.Builder
		for i := range fsm.MaxTxnOps + 10 {
			fmt.Fprintf(&file, "key%d: 1\n", i)
		}
		s.run("apply - app/ --in-parts", file.String(), 0, "")
		large := s.lastChange()
		s.run("put app/later 3", "", 0, "")
		s.run(fmt.Sprint("rollback app/ --only ", large), "", 0, "It takes 2 transactions")
		s.run("diff - app/ --prune --exit-code", "{name: old, extra: 1, later: 3}", 0, "")
	})
}
