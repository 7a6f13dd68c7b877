package cluster_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// If this fails, a former leader cannot come back if its log has many uncommitted entries, and the
// others have already deleted the entries that it would need.
func TestLongUncommittedLog(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old := w.awaitLeader("")
		time.Sleep(5 * time.Second)
		begun := time.Now()
		net.SetRule(func(m sim.Message) (time.Duration, bool) {
			// The first write takes so long that all the others wait and become one group.
			return 20 * time.Millisecond, m.From == old && !m.Answer && time.Since(begun) > 10*time.Millisecond
		})
		var writes sync.WaitGroup
		for i := range 300 {
			writes.Go(func() { _, _ = w.put(old, fmt.Sprint("lost-", i)) })
		}
		time.Sleep(100 * time.Millisecond)
		net.Silence(old)
		net.SetRule(nil)
		writes.Wait()
		next := w.awaitLeader(old)
		for i := range 100 { // makes a snapshot due
			if _, err := w.put(next, fmt.Sprint("kept-", i)); err != nil {
				return false
			}
		}
		time.Sleep(10 * time.Second)
		net.Heal()
		newest, err := w.put(next, "newest")
		if err != nil {
			return false
		}
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
			if err := net.node(old).Err(); err != nil { // its supervisor starts it again
				t.Logf("%s stopped: %v", old, err)
				net.crash(old)
				net.start(old)
			}
			if state, _ := net.node(old).Stale(); state.Revision() >= newest.Revision {
				return true
			}
		}
		t.Errorf("%s has not caught up after a minute", old)
		return true
	})
}

// If this fails, one lost answer keeps a node behind until the leader's next snapshot: the answer to the
// first entries after it has installed a snapshot.
func TestLostAnswerAfterSnapshot(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		behind, _ := w.followers(leader)
		net.crash(behind)
		for i := range 101 {
			if i == 100 {
				time.Sleep(10 * time.Second) // the last write comes after a snapshot
			}
			if _, err := w.put(leader, fmt.Sprint(i)); err != nil {
				return false
			}
		}
		log := net.nodes[behind].stores.Log
		net.SetRule(func(m sim.Message) (time.Duration, bool) {
			last, _ := log.LastIndex()
			return time.Millisecond, m.From == behind && last > 100
		})
		net.start(behind)
		time.Sleep(25 * time.Second) // until the leader has given up the call
		net.SetRule(nil)
		net.Heal()
		if _, err := w.put(leader, "newest"); err != nil {
			return false
		}
		w.agree("after the lost answer")
		return true
	})
}

// If this fails, a leader that goes silent while it sends a snapshot is not replaced soon. The
// others need the vote of the node that receives the snapshot.
func TestSilenceInMidSnapshot(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old := w.awaitLeader("")
		behind, _ := w.followers(old)
		net.crash(behind)
		for _, key := range []string{"a", "b", "c"} { // the snapshot takes a while
			value := make([]byte, sim.Window)
			_, _ = rand.NewChaCha8([32]byte{key[0]}).Read(value) // cannot be compressed
			put := fsm.NewCommand(fsm.Request{ID: key}, &fsm.Put{Key: key, Value: value})
			if _, err := net.node(old).Propose(context.Background(), time.Minute, put); err != nil {
				return false
			}
		}
		for i := range 100 { // makes a snapshot due
			if _, err := w.put(old, fmt.Sprint(i)); err != nil {
				return false
			}
		}
		time.Sleep(10 * time.Second)
		net.SetLink(old, behind, sim.Link{Slow: time.Second})
		net.start(behind)
		for begun := time.Now(); net.InFlight(old, behind) < sim.Window/2; time.Sleep(time.Millisecond) {
			if time.Since(begun) > time.Minute {
				return false
			}
		}
		net.Silence(old)
		time.Sleep(time.Second)
		if state, _ := net.node(behind).Stale(); state.Revision() > 0 {
			return false // the snapshot was already complete
		}
		time.Sleep(10 * time.Second) // until the receiver gives up
		w.awaitLeader(old)
		return true
	})
}
