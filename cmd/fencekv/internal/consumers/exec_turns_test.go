package consumers

import (
	"slices"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
)

// oneTurn is more than an instance of withFleet needs to leave, crash, restart and return.
const oneTurn = 2*testDrain + 4*startTime

func (f *balancedFleet) expectCrashes(want int64) {
	f.Helper()
	if got := f.crashes.Load(); got != want {
		f.Errorf("%d crashes, want %d", got, want)
	}
}

func (f *balancedFleet) countWith(mode string) (count int) {
	for _, i := range f.instances {
		if i.program.Load().mode == mode {
			count++
		}
	}
	return count
}

// release gives a mode to all instances, without a canary.
func (f *balancedFleet) release(mode string) { f.put(mode, client.Now()) }

// If this fails, a bad value goes from one instance to the next, or a failing instance keeps good values from the rest.
func TestFailingInstance(t *testing.T) {
	for name, story := range map[string]func(*balancedFleet){
		"released values stop at one instance, and their correction passes it": func(f *balancedFleet) {
			f.release("crash")
			f.pass(4 * oneTurn)
			f.expectCrashes(1)
			f.put("new")
			f.pass(testDrain + 2*othersFirst)
			if f.countWith("new") != 1 {
				f.Error("one drain after the correction, no canary has it")
			}
			f.expectSmooth("new", 6)
			f.expectCrashes(1)
		},
		"keys that expire let no further instance try": func(f *balancedFleet) {
			f.release("crash")
			f.pass(oneTurn)
			for _, server := range []string{"a", "b", "c"} {
				listed, err := f.store.Client().Register("app/server-"+server, []byte(server), client.RegisterOptions{})
				if err != nil {
					f.Fatal(err)
				}
				defer listed.Close()
				f.pass(oneTurn)
			}
			restarted := 0
			for _, i := range f.instances {
				if i.starts.Load() > 1 {
					restarted++
				}
			}
			if restarted != 1 {
				f.Errorf("%d instances have tried the bad value, want 1", restarted)
			}
		},
		"each further write passes a broken machine": func(f *balancedFleet) {
			f.release("new")
			f.await(func(i *balancedInstance) bool { return !i.isReady() }).broken.Store(true)
			f.pass(2 * oneTurn)
			for _, mode := range []string{"newer", "newest"} {
				f.release(mode)
				f.pass(4 * oneTurn)
				if got := f.countWith(mode); got != 3 {
					f.Errorf("%d instances have %q, want all but the broken one", got, mode)
				}
			}
		},
		"released values pass a failing canary": func(f *balancedFleet) {
			f.put("sick")
			f.pass(testDrain + 2*startTime + minLateness)
			f.release("new")
			f.pass(time.Second)
			f.expectOut("new", 1) // the canary, which needs no turn
			f.expectOut("old", 1)
		},
	} {
		t.Run(name, func(t *testing.T) { withFleet(t, 4, 1, story) })
	}
}

// If this fails, a write waits for its canary until a large fleet has taken the write before it.
func TestCanarySkipsQueue(t *testing.T) {
	withFleet(t, 8, 1, func(f *balancedFleet) {
		f.release("new")
		f.pass(testDrain)
		f.put("newer")
		f.pass(3 * oneTurn) // a canary that must wait for a long turn is replaced once
		if f.countWith("newer") == 0 {
			f.Error("after three turns, no canary has the write")
		}
		f.expectNoLoss()
	})
}

// If this fails, instances whose principal may hold only one lock never get a change, or restart together.
func TestTurnsWithOneLock(t *testing.T) {
	const size = 3
	for name, story := range map[string]func(*balancedFleet){
		"a good change": func(f *balancedFleet) {
			f.put("new")
			f.expectSmooth("new", size)
		},
		"a bad change stops at its canary, and a correction passes": func(f *balancedFleet) {
			f.put("crash")
			f.pass(2 * oneTurn)
			f.put("new")
			f.expectSmooth("new", size+2)
		},
		"each instance takes bad released values back, and gets their correction": func(f *balancedFleet) {
			f.release("crash")
			f.pass(4 * oneTurn)
			f.expectCrashes(size)
			f.put("new")
			f.expectSmooth("new", 3*size)
		},
		"accepted values pass a canary that is a broken machine": func(f *balancedFleet) {
			f.beginDrain("new").broken.Store(true)
			f.pass(2 * oneTurn)
			f.accept()
			f.pass(3 * oneTurn)
			if got := f.countWith("new"); got != size-1 {
				f.Errorf("%d instances have the write, want all but the broken one", got)
			}
		},
		"an urgent write passes a broken machine": func(f *balancedFleet) {
			f.release("new")
			f.await(func(i *balancedInstance) bool { return !i.isUsed }).broken.Store(true)
			f.pass(2 * oneTurn)
			f.release("newer")
			f.pass(4 * oneTurn)
			if got := f.countWith("newer"); got != size-1 {
				f.Errorf("%d instances have the write, want all but the broken one", got)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, &balancedFleet{startTime: startTime, check: "check", locks: 1}, size, 1, story)
		})
	}
}

// If this fails, nobody learns from its log why a command lacks a value that the store has.
func TestHeldKeysAreLogged(t *testing.T) {
	withFleet(t, 2, 1, func(f *balancedFleet) {
		expect := func(i *balancedInstance, want int) {
			f.Helper()
			if got := i.log.count("the change of app/mode is held back"); got != want {
				f.Errorf("the key was logged %d times, want %d", got, want)
			}
		}
		canary := f.beginDrain("crash")
		other := f.instances[1-slices.Index(f.instances, canary)]
		f.pass(2 * oneTurn)
		expect(canary, 0)
		expect(other, 1)

		other.stop()
		other.start(1, 0)
		f.pass(oneTurn)
		expect(other, 2)
	})
}
