package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

const teamQuota = 100_000

// newTeam returns a store of 1 MiB in which web/ has a quota.
func newTeam(t *testing.T) *world {
	w := newLevel2(t, "c")
	w.limit(1 << 20)
	w.next(&fsm.SetPolicy{Prefix: "web/", MaxBytes: teamQuota})
	return w
}

func lockFor(resource string, waitMs, slots int64) *fsm.Acquire {
	return &fsm.Acquire{Resource: resource, Holder: "h", LeaseID: "lease", TTLMs: 10_000, WaitMs: waitMs, Slots: slots}
}

// fillLockQuota applies operations until one is refused, which must be by the quota of web/.
func (w *world) fillLockQuota(op func(i int) fsm.Op) {
	w.t.Helper()
	for i := range 3000 {
		if d := w.next(op(i)); d.Outcome == fsm.OutcomeRefused {
			if got, want := fmt.Sprint(d.Key, " ", d.Limit, " ", d.Bound), fmt.Sprint("web/ quota_lock_bytes ", teamQuota); got != want {
				w.t.Fatalf("operation %d is refused by %q, want %q", i, got, want)
			}
			return
		}
	}
	w.t.Fatal("nothing is refused")
}

func lockNewName(i int) fsm.Op { return lockFor(fmt.Sprint("web/job/", i), 0, 0) }

