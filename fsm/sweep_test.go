package fsm_test

import (
	"cmp"
	"crypto/sha512"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/test/kit/everyop"
	"github.com/fencekv/fencekv/test/kit/seed"
)

// checkSweeps gives the tasks the shortest strides, and shows random histories from level 3 on to new observers:
// the usual ones, and crowded ones. Ticks must have continued each task.
func checkSweeps(t *testing.T, newObserver func() observer, tasks ...fsm.Task) {
	t.Helper()
	fsm.ShortenStrides(t, 1, tasks...)
	seed.Check(t, func(t *rapid.T) {
		s := scripts().Draw(t, "history")
		if len(s) > 0 && rapid.Bool().Draw(t, "usual") {
			s[stepBytes-1] = byte(rapid.Uint64Range(fsm.Level3, fsm.KnownLevel()).Draw(t, "level") - fsm.Level1)
			run(t, s, newObserver())
		} else {
			runCrowded(t, s[:min(len(s), 30*stepBytes)], newObserver())
		}
	})
	continued := map[fsm.Task]int{}
	for n := range 30 { // the same histories in every run, so bad luck fails nothing
		observe := newObserver()
		runCrowded(t, scripts().Example(n), func(h *history, e entry, before, after *fsm.State, d fsm.Decision) {
			if line := slices.Collect(before.Sweeps()); len(line) > 0 && e.c.Op.Kind() == fsm.KindTick {
				continued[line[0].Task]++
			}
			observe(h, e, before, after, d)
		})
	}
	if t.Log("strides by task:", continued); len(continued) != len(tasks) {
		t.Errorf("want some of each of the tasks %v", tasks)
	}
}

// runCrowded is run for histories that have much to sweep: full queues, and many keys with a past.
func runCrowded(t failer, s script, observe observer) {
	b := fsm.NewBuilder(fsm.Header{Level: fsm.Level3, AccessControl: true, Settings: fsm.Settings{
		RequestRetentionMs: 5_000, MaxRequests: 100, MaxValue: 4, MaxSize: 100_000,
	}})
	addPrincipals(b)
	state, err := b.State()
	if err != nil {
		t.Fatalf("build the first state: %v", err)
	}
	h, at, clock := &history{t: t}, fsm.Position{Term: 1}, int64(1)
	for _, step := range s.steps() {
		more := sha512.Sum512(step)
		c := choices(more[:])
		for range 2 {
			at.Index++
			clock += pick(&c, int64(0), 0, 100, 400)
			op, caller := crowdedOp(state, fmt.Sprint("n", at.Index), &c)
			r := fsm.Request{ID: fmt.Sprint("n", at.Index), Author: caller, Credential: "of-" + caller}
			if caller == "" {
				r = fsm.Request{}
			}
			e := entry{at, fsm.NewCommand(r, op)}
			e.c.Stamp = fsm.Stamp{Term: 1, ClockMs: clock, WallMs: 1_700_000_000_000 + clock}
			next, d := state.Apply(at, e.c)
			h.add(e, d)
			observe(h, e, state, next, d)
			state = next
		}
	}
}

// crowdedOp returns an operation and its principal.
func crowdedOp(s *fsm.State, id string, c *choices) (fsm.Op, string) {
	resource := pick(c, "app/", "app/db/", "app/db/x", "app/y", "app/0/", "app/1/", "app/2/", "app/")
	key := pick(c, "app/kv/a", "app/kv/b", "app/kv/c", "app/kv/d")
	switch c.of(16) {
	case 0, 1, 2, 3, 4:
		op := &fsm.Acquire{Resource: resource, Holder: "h", LeaseID: id, Node: "n1", TTLMs: 2_000, WaitMs: pick(c, int64(0), 1_000, 9_000, 9_000)}
		if resource == "app/" && c.of(2) == 0 {
			op.Slots = int64(1 + c.of(4))
		}
		return op, pick(c, "root", "root", "ann", "bob")
	case 5:
		if f := s.Fence(resource); f != nil && f.Lock != nil {
			return &fsm.Release{Resource: resource, LeaseID: f.Lock.LeaseID}, "root"
		}
	case 6:
		return putWithTTL(key, pick(c, "a", "b"), id), pick(c, "root", "bob")
	case 7, 8, 9:
		return &fsm.Put{Key: key, Token: newestToken(s, key)}, "root"
	case 10:
		return pick[fsm.Op](c, &fsm.Delete{Key: key, Token: newestToken(s, key)}, &fsm.Erase{Key: key}), "root"
	case 11, 12:
		return &fsm.SetPolicy{
			Prefix: pick(c, "app/", "app/kv/"), RetentionMs: pick(c, int64(0), 0, 1_000, 3_000),
			MaxBytes: pick(c, int64(0), 0, 0, 900), MaxKeys: pick(c, int64(0), 0, 2),
		}, "root"
	case 13:
		p := everybody[1+c.of(2)]
		p.Disabled = c.of(2) == 0
		return &fsm.ChangeAccess{Principals: []fsm.Principal{p}}, "root"
	}
	return &fsm.Tick{}, ""
}

