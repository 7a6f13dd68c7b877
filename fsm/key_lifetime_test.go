package fsm_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"

	pasts "github.com/fencekv/fencekv/configuration/history"
)

func newLevel3(t *testing.T) *world {
	w := newLevel2(t, "c")
	w.do("", &fsm.Raise{Level: fsm.Level3})
	return w
}

// beat puts a value with a TTL, which must pass.
func (w *world) beat(key, value string) fsm.Decision {
	w.t.Helper()
	d := w.next(putWithTTL(key, value, fmt.Sprint("lease", w.at.Index)))
	w.is(d, fsm.OutcomeApplied, fsm.Granted)
	return d
}

// rollBack takes a tree back to a revision, as a node does.
func (w *world) rollBack(prefix string, to uint64) {
	w.t.Helper()
	changes, err := pasts.Rollback(w.s, prefix, to)
	if err != nil {
		w.t.Fatal(err)
	}
	ops, _ := pasts.Ops(changes)
	unchanged := []fsm.Unchanged{{Prefix: prefix, Since: w.s.Revision(), IgnoreLeased: true}}
	w.is(w.next(&fsm.Txn{Resource: prefix, Ops: ops, Unchanged: unchanged, Rollback: true}), fsm.OutcomeApplied, fsm.Committed)
}

// If this fails, a token that was stale can write again, once the fence that refused it is forgotten.
func TestStaleTokenOfTTLStaysStale(t *testing.T) {
	for _, lock := range []string{"app/k", "app/"} {
		w := newLevel3(t)
		put := putWithTTL("app/k", "up", "ttl")
		put.TTLMs = fsm.MaxTTLMs
		token := w.next(put).Token
		w.next(&fsm.Delete{Key: "app/k", Token: token})
		w.next(&fsm.Acquire{Resource: lock, Holder: "B", LeaseID: "b", TTLMs: 1000})
		w.next(&fsm.Release{Resource: lock, LeaseID: "b"})
		w.pass(2 * fsm.ReleasedFenceMs)
		w.is(w.put("late", "app/k", "late", token), fsm.OutcomeRefused, fsm.StaleOwner)
	}
}

// If this fails, two programs that race for a key both believe that they have won, and share a token.
func TestConditionalPutWithTTLHasOneWinner(t *testing.T) {
	for level, want := range map[uint64]fsm.Code{
		fsm.Level2: fsm.RevisionMismatch,
		fsm.Level3: fsm.Granted, // wrong, but its logs must give the same state for ever
		fsm.Level4: fsm.RevisionMismatch,
	} {
		w := newWorld(t)
		w.do("", &fsm.Raise{Level: level})
		seen := w.beat("job", "taken")
		claim := func(id string) fsm.Decision {
			op := putWithTTL("job", "taken", id)
			op.Put.If.Revision = seen.Revision
			return w.do(id, op)
		}
		first := claim("first")
		w.is(first, fsm.OutcomeApplied, fsm.Granted)
		if got := claim("second").Code; got != want {
			t.Errorf("level %d: the second put gets %s, want %s", level, got, want)
		}
		w.is(claim("first"), fsm.OutcomeReplayed, fsm.Granted)
		if level != fsm.Level3 {
			w.is(w.put("late", "job", "late", seen.Token), fsm.OutcomeRefused, fsm.StaleOwner)
		}
	}
}

// If this fails, keys that have expired keep a store full, or refuse plain writes.
func TestExpiredKeysFreeTheStore(t *testing.T) {
	w := newLevel3(t)
	w.limit(20_000)
	for i := 0; w.next(putWithTTL(fmt.Sprint("live/", i), "up", "l")).Code == fsm.Granted; i++ {
	}
	large := strings.Repeat("v", 15_000)
	w.is(w.write("live/0", large), fsm.OutcomeRefused, fsm.LimitExceeded)
	w.beat("live/0", "up") // a refresh needs no space
	w.pass(2_000)
	if c := w.s.Counts(); c.Bytes != 0 || c.Fences != 0 {
		t.Errorf("%+v is left", c)
	}
	w.is(w.write("live/0", large), fsm.OutcomeApplied, fsm.Written)
}

