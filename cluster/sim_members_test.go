package cluster_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
	"github.com/fencekv/fencekv/test/kit/nodetest"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// If this fails, an operator can end a cluster by removing a healthy node while another one is
// down. Removing the one that is down must work.
func TestRemoveKeepsMajority(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		var others []string
		for _, name := range net.names {
			if name != leader {
				others = append(others, name)
			}
		}
		healthy, dead := others[0], others[1]
		net.crash(dead)
		remove := func(name string) error {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			return net.node(leader).Remove(ctx, name, operator)
		}
		for _, name := range []string{healthy, leader} {
			var refused *cluster.Error
			if err := remove(name); !errors.As(err, &refused) || refused.Reason != cluster.Conflict || refused.Unknown {
				w.t.Fatalf("with %s down, to remove %s: %v", dead, name, err)
			}
		}
		if _, err := w.put(leader, "r1"); err != nil {
			w.t.Errorf("write after the refusals: %v", err)
		}
		if err := remove(dead); err != nil {
			w.t.Errorf("remove the dead one: %v", err)
		}
		if _, err := w.put(leader, "r2"); err != nil {
			w.t.Errorf("write after the removal: %v", err)
		}
		return true
	})
}

// If this fails, a single member can stop all writes for good, by asking for votes in the highest
// possible term.
func TestForgedVoteRequests(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		for _, name := range net.names {
			as := net.nodes["n1"]
			if name == "n1" {
				as = net.nodes["n2"]
			}
			header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(as.identity.ServerID()), Addr: []byte(net.address(as.name))}
			forged := &raft.RequestVoteRequest{RPCHeader: header, Term: math.MaxUint64, LeadershipTransfer: true}
			port, err := transport.Listen(transport.Config{
				Listener: net.Listen("outsider", sim.PeerPort), Dial: net.Dial(context.Background(), as.name),
				Self: as.identity.ServerID(), Key: as.identity.PrivateKey(),
			})
			if err != nil {
				w.t.Fatal(err)
			}
			victim := net.nodes[name].identity.ServerID()
			port.Serve(&nodetest.Outsider{
				Cluster: as.identity.ClusterID, Members: map[raft.ServerID]raft.ServerAddress{victim: raft.ServerAddress(net.address(name))},
			})
			transport := port.RaftTransport(time.Second)
			if err := transport.RequestVote(victim, "", forged, &raft.RequestVoteResponse{}); err == nil || !strings.Contains(err.Error(), "too far above") {
				w.t.Errorf("%s answers a forged request: %v", name, err)
			}
			transport.CloseStreams()
			_ = transport.Close()
		}
		net.crash(leader)
		next := w.awaitLeader(leader)
		net.start(leader)
		if _, err := w.put(next, "r1"); err != nil {
			w.t.Errorf("write after forged requests for votes: %v", err)
		}
		return true
	})
}

// If this fails, a request to join can change the address of a member. Clients and nodes would then
// send values and credentials to that address.
func TestJoinChangesNoMember(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		time.Sleep(3 * time.Second) // until the store has the records of all members
		before := net.node(leader).Members()
		for _, m := range before {
			for _, address := range []string{m.RaftAddress, "elsewhere"} {
				joiner := cluster.Joiner{Name: m.Name, ServerID: m.ServerID, RaftAddress: address}
				_, err := net.node(leader).Join(context.Background(), joiner, fsm.Who{})
				refused, _ := errors.AsType[*cluster.Error](err)
				if moves := address == "elsewhere"; moves != (refused != nil && refused.Reason == cluster.Conflict) {
					w.t.Errorf("join %s again at %s: %v", m.Name, address, err)
				}
				if after := net.node(leader).Members(); !slices.Equal(before, after) {
					w.t.Errorf("after a request to join %s again at %s the members are %+v, before %+v", m.Name, address, after, before)
				}
			}
		}
		return true
	})
}

// If this fails, nobody can find out who has let a strange node into the cluster.
func TestJoinSaysWho(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := net.node(w.awaitLeader(""))
		joiner := cluster.Joiner{Name: "n4", ServerID: "n4-1", RaftAddress: "nowhere"}
		if _, err := leader.Join(context.Background(), joiner, fsm.Who{Principal: "kim"}); err != nil {
			return false
		}
		state, _ := leader.Stale()
		for e := range state.Events(0) {
			if slices.Contains(e.Decision.Names, "n4") && e.Decision.Author == "kim" {
				return true
			}
		}
		w.t.Error("the evidence log does not say that kim has added n4")
		return true
	})
}

