package machine

import (
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
	"github.com/fencekv/fencekv/test/kit/nodetest"
)

// TestBadSnapshotReplacesNothing: a state that no node could start from must not replace the
// last good snapshot, or all nodes would stop at their next start.
func TestBadSnapshotReplacesNothing(t *testing.T) {
	store := nodetest.OpenStores(t, t.TempDir()).Snapshots
	persist := func(index uint64, s *fsm.State) error {
		_, transport := raft.NewInmemTransport("n1")
		sink, err := store.Create(raft.SnapshotVersionMax, index, 1, raft.Configuration{}, index, transport)
		if err != nil {
			t.Fatal(err)
		}
		return frozen{state: s, backlog: &backlog{}}.Persist(sink)
	}
	good, _ := fsm.New().Apply(fsm.Position{Index: 1, Term: 1}, fsm.NewCommand(fsm.Request{ID: "r"}, &fsm.Put{Key: "k", Value: []byte("v")}))
	if err := persist(1, good); err != nil {
		t.Fatal(err)
	}
	b := fsm.NewBuilder(good.Header())
	b.AddFence(&fsm.Fence{Resource: "k", MaxToken: fsm.MaxNumber, Enforced: &fsm.Enforcement{}}) // never issued
	bad, err := b.State()
	if err != nil {
		t.Fatal(err)
	}
	var corrupt *snapshot.CorruptError
	if err := persist(2, bad); !errors.As(err, &corrupt) {
		t.Errorf("a state that cannot be read was persisted: %v", err)
	}
	all, err := store.List()
	if err != nil || len(all) != 1 || all[0].Index != 1 {
		t.Fatalf("snapshots %+v, %v", all, err)
	}
	_, content, err := store.Open(all[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	defer content.Close()
	if s, _, err := snapshot.Read(content, snapshot.NoLimit); err != nil || s.Entry("k") == nil {
		t.Errorf("the last good snapshot reads as %v, %v", s, err)
	}
	_, _ = io.Copy(io.Discard, content)
}

// fullSink is a disk that is full after the first write.
type fullSink struct {
	raft.SnapshotSink
	writes   int
	canceled bool
}

func (s *fullSink) Write(b []byte) (int, error) {
	s.writes++
	if s.writes > 1 {
		return 0, syscall.ENOSPC
	}
	return len(b), nil
}

func (s *fullSink) Cancel() error {
	s.canceled = true
	return syscall.ENOSPC
}

// If this fails, an operator takes a full disk for damage, and replaces a healthy node.
func TestFullDiskIsNoDamage(t *testing.T) {
	var sink fullSink
	err := frozen{state: fsm.New()}.Persist(&sink)
	if !errors.Is(err, syscall.ENOSPC) || strings.Contains(err.Error(), "damaged") || !sink.canceled {
		t.Errorf("canceled: %t, with %v", sink.canceled, err)
	}
}
