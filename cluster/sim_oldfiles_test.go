package cluster_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cluster/epoch"
	"github.com/fencekv/fencekv/fsm"
)

// toToday sets the wall clocks to a time that has an epoch. A bubble begins in the year 2000.
const toToday = 26 * 365 * 24 * time.Hour

func (net *simNet) setClocks(ahead time.Duration, names ...string) {
	net.mu.Lock()
	defer net.mu.Unlock()
	for _, name := range names {
		net.nodes[name].ahead = ahead
	}
}

// tokenOf takes a lock for an hour, as soon as the cluster can grant it.
func (w *simWorld) tokenOf(resource string) uint64 {
	w.t.Helper()
	acquire := &fsm.Acquire{Resource: resource, Holder: "h", LeaseID: resource, TTLMs: 3_600_000}
	for range 100 {
		d, err := w.net.node(w.awaitLeader("")).Propose(context.Background(), time.Second, fsm.NewCommand(fsm.Request{ID: resource}, acquire))
		if err == nil && d.Code == fsm.Granted {
			return d.Token
		}
		time.Sleep(100 * time.Millisecond)
	}
	w.t.Fatalf("no lock on %s", resource)
	return 0
}

// saveDisk copies the data of a stopped node. The returned function stops it and puts the copy back.
func (net *simNet) saveDisk(name string) (revert func()) {
	net.copyData(name, "saved")
	net.forgetLast()
	saved := net.nodes["saved"].stores
	return func() {
		net.crash(name)
		net.nodes[name].stores = saved
	}
}

// If this fails, a cluster that starts from old files issues a token twice, or an ordinary restart of all
// nodes ends a lease.
func TestOldFilesRepeatNoToken(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		net.setClocks(toToday, net.names...)
		held := w.tokenOf("held")
		net.crashAll()
		reverts := []func(){net.saveDisk("n1"), net.saveDisk("n2"), net.saveDisk("n3")}
		w.recover()
		forgotten := w.tokenOf("a")
		for _, revert := range reverts {
			revert()
		}
		w.recover()
		if next := w.tokenOf("b"); next <= forgotten {
			t.Errorf("token %d was issued after %d", next, forgotten)
		}
		write := &fsm.Put{Key: "held", Value: []byte("v"), Token: held}
		d, err := net.node(w.awaitLeader("")).Propose(context.Background(), time.Minute, fsm.NewCommand(fsm.Request{ID: "w"}, write))
		if lock := w.agree("at the end")[0].Fence("held").Lock; err != nil || d.Code != fsm.Written || lock == nil {
			t.Errorf("the holder from before the restarts gets %s, %v, and has the lock %+v", d.Code, err, lock)
		}
		return true
	})
}

// If this fails, a leader trusts its log because it has been running all the time, although it has missed
// tokens that its voters have forgotten.
func TestOldFilesOfAMajority(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		net.setClocks(toToday, net.names...)
		w.tokenOf("first")
		net.crashAll()
		reverts := []func(){net.saveDisk("n1"), net.saveDisk("n2")}
		w.recover()
		w.agree("before the cut")
		if w.awaitLeader("") == "n3" { // it would keep the next acquire in its log
			return false
		}
		net.Isolate("n3")
		forgotten := w.tokenOf("a")
		for _, revert := range reverts {
			revert()
		}
		time.Sleep(2 * time.Second)
		w.recover()
		if w.awaitLeader("") != "n3" {
			return false
		}
		if next := w.tokenOf("b"); next <= forgotten {
			t.Errorf("token %d was issued after %d", next, forgotten)
		}
		return true
	})
}

// If this fails, tokens jump at each election, which then also takes longer.
func TestRollingRestartKeepsCounting(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		net.setClocks(toToday, net.names...)
		last := w.tokenOf("first")
		for _, step := range []string{"crash", "transfer", "crash2"} {
			w.agree("before the step")
			leader := w.awaitLeader("")
			if step == "transfer" {
				net.node(leader).HandOver()
			}
			net.crash(leader)
			next := w.tokenOf(step)
			if next != last+1 {
				t.Errorf("%s: token %d follows %d", step, next, last)
			}
			last = next
			net.start(leader)
		}
		return true
	})
}

// If this fails, one wrong clock moves the tokens into the future for good.
func TestWrongClockAtRestart(t *testing.T) {
	runStory(t, func(w *simWorld, net *simNet) bool {
		w.tokenOf("first")
		w.agree("before the crash") // otherwise n1 mostly has the shortest log, and can't win
		net.crashAll()
		net.setClocks(toToday, "n2", "n3")
		net.setClocks(3*toToday, "n1")
		before := epoch.Least(time.Now().Add(toToday), 0)
		w.recover()
		if w.awaitLeader("") != "n1" {
			return false
		}
		if next, now := w.tokenOf("a"), epoch.Least(time.Now().Add(toToday), 0); next <= before || next > now+1 {
			t.Errorf("the token is %d, want one between %d and %d", next, before, now)
		}
		return true
	})
}