// If this fails, a node whose join was interrupted can never join, or its name is lost for good.
func TestInterruptedJoin(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := net.node(w.awaitLeader(""))
		propose := func(id string, op fsm.Op) bool {
			d, err := leader.Propose(context.Background(), time.Minute, fsm.NewCommand(fsm.Request{ID: id, Credential: fsm.SocketCredential}, op))
			return err == nil && d.Outcome == fsm.OutcomeApplied
		}
		join := func(id, secret string) error {
			_, err := leader.Join(context.Background(), cluster.Joiner{Name: "n4", ServerID: id, RaftAddress: "nowhere", JoinSecret: secret}, fsm.Who{})
			return err
		}
		// The leader died after it had recorded n4, before Raft's configuration had it.
		first := fsm.Member{Name: "n4", ServerID: "n4-1", RaftAddress: "nowhere"}
		secrets := []fsm.Credential{{ID: "a", Join: "n4"}, {ID: "b", Join: "n4"}}
		if !propose("1", &fsm.ChangeAccess{Credentials: secrets}) || !propose("2", &fsm.SetMember{Member: first, JoinSecret: "a"}) {
			return false
		}
		if refused, _ := errors.AsType[*cluster.Error](join("n4-2", "b")); refused == nil || refused.Reason != cluster.Forbidden {
			w.t.Errorf("another node with the same name: %v", refused)
		}
		for range 2 {
			if err := join("n4-1", cluster.SpentSecret); err != nil {
				w.t.Errorf("the node asks again: %v", err)
			}
		}
		if err := leader.Remove(context.Background(), "n4", operator); err != nil {
			w.t.Errorf("remove the node: %v", err)
		}
		if refused, _ := errors.AsType[*cluster.Error](join("n4-1", cluster.SpentSecret)); refused == nil || refused.Reason != cluster.Unauthenticated {
			w.t.Errorf("the removed node asks again: %v", refused)
		}
		if !propose("3", &fsm.SetMember{Member: first}) {
			return false
		}
		if err := leader.Remove(context.Background(), "n4", operator); err != nil {
			w.t.Errorf("remove a node that never joined: %v", err)
		}
		if err := join("n4-2", "b"); err != nil {
			w.t.Errorf("another node after that: %v", err)
		}
		return true
	})
}

// If this fails, an operator who removes a member twice learns that it is gone, and it stays in the cluster.
// The leader loses its followers while it removes the member, a little later in each story.
func TestRemovedAgain(t *testing.T) {
	for delay := time.Duration(0); delay < 30*time.Millisecond; delay += time.Millisecond {
		runStory(t, func(w *simWorld, net *simNet) bool {
			leader := w.awaitLeader("")
			victim, other := w.followers(leader)
			time.Sleep(3 * time.Second)
			remove := func() error {
				ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
				defer cancel()
				return net.node(leader).Remove(ctx, victim, operator)
			}
			time.AfterFunc(delay, func() { net.Silence(leader) })
			if remove() == nil {
				return true
			}
			missing, _ := errors.AsType[*cluster.Error](remove())
			if missing == nil || missing.Reason != cluster.NoSuchMember {
				return true
			}
			net.crash(leader)
			net.Heal()
			w.awaitLeader(leader)
			for _, m := range net.node(other).Members() {
				if m.Name == victim {
					w.t.Errorf("after %s: %s is no member, and then it is one", delay, victim)
				}
			}
			return true
		})
	}
}

// If this fails, anybody who reaches Raft's port can change the address of a running member.
func TestForgedAnnouncement(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader := w.awaitLeader("")
		time.Sleep(3 * time.Second)
		before := net.node(leader).Members()
		for _, m := range before {
			if m.Leader {
				continue // a node ignores announcements about itself
			}
			var e codec.Encoder
			fsm.EncodeMember(&e, &fsm.Member{Name: m.Name, ServerID: m.ServerID, HTTPAddress: "http://forger", RaftAddress: "forger", Moves: 9, Format: 1})
			const announce = 3
			for _, name := range net.names {
				_, _ = net.node(name).ServePeer(context.Background(), raft.ServerID(m.ServerID), announce, e.Bytes)
			}
		}
		if after := net.node(leader).Members(); !slices.Equal(before, after) {
			w.t.Errorf("after forged announcements the members are %+v, before %+v", after, before)
		}
		return true
	})
}

// If this fails, a leader that was paused can stop a member for good. The member joined during the
// pause, so the old leader does not know it and takes it for a removed one.
func TestDeposedLeaderExpelsNobody(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		old := w.awaitLeader("")
		joiner := cluster.Joiner{Name: "n4", ServerID: "n4-1", RaftAddress: "nowhere"}
		expelled := func() bool { return net.node(old).Expelled(raft.ServerID(joiner.ServerID)) }
		if !expelled() {
			w.t.Error("the leader is not certain that a stranger is no member")
		}
		net.delayHeartbeatAnswers(old)
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_, err := net.node(w.awaitLeader(old)).Join(ctx, joiner, fsm.Who{})
		if err != nil || !net.node(old).IsLeader() {
			return false
		}
		if expelled() {
			w.t.Errorf("%s, which does not lead any more, takes a new member for a removed one", old)
		}
		return true
	})
}

// If this fails, a node trusts a URL at which no voter has answered, or distrusts one at which a
// voter has.
func TestVoterURLs(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		w.awaitLeader("")
		time.Sleep(3 * time.Second)
		urls := func(want ...string) {
			w.t.Helper()
			got := net.node("n1").VoterURLs()
			slices.Sort(got)
			if !slices.Equal(got, want) {
				w.t.Errorf("n1 trusts %q, want %q", got, want)
			}
		}
		urls("http://n2", "http://n3")
		for _, url := range []string{"http://nowhere", "http://n3"} {
			lie := fsm.Member{Name: "n2", ServerID: string(net.nodes["n2"].identity.ServerID()), RaftAddress: net.address("n2"), HTTPAddress: url}
			net.crash("n2") // otherwise it would correct its address
			leader := w.awaitLeader("n2")
			if _, err := net.node(leader).Propose(context.Background(), time.Minute, &fsm.Command{Op: &fsm.SetMember{Member: lie}}); err != nil {
				w.t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
			urls("http://n3")
		}
		return true
	})
}

// operator changes the members over the admin socket, which works with access control and without.
var operator = fsm.SocketCaller(0, "n1")
