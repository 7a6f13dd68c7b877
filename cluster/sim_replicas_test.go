package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// withReplicas has so many replicas that they would make a majority with any one voter.
var withReplicas = []string{"n1", "n2", "n3", "r1", "r2"}

// checkRoles checks that no replica has got a vote.
func (w *simWorld) checkRoles() {
	w.t.Helper()
	for _, m := range w.net.node(w.leader()).Members() {
		if want := w.net.nodes[m.Name].replica; m.Replica != want || want && m.Voter {
			w.t.Errorf("the member %+v has the wrong role", m)
		}
	}
}

func isConflict(err error) bool {
	refused, ok := errors.AsType[*cluster.Error](err)
	return ok && refused.Reason == cluster.Conflict && !refused.Unknown
}

// If this fails, a replica gets a vote after a restart, or helps a lone voter to acknowledge a write or a read.
func TestReplicasCountInNoMajority(t *testing.T) {
	runStoryOf(t, withReplicas, func(w *simWorld, net *simNet) bool {
		w.agree("at the beginning")
		net.crashAll()
		net.nodes["r1"].replica = false // the cluster remembers it
		w.recover()
		net.nodes["r1"].replica = true
		w.agree("after a restart")
		time.Sleep(5 * time.Second)
		w.checkRoles()
		leader := w.awaitLeader("")
		if role := net.node("r1").Status().Role; role != "replica" {
			t.Errorf("r1 says that it is a %s", role)
		}
		if err := net.node(leader).Transfer(context.Background(), "r1"); !isConflict(err) {
			t.Errorf("transfer to a replica: %v", err)
		}
		for _, name := range net.names[:3] {
			if name != leader {
				net.Silence(name)
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if _, err := net.node("r1").Read(ctx); err == nil {
			t.Error("a replica reads without a majority of the voters")
		}
		if _, err := w.put(leader, "alone"); err == nil {
			t.Error("one voter and two replicas have committed a write")
		}
		return true
	})
}

// If this fails, a replica in a second site can't keep up, returns old values, or slows the voters down.
func TestDistantReplica(t *testing.T) {
	const delay = 80 * time.Millisecond
	runStoryOf(t, withReplicas, func(w *simWorld, net *simNet) bool {
		w.agree("at the beginning")
		leader := w.awaitLeader("")
		net.Silence("r2")
		net.SetRule(func(m sim.Message) (time.Duration, bool) {
			if m.From == "r1" || m.To == "r1" {
				return delay, false
			}
			return 0, false
		})
		if _, err := w.put("r1", "forwarded"); err != nil {
			t.Errorf("write through the replica: %v", err)
		}
		var writers sync.WaitGroup
		for writer := range 100 {
			writers.Go(func() {
				for i := range 30 {
					began := time.Now()
					if _, err := w.put(leader, fmt.Sprint(writer, "-", i)); err != nil || time.Since(began) >= delay {
						t.Errorf("a write at the leader took %s: %v", time.Since(began), err)
						return
					}
				}
			})
		}
		writers.Wait()
		written, _ := net.node(leader).Stale()
		ctx, cancel := context.WithTimeout(context.Background(), 10*delay)
		defer cancel()
		if state, err := net.node("r1").Read(ctx); err != nil || state.Revision() < written.Revision() {
			t.Errorf("the replica has not caught up within five round trips: %v", err)
		}
		return true
	})
}

// If this fails, an operator gives a vote to a replica that is down, or a promoted one does not count.
func TestPromoteReplica(t *testing.T) {
	runStoryOf(t, []string{"n1", "r1", "r2"}, func(w *simWorld, net *simNet) bool {
		w.agree("at the beginning")
		promote := func(name string) error { return net.node("n1").Promote(context.Background(), name, operator) }
		net.crash("r2")
		if err := promote("r2"); !isConflict(err) {
			t.Errorf("promote a replica that is down: %v", err)
		}
		if err := net.node("n1").Remove(context.Background(), "n1", operator); !isConflict(err) {
			t.Errorf("remove the only voter: %v", err)
		}
		w.recover()
		w.agree("after the restart")
		if err := errors.Join(promote("r1"), promote("r2"), promote("r2")); err != nil {
			t.Fatal(err)
		}
		w.agree("after the promotions")
		net.crash("n1")
		if _, err := w.put(w.awaitLeader("n1"), "without-n1"); err != nil {
			t.Error(err)
		}
		return true
	})
}