// If this fails, a replica that ran on while the voters went back to old files serves writes that the cluster
// has lost, even in linearizable reads.
func TestNewerFilesThanTheVoters(t *testing.T) {
	for _, elections := range []int{0, 3} { // that the voters forget
		runStoryOf(t, []string{"n1", "n2", "n3", "r1"}, func(w *simWorld, net *simNet) bool {
			voters := net.names[:3]
			net.setClocks(toToday, net.names...)
			w.agree("at the beginning")
			net.crashAll()
			reverts := []func(){net.saveDisk("n1"), net.saveDisk("n2"), net.saveDisk("n3")}
			w.recover()
			for range elections {
				w.agree("before an election")
				net.node(w.awaitLeader("")).HandOver()
			}
			for i := range 10 {
				w.tokenOf(fmt.Sprint("forgotten", i))
			}
			w.agree("before the voters go back")
			for _, revert := range reverts {
				revert()
			}
			for _, name := range voters {
				net.start(name)
			}
			w.tokenOf("next")
			for _, when := range []string{"at first", "after its restart"} {
				time.Sleep(10 * time.Second)
				if err := net.node("r1").Err(); err == nil || !strings.Contains(err.Error(), "old files") {
					w.t.Errorf("with %d forgotten elections, the replica's error is %v %s", elections, err, when)
				}
				net.crash("r1")
				net.start("r1")
			}
			w.tokenOf("last")
			return true
		})
	}
}

// forgetting says how the voters go back to old files while the replica r1 runs on.
type forgetting struct {
	lost      int  // writes that the voters forget
	elections int  // that they forget
	erased    bool // the replica has emptied its log
	unseen    int  // writes of the voters before they reach the replica again
	newLeader bool // takes over after those writes, and so sends the replica none of the entries that it has
}

// forget plays f. The replica must never return a forgotten write in a linearizable read, and must not go on with it.
func (w *simWorld) forget(f forgetting) {
	net, voters := w.net, w.net.names[:3]
	net.invariants.Store(nil) // old files break them
	write := func(key string, count int) {
		for done := 0; done < count; time.Sleep(time.Millisecond) {
			if w.store(context.Background(), w.awaitLeader(""), key, nil) == nil {
				done++
			}
		}
	}
	var reverts []func()
	for _, name := range voters {
		net.crash(name)
	}
	for _, name := range voters {
		reverts = append(reverts, net.saveDisk(name))
	}
	w.recover()
	for range f.elections {
		w.agree("before an election")
		net.node(w.awaitLeader("")).HandOver()
	}
	write("lost", f.lost)
	w.agree("before the voters go back")
	time.Sleep(2 * simSnapshotInterval)
	if f.erased {
		if err := net.node("r1").SnapshotWithoutLog(); err != nil {
			w.t.Fatal(err)
		}
	}

	net.Isolate("r1")
	for _, revert := range reverts {
		revert()
	}
	for _, name := range voters {
		net.start(name)
	}
	write("new", 1+f.unseen)
	if f.newLeader {
		net.node(w.awaitLeader("")).HandOver()
	}
	time.Sleep(time.Duration(f.unseen) * 100 * time.Millisecond) // the leader's calls to the replica fail meanwhile
	net.Heal()
	replica := net.node("r1")
	for end := time.Now().Add(simHealLimit); replica.Err() == nil && time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		state, err := replica.Read(ctx)
		cancel()
		if err == nil && state.Entry("lost") != nil {
			w.t.Fatalf("%+v: a linearizable read returns a write that the cluster has lost", f)
		}
	}
	if state, _ := replica.Stale(); state.Entry("lost") != nil && !strings.Contains(fmt.Sprint(replica.Err()), "old files") {
		w.t.Errorf("%+v: the replica has a lost write, and its error is %v", f, replica.Err())
	}
}

// If this fails, a replica serves lost writes because it can't compare the leader's entries with its own: they are in
// its snapshot, or the leader's log has grown past them with the same terms.
func TestSimulationOfOldFiles(t *testing.T) {
	const many = 2 * simSnapshotEntries
	for _, f := range []forgetting{
		{lost: many},
		{lost: many, elections: 2},
		{lost: 10, erased: true},
		{lost: 10, unseen: 9},
		{lost: 10, unseen: 20},
		{lost: 10, unseen: 20, erased: true},
		{lost: 10, unseen: 20, newLeader: true},
	} {
		t.Run(fmt.Sprintf("%+v", f), func(t *testing.T) {
			runStoryOf(t, simNames(2), func(w *simWorld, _ *simNet) bool {
				w.awaitVoters()
				w.forget(f)
				return true
			})
		})
	}
}