// If this fails, heartbeats fill a quota that has a retention.
func TestHeartbeatsFitQuota(t *testing.T) {
	for name, value := range map[string]func(int) string{"the same": func(int) string { return "up" }, "new": func(i int) string { return fmt.Sprint(i) }} {
		w := newLevel3(t)
		w.next(&fsm.SetPolicy{Prefix: "web/", RetentionMs: dayMs, MaxBytes: 8 << 10})
		for i := range 10 * 33 {
			w.beat("web/a", value(i))
			w.pass(1_000)
		}
		if version := w.s.Entry("web/a").Now.Version; name == "the same" && version != 1 {
			t.Errorf("refreshes have made %d versions", version)
		}
		for r := range w.s.Retained("") {
			t.Fatalf("%s value is retained: %+v", name, r.Value)
		}
	}
}

// If this fails, a lock of a tree, or the wait for it, makes the live servers under it expire.
func TestRefreshPassesLocksAndWaiters(t *testing.T) {
	w := newLevel3(t)
	first := w.beat("web/a", "up")
	w.lock("web/", "apply", fsm.ModeIssue)
	w.is(w.next(patientAcquire("web/")), fsm.OutcomeWaiting, fsm.Waiting)
	if again := w.beat("web/a", "up"); again.LeaseID != first.LeaseID || again.Revision != first.Revision {
		t.Errorf("the refresh gets %+v, after %+v", again, first)
	}
	w.is(w.next(putWithTTL("web/a", "changed", "l")), fsm.OutcomeRefused, fsm.LockHeld)
}

// If this fails, a second rollback takes the end of a lease for the last change, and writes the bad value again.
func TestLeaseEventIsNoChangeOfTree(t *testing.T) {
	w := newLevel3(t)
	good := w.write("web/config", "good").Revision
	w.write("web/config", "bad")
	w.rollBack("web/", good)
	undone := w.s.Revision()
	w.beat("web/live/a", "up")
	w.next(&fsm.Acquire{Resource: "web/leader", Holder: "h", LeaseID: "l", TTLMs: 1_000, Put: &fsm.Put{Key: "web/leader"}})
	for _, ms := range []int64{0, 2_000, 2 * dayMs} { // the keys live, have ended, and are forgotten
		w.pass(ms)
		if last, from := pasts.LastChange(w.s, "web/"), pasts.Tree.CompleteFrom(w.s, "web/"); last != undone || from.Revision != 0 {
			t.Errorf("after %d ms the last change is %d, want %d. The past is complete from %d on", ms, last, undone, from.Revision)
		}
	}
}

// If this fails, a key loses its ordinary past to values with a TTL, a retention or a backup.
func TestOrdinaryPastOutlivesTTLs(t *testing.T) {
	for _, retentionMs := range []int64{0, 5_000, dayMs} {
		for name, end := range map[string]func(*world){
			"live":    func(*world) {},
			"expired": func(w *world) { w.pass(2_000); w.pass(fsm.ExpiredKeptMs) },
			"backup":  func(w *world) { w.restore("r", backupOf(w.t, w.s), 0) },
		} {
			t.Run(fmt.Sprint(name, retentionMs), func(t *testing.T) {
				w := newLevel3(t)
				w.retain("web/", retentionMs)
				ordinary := w.write("web/a", "ordinary").Revision
				for i := range 50 {
					w.beat("web/a", fmt.Sprint(i))
				}
				end(w)
				w.rollBack("web/", ordinary)
				w.pass(2_000)
				w.has("web/a", "ordinary")
			})
		}
	}
}

// If this fails, a tree loses its past some time after an upgrade, when the heartbeats that level 2 retained expire.
func TestRetainedHeartbeatsOfLevel2(t *testing.T) {
	w := newLevel2(t, "c")
	w.retain("web/", 5_000)
	for i := range 40 {
		if w.beat("web/a", fmt.Sprint(i)); i == 20 {
			w.do("", &fsm.Raise{Level: fsm.Level3})
		}
	}
	w.pass(2_000)
	w.pass(5_000)
	if from := pasts.Tree.CompleteFrom(w.s, "web/"); from.Revision != 0 {
		t.Errorf("the past is only complete from revision %d on", from.Revision)
	}
}

