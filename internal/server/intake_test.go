package server

import (
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func acceptedPair(t *testing.T, l net.Listener) (dialed, accepted net.Conn) {
	dialed, err := net.Dial("tcp", l.Addr().String())
	if err == nil {
		accepted, err = l.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		dialed.Close()
		accepted.Close()
	})
	return dialed, accepted
}

// If this fails, a fleet that overloads a node makes it lose its leader. It counts requests and not time, so a slow
// machine only makes it easier.
func TestRaftOvertakesClients(t *testing.T) {
	const clients, sendAfter, mostAhead = 400, 20, 200
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	leader, follower := acceptedPair(t, plain)
	bounded := newBoundedListener(plain, 0, 0, nil)

	var served atomic.Int64
	var requests sync.WaitGroup
	begin := make(chan struct{})
	for range clients {
		client, node := acceptedPair(t, bounded)
		client.Write([]byte{1})
		requests.Go(func() {
			<-begin
			if _, err := node.Read(make([]byte, 1)); err != nil {
				t.Error(err)
			}
			for began := time.Now(); time.Since(began) < time.Millisecond; {
			}
			if served.Add(1) == sendAfter {
				leader.Write([]byte{1})
			}
		})
	}
	close(begin)
	if _, err := follower.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if ahead := served.Load() - sendAfter; ahead > mostAhead {
		t.Errorf("a message of Raft has waited for %d of %d requests, want at most %d", ahead, clients, mostAhead)
	}
	requests.Wait()
}

// newLateIntake returns an intake whose first lap is under way, and has no place left. Each lap takes lapTime.
func newLateIntake(lapTime time.Duration) *intake {
	in := newIntake()
	in.processors = 1
	in.yield = func(time.Duration) { time.Sleep(lapTime) }
	for range readsPerLap + minPlaces {
		in.admit(busyLane, nil)
	}
	return in
}

// If this fails, a node that keeps up delays its clients, or a large body waits again for each of its parts.
func TestInputWaitsOnlyBehindALongLap(t *testing.T) {
	const lapTime = 10 * maxLap
	synctest.Test(t, func(t *testing.T) {
		in, began := newLateIntake(lapTime), time.Now()
		check := func(what string, want time.Duration) {
			if got := time.Since(began); got != want {
				t.Errorf("%s was admitted after %s, want %s", what, got, want)
			}
		}
		last := in.admit(busyLane, nil)
		check("input in a new lap", 0)
		time.Sleep(maxLap)
		in.admit(busyLane, last)
		check("more input of that connection", maxLap)
		in.admit(busyLane, nil)
		check("input of another one", lapTime)
		time.Sleep(lapTime + maxLap)
		in.admit(busyLane, nil)
		check("input after the last lap", 2*lapTime+maxLap)
		if got, want := in.waitedMicros.Load(), (lapTime - maxLap).Microseconds(); got != want {
			t.Errorf("the metric has %d µs, want %d", got, want)
		}
	})
}

// If this fails, a slow node with many watchers serves one request in each lap, so that locks expire and probes fail.
// Or it takes so much input that Raft waits behind it.
func TestLongLapsTakeInputForTheirPlaces(t *testing.T) {
	const lapTime, clients = 2 * longWait, 1100
	for _, c := range []struct {
		name    string
		wakeups []uint64 // in each lap
		want    []int64  // input that the lap after it takes
	}{
		{"no watchers", []uint64{0, 0, 0}, []int64{4, 4, 4}},
		{"700 watchers", []uint64{700, 700, 700}, []int64{179, 179, 179}},
		{"one change for a fleet", []uint64{4000, 0, 0}, []int64{1004, 4, 4}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var wakeups atomic.Uint64
				in := newIntake()
				in.processors = 1
				in.wakeups = wakeups.Load
				in.yield = func(time.Duration) { time.Sleep(lapTime) }
				in.onOverload = func() { time.Sleep(maxLap) } // a woken reader waits in Go's queue until the lap is over
				in.begin()
				for range minPlaces {
					in.admit(busyLane, nil)
				}
				time.Sleep(maxLap)
				var admitted atomic.Int64
				for range clients {
					go func() {
						in.admit(busyLane, nil)
						admitted.Add(1)
					}()
				}
				var got []int64
				time.Sleep(lapTime / 2)
				for _, woken := range c.wakeups {
					wakeups.Add(woken)
					time.Sleep(lapTime)
					got = append(got, admitted.Swap(0))
				}
				if !slices.Equal(got, c.want) {
					t.Errorf("the laps have taken %v, want %v", got, c.want)
				}
				time.Sleep(clients * lapTime)
			})
		})
	}
}