// If this fails, a team with a quota fills the store for all with its locks.
func TestLockQuotaProtectsOthers(t *testing.T) {
	long := strings.Repeat("n", 100)
	for name, fill := range map[string]func(w *world){
		"locks": func(w *world) { w.fillLockQuota(lockNewName) },
		"expired locks": func(w *world) {
			w.fillLockQuota(func(i int) fsm.Op { w.sleep(10_000); return lockNewName(i) })
		},
		"waiters": func(w *world) {
			w.lock("web/", "tree", fsm.ModeIssue)
			w.fillLockQuota(func(i int) fsm.Op { return lockFor(fmt.Sprint("web/job/", i), 60_000, 0) })
		},
		"values of waiters": func(w *world) {
			w.next(lockFor("web/leader", 0, 0))
			w.fillLockQuota(func(int) fsm.Op {
				op := lockFor("web/leader", 60_000, 0)
				op.Put = &fsm.Put{Key: "web/leader", Value: make([]byte, 10_000)}
				return op
			})
		},
		"slots": func(w *world) {
			w.fillLockQuota(func(int) fsm.Op { return lockFor("web/", 0, fsm.MaxSlots) })
		},
		"waiters for slots": func(w *world) {
			w.lock("web/", "tree", fsm.ModeIssue)
			w.fillLockQuota(func(int) fsm.Op { return lockFor("web/", 60_000, fsm.MaxSlots) })
		},
		"marks": func(w *world) {
			w.fillLockQuota(func(i int) fsm.Op { return &fsm.Require{Resource: fmt.Sprint("web/", long, i)} })
		},
		"points": func(w *world) {
			var tokens []uint64
			for i := range 50 {
				tokens = append(tokens, w.next(lockNewName(i)).Token)
			}
			w.fillLockQuota(func(i int) fsm.Op {
				return &fsm.Report{Resource: fmt.Sprint("web/job/", i%50), Point: fmt.Sprint(long, i), Token: tokens[i%50]}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTeam(t)
			fill(w)
			for _, ms := range []int64{0, 10_000, 10_000, 2 * dayMs} {
				w.pass(ms)
				if size := w.s.Counts().Bytes; size > teamQuota*5/4 {
					t.Fatalf("the store has %d bytes", size)
				}
				w.checkLockBytes()
			}
		})
	}
}

// If this fails, a team whose locks are at their quota loses locks, or can't delete its keys.
func TestFullLockQuota(t *testing.T) {
	w := newTeam(t)
	w.write("web/marked/k", "v")
	w.next(&fsm.Require{Resource: "web/marked/"})
	w.next(lockFor("web/busy/", 0, 0))
	w.is(w.do("early", lockFor("web/busy/new", 60_000, 0)), fsm.OutcomeWaiting, fsm.Waiting)
	w.next(lockFor("web/pool/", 0, 1))
	w.fillLockQuota(lockNewName)
	for range 3 { // these keep the quota full while locks are released
		w.is(w.next(lockFor("web/job/0", 60_000, 0)), fsm.OutcomeWaiting, fsm.Waiting)
	}
	w.is(w.next(lockFor("web/pool/", 1000, 1)), fsm.OutcomeWaiting, fsm.Waiting)
	w.is(w.next(&fsm.Renew{Resource: "web/busy/", LeaseID: "lease"}), fsm.OutcomeApplied, fsm.Renewed)
	w.is(w.next(&fsm.Release{Resource: "web/busy/", LeaseID: "lease"}), fsm.OutcomeApplied, fsm.Released)
	w.is(w.s.WaitResult(fsm.Wait{Resource: "web/busy/new", RequestID: "early"}), fsm.OutcomeApplied, fsm.Granted)
	w.is(w.next(&fsm.Release{Resource: "web/job/1", LeaseID: "lease"}), fsm.OutcomeApplied, fsm.Released)
	w.lock("web/job/1", "again", fsm.ModeIssue)
	token := w.lock("web/marked/", "cleaner", fsm.ModeIssue).Token
	w.is(w.next(&fsm.Delete{Key: "web/marked/k", Token: token}), fsm.OutcomeApplied, fsm.Deleted)
	w.is(w.next(lockFor("web/", 1000, 0)), fsm.OutcomeWaiting, fsm.Waiting)
	w.is(w.write("web/k", "v"), fsm.OutcomeApplied, fsm.Written)
	w.lock("other/job", "other", fsm.ModeIssue)
	w.is(w.next(lockFor("web/new", 1000, 0)), fsm.OutcomeRefused, fsm.LimitExceeded)
	w.checkLockBytes()

	w.next(&fsm.SetPolicy{Prefix: "web/"})
	w.is(w.next(lockFor("web/new", 1000, 0)), fsm.OutcomeWaiting, fsm.Waiting)
	w.next(&fsm.SetPolicy{Prefix: "web/", RetentionMs: dayMs})
	w.next(&fsm.SetPolicy{Prefix: "web/", MaxKeys: 1})
	w.checkLockBytes()
	w.is(w.restore("r", reread(t, w.s), 0), fsm.OutcomeApplied, fsm.Restored)
	w.checkLockBytes()
}

// checkLockBytes checks the running count of web/ against one from a snapshot.
func (w *world) checkLockBytes() {
	w.t.Helper()
	got, counted := slices.Collect(w.s.Policies())[0], slices.Collect(reread(w.t, w.s).Policies())[0]
	if got.LockBytes != counted.LockBytes {
		w.t.Fatalf("locks use %d bytes, and %d in a snapshot", got.LockBytes, counted.LockBytes)
	}
}

// If this fails, a small quota leaves a team too few locks, or a small store too little space for others.
func TestMaxLockBytes(t *testing.T) {
	for _, c := range []struct{ store, bytes, keys, want int64 }{
		{1 << 30, 0, 0, 0},
		{1 << 30, 1000, 0, 4 << 20},
		{1 << 20, 0, 1, 64 << 10},
		{1 << 30, 0, 10_000, 20_480_000},
		{1 << 30, 10 << 20, 1_000_000, 10 << 20},
		{1 << 30, 0, fsm.MaxNumber, fsm.MaxNumber / 2048 * 2048},
	} {
		w := newWorld(t)
		w.limit(c.store)
		if got := w.s.MaxLockBytes(fsm.Policy{MaxBytes: c.bytes, MaxKeys: c.keys}); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