// If this fails, more slots are of no use while one worker from before waits.
func TestMoreSlotsPassOldWaiter(t *testing.T) {
	w := newLevel2(t, "c")
	ask := func(id string, slots int64) fsm.Decision {
		return w.do(id, &fsm.Acquire{Resource: "w/", Slots: slots, Holder: id, LeaseID: id, TTLMs: 60_000, WaitMs: 60_000})
	}
	ask("a", 2)
	ask("b", 2)
	ask("old", 2)
	w.is(ask("early", 4), fsm.OutcomeWaiting, fsm.Waiting)
	w.do("", &fsm.Raise{Level: fsm.Level3})
	if early, late := ask("early", 4), ask("late", 4); early.LeaseID == "" || early.Resource != "w/2/" || late.Resource != "w/3/" {
		t.Fatalf("the new workers get %+v and %+v", early, late)
	}
	ask("last", 4)
	w.next(&fsm.Release{Resource: "w/3/", LeaseID: "late"})
	w.is(ask("last", 4), fsm.OutcomeReplayed, fsm.Granted)
	w.is(ask("old", 2), fsm.OutcomeWaiting, fsm.Waiting)
}

// If this fails, a full store has no leaders, who might be the ones to clean it up.
func TestElectionInFullStore(t *testing.T) {
	w := newLevel3(t)
	w.limit(40_000)
	for i := 0; w.write(fmt.Sprint("data/", i), "v").Code == fsm.Written; i++ {
	}
	w.is(w.do("a", register("a", 0)), fsm.OutcomeApplied, fsm.Granted)
	w.is(w.do("b", register("b", 60_000)), fsm.OutcomeWaiting, fsm.Waiting)
	w.pass(10_000)
	w.is(w.do("b", register("b", 60_000)), fsm.OutcomeReplayed, fsm.Granted)
	w.has("web/addr", "b")
}

// If this fails, a standby that was killed while it waited is published as the leader.
func TestDeadStandbyIsNotPublished(t *testing.T) {
	w := newLevel3(t)
	for _, id := range []string{"a", "dead", "living"} {
		w.do(id, register(id, 60_000))
	}
	for range 2 {
		w.pass(10_000)
		w.has("web/addr", "")
	}
	w.is(w.next(&fsm.Renew{Resource: "web/", LeaseID: "living"}), fsm.OutcomeApplied, fsm.Renewed)
	w.has("web/addr", "living")
	if version := w.s.Entry("web/addr").Now.Version; version != 3 {
		t.Errorf("the key has version %d after one put, its deletion and another put", version)
	}
}

// BenchmarkShortLivedNames gives a million names a TTL of one second, all at once. It fails unless the store is
// then as small as it began. Run it with -benchtime 1x.
func BenchmarkShortLivedNames(b *testing.B) {
	for range b.N {
		batch, at, clock := fsm.New().Begin(), fsm.Position{Term: 1}, int64(1)
		do := func(id string, op fsm.Op) {
			at.Index++
			c := &fsm.Command{Request: fsm.Request{ID: id}, Op: op, Stamp: fsm.Stamp{Term: 1, ClockMs: clock}}
			if d := batch.Apply(at, c); d.Outcome == fsm.OutcomeRefused {
				b.Fatalf("%+v", d)
			}
		}
		report := func(when string, afterMs int64) fsm.Counts {
			clock += afterMs
			for h := batch.Head(); h.Deadline != 0 && h.Deadline <= clock || h.CleanupMs != 0 && h.CleanupMs <= clock; h = batch.Head() {
				do("", &fsm.Tick{})
			}
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			c := batch.State().Counts()
			b.Logf("%s: %d bytes, %d of deleted keys, %d of requests; heap %d", when, c.Bytes, c.DeletedBytes, c.RequestBytes, m.HeapAlloc)
			return c
		}
		settings := fsm.DefaultSettings()
		settings.MaxSize = 1 << 30
		do("", &fsm.Raise{Level: fsm.Level3})
		do("", &fsm.Configure{Settings: settings})
		before := report("before", 0)
		for i := range 1_000_000 {
			op := putWithTTL(fmt.Sprint("live/", i), "10.0.0.7:8080", fmt.Sprint("lease", i))
			op.TTLMs = 1_000
			do(fmt.Sprint("r", i), op)
		}
		report("peak", 0)
		expired := report("expired", 1_000)
		forgotten := report("forgotten", fsm.ExpiredKeptMs)
		if expired.Bytes != before.Bytes || forgotten.Tombstones != 0 {
			b.Errorf("after the expiry %+v is left, and later %+v", expired, forgotten)
		}
	}
}