// If this fails, each step of a probe's TLS handshake waits for a further lap, although little input waits.
func TestLateInputGetsFreePlaces(t *testing.T) {
	const lapTime = 10 * maxLap
	synctest.Test(t, func(t *testing.T) {
		in := newIntake()
		in.yield = func(time.Duration) { time.Sleep(lapTime) }
		in.begin()
		began := time.Now()
		time.Sleep(maxLap)
		for range minPlaces {
			in.admit(busyLane, nil)
		}
		if got := time.Since(began); got != maxLap {
			t.Errorf("input for the free places was admitted after %s, want %s", got, maxLap)
		}
		in.admit(busyLane, nil)
		if got := time.Since(began); got != lapTime {
			t.Errorf("further input was admitted after %s, want %s", got, lapTime)
		}
		time.Sleep(lapTime + maxLap)
	})
}

// If this fails, an overloaded node spends its time on new connections and not on the open ones, or hides its trouble.
func TestHandshakesGiveWayToWaitingInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lapTime = 2 * longWait
		l, began := newBoundedListener(nil, 0, 0, nil), time.Now()
		var overloads atomic.Int64
		l.intake.onOverload = func() { overloads.Add(1) }
		l.intake.yield = func(limit time.Duration) {
			if limit == lostLap {
				time.Sleep(lapTime)
			}
		}
		l.intake.begin()
		for range minPlaces {
			l.intake.admit(busyLane, nil)
		}
		time.Sleep(maxLap)
		l.handshakes.pause(0)
		if got := time.Since(began); got != maxLap {
			t.Errorf("without waiting input, the pause has ended after %s, want %s", got, maxLap)
		}
		go l.intake.admit(busyLane, nil)
		synctest.Wait()
		l.handshakes.pause(0)
		if got := time.Since(began); got != lapTime {
			t.Errorf("the pause has ended after %s, want %s", got, lapTime)
		}
		time.Sleep(2 * lapTime)
		if overloads.Load() == 0 {
			t.Error("the long wait was not reported")
		}
	})
}

// If this fails, hundreds of callers that never pause cost a slow node's other clients their locks and its probes.
// Or those others keep the callers out.
func TestLanesOfInputTakeTurns(t *testing.T) {
	const lapTime, each = 2 * longWait, 100
	synctest.Test(t, func(t *testing.T) {
		in := newLateIntake(lapTime)
		in.onOverload = func() { time.Sleep(maxLap) } // a woken reader waits in Go's queue until the lap is over
		time.Sleep(maxLap)
		var admitted [inputLanes]atomic.Int64
		for lane := range inputLanes {
			for range each {
				go func() {
					in.admit(lane, nil)
					admitted[lane].Add(1)
				}()
			}
			synctest.Wait()
		}
		time.Sleep(3*lapTime + lapTime/2)
		for lane := range inputLanes {
			if got := admitted[lane].Load(); got != minPlaces {
				t.Errorf("lane %d has got %d places in three laps, want %d", lane, got, minPlaces)
			}
		}
		time.Sleep(each * lapTime)
	})
}

// If this fails, a renewal waits among the busy callers, or a caller gets ahead because the node has kept it waiting.
func TestLaneFollowsFromActivity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a activity
		check := func(what string, want inputLane) {
			if got := a.laneOfRead(); got != want {
				t.Errorf("%s is in lane %d, want %d", what, got, want)
			}
			a.note()
		}
		check("the hello", newLane)
		for range firstReads - 1 {
			check("the rest of the handshake", restedLane)
		}
		check("a read at once", busyLane)
		time.Sleep(minRest)
		check("a read after a rest", restedLane)
		time.Sleep(minRest)
		a.note()
		check("a read at once after a late response", busyLane)
	})
}
