package storage

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// hangingStore is a log and stable store whose calls wait until the disk is let go.
type hangingStore struct {
	*raft.InmemStore
	letGo chan struct{}
}

func (s hangingStore) StoreLogs([]*raft.Log) error      { <-s.letGo; return nil }
func (s hangingStore) GetLog(uint64, *raft.Log) error   { <-s.letGo; return nil }
func (s hangingStore) DeleteRange(uint64, uint64) error { <-s.letGo; return nil }
func (s hangingStore) FirstIndex() (uint64, error)      { <-s.letGo; return 0, nil }
func (s hangingStore) LastIndex() (uint64, error)       { <-s.letGo; return 0, nil }
func (s hangingStore) StoreLog(*raft.Log) error         { <-s.letGo; return nil }
func (s hangingStore) Set([]byte, []byte) error         { <-s.letGo; return nil }
func (s hangingStore) Get([]byte) ([]byte, error)       { <-s.letGo; return nil, nil }
func (s hangingStore) SetUint64([]byte, uint64) error   { <-s.letGo; return nil }
func (s hangingStore) GetUint64([]byte) (uint64, error) { <-s.letGo; return 0, nil }

var Calls = map[string]func(watchedLog, watchedStable){
	"FirstIndex":       func(l watchedLog, _ watchedStable) { _, _ = l.FirstIndex() },
	"LastIndex":        func(l watchedLog, _ watchedStable) { _, _ = l.LastIndex() },
	"GetLog":           func(l watchedLog, _ watchedStable) { _ = l.GetLog(1, new(raft.Log)) },
	"StoreLogs":        func(l watchedLog, _ watchedStable) { _ = l.StoreLogs(nil) },
	"DeleteRange":      func(l watchedLog, _ watchedStable) { _ = l.DeleteRange(1, 2) },
	"stable store Set": func(_ watchedLog, s watchedStable) { _ = s.SetUint64(nil, 1) },
	"stable store Get": func(_ watchedLog, s watchedStable) { _, _ = s.Get(nil) },
}

// If this fails, a node whose disk hangs stays the leader, or the operator is not told which call
// hangs.
func TestStallIsReported(t *testing.T) {
	for name, call := range Calls {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				faults := &faultRecorder{}
				watch := StartWatchdog("data/raft", 5*time.Second, faults.fatal)
				defer watch.Stop()
				store := hangingStore{raft.NewInmemStore(), make(chan struct{})}
				defer close(store.letGo)
				time.Sleep(1250 * time.Millisecond) // in the bubble: begin between two ticks
				for range 3 {
					go call(watchedLog{store, watch}, watchedStable{store, watch})
				}
				time.Sleep(5 * time.Second)
				synctest.Wait()
				if all := faults.all(); len(all) != 0 {
					t.Fatalf("reported before its time: %v", all)
				}
				time.Sleep(time.Second)
				synctest.Wait()
				all := faults.all()
				if len(all) != 1 {
					t.Fatalf("reports: %v", all)
				}
				for _, part := range []string{name, "5s", "data/raft"} {
					if !strings.Contains(all[0].Error(), part) {
						t.Errorf("report %q does not say %q", all[0], part)
					}
				}
			})
		})
	}
}

// If this fails, a healthy node stops because its disk is slow or because it has nothing to do.
func TestSlowIsNotStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := &faultRecorder{}
		watch := StartWatchdog("data/raft", 5*time.Second, faults.fatal)
		var wg sync.WaitGroup
		for range 2 * stallSlots { // more at once than there are slots
			wg.Go(func() {
				for range 20 {
					mark := watch.Begin(callStoreLogs)
					time.Sleep(4900 * time.Millisecond)
					mark.End()
				}
			})
		}
		wg.Wait()
		time.Sleep(3 * time.Hour)
		watch.Stop()
		watch.Stop()
		if all := faults.all(); len(all) != 0 {
			t.Fatalf("reports: %v", all)
		}
		for i := range watch.slots {
			if watch.slots[i].Load() != 0 {
				t.Fatalf("slot %d is still taken", i)
			}
		}
	})
}

