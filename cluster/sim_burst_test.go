package cluster_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
)

// If this fails, two of three nodes run and still take no write. One is a former leader with many entries
// that were never committed, and the other must find where their logs part.
func TestFormerLeaderWithBurstFormsMajority(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		w.settledCluster()
		return w.playBursts(bursts{
			first: 200, second: 200, oneWay: 30 * time.Millisecond, snapshots: time.Hour,
			cutOff: net.Silence, lose: net.crash, bound: 5 * time.Second,
		}) >= 200
	})
}

// bursts are the writes of two leaders in a row. The first is cut off during its burst, and returns when another
// voter is lost.
type bursts struct {
	first, second int // writes
	oneWay        time.Duration
	cutAfter      time.Duration // from a few early writes
	snapshots     time.Duration // their interval. A snapshot spares the search for the last common entry
	cutOff, lose  func(name string)
	bound         time.Duration // for the two that are left to serve
}

// randomBursts is the part of TestSimulation in which logs differ by thousands of entries.
func (w *simWorld) randomBursts(rng *rand.Rand) {
	oneWay := 20*time.Millisecond + upTo(rng, 30*time.Millisecond)
	w.playBursts(bursts{
		first: 1_000 + rng.IntN(2_000), second: 1_000 + rng.IntN(1_000), oneWay: oneWay, cutAfter: upTo(rng, 3*oneWay),
		cutOff:    pick(rng, []func(string){w.net.Silence, w.net.Isolate}),
		lose:      pick(rng, []func(string){w.net.Silence, w.net.Isolate, w.net.crash}),
		snapshots: pick(rng, []time.Duration{time.Second, time.Hour, time.Hour}),
		bound:     simHealLimit + 60*2*oneWay,
	})
}

// playBursts returns by how many entries the two logs differed. It leaves a healthy cluster.
func (w *simWorld) playBursts(b bursts) (conflicts int) {
	net := w.net
	net.SetDistance(b.oneWay)
	w.restartWithSnapshots(b.snapshots)
	former := w.awaitLeader("")
	early := make(chan []burstWrite)
	go func() { early <- w.putAtOnce(former, b.first/20) }() // these may still reach the others
	time.Sleep(b.cutAfter)
	b.cutOff(former)
	first := append(w.putAtOnce(former, b.first), <-early...)
	next := w.awaitLeader(former)
	common := net.lastEntry(next).Index - 2 // before the two entries with which a term begins
	second := w.putAtOnce(next, b.second)
	conflicts = int(min(net.lastEntry(former).Index, net.lastEntry(next).Index)) - int(common)

	net.Heal()
	b.lose(next)
	began := time.Now()
	for w.serves(former, b.bound) != nil && time.Since(began) < b.bound {
		time.Sleep(100 * time.Millisecond)
		w.readmit() // a snapshot can make it exit, see raftfix.Raft.WatchLog
	}
	w.t.Logf("bursts: %d entries conflict, with round trips of %s and snapshots every %s; waited %s", conflicts, 2*b.oneWay, b.snapshots, time.Since(began))
	if took := time.Since(began); took >= b.bound {
		w.t.Fatalf("no progress: %s has not served after %s", former, took)
	}
	w.recover()
	state := w.agree("after the bursts")[0]
	w.checkBurst(state, first)
	w.checkBurst(state, second)
	net.SetDistance(0)
	w.restartWithSnapshots(0)
	return conflicts
}

// restartWithSnapshots restarts all nodes with another interval between snapshots.
func (w *simWorld) restartWithSnapshots(interval time.Duration) {
	for _, name := range w.net.names {
		w.net.crash(name)
		w.net.nodes[name].interval = interval
		w.net.start(name)
	}
	w.awaitVoters()
}

// burstWrite is a write of a burst, and how it ended.
type burstWrite struct {
	id  string
	err error
}

// putAtOnce sends count writes to a node, and waits until each has succeeded or failed.
func (w *simWorld) putAtOnce(name string, count int) []burstWrite {
	writes := make([]burstWrite, count)
	var open sync.WaitGroup
	open.Add(count)
	for i := range writes {
		writes[i].id = fmt.Sprint("admin-burst-", w.probes.Add(1))
		request := w.request(writes[i].id)
		request.Base, request.HasBase = 0, false // it is sent only once
		w.net.node(name).StartPropose(time.Now().Add(10*time.Second), fsm.NewCommand(request, &fsm.Put{Key: "burst"}), func(_ *fsm.Decision, err error) {
			writes[i].err = err
			open.Done()
		})
	}
	open.Wait()
	return writes
}

// checkBurst compares each known outcome with the store.
func (w *simWorld) checkBurst(state *fsm.State, writes []burstWrite) {
	for _, write := range writes {
		if failed, ok := errors.AsType[*cluster.Error](write.err); ok && failed.Unknown {
			continue
		}
		if record := state.Record("burst", write.id); (record != nil) != (write.err == nil) {
			w.t.Fatalf("%s ended with the error %v, but its record is %+v", write.id, write.err, record)
		}
	}
}