// If this fails, quotas, retention or a revoked right work differently in a large store than DESIGN.md says.
func TestSweepsAgreeWithModel(t *testing.T) {
	checkSweeps(t, func() observer { return agreeing(everyop.Tally{}) },
		fsm.TaskCountKeys, fsm.TaskCountLocks, fsm.TaskReschedule, fsm.TaskEndRevoked)
}

// If this fails, work that is half done breaks a promise, strands a waiter or makes replicas differ.
func TestSweepsKeepPromises(t *testing.T) {
	checkSweeps(t, func() observer {
		w := newWitness(keys)
		return func(h *history, e entry, before, after *fsm.State, d fsm.Decision) {
			if after.Header().EventSeq < fsm.MaxNumber {
				w.check(h, e, before, after, d)
			}
			queuesStayFair(h, before, after)
			if after.Counts().Waiters > 0 {
				nobodyIsStranded(h, e.at, after)
			}
			if sweepCount(before) > 0 && e.at.Index%4 == 0 {
				replica, _ := reread(h.t, before).Apply(e.at, e.c)
				h.same("state of a replica that started from a snapshot", contentsOf(replica), contentsOf(after))
				h.same("sum of that replica", replica.Sum(), after.Sum())
			}
		}
	}, fsm.TaskCountKeys, fsm.TaskCountLocks, fsm.TaskReschedule, fsm.TaskEndRevoked, fsm.TaskServe)
}

func sweepCount(s *fsm.State) int { return len(slices.Collect(s.Sweeps())) }

// queuesOf returns a model that has only the locks and waiters of s.
func queuesOf(s *fsm.State) *model {
	m := newModel(s)
	m.waiters = slices.SortedFunc(s.Waiters(), func(a, b *fsm.Waiter) int { return cmp.Compare(a.Order, b.Order) })
	for f := range s.Locks("", "") {
		m.fences[f.Resource] = f
	}
	for c := range s.SlotChoices() {
		m.choices[nameOf(c.Resource, c.RequestID)] = c
	}
	return m
}

// queuesStayFair: no waiter gets a lock before an earlier one that overlaps it.
func queuesStayFair(h *history, before, after *fsm.State) {
	for w := range before.Waiters() {
		if after.Waiter(w.Resource, w.RequestID) != nil {
			continue
		}
		d := after.WaitResult(fsm.Wait{Resource: w.Resource, RequestID: w.RequestID})
		if d.Code == fsm.Granted && d.LeaseID == w.LeaseID && queuesOf(after).isOvertaking(&fsm.Waiter{Resource: d.Resource, Order: w.Order}) {
			h.fatalf("%s has overtaken a waiter for %s", w.RequestID, d.Resource)
		}
	}
}

// nobodyIsStranded: ticks end all sweeps, and then the model finds no waiter to serve.
func nobodyIsStranded(h *history, at fsm.Position, s *fsm.State) {
	for ticks := 0; sweepCount(s) > 0; ticks++ {
		if s, _ = s.Apply(at, &fsm.Command{Op: &fsm.Tick{}}); ticks > 1_000 {
			h.fatalf("sweeps never end: %+v", slices.Collect(s.Sweeps()))
		}
	}
	m := queuesOf(s)
	for _, w := range m.waiters {
		if free := m.freeFor(w.Resource, m.choices[nameOf(w.Resource, w.RequestID)], w.Order); free != "" {
			h.fatalf("%s waits although %s is free", w.RequestID, free)
		}
	}
}

// finishSweeps sends ticks as long as the leader would, and returns their number.
func (w *world) finishSweeps() (ticks int) {
	w.t.Helper()
	for due, some := w.s.NextDeadline(); some && due <= max(1, w.clock); due, some = w.s.NextDeadline() {
		if w.do("", &fsm.Tick{}); ticks > 1_000 {
			w.t.Fatalf("sweeps never end: %+v", slices.Collect(w.s.Sweeps()))
		}
		ticks++
	}
	return ticks
}

// If this fails, one release grants so many locks at once that others lose their leases meanwhile. Or, while
// the grants continue, somebody takes a lock from a waiter.
func TestReleaseServesManyWaitersInSteps(t *testing.T) {
	const waiters = 2_500
	for level, atOnce := range map[uint64]bool{fsm.Level2: true, fsm.Level3: false} {
		w := newWorld(t)
		w.do("", &fsm.Raise{Level: level})
		held := w.lock("jobs/", "all", fsm.ModeIssue)
		for i := range waiters {
			w.do("wait", patientAcquire(fmt.Sprintf("jobs/%04d", i)))
		}
		w.do("release", &fsm.Release{Resource: "jobs/", LeaseID: held.LeaseID})
		if granted := w.s.Counts().Locks; atOnce && granted != waiters || !atOnce && granted > 1_000 {
			t.Errorf("level %d: the release grants %d locks", level, granted)
		}
		w.is(w.do("late", &fsm.Acquire{Resource: "jobs/2499", Holder: "late", LeaseID: "late", TTLMs: 1_000}), fsm.OutcomeRefused, fsm.LockHeld)
		w.finishSweeps()
		if granted := w.s.Counts().Locks; granted != waiters {
			t.Errorf("level %d: %d of %d waiters have their lock", level, granted, waiters)
		}
	}
}

