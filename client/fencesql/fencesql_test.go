package fencesql_test

import (
	"testing"

	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, an unset variable passes as a token, or a huge number keeps out all later holders.
// The tests with databases are in test/sql.
func TestGuardTokenRefusesImpossibleTokens(t *testing.T) {
	for _, row := range []struct {
		resource string
		token    uint64
	}{{"", 7}, {"report", 0}, {"report", wire.MaxNumber + 1}} {
		if err := fencesql.SQLite.GuardToken(t.Context(), nil, row.resource, row.token); err == nil {
			t.Errorf("%+v passed", row)
		}
	}
}
