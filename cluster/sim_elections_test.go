package cluster_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/sim"
)

var simElections = flag.Int("sim.elections", 40, "how often one seed tries to change the leader while messages are out of order")

const (
	// simElectionTimeout is the least time for which Raft waits for a leader, for votes and for a transfer.
	simElectionTimeout = 500 * time.Millisecond

	simCommitLimit = 2 * time.Second  // for a leader that has a working majority
	simHealLimit   = 15 * time.Second // for a cluster without faults, including its elections
)

// elections changes the leader again and again, while messages are late and out of order. Few orders
// are dangerous, so it takes many elections to meet one. They are cheap while no other clients run.
func (w *simWorld) elections(rng *rand.Rand) {
	for n := 0; n < *simElections && !w.t.Failed(); n++ {
		w.election(rng)
	}
}

// election gives the cluster a reason to change its leader, often while one member is slow. The other
// two must go on committing, and the cluster must commit when all faults are over.
func (w *simWorld) election(rng *rand.Rand) {
	slow, endSlowness := "", func() {}
	switch n := rng.IntN(20); {
	case n == 0:
		slow, endSlowness = w.holdSnapshot(rng)
	case n <= 4:
		slow, endSlowness = w.hangDisk(rng)
	case n <= 12:
		slow = pick(rng, w.net.names)
		endSlowness = w.net.Hold(someMessages(rng, slow))
		_ = w.probe(w.leader()) // so that it may fall behind
	}
	endOvertaking := w.overtake(rng)
	endRefusals := w.feignDeath(rng)
	w.unseat(rng, slow)
	endRefusals()
	endOvertaking()
	w.awaitCommit(slow)
	endSlowness()
	w.awaitCommit("")
}

// unseat gives the cluster a reason to elect another leader, and the time to begin that election.
func (w *simWorld) unseat(rng *rand.Rand, slow string) {
	leader := w.leader()
	to := pick(rng, []string{"", slow, slow, pick(rng, w.net.names)})
	switch rng.IntN(8) {
	case 0:
		w.net.crash(leader)
		time.Sleep(upTo(rng, simElectionTimeout))
		w.net.start(leader)
		time.Sleep(2 * simElectionTimeout)
	case 1:
		release := w.net.Hold(func(m sim.Message) bool { return m.From == leader })
		time.Sleep(upTo(rng, 3*simElectionTimeout))
		release()
	case 2, 3, 4:
		w.transfer(rng, leader, to)
	default: // the transfer is late, and may have timed out when it arrives
		release := w.net.Hold(func(m sim.Message) bool { return m.Kind == sim.KindTransfer && !m.Answer })
		late := time.After(simElectionTimeout/2 + upTo(rng, 2*simElectionTimeout))
		var transfer sync.WaitGroup
		transfer.Go(func() { w.transfer(rng, leader, to) })
		<-late
		release()
		transfer.Wait()
	}
	time.Sleep(10 * simDelay)
}

// transfer asks a leader to hand over to a member, or to any. Like an operator, it may retry.
func (w *simWorld) transfer(rng *rand.Rand, leader, to string) {
	node := w.net.node(leader)
	for tries := 1 + rng.IntN(4); node != nil && tries > 0; tries-- {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		err := node.Transfer(ctx, to)
		cancel()
		if err == nil {
			return
		}
	}
}

// someMessages chooses a kind of messages between one member and the others: the requests to it, the
// responses to it, or its own responses.
func someMessages(rng *rand.Rand, member string) func(sim.Message) bool {
	kind := pick(rng, []sim.Kind{sim.KindHeartbeat, sim.KindPreVote, sim.KindVote, sim.KindEntries, sim.KindEntries, sim.KindEntries})
	switch rng.IntN(3) {
	case 0:
		return func(m sim.Message) bool { return m.Kind == kind && m.To == member && !m.Answer }
	case 1:
		return func(m sim.Message) bool { return m.Kind == kind && m.To == member && m.Answer }
	}
	return func(m sim.Message) bool { return m.Kind == kind && m.From == member && m.Answer }
}

// hangDisk keeps a follower busy with a write until thaw is called. Its connections stay alive meanwhile, which held
// messages don't achieve.
func (w *simWorld) hangDisk(rng *rand.Rand) (follower string, thaw func()) {
	leader := w.leader()
	follower = w.net.names[(w.net.Place(leader)+1+rng.IntN(2))%3]
	thaw = sync.OnceFunc(w.net.logOf(follower).Hang())
	time.AfterFunc(simHealLimit, thaw) // a crash waits for the write
	_ = w.probe(leader)
	return follower, thaw
}

