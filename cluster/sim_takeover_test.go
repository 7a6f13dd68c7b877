package cluster_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fencekv/fencekv/test/kit/sim"
)

// feignDeath sometimes makes the leader look dead to one follower or to both.
func (w *simWorld) feignDeath(rng *rand.Rand) (end func()) {
	leader := w.leader()
	if leader == "" || rng.IntN(6) > 0 {
		return func() {}
	}
	first, second := w.followers(leader)
	return w.net.Refuse(leader, pick(rng, [][]string{{first}, {second}, {first, second}})...)
}

// settledLeader returns a leader that all nodes follow, and its term.
func (w *simWorld) settledLeader() (string, uint64) {
	w.awaitLeader("")
	time.Sleep(4 * simElectionTimeout)
	return w.raftLeader()
}

// If this fails, nobody can write for a second after the leader's process has died.
func TestDeadLeaderIsReplacedAtOnce(t *testing.T) {
	for try := range 9 { // either follower may lack entries, or none
		runStory(t, func(w *simWorld, net *simNet) bool {
			leader, term := w.settledLeader()
			first, second := w.followers(leader)
			slow := []string{first, second, ""}[try%3]
			release := net.Hold(func(m sim.Message) bool {
				return m.From == leader && m.To == slow && m.Kind == sim.KindEntries && !m.Answer
			})
			if _, err := w.put(leader, "before"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(simElectionTimeout / 2) // for a heartbeat, because the end of the held stream is held too
			died := time.Now()
			net.crash(leader)
			defer release()
			next := w.awaitLeader(leader)
			if took, now := time.Since(died), net.node(next).Status().Term; took > simElectionTimeout/2 || now != term+1 {
				t.Errorf("with %q behind, %s led term %d after %s, want term %d at once", slow, next, now, took, term+1)
			}
			return true
		})
	}
}

// If this fails, a short pause of the leader or of the network causes an election.
func TestQuietLeaderKeepsItsTime(t *testing.T) {
	for name, fault := range map[string]func(*simNet, string){"silent": (*simNet).Silence, "unreachable": (*simNet).Isolate} {
		runStory(t, func(w *simWorld, net *simNet) bool {
			leader, term := w.settledLeader()
			fault(net, leader)
			time.Sleep(simElectionTimeout * 3 / 4) // the last heartbeat may be a fifth of the timeout old
			for _, node := range net.names {
				if now := net.node(node).Status().Term; now != term {
					t.Errorf("%s leader: %s went from term %d to %d before the timeout", name, node, term, now)
				}
			}
			return true
		})
	}
}

// If this fails, a wrong firewall rule on one follower deposes a leader that works.
func TestOneRefusedFollowerDeposesNobody(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, term := w.settledLeader()
		first, second := w.followers(leader)
		for _, follower := range []string{first, second, first, second} {
			end := net.Refuse(leader, follower)
			time.Sleep(2 * simElectionTimeout)
			end()
			time.Sleep(100 * time.Millisecond) // a refusal may be on its way, and a write would share that dial
			if now, nowTerm := w.raftLeader(); now != leader || nowTerm != term {
				t.Errorf("after %s was refused, %q leads term %d instead of %s term %d", follower, now, nowTerm, leader, term)
				break
			}
			if _, err := w.put(follower, follower); err != nil {
				t.Errorf("%s has not found back to the leader: %v", follower, err)
			}
		}
		return true
	})
}
