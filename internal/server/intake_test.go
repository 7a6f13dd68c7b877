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

// newLateIntake returns an intake whose first lap is under way. Each lap takes lapTime.
func newLateIntake(lapTime time.Duration) *intake {
	in := newIntake()
	in.processors = 1
	in.yield = func(time.Duration) { time.Sleep(lapTime) }
	for range readsPerLap {
		in.admit(nil)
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
		last := in.admit(nil)
		check("input in a new lap", 0)
		time.Sleep(maxLap)
		in.admit(last)
		check("more input of that connection", maxLap)
		in.admit(nil)
		check("input of another one", lapTime)
		time.Sleep(lapTime + maxLap)
		in.admit(nil)
		check("input after the last lap", 2*lapTime+maxLap)
		if got, want := in.waitedMicros.Load(), (lapTime - maxLap).Microseconds(); got != want {
			t.Errorf("the metric has %d µs, want %d", got, want)
		}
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
		time.Sleep(maxLap)
		l.handshakes.pause(0)
		if got := time.Since(began); got != maxLap {
			t.Errorf("without waiting input, the pause has ended after %s, want %s", got, maxLap)
		}
		go l.intake.admit(nil)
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
