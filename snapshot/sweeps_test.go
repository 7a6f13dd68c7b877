package snapshot_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

// If this fails, a node that starts from a snapshot continues other work than the rest of the cluster.
func TestSweeps(t *testing.T) {
	file := func(level uint64, sweeps ...fsm.Sweep) []byte {
		b := fsm.NewBuilder(fsm.Header{Level: level, Settings: fsm.DefaultSettings()})
		for _, sweep := range sweeps {
			b.AddSweep(sweep)
		}
		state, err := b.State()
		if err != nil {
			t.Fatal(err)
		}
		return written(t, state)
	}
	line := []fsm.Sweep{{Task: fsm.TaskServe, Again: true}, {Task: fsm.TaskReschedule, Prefix: "app/", From: "app/k"}}
	read, _, err := snapshot.Read(bytes.NewReader(file(fsm.Level3, line...)), snapshot.NoLimit)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(line, slices.Collect(read.Sweeps())); diff != "" {
		t.Errorf("(-written +read):\n%s", diff)
	}
	wantCorrupt(t, "in format 2", file(fsm.Level2, line...))
	wantCorrupt(t, "no task", file(fsm.Level3, fsm.Sweep{}))
	wantCorrupt(t, "unknown task", file(fsm.Level3, fsm.Sweep{Task: fsm.LastTask + 1}))
	wantCorrupt(t, "outside its prefix", file(fsm.Level3, fsm.Sweep{Task: fsm.TaskReschedule, Prefix: "app/", From: "db/"}))
}
