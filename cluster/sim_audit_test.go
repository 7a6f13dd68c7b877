package cluster_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/internal/trouble"
)

// If this fails, a replica whose state differs from the others continues to answer. An audit must
// stop it, whether it leads or follows, and the others must continue.
func TestOddReplicaStops(t *testing.T) {
	for _, leads := range []bool{false, true} {
		t.Run(fmt.Sprintf("leads=%v", leads), func(t *testing.T) {
			runStory(t, func(w *simWorld, net *simNet) bool { return oddReplica(t, w, net, leads) })
		})
	}
}

func oddReplica(t *testing.T, w *simWorld, net *simNet, leads bool) bool {
	writes := 0
	write := func(times int) {
		for range times {
			writes++
			if _, err := w.put(w.awaitLeader(""), fmt.Sprint("w", writes)); err != nil {
				t.Logf("write %d: %v", writes, err)
			}
			time.Sleep(time.Second)
		}
	}
	write(130) // two audits without a difference
	for _, name := range net.names {
		if err := net.node(name).Err(); err != nil {
			t.Fatalf("%s stopped although nothing happened: %v", name, err)
		}
	}
	leader := w.awaitLeader("")
	odd := leader
	for _, name := range net.names {
		if !leads && name != leader {
			odd = name
		}
	}
	net.node(odd).Tamper()
	write(70) // one audit records the difference, the next one finds it
	write(70)
	var differs *cluster.DiffersError
	if err := net.node(odd).Err(); !errors.As(err, &differs) || differs.From == 0 || differs.To <= differs.From {
		t.Fatalf("the odd replica %s: %v", odd, err)
	}
	for _, name := range net.names {
		if name != odd && net.node(name).Err() != nil {
			t.Errorf("%s stopped too: %v", name, net.node(name).Err())
		}
	}
	if _, err := w.put(w.awaitLeader(odd), "after"); err != nil {
		t.Errorf("the others do not go on: %v", err)
	}
	return true
}

// If this fails, two voters give different answers, and only a line in the leader's log says so.
func TestDifferenceWithoutMajorityIsReported(t *testing.T) {
	runStoryOf(t, []string{"n1", "n2"}, func(w *simWorld, net *simNet) bool {
		leader, _ := w.settledLeader()
		net.node(leader).Tamper()
		for i := range 140 { // one audit records the difference, the next one finds it
			if _, err := w.put(leader, fmt.Sprint("w", i)); err != nil {
				return false
			}
			time.Sleep(time.Second)
		}
		if !net.hasTrouble(leader, trouble.Differ) {
			t.Errorf("the troubles are %v", net.node(leader).Troubles().Current())
		}
		return true
	})
}