// holdSnapshot lets a follower fall behind the leader's log. It holds back the snapshot that the follower
// then needs, or the response to it, until release is called.
func (w *simWorld) holdSnapshot(rng *rand.Rand) (follower string, release func()) {
	leader, answer := w.leader(), rng.IntN(2) == 0
	follower = w.net.names[(w.net.Place(leader)+1+rng.IntN(2))%3]
	resume := w.fallBehind(leader, follower)
	release = w.net.Hold(func(m sim.Message) bool { return m.Kind == sim.KindSnapshot && m.Answer == answer })
	resume()
	time.Sleep(upTo(rng, 100*time.Millisecond))
	return follower, release
}

// fallBehind holds back the entries for a follower until the leader has replaced them with a snapshot.
func (w *simWorld) fallBehind(leader, follower string) (resume func()) {
	resume = w.net.Hold(func(m sim.Message) bool {
		return (m.Kind == sim.KindEntries || m.Kind == sim.KindSnapshot) && m.To == follower && !m.Answer
	})
	time.Sleep(100 * time.Millisecond) // so that the held call is one without the new entries
	var writes sync.WaitGroup
	for range 2 * simSnapshotEntries {
		writes.Go(func() { _ = w.probe(leader) })
	}
	writes.Wait()
	time.Sleep(simSnapshotInterval)
	return resume
}

// overtake disturbs the next election. From the first request for a vote on, Raft's messages to one node
// are held back, until a request of a chosen kind has overtaken them. A client's write arrives in
// between. The returned function ends the fault, unless it is under way.
func (w *simWorld) overtake(rng *rand.Rand) (cancel func()) {
	// The node is the candidate, the leader, or any. Heartbeats are chosen most often, because Raft and
	// the transport have a separate path for them.
	const candidate = ""
	node := pick(rng, []string{candidate, candidate, w.leader(), w.leader(), pick(rng, w.net.names)})
	first := pick(rng, []sim.Kind{sim.KindHeartbeat, sim.KindHeartbeat, sim.KindHeartbeat, sim.KindPreVote, sim.KindVote, sim.KindEntries})
	limit, gap := simElectionTimeout+upTo(rng, simElectionTimeout), upTo(rng, 20*time.Millisecond)

	begun, overtaken, cancelled, done := make(chan struct{}), make(chan struct{}), make(chan struct{}), make(chan struct{})
	release := w.net.Hold(func(m sim.Message) bool {
		if !isClosed(begun) && m.Kind == sim.KindVote && !m.Answer {
			if node == candidate {
				node = m.From
			}
			close(begun)
		}
		if !isClosed(begun) || m.To != node || m.Kind == sim.KindTransfer {
			return false
		}
		passes := m.Kind == first && !m.Answer
		if passes && !isClosed(overtaken) {
			close(overtaken)
		}
		return !passes
	})
	go func() {
		defer close(done)
		defer release()
		select {
		case <-begun:
		case <-cancelled:
			return
		}
		select {
		case <-overtaken:
			time.Sleep(simDelay + gap)
			_ = w.probe(node)
		case <-time.After(limit):
		}
	}()
	return func() {
		close(cancelled)
		<-done
	}
}

// awaitCommit waits until a leader commits a write. The member slow, if any, need not take part, and
// nothing is expected while it leads.
func (w *simWorld) awaitCommit(slow string) {
	term, since := uint64(0), time.Now()
	for end := since.Add(simHealLimit); !w.t.Failed(); time.Sleep(50 * time.Millisecond) {
		w.readmit()
		leader, leaderTerm := w.raftLeader()
		err := w.probe(leader)
		if err == nil || leader != "" && leader == slow {
			return
		}
		if leader == "" || leaderTerm != term {
			term, since = leaderTerm, time.Now()
		}
		if time.Since(since) > simCommitLimit {
			w.t.Errorf("no commit: %s has led term %d for %s with a working majority: %v", leader, term, simCommitLimit, err)
		} else if time.Now().After(end) {
			w.t.Errorf("no commit: a majority has been working for %s", simHealLimit)
		}
	}
}

// raftLeader returns the node that Raft has made the leader, whether or not it accepts writes. The name
// is empty if there is none.
func (w *simWorld) raftLeader() (leader string, term uint64) {
	for _, name := range w.net.names {
		if status := w.net.node(name).Status(); status.Role == "leader" && status.Term > term {
			leader, term = name, status.Term
		}
	}
	return leader, term
}

// probe sends a write to a node. It fails unless that is committed at once.
func (w *simWorld) probe(name string) error {
	node := w.net.node(name)
	if node == nil {
		return sim.ErrRefused
	}
	id := fmt.Sprint("admin-probe-", w.probes.Add(1))
	_, err := node.Propose(context.Background(), 50*time.Millisecond, fsm.NewCommand(w.request(id), &fsm.Put{Key: "probe", Value: []byte(id)}))
	return err
}

func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }

func upTo(rng *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(rng.Int64N(int64(most)))
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
