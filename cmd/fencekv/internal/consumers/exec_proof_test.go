package consumers

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"
)

// expectOut checks how many instances run a mode and aren't ready.
func (f *balancedFleet) expectOut(mode string, want int) {
	f.Helper()
	got := 0
	for _, i := range f.instances {
		if i.program.Load().mode == mode && !i.isReady() {
			got++
		}
	}
	if got != want {
		f.Errorf("%d instances have %q and aren't ready, want %d", got, mode, want)
	}
}

// If this fails, a change takes a service that starts slowly out of its load balancer, or sends it requests too early.
func TestSlowStart(t *testing.T) {
	for name, story := range map[string]func(*balancedFleet){
		"a good change": func(f *balancedFleet) {
			f.put("new")
			f.pass(2 * time.Minute)
			f.expectSmooth("new", 4)
		},
		"two good changes": func(f *balancedFleet) {
			first := f.beginDrain("new")
			f.await(func(i *balancedInstance) bool { return i == first && i.starts.Load() == 2 })
			f.pass(20 * time.Second)
			f.put("newer")
			f.pass(9 * time.Minute) // one instance may take the first change while the second has its canary
			if got := f.countWith("newer"); got != 4 {
				f.Errorf("%d instances have the second change, want all", got)
			}
			f.expectOut("newer", 0)
			f.expectNoLoss()
		},
		"a second good change comes while the second instance starts": func(f *balancedFleet) {
			first := f.beginDrain("new")
			f.await(func(i *balancedInstance) bool { return i == first && i.isReady() })
			f.await(func(i *balancedInstance) bool { return i != first && i.starts.Load() == 2 })
			f.pass(15 * time.Second)
			f.put("newer")
			f.pass(3 * time.Minute)
			f.expectSmooth("newer", 6)
		},
		"changes come faster than the program starts": func(f *balancedFleet) {
			for n := range 12 {
				f.put(fmt.Sprint("new", n))
				f.pass(30 * time.Second)
			}
			if left := f.countWith("old"); left > 0 {
				f.Errorf("%d instances have got none of the changes", left)
			}
			f.expectNoLoss()
		},
		"a crash after --healthy-after brings the old values back": func(f *balancedFleet) {
			f.put("late-crash")
			f.expectSmooth("old", 2)
		},
		"a failing check reverts nothing, and the correction doesn't wait": func(f *balancedFleet) {
			i := f.beginDrain("sick")
			f.pass(testDrain + 50*time.Second)
			f.expectOut("sick", 1)
			f.put("old")
			f.pass(time.Second)
			if mode := i.program.Load().mode; mode != "old" {
				f.Errorf("a second after the correction, the canary has %q", mode)
			}
			f.expectSmooth("old", 2)
		},
		"accepted values don't wait for their failing canary": func(f *balancedFleet) {
			f.beginDrain("sick")
			f.pass(testDrain + time.Minute)
			f.accept()
			f.pass(time.Second)
			f.expectOut("old", 1)
		},
		"a turn ends after --healthy-within, and the instance stays out": func(f *balancedFleet) {
			f.put("sick")
			f.accept()
			f.pass(testDrain + time.Minute + 5*time.Second)
			f.expectOut("old", 0)
			f.pass(10 * time.Second)
			f.expectOut("old", 1)
			f.expectOut("sick", 1)
		},
		"an outage that begins during a restart takes out only that instance": func(f *balancedFleet) {
			first := f.beginDrain("new")
			f.await(func(i *balancedInstance) bool { return i == first && i.starts.Load() == 2 })
			f.outage.Store(true)
			f.accept()
			f.pass(5 * time.Minute)
			f.expectOut("new", 1)
			f.outage.Store(false)
			f.pass(10 * time.Second)
			f.expect("new", 4)
		},
		"a change during an outage takes nobody out": func(f *balancedFleet) {
			f.outage.Store(true)
			f.pass(time.Minute)
			f.put("new")
			f.pass(time.Minute)
			f.expect("new", 4)
		},
	} {
		t.Run(name, func(t *testing.T) { withSlowFleet(t, 4, story) })
	}
}

// If this fails, the next instance leaves while one still starts, although rollouts give that one more time.
func TestTurnAllowsForLastStart(t *testing.T) {
	runFleet(t, &balancedFleet{startTime: 100 * time.Second}, 3, 1, func(f *balancedFleet) {
		f.put("new")
		f.pass(4 * time.Minute)
		f.expectSmooth("new", 3)
	})
}

// If this fails, a correction waits for a minute behind an instance that its canary hasn't warned of.
func TestCorrectionPassesFailingInstance(t *testing.T) {
	withFleet(t, 3, 1, func(f *balancedFleet) {
		canary := f.beginDrain("new")
		for _, i := range f.instances {
			if i != canary {
				i.dislike.Store(new("new"))
			}
		}
		failing := f.await(func(i *balancedInstance) bool { return i != canary && i.starts.Load() == 2 })
		f.pass(2*startTime + minLateness)
		f.put("corrected")
		f.pass(testDrain + 2*time.Second)
		if mode := canary.program.Load().mode; mode != "corrected" {
			f.Errorf("one drain after the correction, the canary has %q, and the failing instance %q", mode, failing.program.Load().mode)
		}
		f.pass(4 * time.Minute)
		f.expect("corrected", 5)
	})
}

// If this fails, a new instance gets requests before its program listens or long after, or never gets any during an outage.
func TestFirstStartAwaitsHealth(t *testing.T) {
	withSlowFleet(t, 1, func(f *balancedFleet) {
		i := f.instances[0]
		expectReadyAfter := func(want time.Duration, when string) {
			i.stop()
			began := time.Now()
			i.start(1, 0)
			f.await((*balancedInstance).isReady)
			if took := time.Since(began); took < want || took > want+2*time.Second {
				f.Errorf("%s, the instance was ready after %s, want %s", when, took, want)
			}
		}
		expectReadyAfter(f.startTime, "with saved values")
		i.cache = filepath.Join(f.TempDir(), "cache")
		expectReadyAfter(f.startTime, "without saved values")
		f.startTime = time.Second
		expectReadyAfter(f.startTime, "with a quick program")
		f.outage.Store(true)
		expectReadyAfter(time.Minute, "during an outage")
	})
}

// If this fails, a write during the first start lets requests in too early, or a busy key keeps them out for ever.
func TestWritesDuringFirstStart(t *testing.T) {
	withSlowFleet(t, 1, func(f *balancedFleet) {
		i := f.instances[0]
		i.stop()
		i.start(1, 0)
		f.pass(f.startTime - 5*time.Second)
		f.release("new")
		f.await((*balancedInstance).isReady)
		if p := i.program.Load(); p.mode != "new" || !p.listens() {
			f.Errorf("the instance is ready with %q, and listens: %t", p.mode, p.listens())
		}

		i.stop()
		f.outage.Store(true)
		began := time.Now()
		i.start(1, 0)
		for n := 0; !i.isReady() && time.Since(began) < 3*time.Minute; n++ {
			f.release(fmt.Sprint("newer", n))
			f.pass(25 * time.Second)
		}
		if !i.isReady() {
			f.Error("the instance is still out after three minutes")
		}
	})
}
