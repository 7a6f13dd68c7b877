package cluster_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster/internal/raftfix"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/sim"
)

const betweenRegions = 60 * time.Millisecond // round trip

// runDistantStory runs a story in a cluster whose nodes have at least this round trip.
func runDistantStory(t *testing.T, roundTrip time.Duration, story func(w *simWorld, leader, a, b string)) {
	t.Helper()
	runStory(t, func(w *simWorld, net *simNet) bool {
		net.SetDistance(roundTrip / 2)
		leader, a, b := w.settledCluster()
		story(w, leader, a, b)
		return true
	})
}

// timeCalls makes calls that arrive at random, and returns the median and p99 of their times.
func (w *simWorld) timeCalls(count int, meanGap time.Duration, call func() error) (median, p99 time.Duration) {
	rng, times := rand.New(rand.NewPCG(1, 2)), make([]time.Duration, count)
	var callers sync.WaitGroup
	for i := range times {
		time.Sleep(time.Duration(rng.ExpFloat64() * float64(meanGap)))
		callers.Go(func() {
			began := time.Now()
			if err := call(); err != nil {
				w.t.Errorf("call %d: %v", i, err)
			}
			times[i] = time.Since(began)
		})
	}
	callers.Wait()
	slices.Sort(times)
	return times[count/2], times[count*99/100]
}

func (w *simWorld) writeTo(name string) func() error {
	return func() error {
		_, err := w.put(name, fmt.Sprint("timed-", w.probes.Add(1)))
		return err
	}
}

func (w *simWorld) readFrom(name string) func() error {
	return func() error {
		_, err := w.net.node(name).Read(context.Background())
		return err
	}
}

// If this fails, a call between regions waits for the round trip of other calls before its own.
func TestOneRoundTripForEachCall(t *testing.T) {
	const fsync = time.Millisecond
	runDistantStory(t, betweenRegions, func(w *simWorld, leader, follower, _ string) {
		defer w.expectNoElection()()
		for _, name := range w.net.names {
			w.net.logOf(name).SetSync(fsync)
		}
		for _, c := range []struct {
			name  string
			call  func() error
			limit time.Duration
		}{
			{"read", w.readFrom(leader), betweenRegions},
			{"read on a follower", w.readFrom(follower), 2 * betweenRegions},
			{"write", w.writeTo(leader), betweenRegions + fsync},
			{"write on a follower", w.writeTo(follower), 2*betweenRegions + fsync},
		} {
			if err := c.call(); err != nil { // measures the line
				t.Fatal(err)
			}
			for _, gap := range []time.Duration{20 * time.Millisecond, time.Millisecond} {
				if median, p99 := w.timeCalls(200, gap, c.call); median > c.limit*115/100 || p99 > c.limit*130/100 {
					t.Errorf("a %s every %s: median %s and p99 %s, where %s is possible", c.name, gap, median, p99, c.limit)
				}
			}
		}
	})
}

// If this fails, followers with slower disks than the leader's sync once for each of its groups, and fall behind.
func TestSlowFollowersJoinCalls(t *testing.T) {
	const fsync = 40 * time.Millisecond
	runDistantStory(t, betweenRegions, func(w *simWorld, leader, a, b string) {
		w.net.logOf(a).SetSync(fsync)
		w.net.logOf(b).SetSync(fsync)
		if _, p99 := w.timeCalls(300, 5*time.Millisecond, w.writeTo(leader)); p99 > betweenRegions+3*fsync {
			t.Errorf("the p99 of writes is %s", p99)
		}
	})
}

// If this fails, the response to one group acknowledges a later one, which only the leader has.
func TestOverlappingWritesAreOnAMajority(t *testing.T) {
	runDistantStory(t, betweenRegions, func(w *simWorld, leader, a, b string) {
		w.timeCalls(100, 5*time.Millisecond, func() error {
			err := w.writeTo(leader)()
			state, _ := w.net.node(leader).Stale()
			if stored := max(w.net.lastEntry(a).Index, w.net.lastEntry(b).Index); stored < state.Index() {
				return fmt.Errorf("entry %d is applied, but the followers' logs end at %d", state.Index(), stored)
			}
			return err
		})
	})
}

// If this fails, a follower that had trouble stays behind or stays slow until the leader restarts, as with Raft's own
// pipeline (hashicorp/raft#612).
func TestPipelineRecovers(t *testing.T) {
	for name, fault := range map[string]func(net *simNet, leader, member string) (end func()){
		"its disk stalls": func(net *simNet, _, member string) func() { return net.logOf(member).Hang() },
		"its disk refuses a write": func(net *simNet, _, member string) func() {
			net.logOf(member).FailNext(new(raftfix.LogCommand))
			return func() {}
		},
		"a firewall forgets the connection": func(net *simNet, leader, member string) func() {
			net.Forget(leader, member, true, false)
			return func() {}
		},
		"its responses are held": func(net *simNet, _, member string) func() {
			return net.Hold(func(m sim.Message) bool { return m.From == member && m.Kind == sim.KindEntries })
		},
	} {
		t.Run(name, func(t *testing.T) {
			runDistantStory(t, betweenRegions, func(w *simWorld, leader, a, b string) {
				end := fault(w.net, leader, a)
				w.timeCalls(150, 20*time.Millisecond, w.writeTo(leader))
				end()
				time.Sleep(3 * time.Second)
				w.net.crash(b)
				if _, p99 := w.timeCalls(100, 5*time.Millisecond, w.writeTo(leader)); p99 > betweenRegions*130/100 {
					t.Errorf("with only that follower, the p99 of writes is %s", p99)
				}
			})
		})
	}
}

// If this fails, a renewal waits behind any number of large writes, and all of them become unknown in an election.
func TestBytesUnderWayAreLimited(t *testing.T) {
	const size = 512 << 10
	runDistantStory(t, betweenRegions, func(w *simWorld, leader, a, b string) {
		thawA, thawB := w.net.logOf(a).Hang(), w.net.logOf(b).Hang()
		before := w.net.lastEntry(leader).Index
		var writers sync.WaitGroup
		for i := range 12 {
			writers.Go(func() {
				write := fsm.NewCommand(fsm.Request{ID: fmt.Sprint("large-", i)}, &fsm.Put{Key: "k", Value: make([]byte, size)})
				if _, err := w.net.node(leader).Propose(context.Background(), time.Minute, write); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		if got := w.net.lastEntry(leader).Index - before; got != raftfix.MaxGroupBytes/size {
			t.Errorf("%d writes are under way, want %d", got, raftfix.MaxGroupBytes/size)
		}
		thawA()
		thawB()
		writers.Wait()
	})
}

// If this fails, a follower's readers wait for a commit until the leader has no entries under way.
func TestFollowersLearnOfCommitsSoon(t *testing.T) {
	runDistantStory(t, betweenRegions, func(w *simWorld, leader, follower, _ string) {
		time.AfterFunc(betweenRegions*9/10, func() { _, _ = w.put(leader, "next") })
		d, err := w.put(leader, "w")
		time.Sleep(betweenRegions)
		if state, _ := w.net.node(follower).Stale(); err != nil || state.Revision() < d.Revision {
			t.Errorf("the follower is at revision %d, want %d; error %v", state.Revision(), d.Revision, err)
		}
	})
}

// If this fails, a transfer on a long line has to connect while it blocks all writes, and misses its limit.
func TestTransferOnLongLine(t *testing.T) {
	runDistantStory(t, 200*time.Millisecond, func(w *simWorld, leader, a, _ string) {
		if err := w.net.node(leader).Transfer(context.Background(), a); err != nil {
			t.Error(err)
		}
	})
}
