package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// faults starts and ends random faults, up to three at a time. The messages of the first election
// among them are out of order.
func (w *simWorld) faults(rng *rand.Rand, end time.Time) {
	for time.Now().Before(end) {
		time.Sleep(time.Duration(500+rng.IntN(4_000)) * time.Millisecond)
		endOvertaking := w.overtake(rng)
		for range 1 + rng.IntN(3) {
			w.fault(rng)
			time.Sleep(time.Duration(rng.IntN(1_500)) * time.Millisecond)
			w.readmit()
		}
		time.Sleep(time.Duration(200+rng.IntN(4_000)) * time.Millisecond)
		endOvertaking()
		w.recover()
		w.delayCatchingUp(rng)
	}
}

// delayCatchingUp may hold back the entries or snapshots with which members catch up after a fault, or
// the responses to them. So they can arrive during the next fault, or after another election.
func (w *simWorld) delayCatchingUp(rng *rand.Rand) {
	kind, answer, member := pick(rng, []sim.Kind{sim.KindEntries, sim.KindSnapshot}), rng.IntN(2) == 0, pick(rng, w.net.names)
	time.AfterFunc(upTo(rng, 4*time.Second), w.net.Hold(func(m sim.Message) bool {
		return m.Kind == kind && m.Answer == answer && (kind == sim.KindSnapshot || m.To == member)
	}))
}

func (w *simWorld) fault(rng *rand.Rand) {
	victim, other := pick(rng, w.net.names), pick(rng, w.net.names)
	if rng.IntN(2) == 0 {
		victim = w.leader()
	}
	switch rng.IntN(13) {
	case 0:
		w.net.crash(victim)
	case 1:
		w.net.Isolate(victim)
	case 2:
		w.net.Silence(victim)
	case 3:
		w.net.SetLink(victim, other, sim.Link{Lost: true})
	case 4:
		w.net.SetLink(victim, other, sim.Link{Slow: time.Duration(rng.IntN(600)) * time.Millisecond})
	case 5:
		for _, name := range w.net.names {
			w.net.crash(name)
		}
	case 6:
		w.transfer(rng, victim, pick(rng, []string{"", other}))
	case 7, 8:
		w.replace(victim)
	case 9:
		w.net.logOf(victim).FailNext(new(pick(rng, []raft.LogType{raft.LogCommand, raft.LogCommand, raft.LogConfiguration})))
	case 10, 11:
		w.slowDown(rng, victim, other)
	case 12:
		w.fillDisk(rng, victim)
	}
}

// fillDisk leaves a disk space for the clients' small entries, and sends a write that is too large for it.
func (w *simWorld) fillDisk(rng *rand.Rand, victim string) {
	left := 1<<10 + rng.IntN(16<<10)
	w.net.logOf(victim).Fill(left)
	if node := w.net.node(w.leader()); node != nil {
		request := w.request(fmt.Sprint("admin-probe-", w.probes.Add(1)))
		_, _ = node.Propose(context.Background(), 50*time.Millisecond, fsm.NewCommand(request, &fsm.Put{Key: "probe", Value: make([]byte, left)}))
	}
}

// slowDown makes a disk or a line slow, pauses all machines, or lets a node dial only one way.
func (w *simWorld) slowDown(rng *rand.Rand, victim, other string) {
	switch rng.IntN(4) {
	case 0:
		w.net.logOf(victim).SetSync(upTo(rng, 400*time.Millisecond))
	case 1:
		w.net.SetLink(victim, other, sim.Link{Rate: 8<<10 + rng.IntN(256<<10)})
	case 2:
		w.net.Pause(upTo(rng, 2*time.Second))
	case 3:
		w.net.SetLink(other, victim, sim.Link{NoDial: true})
	}
}

// replace removes a member that is down, as operators do when its disk is lost. Once it is
// started again, it must find out by itself that it is no longer a member.
func (w *simWorld) replace(victim string) {
	w.net.crash(victim)
	node := w.net.node(w.leader())
	if node == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := node.Remove(ctx, victim, operator); err == nil {
		w.removals++
	}
}

// recover ends all faults. A removed member comes back as a new one.
func (w *simWorld) recover() {
	w.net.Heal()
	for _, name := range w.net.names {
		w.net.logOf(name).FailNext(nil)
		w.net.logOf(name).Empty()
		w.net.logOf(name).SetSync(0)
		if w.net.node(name) == nil {
			w.net.start(name)
		}
	}
	w.readmit()
}

// readmit restarts nodes that have stopped, as a supervisor does. It deletes the data of removed
// members first, as an operator does, and lets them join again.
func (w *simWorld) readmit() {
	for _, name := range w.net.names {
		node := w.net.node(name)
		if node != nil && w.removedUnaware(node) {
			w.rejoin(name)
			continue
		}
		if node == nil || node.Err() == nil {
			continue
		}
		if strings.HasSuffix(node.Err().Error(), "start this node again") {
			w.t.Logf("%s stopped: %v", name, node.Err())
			w.net.crash(name)
			w.net.start(name)
			continue
		}
		if known, ok := errors.AsType[*cluster.Error](node.Err()); !ok || known.Reason != cluster.Removed {
			w.t.Errorf("%s stopped: %v", name, node.Err())
		}
		w.rejoin(name)
	}
}

// removedUnaware reports whether a new member was removed before it had received anything. It knows no
// address at which it could learn that, so only its operator can stop it.
func (w *simWorld) removedUnaware(node *cluster.Node) bool {
	own, leader := node.Status(), w.net.node(w.leader())
	if own.Role != "follower" || len(node.Members()) > 0 || leader == nil || !leader.IsLeader() {
		return false
	}
	return !slices.ContainsFunc(leader.Members(), func(m cluster.MemberStatus) bool { return m.ServerID == own.ServerID })
}

func (w *simWorld) rejoin(name string) {
	w.net.crash(name)
	w.net.wipe(name)
	w.net.nodes[name].join = true
	w.net.start(name)
}
