package fsm_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/snapshot"
)

func worldAtLevel2(t *testing.T) *world {
	w := newWorld(t)
	w.do("", &fsm.Raise{Level: fsm.Level2})
	return w
}

// register returns an acquire of web/ with the key web/addr, whose value is the holder's name.
func register(holder string, waitMs int64) *fsm.Acquire {
	return &fsm.Acquire{
		Resource: "web/", Holder: holder, LeaseID: holder, TTLMs: 10_000, WaitMs: waitMs,
		Put: &fsm.Put{Key: "web/addr", Value: []byte(holder)},
	}
}

func (w *world) has(key, value string) {
	w.t.Helper()
	if got := w.value(key); got != value {
		w.t.Fatalf("%s is %q, want %q", key, got, value)
	}
}

// If this fails, a dead server stays registered, or registers again with a late write.
func TestKeyEndsWithLease(t *testing.T) {
	for name, end := range map[string]func(*world){
		"release": func(w *world) { w.do("end", &fsm.Release{Resource: "web/", LeaseID: "a"}) },
		"revoke":  func(w *world) { w.do("end", &fsm.Revoke{Resource: "web/"}) },
		"expiry":  func(w *world) { w.sleep(10_000); w.do("", &fsm.Tick{}) },
		"restore": func(w *world) { w.restore("end", w.s, 0) },
		"restore of a backup": func(w *world) {
			var file bytes.Buffer
			if _, err := snapshot.WriteBackup(&file, w.s); err != nil {
				w.t.Fatal(err)
			}
			backup, _, err := snapshot.Read(&file, snapshot.NoLimit)
			if err != nil {
				w.t.Fatal(err)
			}
			w.restore("end", backup, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := worldAtLevel2(t)
			token := w.do("a", register("a", 0)).Token
			w.has("web/addr", "a")
			if id := w.s.Entry("web/addr").Now.RequestID; id != "" {
				t.Errorf("readers see the request ID %q, with which they can take over the lock", id)
			}
			w.put("update", "web/addr", "new", token)
			w.put("other", "web/checkpoint", "7", token)
			w.is(w.do("a", register("a", 0)), fsm.OutcomeReplayed, fsm.Granted)
			w.has("web/addr", "new")
			end(w)
			w.put("late", "web/addr", "late", token)
			w.do("a", register("a", 0))
			if name == "restore" || name == "restore of a backup" { // which leaves no record of a request without a base
				w.do("again", &fsm.Release{Resource: "web/", LeaseID: "a"})
			}
			w.has("web/addr", "")
			w.has("web/checkpoint", "7")
		})
	}
}

// If this fails, a caller whose response was lost is told of a failure, although its value was written.
func TestResendOfValueWithTTL(t *testing.T) {
	put := func(value string) *fsm.Acquire {
		return &fsm.Acquire{
			Resource: "alive", Holder: "h", LeaseID: value, TTLMs: 1_000, Replace: true,
			Put: &fsm.Put{Key: "alive", Value: []byte(value)},
		}
	}
	for left, end := range map[string]func(*world){
		"":      func(w *world) { w.sleep(1_000) },
		"newer": func(w *world) { w.do("newer", put("newer")) },
	} {
		w := worldAtLevel2(t)
		first := w.do("first", put("first"))
		end(w)
		again := w.do("first", put("first"))
		w.is(again, fsm.OutcomeReplayed, fsm.Granted)
		if again.Revision != first.Revision || again.Token != first.Token || again.RemainingMs != 0 || again.LeaseID != "" {
			t.Errorf("the resend gets %+v, after %+v", again, first)
		}
		w.has("alive", left)
	}
}

// If this fails, a late copy of an acquire registers a dead server again, because its key was written
// at a later revision than its record has.
func TestConfirmedGrantHappensOnce(t *testing.T) {
	w := newLevel3(t)
	w.do("a", register("a", 0))
	request := fsm.Request{ID: "b", HasBase: true, Base: w.s.Revision()}
	send := func() fsm.Decision { return w.send(fsm.NewCommand(request, register("b", 60_000))) }
	w.is(send(), fsm.OutcomeWaiting, fsm.Waiting)

	w.sleep(10_000) // the next entry grants the lock and confirms it
	w.is(send(), fsm.OutcomeReplayed, fsm.Granted)
	w.has("web/addr", "b")

	w.sleep(10_000)
	w.is(send(), fsm.OutcomeRefused, fsm.NotHolder)
	w.sleep(w.s.Settings().RequestRetentionMs)
	w.is(send(), fsm.OutcomeRefused, fsm.RequestExpired)
	w.has("web/addr", "")
}

