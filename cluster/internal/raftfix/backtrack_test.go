package raftfix

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

// If this fails, a member gets a snapshot or many entries that it doesn't need.
func TestBacktrackingStaysClose(t *testing.T) {
	log := raft.NewInmemStore()
	if err := log.StoreLog(&raft.Log{Index: 80}); err != nil {
		t.Fatal(err)
	}
	var b backtracking
	for _, c := range []struct {
		common, end uint64 // of the member's log
		want        []uint64
	}{
		{79, 200, []uint64{99, 97, 93, 85, 80, 79}}, // the entry before the log is that of the snapshot
		{99, 200, []uint64{99}},
		{90, 90, []uint64{90}},
		{88, 90, []uint64{90, 89, 87}},
	} {
		var tried []uint64
		for q := (&raft.AppendEntriesRequest{PrevLogEntry: 100}); q.PrevLogEntry > c.common; {
			refusal := &raft.AppendEntriesResponse{LastLog: c.end}
			b.stepBack("n2", q, refusal, log)
			q.PrevLogEntry = min(q.PrevLogEntry-1, refusal.LastLog) // as Raft does
			tried = append(tried, q.PrevLogEntry)
		}
		b.end("n2")
		if !slices.Equal(tried, c.want) {
			t.Errorf("%+v: tried %v", c, tried)
		}
	}
}
