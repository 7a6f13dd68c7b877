package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/test/kit/sim"
)

// runNewcomerStory runs a story for each way in which a node can be a member without having an entry of the
// log. It knows no member's address then. The node is down when the story begins.
func runNewcomerStory(t *testing.T, story func(w *simWorld, net *simNet, name string)) {
	const name = "n3"
	for _, c := range []struct{ joins, heardLeader bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("joins=%t,heardLeader=%t", c.joins, c.heardLeader), func(t *testing.T) {
			runStory(t, func(w *simWorld, net *simNet) bool {
				release := net.Hold(func(m sim.Message) bool {
					return m.To == name && (m.Kind != sim.KindHeartbeat || !c.heardLeader)
				})
				leader := w.awaitLeader("")
				if c.joins {
					if err := net.node(leader).Remove(w.t.Context(), name, operator); err != nil {
						w.t.Fatal(err)
					}
					net.nodes[name].joinURL, _ = w.followers(leader) // which can't commit a new address
					w.rejoin(name)
				}
				time.Sleep(3 * time.Second)
				net.crash(name)
				release()
				if last, _ := net.logOf(name).LastIndex(); last > 0 || net.nodes[name].identity.ClusterID == "" {
					return false
				}
				story(w, net, name)
				return true
			})
		})
	}
}

// If this fails, a new node never becomes ready if it gets another address before its first entry. That
// happens to a container that restarts during its first snapshot, or when a wrong address is corrected.
func TestNewcomerMoves(t *testing.T) {
	runNewcomerStory(t, func(w *simWorld, net *simNet, name string) {
		net.SetMachines(slices.Insert(slices.Clone(net.names), net.Place(name), "nobody"))
		net.SetLink(name, net.nodes[name].joinURL, sim.Link{Lost: true, Reported: true}) // its first greeting fails
		net.start(name)
		time.Sleep(time.Second)
		net.Heal()
		if found := w.agree("after the move")[0].Member(name); found.RaftAddress != net.address(name) {
			w.t.Errorf("%s is recorded at %s, want %s", name, found.RaftAddress, net.address(name))
		}
	})
}

// If this fails, a new node refuses its leader for seconds, because its first entries name the address at which
// that leader has joined. A leader that needs the new node steps down meanwhile.
func TestNewcomerMeetsMovedLeader(t *testing.T) {
	runNewcomerStory(t, func(w *simWorld, net *simNet, name string) {
		net.crashAll()
		net.rotateAddresses()
		w.recover()
		w.keepsUp(name, w.awaitLeader(""))
	})
}

// If this fails, a new node without --tls-ca waits for ever if it restarts before it has heard a leader.
func TestNewcomerRestartsWithoutCA(t *testing.T) {
	runNewcomerStory(t, func(w *simWorld, net *simNet, name string) {
		net.nodes[name].lacksCA = net.nodes[name].join // --peers needs the CA from the start
		net.start(name)
		w.agree("after the restart")
	})
}

// If this fails, the copy of a new node waits for ever beside the original, and does not say why.
func TestCopyOfNewcomer(t *testing.T) {
	runNewcomerStory(t, func(w *simWorld, net *simNet, name string) {
		w.startWithCopy(name)
		net.forgetLast()
		w.agree("with the original")
	})
}

// addVoter lets a further machine join, and gives it the time to get its vote.
func (w *simWorld) addVoter(name string) {
	net := w.net
	net.mu.Lock()
	net.setNames(append(slices.Clone(net.names), name))
	net.nodes[name] = &simNode{name: name, free: 1 << 40}
	net.mu.Unlock()
	w.rejoin(name)
	time.Sleep(5 * time.Second)
}

// If this fails, a new node never accepts a leader that has joined while it was down.
func TestNewcomerMeetsLaterLeader(t *testing.T) {
	runNewcomerStory(t, func(w *simWorld, net *simNet, name string) {
		w.addVoter("n4")
		if err := net.node(w.awaitLeader("")).Transfer(w.t.Context(), "n4"); err != nil {
			w.t.Fatal(err)
		}
		net.start(name)
		w.agree("under the later leader")
	})
}

// If this fails, the copy of a new node waits until the original is down, and takes its vote with an empty log.
func TestCopyOfNewcomerStaysBanned(t *testing.T) {
	runNewcomerStory(t, func(w *simWorld, net *simNet, name string) {
		net.copyData(name, "copy")
		net.start(name)
		time.Sleep(3 * time.Second)
		net.Isolate(name) // so that only the copy can find the original
		net.SetLink("copy", name, sim.Link{})
		net.SetLink(name, "copy", sim.Link{})
		net.start("copy")
		w.awaitCopied("copy")
		net.crash(name)
		net.start("copy")
		w.awaitCopied("copy")
	})
}

// If this fails, a new node that restarts without --join or --peers founds a second cluster with the same
// ID, and both grant the same locks.
func TestNewcomerFoundsNoCluster(t *testing.T) {
	runNewcomerStory(t, func(w *simWorld, net *simNet, name string) {
		net.nodes[name].alone = true
		net.start(name)
		time.Sleep(5 * time.Second)
		node := net.node(name)
		if refused := strings.Contains(fmt.Sprint(node.Err()), "--join"); !refused && len(node.Members()) != 3 {
			w.t.Fatalf("it has the members %+v, and stops with %v", node.Members(), node.Err())
		}
		net.crash(name)
		net.nodes[name].alone = false
		net.start(name)
		w.agree("with its flags")
	})
}