// If this fails, a waiter that hung up stays registered, or keeps a slot.
func TestAbsentWaiterLosesKeyAndSlot(t *testing.T) {
	w := worldAtLevel2(t)
	for _, id := range []string{"a", "b"} {
		op := register(id, 60_000)
		op.Slots, op.TTLMs, op.Put.Key = 1, 60_000, "web/0/addr"
		w.do(id, op)
	}
	w.do("", &fsm.SetPresence{Waits: []fsm.Wait{{Resource: "web/", RequestID: "b"}}})
	w.do("release", &fsm.Release{Resource: "web/0/", LeaseID: "a"})
	w.has("web/0/addr", "b")
	w.sleep(fsm.AbsenceMs)
	w.do("", &fsm.Tick{})
	w.has("web/0/addr", "")
	if c := w.s.Counts(); c.Locks != 0 || len(slices.Collect(w.s.Absences())) != 0 {
		t.Errorf("%d locks and the absences %v are left", c.Locks, slices.Collect(w.s.Absences()))
	}
}

// If this fails, a change of the leader gives slots to the waiters that are back first. Those may hear of
// their slots first, and so start first, but the earlier waiter has the lower slot and token.
func TestSlotWaitersKeepTheirOrder(t *testing.T) {
	w := worldAtLevel2(t)
	ask := func(id string) fsm.Decision {
		return w.do(id, &fsm.Acquire{Resource: "web/", Slots: 2, Holder: id, LeaseID: id, TTLMs: 60_000, WaitMs: 60_000})
	}
	for _, id := range []string{"a", "b", "first", "second", "third"} {
		ask(id)
	}
	takeOver := &fsm.SetPresence{}
	for one := range w.s.Waiters() {
		takeOver.Waits = append(takeOver.Waits, fsm.Wait{Resource: one.Resource, RequestID: one.RequestID})
	}
	w.do("", takeOver)
	ask("third")
	w.do("end", &fsm.Release{Resource: "web/0/", LeaseID: "a"})
	w.do("end", &fsm.Release{Resource: "web/1/", LeaseID: "b"})
	w.is(ask("third"), fsm.OutcomeWaiting, fsm.Waiting)
	second, first := ask("second"), ask("first")
	if first.Resource != "web/0/" || second.Resource != "web/1/" || first.Token >= second.Token {
		t.Errorf("the first has %s with token %d, the second %s with %d", first.Resource, first.Token, second.Resource, second.Token)
	}
}

// If this fails, a caller is told of the slot of somebody else who chose the same request ID.
func TestWaitResultOfSlot(t *testing.T) {
	w := worldAtLevel2(t)
	w.lock("web/0/", "first", fsm.ModeIssue)
	w.do("id", &fsm.Acquire{Resource: "web/", Slots: 1, Holder: "a", LeaseID: "a", TTLMs: 60_000, WaitMs: 60_000})
	w.do("id", &fsm.Acquire{Resource: "web/0/", Holder: "b", LeaseID: "b", TTLMs: 60_000, WaitMs: 11_000})
	w.sleep(11_000)
	w.do("", &fsm.Tick{})
	if d := w.s.WaitResult(fsm.Wait{Resource: "web/", RequestID: "id"}); d.Resource != "web/0/" || d.LeaseID != "a" {
		t.Errorf("the waiter for a slot gets %+v", d)
	}
	w.is(w.s.WaitResult(fsm.Wait{Resource: "web/0/", RequestID: "id"}), fsm.OutcomeRefused, fsm.LockHeld)
}

// If this fails, a value is written that the schema in force has never seen.
func TestWaiterLeavesIfSchemaChanges(t *testing.T) {
	w := worldAtLevel2(t)
	w.do("a", register("a", 0))
	w.do("b", register("b", 60_000))
	w.do("c", register("c", 60_000))
	checkedAgain := register("c", 60_000)
	checkedAgain.Put.Schema = w.put("schema", "_schema/web", "{}", 0).Revision
	w.is(w.do("c", checkedAgain), fsm.OutcomeWaiting, fsm.Waiting)
	w.do("release", &fsm.Release{Resource: "web/", LeaseID: "a"})
	w.has("web/addr", "c")
	w.is(*w.s.RefusesValue(fsm.Request{}, register("b", 0)), fsm.OutcomeRefused, fsm.SchemaChanged)
}

