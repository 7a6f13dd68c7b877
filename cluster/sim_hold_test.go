package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/fencekv/fencekv/test/kit/sim"
)

// If this fails, the simulation can't tell Raft's messages apart, or they get around a hold. Its faults
// would then miss them. Perhaps one of the senders in package sim was renamed, or there is a new one.
func TestHoldingMessages(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		seen := map[sim.Message]bool{}
		release := net.Hold(func(m sim.Message) bool {
			seen[sim.Message{Kind: m.Kind, Answer: m.Answer}] = true
			return false
		})
		w.agree("at the beginning")
		time.Sleep(simSettle)
		leader := w.leader()
		behind := net.names[(net.Place(leader)+1)%3]
		before := net.node(behind).Status()
		had, _ := net.logOf(behind).LastIndex()
		resume := w.fallBehind(leader, behind)
		if has, _ := net.logOf(behind).LastIndex(); has != had {
			t.Errorf("the entries %d to %d have got around the hold", had+1, has)
		}
		resume()
		if now := net.node(behind).Status(); now.AppliedIndex != before.AppliedIndex || now.Role != "follower" {
			t.Errorf("%s should have got heartbeats but no entries: it was %+v, and is %+v", behind, before, now)
		}
		w.agree("after the snapshot")
		if err := net.node(leader).Transfer(context.Background(), behind); err != nil {
			return false
		}
		w.awaitLeader(leader)
		release()
		for _, kind := range sim.Kinds {
			if request, response := seen[sim.Message{Kind: kind}], seen[sim.Message{Kind: kind, Answer: true}]; !request || !response {
				t.Errorf("kind %s: saw a request %t, a response %t", kind, request, response)
			}
		}
		return true
	})
}