// If this fails, a waiter for a prefix overtakes an earlier one that no entry has had time for.
func TestNobodyOvertakesDuringSweep(t *testing.T) {
	fsm.ShortenStrides(t, 1, fsm.TaskServe)
	w := newWorld(t)
	w.do("", &fsm.Raise{Level: fsm.Level3})
	held := w.lock("a/", "all", fsm.ModeIssue)
	for _, resource := range []string{"a/x", "a/z/1", "a/z/"} {
		w.do("wait", patientAcquire(resource))
	}
	w.do("release", &fsm.Release{Resource: "a/", LeaseID: held.LeaseID})
	w.finishSweeps()
	if w.s.Waiter("a/z/", "wait") == nil || w.s.Waiter("a/z/1", "wait") != nil {
		t.Errorf("a/z/1 came first, but the locks are %+v", contentsOf(w.s).Locked)
	}
}

// If this fails, a longer retention loses the values that its sweep has not reached in time.
func TestLongerRetentionCountsAtOnce(t *testing.T) {
	fsm.ShortenStrides(t, 1, fsm.TaskReschedule)
	w := newWorld(t)
	w.do("", &fsm.Raise{Level: fsm.Level3})
	w.retain("app/", 1_000)
	for i := range 3 * 12 {
		w.write(fmt.Sprint("app/", i%3), "value")
	}
	want := len(slices.Collect(w.s.Retained("")))
	w.retain("app/", dayMs)
	w.sleep(2_000)
	if ticks := w.finishSweeps(); ticks != 2 {
		t.Errorf("the sweep takes %d ticks, want one for each other key", ticks)
	}
	w.do("", &fsm.Tick{})
	if got := len(slices.Collect(w.s.Retained(""))); got != want || want == 0 {
		t.Errorf("%d of %d values are still retained", got, want)
	}
}

// If this fails, a key's history gets a gap if it is written before the sweep of a removed retention reaches it.
func TestRemovedRetentionLeavesNoGap(t *testing.T) {
	fsm.ShortenStrides(t, 1, fsm.TaskReschedule)
	w := newWorld(t)
	w.do("", &fsm.Raise{Level: fsm.Level3})
	w.retain("app/", dayMs)
	w.retain("app/first/", dayMs) // so that the first stride finds nothing overdue
	for range 12 {
		w.write("app/first/key", "value")
		w.write("app/last", "value")
	}
	before := len(slices.Collect(w.s.Retained("app/last")))
	w.retain("app/", 0)
	w.write("app/last", "value")
	if got := len(slices.Collect(w.s.Retained("app/last"))); got != before+1 || before == 0 {
		t.Errorf("%d values are retained after a write, and %d were before it", got, before)
	}
}

// If this fails, one tick drops so much that it delays renewals, or the leader waits before it drops the rest.
func TestTicksCleanUpInSteps(t *testing.T) {
	const records = 3_000
	w := newWorld(t)
	w.do("", &fsm.Raise{Level: fsm.Level3})
	for i := range records {
		w.put(fmt.Sprint("r", i), "key", "value", 0)
	}
	w.sleep(dayMs)
	w.do("", &fsm.Tick{})
	if dropped := records - w.s.Counts().Requests; dropped != 1_064 {
		t.Errorf("one tick drops %d request records", dropped)
	}
	w.s = reread(t, w.s)
	if ticks := w.finishSweeps(); ticks != 2 || w.s.Counts().Requests != 0 {
		t.Errorf("%d more ticks leave %d request records", ticks, w.s.Counts().Requests)
	}
}

// If this fails, an entry of a thousand renewals cleans up a thousand times as much as any other.
func TestRenewalsCleanUpOnce(t *testing.T) {
	for level, want := range map[uint64]int64{fsm.Level2: 200 - 3*64, fsm.Level3: 200 - 64} {
		w := newWorld(t)
		w.do("", &fsm.Raise{Level: level})
		for i := range 200 {
			w.put(fmt.Sprint("r", i), "key", "value", 0)
		}
		w.sleep(dayMs)
		one := fsm.Renewal{Request: fsm.Request{ID: "renew"}, Renew: fsm.Renew{Resource: "job", LeaseID: "lease"}}
		w.do("", &fsm.Renewals{Each: []fsm.Renewal{one, one, one}})
		if got := w.s.Counts().Requests; got != want {
			t.Errorf("level %d: %d request records are left, want %d", level, got, want)
		}
	}
}

func patientAcquire(resource string) *fsm.Acquire {
	return &fsm.Acquire{Resource: resource, Holder: "h", LeaseID: "l", TTLMs: fsm.MaxTTLMs, WaitMs: fsm.MaxWaitMs}
}
