package server

import (
	"net"
	"runtime"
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

// newLateIntake returns an intake whose first lap is under way, and has no place left in busyLane. Each lap takes lapTime.
func newLateIntake(lapTime time.Duration) *intake {
	in := newIntake()
	in.processors = 1
	in.yield = func(time.Duration) { time.Sleep(lapTime) }
	for range readsPerLap + usualPlaces {
		in.admit(busyLane, nil)
	}
	return in
}

// If this fails, a node that keeps up delays its clients, or a request waits again for each of its parts.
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

// fillLanes ends the time of the lap, uses up its places, and lets so much input wait in each lane. It returns how
// much of that has been admitted.
func fillLanes(in *intake, waiting [inputLanes]int) *[inputLanes]atomic.Int64 {
	time.Sleep(maxLap)
	var admitted [inputLanes]atomic.Int64
	for lane := range inputLanes {
		in.lap.Load().places[lane].Store(0)
		for range waiting[lane] {
			go func() {
				in.admit(lane, nil)
				admitted[lane].Add(1)
			}()
		}
	}
	synctest.Wait()
	return &admitted
}

// If this fails, one kind of load keeps the others out of a slow node, so that locks expire and probes fail.
// Or the node takes so much input that Raft waits behind it.
func TestLongLapsTakeInputForTheirPlaces(t *testing.T) {
	const lapTime = 2 * longWait
	synctest.Test(t, func(t *testing.T) {
		in := newLateIntake(lapTime)
		in.onOverload = func() { time.Sleep(maxLap) } // a woken reader waits in Go's queue until the lap is over
		admitted := fillLanes(in, [...]int{busyLane: 500, restedLane: 5, newLane: 100, watcherLane: 800, heavyLane: 8})
		time.Sleep(lapTime + lapTime/2)
		for lane, want := range [...]int64{busyLane: 16, restedLane: 5, newLane: 16, watcherLane: 49, heavyLane: 2} {
			if got := admitted[lane].Load(); got != want {
				t.Errorf("lane %d has got %d places, want %d", lane, got, want)
			}
		}
		time.Sleep(100 * lapTime)
	})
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
		for range usualPlaces {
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
		for range usualPlaces {
			l.intake.admit(restedLane, nil)
		}
		time.Sleep(maxLap)
		l.handshakes.pause(0)
		if got := time.Since(began); got != maxLap {
			t.Errorf("without waiting input, the pause has ended after %s, want %s", got, maxLap)
		}
		go l.intake.admit(restedLane, nil)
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

// If this fails, callers who never pause keep new connections out, and the kubelet restarts a node that works.
func TestHandshakesPassBusyCallers(t *testing.T) {
	const lapTime = 2 * longWait
	synctest.Test(t, func(t *testing.T) {
		in, began := newLateIntake(lapTime), time.Now()
		in.onOverload = func() { time.Sleep(maxLap) } // a woken reader waits in Go's queue until the lap is over
		fillLanes(in, [inputLanes]int{busyLane: 500, watcherLane: 500, heavyLane: 8})
		in.giveWay(maxPause)
		if got, want := time.Since(began), maxLap+lapTime; got != want {
			t.Errorf("the pause has ended after %s, want %s", got, want)
		}
		if got := in.behind(); got != 0 {
			t.Errorf("handshakes take the node for %s behind", got)
		}
		time.Sleep(100 * lapTime)
	})
}

// If this fails, one lane gets all the time that a lap has beyond its places.
func TestLanesOfInputTakeTurns(t *testing.T) {
	const each, rounds = 10, 3
	var q inputQueue
	for lane := range inputLanes {
		for range each {
			q.add(lane, input{})
		}
	}
	for range rounds * inputLanes {
		q.next()
	}
	for lane, line := range q.waiting {
		if got := each - len(line); got != rounds {
			t.Errorf("lane %d has had %d turns, want %d", lane, got, rounds)
		}
	}
}

// If this fails, a renewal waits among the busy callers, or a caller gets ahead because the node has kept it waiting.
func TestLaneFollowsFromActivity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a activity
		check := func(what string, want inputLane) {
			if got := a.laneOfRead(); got != want {
				t.Errorf("%s is in lane %d, want %d", what, got, want)
			}
			a.note(1500)
		}
		check("the hello", newLane)
		for range firstReads - 1 {
			check("the rest of the handshake", restedLane)
		}
		check("a read at once", busyLane)
		time.Sleep(minRest)
		check("a read after a rest", restedLane)
		time.Sleep(minRest)
		a.note(1500)
		check("a read at once after a late response", busyLane)
		a.note(lightBytes)
		check("a read at once after a large response", heavyLane)
		time.Sleep(minRest)
		check("a read long after it", restedLane)
		a.admitted(restedLane, nil)
		check("a read after its next turn", busyLane)
	})
}
