package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/cluster"
)

// crashAll stops all nodes, and waits until nothing is left of their processes.
func (net *simNet) crashAll() {
	for _, name := range net.names {
		net.crash(name)
	}
	time.Sleep(5 * time.Second)
	synctest.Wait()
}

// rotateAddresses gives each of the three stopped nodes the address of another one.
func (net *simNet) rotateAddresses() {
	net.mu.Lock()
	defer net.mu.Unlock()
	net.setNames(slices.Concat(net.names[1:3], net.names[:1], net.names[3:]))
}

// If this fails, a cluster whose nodes have swapped their addresses never elects a leader, or a node
// can't be replaced afterwards because Raft remembers another one at its address.
func TestAllAddressesChange(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		if _, err := w.put(w.awaitLeader(""), "r1"); err != nil {
			return false
		}
		net.crashAll()
		net.rotateAddresses()
		w.recover()
		if state := w.agree("after the move")[0]; state.Record("k", "r1") == nil {
			t.Error("the write from before the move is lost")
		}
		lost, _ := w.followers(w.awaitLeader(""))
		net.crash(lost)
		if err := net.node(w.awaitLeader(lost)).Remove(context.Background(), lost, operator); err != nil {
			t.Fatal(err)
		}
		w.rejoin(lost)
		w.agree("after a replacement")
		for _, m := range net.node(w.awaitLeader("")).Members() {
			if m.RaftAddress != net.address(m.Name) {
				t.Errorf("%s is shown at %s, want %s", m.Name, m.RaftAddress, net.address(m.Name))
			}
		}
		return true
	})
}

// keepsUp checks that a node gets each write at once, as soon as its log names the leader as a member.
func (w *simWorld) keepsUp(name, leader string) {
	node := w.net.node(name)
	await := func(what string, limit time.Duration, has func() bool) {
		for begun := time.Now(); !has(); time.Sleep(5 * time.Millisecond) {
			if time.Since(begun) > limit {
				w.t.Fatalf("after %s, %s still lacks %s", limit, name, what)
			}
		}
	}
	await("the leader as a member", 15*time.Second, func() bool {
		return slices.ContainsFunc(node.Members(), func(m cluster.MemberStatus) bool { return m.Name == leader })
	})
	for i := range 20 {
		id := fmt.Sprint("write-", i)
		if _, err := w.put(leader, id); err != nil {
			w.t.Fatal(err)
		}
		await(id, 200*time.Millisecond, func() bool {
			state, _ := node.Stale()
			return state.Record("k", id) != nil
		})
	}
}

// If this fails, a member that returns refuses a leader that has joined and moved while it was down.
func TestLaterLeaderHasMoved(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		w.agree("at the beginning")
		absent, _ := w.followers(w.awaitLeader(""))
		net.crash(absent)
		w.addVoter("n4")
		net.crash("n4")
		net.SetMachines(slices.Insert(slices.Clone(net.names), net.Place("n4"), "nobody"))
		net.start("n4")
		time.Sleep(5 * time.Second)
		if err := net.node(w.awaitLeader("")).Transfer(w.t.Context(), "n4"); err != nil {
			return false
		}
		net.start(absent)
		w.keepsUp(absent, "n4")
		return true
	})
}

// If this fails, an old copy of a node takes the place of the original while the whole cluster moves.
// With one other member it would be a majority.
func TestOldCopyWhileAllMove(t *testing.T) {
	for name, before := range map[string]func(net *simNet){
		"at once": func(*simNet) {},
		"after another restart": func(net *simNet) {
			net.start("n1")
			time.Sleep(time.Second)
			net.crash("n1")
		},
		"with a replica that stays": func(net *simNet) { net.start("r1") },
	} {
		t.Run(name, func(t *testing.T) {
			runStoryOf(t, []string{"n1", "n2", "n3", "r1"}, func(w *simWorld, net *simNet) bool {
				w.agree("at the beginning")
				net.crashAll()
				net.copyData("n2", "copy")
				net.rotateAddresses()
				before(net)
				w.keepCopyOut()
				return true
			})
		})
	}
}

// keepCopyOut starts the copy of n2 before the voters. The original must become the member.
func (w *simWorld) keepCopyOut() {
	net := w.net
	net.start("copy")
	net.start("n1")
	time.Sleep(10 * time.Second)
	if slices.ContainsFunc([]*cluster.Node{net.node("copy"), net.node("n1")}, (*cluster.Node).IsLeader) {
		w.t.Fatal("n1 and the copy of n2 have elected a leader")
	}
	net.start("n2")
	time.Sleep(time.Second)
	net.start("n3")
	w.awaitCopied("copy")
	net.crash("n3") // so that the original is needed
	time.Sleep(3 * time.Second)
	if _, err := w.put(w.awaitLeader("n3"), "r2"); err != nil {
		w.t.Errorf("write with the original: %v", err)
	}
	net.forgetLast()
	w.recover()
	w.agree("without the copy")
}