// If this fails, the next of a queue overtakes an earlier waiter when the first one leaves.
func TestNobodyOvertakesWhenFirstWaiterLeaves(t *testing.T) {
	w := worldAtLevel2(t)
	held := w.lock("web/x", "holder", fsm.ModeIssue)
	w.do("a", register("a", 60_000))
	for _, resource := range []string{"web/y", "web/"} {
		w.do("next", &fsm.Acquire{Resource: resource, Holder: "next", LeaseID: "next", TTLMs: 10_000, WaitMs: 60_000})
	}
	w.put("schema", "_schema/web", "{}", 0)
	w.do("release", &fsm.Release{Resource: "web/x", LeaseID: held.LeaseID})
	if f := w.s.Fence("web/y"); f == nil || f.Lock == nil {
		t.Error("web/y has not got its lock")
	}
}

// leasesWithKeys returns a store with n leases that end at the same time.
func leasesWithKeys(n int) *fsm.State {
	b := fsm.New().Begin()
	b.Apply(fsm.Position{}, &fsm.Command{Op: &fsm.Raise{Level: fsm.Level2}})
	for i := range n {
		key := fmt.Sprint("live/", i)
		b.Apply(fsm.Position{}, fsm.NewCommand(fsm.Request{ID: "r"}, &fsm.Acquire{
			Resource: key, Holder: "h", LeaseID: "l", TTLMs: 1_000, Put: &fsm.Put{Key: key, Value: []byte("10.0.0.1:80")},
		}))
	}
	return b.State()
}

// If this fails, all writes wait while one entry ends a whole fleet of leases, or some never end.
func TestEntryEndsOnlySoManyLeases(t *testing.T) {
	w := newWorld(t)
	w.s = leasesWithKeys(1_100)
	w.sleep(2_000)
	d := w.do("next", &fsm.Acquire{Resource: "live/999", Holder: "h", LeaseID: "l", TTLMs: 1_000})
	if d.Code != fsm.LockHeld || d.RemainingMs != 0 {
		t.Errorf("an acquire of an overdue lock gets %s with %d ms left", d.Code, d.RemainingMs)
	}
	for _, want := range []int64{1_036, 36, 0} {
		if c := w.s.Counts(); c.Locks != want || c.Keys != want {
			t.Fatalf("%d locks and %d keys are left, want %d", c.Locks, c.Keys, want)
		}
		w.do("", &fsm.Tick{})
	}
}

// BenchmarkExpiry measures how long writes wait for one tick while 100,000 leases with keys expire.
func BenchmarkExpiry(b *testing.B) {
	full := leasesWithKeys(100_000)
	batch := full.Begin()
	for b.Loop() {
		if batch.Head().Locks == 0 {
			batch = full.Begin()
		}
		batch.Apply(fsm.Position{}, &fsm.Command{Stamp: fsm.Stamp{ClockMs: 1_000}, Op: &fsm.Tick{}})
	}
}

// extend turns some operations of a random history into ones with keys of leases and slots. It needs
// more choices than a step has, so the step seeds them.
func (a *author) extend(s *fsm.State, op fsm.Op, step choices) {
	more := sha256.Sum256(step)
	c := choices(more[:])
	slot := pick(&c, "app/0/", "app/1/", "app/2/")
	if acquire, ok := op.(*fsm.Acquire); ok {
		a.extendAcquire(s, acquire, &c)
	}
	if s.Fence(slot) == nil || c.of(2) == 0 {
		return
	}
	switch op := op.(type) {
	case *fsm.Release:
		op.Resource, op.LeaseID = slot, a.lease(s, slot, &c)
	case *fsm.Revoke:
		op.Resource = slot
	case *fsm.Acquire:
		if fsm.LevelOf(op) == fsm.Level1 {
			op.Resource = slot
		}
	}
}

func (a *author) extendAcquire(s *fsm.State, op *fsm.Acquire, c *choices) {
	key := ""
	for _, one := range keys[:3] {
		if covers(op.Resource, one) && (key == "" || c.of(2) == 0) {
			key = one
		}
	}
	if c.of(3) == 0 {
		op.Resource, op.Slots, op.IfToken, key = "app/", int64(1+c.of(3)), 0, "app/0/x"
	}
	if c.of(3) == 0 {
		return
	}
	op.Mode = fsm.ModeIssue
	op.Put = &fsm.Put{Key: key, Value: pick(c, []byte("a"), []byte("b"), nil, []byte("c"), []byte("large")), Schema: a.schema(s, key, c)}
	if key == op.Resource && c.of(2) == 0 {
		op.Replace, op.WaitMs, op.IfToken = true, 0, 0
	}
	if op.WaitMs == 0 && op.Slots == 0 {
		op.Put.If = a.condition(s, key, c)
	}
}

