package migrate

import (
	"os"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/snapshot/format1"
)

// TestContentsFitTheSizeLimit gives the store a limit below its contents, as on a machine with little
// memory. It must take writes, and drop no request record or deleted key to make room.
func TestContentsFitTheSizeLimit(t *testing.T) {
	file, err := os.Open("../../../../test/compat/testdata/0fc8240/wal.backup")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	store, _, err := format1.Decode(file, snapshot.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	state, err := newState(store, 1000, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if state.Level() != fsm.KnownLevel() {
		t.Errorf("the new cluster has level %d, want %d", state.Level(), fsm.KnownLevel())
	}
	write := fsm.NewCommand(fsm.Request{ID: "new"}, &fsm.Put{Key: "new"})
	next, d := state.Apply(fsm.Position{Index: state.Index() + 1, Term: 1}, write)
	if d.Code != fsm.Written {
		t.Errorf("a write is refused: %s", d.Code)
	}
	before, after := state.Counts(), next.Counts()
	if diff := cmp.Diff([]int64{before.Requests + 1, before.Tombstones}, []int64{after.Requests, after.Tombstones}); diff != "" {
		t.Errorf("request records and deleted keys (-want +got):\n%s", diff)
	}
}
