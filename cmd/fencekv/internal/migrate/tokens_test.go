package migrate

import (
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot/format1"
)

// If this fails, an operator who goes back and migrates again gives two holders the same token.
func TestSecondMigrationIssuesOtherTokens(t *testing.T) {
	migrate := func(at time.Time) uint64 {
		state, err := newState(&format1.Store{Header: fsm.Header{Token: 7, Settings: fsm.DefaultSettings()}}, 1<<30, at)
		if err != nil {
			t.Fatal(err)
		}
		return state.Token()
	}
	noon := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	if first, second := migrate(noon), migrate(noon.Add(time.Minute)); second < first+1_000_000 {
		t.Errorf("tokens begin at %d, and a minute later at %d", first, second)
	}
}