// resendTerms gives op the key and the slots of the acquire w.
func resendTerms(op *fsm.Acquire, s *fsm.State, w *fsm.Waiter) {
	op.Put, op.Replace, op.Slots = nil, false, 0
	acquire := fsm.Wait{Resource: w.Resource, RequestID: w.RequestID}
	for k := range s.LeaseKeys() {
		if k.Wait == acquire {
			op.Put = &fsm.Put{Key: k.Key, Value: k.Value, Schema: k.Schema}
		}
	}
	for c := range s.SlotChoices() {
		if c.Wait == acquire {
			op.Slots = c.Slots
		}
	}
}

// keysFollowLeases: a grant writes the key that was asked for, and the entry that ends the lease deletes
// it. From level 3 on, the key of a waiter appears only when its caller renews the lease or asks again. It
// returns the revisions at which a lease has changed a key. The witness has seen the events.
func (w *witness) keysFollowLeases(h *history, e entry, changes []fsm.Change, before, after *fsm.State, d fsm.Decision) (revisions []uint64) {
	for event := range after.Events(before.Header().EventSeq) {
		lease, t := event.Decision, w.tokens[event.Decision.Token]
		if t == nil || !slices.Contains([]fsm.Code{fsm.Granted, fsm.Expired, fsm.Released, fsm.Revoked}, lease.Code) {
			continue
		}
		at := slices.IndexFunc(changes, func(c fsm.Change) bool { return c.Value.Revision == lease.Revision })
		atLevel3 := before.Level() >= fsm.Level3 || after.Level() >= fsm.Level3 && at < 0 // a raise can grant at both levels
		if lease.Code == fsm.Granted && atLevel3 && (d.Outcome != fsm.OutcomeApplied || d.Code != fsm.Granted || d.Token != lease.Token) {
			if at >= 0 {
				h.fatalf("%s appears although nobody knows if the waiter with token %d is alive", changes[at].Key, lease.Token)
			}
			t.awaitKey(after, lease.Token)
		}
		if at < 0 {
			continue
		}
		c := changes[at]
		if lease.Code == fsm.Granted {
			t.key = c.Key
		}
		if c.Key != t.key || !covers(t.resource, c.Key) || c.Value.Token != lease.Token || c.Value.Deleted == (lease.Code == fsm.Granted) {
			h.fatalf("token %d is %s, which changes %s to %+v", lease.Token, lease.Code, c.Key, c.Value)
		}
		revisions = append(revisions, lease.Revision)
	}
	if op, ok := e.c.Op.(*fsm.Acquire); ok && d.Code == fsm.Granted && d.Outcome == fsm.OutcomeApplied && !isPutWithTTL(op, before) {
		if key := w.tokens[d.Token].key; (op.Put != nil) != (key != "") || key != "" && !bytes.Equal(after.Entry(key).Now.Data, op.Put.Value) {
			h.fatalf("the grant has written the key %q", key)
		}
	}
	for token, t := range w.tokens {
		if t.pending && t.hasLock() {
			revisions = append(revisions, t.keyAwaitsCaller(h, token, after, d)...)
		}
		if t.key == "" || t.hasLock() {
			continue
		}
		t.over = true
		if now := after.Entry(t.key); now != nil && !now.Now.Deleted && now.Now.Token == token {
			h.fatalf("%s outlives the lease of token %d", t.key, token)
		}
	}
	return revisions
}

// awaitKey notes the key of a waiter that has got its lock, if it has one.
func (t *issued) awaitKey(s *fsm.State, token uint64) {
	if stored := t.in(s, token); !t.hasLock() {
		t.over = t.over || stored != nil && stored.Released
	} else if k := s.LeaseKeyOf(s.Fence(t.resource)); k != nil {
		t.key, t.pending = k.Key, true
	}
}

// keyAwaitsCaller: a pending key is written if and only if its holder shows that it is alive. It returns the
// revision of that.
func (t *issued) keyAwaitsCaller(h *history, token uint64, after *fsm.State, d fsm.Decision) []uint64 {
	e := after.Entry(t.key)
	written, confirmed := e != nil && e.Now.Token == token, d.Token == token && (d.Code == fsm.Renewed || d.Code == fsm.Granted)
	byHolder := slices.Contains([]fsm.Code{fsm.Written, fsm.Deleted, fsm.Committed}, d.Code)
	if written != confirmed && !byHolder {
		h.fatalf("the key %s of the waiter with token %d is written: %t, and confirmed: %t", t.key, token, written, confirmed)
	}
	if t.pending = !written; confirmed {
		return []uint64{e.Now.Revision}
	}
	return nil
}
