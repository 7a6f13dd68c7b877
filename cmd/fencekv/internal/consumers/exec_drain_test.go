package consumers

import (
	"encoding/json"
	"syscall"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a change drops requests, takes two instances out at once, or leaves one out for good.
func TestDrain(t *testing.T) {
	for name, story := range map[string]func(*balancedFleet){
		"a good change": func(f *balancedFleet) {
			f.put("new")
			f.expectSmooth("new", 2)
		},
		"a bad change and its correction": func(f *balancedFleet) {
			f.put("crash")
			f.expectSmooth("old", 2)
			f.put("new")
			f.expectSmooth("new", 4)
		},
		"a change is taken back": func(f *balancedFleet) {
			f.beginDrain("new")
			f.put("old")
			f.expectSmooth("old", 0)
		},
		"a change is taken back during the second drain": func(f *balancedFleet) {
			first := f.beginDrain("new")
			f.await(func(i *balancedInstance) bool { return i != first && !i.isUsed })
			f.release("old")
			f.expectSmooth("old", 2)
		},
		"a change is taken back during the second trial": func(f *balancedFleet) {
			first := f.beginDrain("new")
			f.await(func(i *balancedInstance) bool { return i != first && i.starts.Load() == 2 })
			f.put("old")
			f.expectSmooth("old", 4)
		},
		"a further change joins the drain": func(f *balancedFleet) {
			i := f.beginDrain("crash")
			f.put("new")
			f.pass(testDrain - removeAfter + time.Second)
			if i.starts.Load() != 2 {
				f.Error("the drain has begun again")
			}
			f.expectSmooth("new", 2)
		},
		"a later change waits for another turn": func(f *balancedFleet) {
			first := f.beginDrain("new")
			f.accept()
			f.await(func(i *balancedInstance) bool { return i == first && i.isReady() })
			f.put("newer")
			f.accept()
			if f.await(func(i *balancedInstance) bool { return !i.isReady() }) == first {
				f.Error("frequent changes would never reach the other instance")
			}
			f.expectSmooth("newer", 3)
		},
		"the store goes down": func(f *balancedFleet) {
			i := f.beginDrain("new")
			f.store.Nodes[0].Kill()
			f.pass(testDrain - removeAfter - time.Second)
			if !i.isReady() {
				f.Error("the drain has outlasted its turn")
			}
			f.expectSmooth("old", 0)
			f.store.Nodes[0].Start()
			f.expectSmooth("new", 2)
		},
		"the program goes missing": func(f *balancedFleet) {
			f.beginDrain("new")
			for _, i := range f.instances {
				i.missing.Store(true)
			}
			f.expectSmooth("old", 0)
		},
		"signals that the program survives": func(f *balancedFleet) {
			f.beginDrain("new")
			for _, i := range f.instances {
				i.signals <- proc.Signal{Number: syscall.SIGHUP}
				i.signals <- proc.Signal{Number: syscall.SIGQUIT}
			}
			f.expectSmooth("new", 2)
		},
		"a database goes down": func(f *balancedFleet) {
			f.beginDrain("new")
			f.pass(testDrain / 2) // a canary that falls sick before its restart may be replaced
			f.outage.Store(true)
			f.expectSmooth("old", 2)
		},
	} {
		t.Run(name, func(t *testing.T) { withFleet(t, 2, 1, story) })
	}
}

// If this fails, a drain makes an outage longer.
func TestNoDrain(t *testing.T) {
	expectQuick := func(f *balancedFleet, restarts int64) {
		f.put("new")
		f.pass(testDrain - time.Second)
		f.expect("new", restarts)
	}
	t.Run("one instance", func(t *testing.T) {
		withFleet(t, 1, 1, func(f *balancedFleet) { expectQuick(f, 1) })
	})
	t.Run("all have their turn at once", func(t *testing.T) {
		withFleet(t, 2, 2, func(f *balancedFleet) {
			f.put("new")
			f.accept()
			f.pass(testDrain - time.Second)
			f.expect("new", 2)
		})
	})
	t.Run("all are sick", func(t *testing.T) {
		withFleet(t, 4, 1, func(f *balancedFleet) {
			f.put("sick")
			f.accept()
			f.pass(7 * time.Minute)
			f.expectOut("sick", 4)
			expectQuick(f, 8)
		})
	})
}

// If this fails, a rollout blames a change for a crash of the old process, or takes a drain for a sickness.
func TestDrainIsNotReported(t *testing.T) {
	withFleet(t, 2, 1, func(f *balancedFleet) {
		f.beginDrain("new")
		f.pass(testDrain - removeAfter - time.Second)
		reports, err := f.store.Client().Tree(f.Context(), "rollouts/app/"+wire.ConsumerInfix)
		if err != nil || len(reports.Keys) != 2 {
			f.Fatal(reports, err)
		}
		for _, key := range reports.Keys {
			var report wire.ConsumerReport
			if err := json.Unmarshal(key.Value, &report); err != nil || report.State != wire.ConsumerHealthy {
				f.Errorf("the report is %s, %v", key.Value, err)
			}
		}
	})
}

// If this fails, a process gets requests before it listens, or while it shuts down.
func TestReadinessAtStartAndEnd(t *testing.T) {
	withFleet(t, 1, 1, func(f *balancedFleet) {
		i := f.instances[0]
		expect := func(after time.Duration, want bool, when string) {
			f.pass(after)
			if i.isReady() != want {
				f.Errorf("ready %s: %t", when, !want)
			}
		}
		i.program.Load().exit()
		expect(tick, false, "after a crash")
		i.running.Wait()

		i.start(1, 0)
		expect(time.Second, false, "while it starts with saved values")
		i.signals <- proc.Signal{Number: syscall.SIGTERM}
		expect(startTime, false, "when --check passes after SIGTERM")
		i.running.Wait()

		f.store.Nodes[0].Kill()
		i.start(1, 0)
		expect(patience, true, "after a start without the store")
		i.signals <- proc.Signal{Number: syscall.SIGTERM}
		expect(tick, false, "after SIGTERM")
	})
}

// If this fails, a drain delays a shutdown, or an instance that has stopped holds the change back.
func TestStopDuringDrain(t *testing.T) {
	withFleet(t, 3, 1, func(f *balancedFleet) {
		i := f.beginDrain("new")
		f.accept() // or it would start with the old values
		began := time.Now()
		i.stop()
		if took := time.Since(began); took > 3*startTime || i.isReady() {
			f.Errorf("the stop took %s, and ready is %t", took, i.isReady())
		}
		i.start(1, 0)
		f.pass(2 * time.Minute)
		f.expect("new", 3)
	})
}

// If this fails, an instance that has skipped one drain stays out for good when the next change interrupts its start.
func TestDrainOfStartingProcess(t *testing.T) {
	withFleet(t, 1, 1, func(f *balancedFleet) {
		f.put("new")
		f.await(func(i *balancedInstance) bool { return !i.isReady() })
		f.reportOther(`{"running":1}`)
		f.release("newer")
		f.pass(2 * startTime)
		f.expect("newer", 2)
	})
}

// If this fails, an instance takes itself for the last one, and drops requests that another could have served.
func TestDrainCountsInstances(t *testing.T) {
	t.Run("reports have yet to return, as after a restore", func(t *testing.T) {
		withFleet(t, 1, 1, func(f *balancedFleet) {
			f.put("new")
			f.pass(7 * time.Second)
			f.expect("old", 0)
			f.reportOther(`{"running":1}`)
			f.expectSmooth("new", 1)
		})
	})
	t.Run("the other has started from its cache, and refuses the store's values", func(t *testing.T) {
		withFleet(t, 1, 1, func(f *balancedFleet) {
			f.reportOther(`{"state":"refused","running":0}`)
			f.put("new")
			f.expectSmooth("new", 1)
		})
	})
	t.Run("a full quota refuses reports", func(t *testing.T) {
		withFleet(t, 1, 1, func(f *balancedFleet) {
			f.instances[0].stop()
			f.fillReportQuota()
			f.instances[0].start(1, 0)
			f.pass(testDrain)
			f.dropping = 0
			f.put("new")
			f.expectSmooth("new", 2)
		})
	})
	t.Run("the other is sick, and needs the turn", func(t *testing.T) {
		withFleet(t, 1, 1, func(f *balancedFleet) {
			f.reportOther(`{"state":"refused","running":1,"sick":true}`)
			f.put("new")
			f.pass(2 * startTime)
			f.expect("new", 1)
		})
	})
}

// If this fails, an outage that is long over still keeps an instance from draining. No check runs after a failed trial.
func TestDrainForgetsEarlierProcess(t *testing.T) {
	withFleet(t, 1, 1, func(f *balancedFleet) {
		f.reportOther(`{"running":1}`)
		f.outage.Store(true)
		f.pass(testDrain)
		f.put("crash")
		f.pass(testDrain)
		f.outage.Store(false)
		f.pass(time.Minute)
		f.dropping = 0
		f.put("new")
		f.expectSmooth("new", 3)
	})
}
