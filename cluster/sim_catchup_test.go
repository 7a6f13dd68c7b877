package cluster_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/internal/trouble"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// thinRate is the line of a member that returns, in bytes per second.
const thinRate = 16 << 10

// returnOverThinLine starts a member that needs a snapshot of about 6 s, while writes take 70 % of its line. The leader
// takes a new snapshot every two seconds.
func (w *simWorld) returnOverThinLine(leader string) (member string, load *writers) {
	member, _ = w.followers(leader)
	w.net.crash(member)
	for i := range 4 {
		if err := w.store(context.Background(), leader, fmt.Sprint("bulk-", i), noise(thinRate)); err != nil {
			w.t.Fatal(err)
		}
	}
	const perSecond, overhead = 10, 200 // the bytes of an entry and its call, without the value
	load = w.keepWriting([]string{leader}, thinRate*7/10/perSecond-overhead, time.Second/perSecond)
	stopWrites, stopped := load.stop, make(chan struct{})
	var snapshots sync.WaitGroup
	snapshots.Go(func() {
		for ; !isClosed(stopped); time.Sleep(2 * time.Second) {
			w.net.node(leader).TakeSnapshot()
		}
	})
	load.stop = sync.OnceFunc(func() {
		close(stopped)
		stopWrites()
		snapshots.Wait()
	})
	time.Sleep(3 * time.Second)
	w.net.SetLink(leader, member, sim.Link{Rate: thinRate})
	w.net.start(member)
	return member, load
}

// catchesUp reports whether a member comes within a second of the leader in time.
func (w *simWorld) catchesUp(member, leader string, limit time.Duration) bool {
	for end := time.Now().Add(limit); time.Now().Before(end); {
		applied := w.net.node(leader).Status().AppliedIndex
		time.Sleep(time.Second)
		if w.net.node(member).Status().AppliedIndex >= applied {
			return true
		}
	}
	return false
}

// If this fails, a member that returns to a busy cluster installs one snapshot after the other, and never catches up.
func TestMemberCatchesUpOverBusyLine(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, _ := w.settledLeader()
		member, load := w.returnOverThinLine(leader)
		defer load.stop()
		if !w.catchesUp(member, leader, time.Minute) {
			t.Fatalf("%s has not caught up", member)
		}
		if net.hasTrouble(leader, trouble.CatchUp) {
			t.Error("the leader says that it could not keep the log")
		}
		load.stop()
		w.checkLogIsShort(leader)
		return true
	})
}

// If this fails, a member that disappears while it catches up fills the leader's disk.
func TestNoLogIsKeptForLostMember(t *testing.T) {
	for name, c := range map[string]struct{ lostAfter, keptFor time.Duration }{
		"during the snapshot": {3 * time.Second, time.Second},
		"after it":            {9 * time.Second, time.Minute + time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			runStory(t, func(w *simWorld, net *simNet) bool {
				leader, _ := w.settledLeader()
				member, load := w.returnOverThinLine(leader)
				defer load.stop()
				time.Sleep(c.lostAfter)
				net.crash(member)
				load.stop()
				time.Sleep(c.keptFor)
				w.checkLogIsShort(leader)
				return true
			})
		})
	}
}

// If this fails, the log for a slow member takes the leader's last space, or nothing says why that member stays behind.
func TestLogIsKeptOnlyWithSpace(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		leader, _ := w.settledLeader()
		net.setFree(leader, simStorageLow+1)
		member, load := w.returnOverThinLine(leader)
		defer load.stop()
		time.Sleep(10 * time.Second)
		w.checkLogIsShort(leader)
		if !net.hasTrouble(leader, trouble.CatchUp) {
			t.Errorf("the leader does not say why %s stays behind", member)
		}
		load.stop()
		if !w.catchesUp(member, leader, time.Minute) {
			t.Fatalf("%s has not caught up without writes", member)
		}
		time.Sleep(time.Second)
		if net.hasTrouble(leader, trouble.CatchUp) {
			t.Errorf("%s has caught up, but the leader still reports it", member)
		}
		return true
	})
}

// checkLogIsShort checks that a snapshot leaves only the usual entries in the log.
func (w *simWorld) checkLogIsShort(name string) {
	w.t.Helper()
	if err := w.probe(name); err != nil {
		w.t.Fatal(err)
	}
	w.net.node(name).TakeSnapshot()
	first, _ := w.net.logOf(name).FirstIndex()
	last, _ := w.net.logOf(name).LastIndex()
	if last-first > simTrailingEntries {
		w.t.Errorf("%s keeps the entries %d to %d", name, first, last)
	}
}
