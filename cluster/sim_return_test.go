package cluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/test/kit/sim"
)

// If this fails, a member that was away gets no entries for ten seconds. If the next one stops meanwhile, so do all writes.
func TestMemberThatReturnsGetsEntriesAtOnce(t *testing.T) {
	stop := func(w *simWorld, member string) func() {
		w.net.crash(member)
		return func() { w.net.start(member) }
	}
	for name, leave := range map[string]func(w *simWorld, leader, member string) (comeBack func()){
		"stopped": func(w *simWorld, _, member string) func() { return stop(w, member) },
		"stopped while it needs a snapshot": func(w *simWorld, leader, member string) func() {
			defer w.fallBehind(leader, member)()
			return stop(w, member)
		},
		"only heartbeats arrive": func(w *simWorld, _, member string) func() {
			return w.net.Hold(func(m sim.Message) bool { return m.Kind == sim.KindEntries && m.To == member })
		},
	} {
		for _, away := range []time.Duration{42 * time.Second, 47 * time.Second} { // half of Raft's longest pause apart
			t.Run(fmt.Sprint(name, " for ", away), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					net := newSimNet(t, 1, "n1", "n2", "n3")
					defer net.close()
					w := newSimWorld(t, net)
					w.awaitVoters()
					leader := w.awaitLeader("")
					member, other := net.names[(net.Place(leader)+1)%3], net.names[(net.Place(leader)+2)%3]
					comeBack := leave(w, leader, member)
					time.Sleep(away)
					comeBack()
					defer net.Hold(func(m sim.Message) bool { return m.Kind == sim.KindEntries && m.To == other })()
					w.awaitCommit(other)
				})
			})
		}
	}
}
