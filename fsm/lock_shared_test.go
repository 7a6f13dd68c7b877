package fsm_test

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

func acquireOf(resource, holder string, waitMs int64) *fsm.Acquire {
	return &fsm.Acquire{Resource: resource, Holder: holder, LeaseID: "lease-" + holder, TTLMs: 60_000, WaitMs: waitMs}
}

// worldInRollout returns a store in which a job holds the lock of app/, with its token.
func worldInRollout(t *testing.T, level uint64) (*world, uint64) {
	w := newWorld(t)
	w.do("", &fsm.Raise{Level: level})
	return w, w.do("job", acquireOf("app/", "job", 0)).Token
}

func (w *world) holderOf(resource string) string {
	if f := w.s.Fence(resource); f != nil && f.Lock != nil {
		return f.Lock.Holder
	}
	return ""
}

// If this fails, a bake keeps a kill switch waiting, or a deployment runs in the midst of a rollout.
func TestSharedLockAdmitsOnlyKeys(t *testing.T) {
	cases := []struct {
		level    uint64
		resource string
		want     fsm.Code
	}{
		{fsm.Level8, "app/flag", fsm.Granted},
		{fsm.Level8, "app/below/flag", fsm.Granted},
		{fsm.Level8, "app/", fsm.LockHeld},
		{fsm.Level8, "app/below/", fsm.LockHeld},
		{fsm.Level7, "app/flag", fsm.LockHeld},
	}
	for _, c := range cases {
		w, token := worldInRollout(t, c.level)
		w.is(w.do("early", acquireOf(c.resource, "early", 0)), fsm.OutcomeRefused, fsm.LockHeld)
		w.lock(fsm.SharingLock("app/", token), "job", fsm.ModeIssue)
		if d := w.do("other", acquireOf(c.resource, "other", 0)); d.Code != c.want {
			t.Errorf("level %d, %s: got %q, want %q", c.level, c.resource, d.Code, c.want)
		}
	}
}

// If this fails, a rollout overwrites a hotfix, or loses the token for its undo to a server that registers.
func TestSharedLockKeepsItsToken(t *testing.T) {
	w, token := worldInRollout(t, fsm.Level8)
	w.lock(fsm.SharingLock("app/", token), "job", fsm.ModeIssue)
	w.is(w.do("register", putWithTTL("app/servers/a", "up", "of-a")), fsm.OutcomeApplied, fsm.Granted)
	hotfix := w.lock("app/flag", "on-call", fsm.ModeIssue)
	w.is(w.do("rival", acquireOf("app/flag", "rival", 0)), fsm.OutcomeRefused, fsm.LockHeld)
	w.is(w.put("none", "app/size", "1", 0), fsm.OutcomeRefused, fsm.TokenRequired)
	w.is(w.put("hotfix", "app/flag", "off", hotfix.Token), fsm.OutcomeApplied, fsm.Written)
	w.is(w.put("late", "app/flag", "on", token), fsm.OutcomeRefused, fsm.StaleOwner)
	w.is(w.put("undo", "app/size", "2", token), fsm.OutcomeApplied, fsm.Written)

	w.do("renew", &fsm.Renew{Resource: fsm.SharingLock("app/", token), LeaseID: w.s.Fence(fsm.SharingLock("app/", token)).Lock.LeaseID, TTLMs: 50_000})
	w.sleep(40_000)
	w.do("", &fsm.Tick{})
	if got := w.value("app/servers/a"); got != "" || w.holderOf("app/") != "job" {
		t.Errorf("the dead server is listed as %q, and %q holds the lock", got, w.holderOf("app/"))
	}
}

// If this fails, a deployment that waits for a rollout blocks all flags, or never gets its turn.
func TestQueuesUnderSharedLock(t *testing.T) {
	w, token := worldInRollout(t, fsm.Level8)
	expect := func(resource, holder string) {
		t.Helper()
		if got := w.holderOf(resource); got != holder {
			t.Fatalf("%q holds %s, want %q", got, resource, holder)
		}
	}
	release := func(resource string) {
		t.Helper()
		w.is(w.do("release-"+w.holderOf(resource), &fsm.Release{Resource: resource, LeaseID: w.s.Fence(resource).Lock.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	}
	for _, waiter := range [][2]string{{"app/", "deploy"}, {"app/flag", "first"}, {"app/flag", "second"}} {
		w.is(w.do(waiter[1], acquireOf(waiter[0], waiter[1], 30_000)), fsm.OutcomeWaiting, fsm.Waiting)
	}
	w.lock(fsm.SharingLock("app/", token), "job", fsm.ModeIssue)
	expect("app/flag", "first")
	release("app/flag")
	expect("app/flag", "second")

	release(fsm.SharingLock("app/", token))
	w.is(w.do("late", acquireOf("app/other", "late", 0)), fsm.OutcomeRefused, fsm.LockHeld)
	release("app/")
	expect("app/", "")
	w.is(w.do("later", acquireOf("app/other", "later", 0)), fsm.OutcomeRefused, fsm.LockHeld)
	release("app/flag")
	expect("app/", "deploy")
}

// If this fails, anybody who may roll out can take the exclusive lock from somebody else's deployment.
func TestOnlyTheHolderSharesALock(t *testing.T) {
	for sharer, want := range map[string]fsm.Code{"wide": fsm.Granted, "root": fsm.LockHeld} {
		w, _ := worldWithReport(t, fsm.Level8)
		w.as = "wide"
		token := w.lock("app/", "job", fsm.ModeIssue).Token
		w.as = sharer
		w.lock(fsm.SharingLock("app/", token), "job", fsm.ModeIssue)
		if d := w.do("flag", acquireOf("app/flag", "on-call", 0)); d.Code != want {
			t.Errorf("shared by %s: got %q, want %q", sharer, d.Code, want)
		}
	}
}