// If this fails, a node that is being stopped reports a hanging disk, or hangs itself because the
// report stops the watchdog.
func TestStallWatchStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reports atomic.Int32
		var watch *Watchdog
		ready := make(chan struct{})
		watch = StartWatchdog("data/raft", time.Second, func(error) {
			<-ready
			watch.Stop()
			reports.Add(1)
		})
		close(ready)
		hanging := watch.Begin(callGetLog)
		time.Sleep(time.Hour)
		hanging.End()

		silent := StartWatchdog("data/raft", time.Second, func(err error) { t.Errorf("report after stop: %v", err) })
		silent.Stop()
		silent.Begin(callGetLog)
		time.Sleep(time.Hour)
		if reports.Load() != 1 {
			t.Fatalf("%d reports", reports.Load())
		}
	})
}

func TestStallWatchCostsNothing(t *testing.T) {
	watch := StartWatchdog("", time.Minute, func(error) {})
	defer watch.Stop()
	log := watchedLog{raft.NewInmemStore(), watch}
	if n := testing.AllocsPerRun(100, func() { _, _ = log.LastIndex() }); n != 0 {
		t.Fatalf("%v allocations a call", n)
	}
}

// Stores that a simulation provides have nothing to close. All others report every fault when they
// are closed.
func TestStoresClose(t *testing.T) {
	inmem := raft.NewInmemStore()
	if err := (&Stores{Log: inmem, Stable: inmem, Snapshots: raft.NewInmemSnapshotStore()}).Close(); err != nil {
		t.Fatal(err)
	}
	var order []int
	first, last := errors.New("first"), errors.New("last")
	s := &Stores{close: []func() error{
		func() error { order = append(order, 1); return first },
		func() error { order = append(order, 2); return last },
	}}
	if err := s.Close(); !errors.Is(err, first) || !errors.Is(err, last) || len(order) != 2 || order[0] != 2 {
		t.Fatalf("close: %v, order %v", err, order)
	}
	if err := s.Close(); err != nil || len(order) != 2 {
		t.Fatalf("second close: %v, order %v", err, order)
	}
}

// not before, but never while something is under way that it may wait for: slow
// calls to the disk one after the other, or long work of the state machine.
func TestMainLoopStall(t *testing.T) {
	for name, work := range map[string]struct {
		call  Call
		times int
		each  time.Duration
	}{
		"nothing to wait for": {},
		"slow disk":           {callStoreLogs, 10, 4 * time.Second},
		"long work":           {Unlimited, 1, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				faults := &faultRecorder{}
				watch := StartWatchdog("data/raft", 5*time.Second, faults.fatal)
				defer watch.Stop()
				time.Sleep(1250 * time.Millisecond) // in the bubble: everything happens between two ticks
				watch.Begin(MainLoop)
				for range work.times {
					call := watch.Begin(work.call)
					time.Sleep(work.each)
					call.End()
				}
				time.Sleep(5 * time.Second)
				synctest.Wait()
				if all := faults.all(); len(all) != 0 {
					t.Fatalf("reported before its time: %v", all)
				}
				time.Sleep(time.Second)
				synctest.Wait()
				if all := faults.all(); len(all) != 1 || !strings.Contains(all[0].Error(), "main loop") {
					t.Fatalf("reports: %v", all)
				}
			})
		})
	}
}

// If this fails, a node with a slow disk exits when a write meets a compaction or a new segment.
func TestStepsOfTheLogAreNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := &faultRecorder{}
		watch := StartWatchdog("data/raft", 5*time.Second, faults.fatal)
		defer watch.Stop()
		watch.Begin(callDeleteRange)
		watch.Begin(callStoreLogs)
		for range 4 {
			time.Sleep(4900 * time.Millisecond)
			watch.logSteps.Add(1)
		}
		if all := faults.all(); len(all) != 0 {
			t.Fatalf("while the log makes progress: %v", all)
		}
		time.Sleep(5500 * time.Millisecond)
		if len(faults.all()) == 0 {
			t.Error("the stall after the last step was not reported")
		}
	})
}
