package fsm_test

import (
	"fmt"
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// TestRequestRule: a request takes effect once, however often it is sent.
func TestRequestRule(t *testing.T) {
	w := newWorld(t)
	first := w.put("id", "k", "v", 0)
	again := w.put("id", "k", "v", 0)
	w.is(again, fsm.OutcomeReplayed, fsm.Written)
	if again.Revision != first.Revision || again.Version != first.Version || again.Created != first.Created {
		t.Fatalf("replay differs: %+v, %+v", first, again)
	}
	w.is(w.put("id", "k", "other", 0), fsm.OutcomeRefused, fsm.RequestMismatch)
	w.is(w.put("id", "k2", "v", 0), fsm.OutcomeApplied, fsm.Written) // another scope
	w.is(w.do("sealed", &fsm.Seal{Scope: "k"}), fsm.OutcomeApplied, fsm.Sealed)
	w.is(w.do("sealed", &fsm.Seal{Scope: "k"}), fsm.OutcomeReplayed, fsm.Sealed)
	w.is(w.put("sealed", "k", "v", 0), fsm.OutcomeRefused, fsm.RequestSealed)
	w.is(w.do("id", &fsm.Seal{Scope: "k"}), fsm.OutcomeReplayed, fsm.Written)

	absent := &fsm.Put{Key: "k", Value: []byte("w"), If: fsm.Condition{Absent: true}}
	w.is(w.do("final", absent), fsm.OutcomeRefused, fsm.RevisionMismatch)
	w.is(w.do("gone", &fsm.Delete{Key: "k"}), fsm.OutcomeApplied, fsm.Deleted)
	w.is(w.do("final", absent), fsm.OutcomeRefused, fsm.RevisionMismatch) // though it would pass now
	w.is(w.do("gone2", &fsm.Delete{Key: "k"}), fsm.OutcomeRefused, fsm.KeyNotFound)
	if w.value("k") != "" || w.s.Entry("k").Now.Version != 2 {
		t.Fatalf("k: %+v", w.s.Entry("k").Now)
	}
}

// TestNewHolderFinishes: a new holder can send the request of the old one again, and its token is
// enforced from then on.
func TestNewHolderFinishes(t *testing.T) {
	w := newWorld(t)
	a := w.lock("k", "A", fsm.ModeWrite)
	first := w.put("job", "k", "v", a.Token)
	w.sleep(20_000)
	b := w.lock("k", "B", fsm.ModeWrite)
	again := w.put("job", "k", "v", b.Token)
	w.is(again, fsm.OutcomeReplayed, fsm.Written)
	if again.Revision != first.Revision || w.s.Fence("k").MaxToken != b.Token {
		t.Fatalf("revision %d, maxToken %d", again.Revision, w.s.Fence("k").MaxToken)
	}
	late := w.put("job", "k", "v", a.Token)
	w.is(late, fsm.OutcomeRefused, fsm.StaleOwner)
	if late.Applied == nil || late.Applied.Revision != first.Revision || late.Applied.Token != a.Token {
		t.Fatalf("the fenced-out sender does not learn its write applied: %+v", late.Applied)
	}
}

// TestForgetting: request records are dropped when they are too old or too many. A caller that says
// when it first sent the request is told so. Otherwise the request could take effect twice.
func TestForgetting(t *testing.T) {
	w := newWorld(t)
	settings := w.s.Settings()
	settings.RequestRetentionMs, settings.MaxRequests = 5_000, 3
	w.do("", &fsm.Configure{Settings: settings})
	base := w.s.Revision()
	w.put("first", "k", "v", 0)
	for i := range 3 {
		w.put(fmt.Sprint("more", i), "k", "w", 0)
	}
	w.do("", &fsm.Tick{}) // the cap is enforced ahead of each command
	if n := w.s.Counts().Requests; n != 3 || w.s.Record("k", "first") != nil {
		t.Fatalf("%d records kept, the first among them: %v", n, w.s.Record("k", "first"))
	}
	resend := fsm.NewCommand(fsm.Request{ID: "first", Base: base, HasBase: true}, &fsm.Put{Key: "k", Value: []byte("v")})
	w.is(w.send(resend), fsm.OutcomeRefused, fsm.RequestExpired)
	w.sleep(10_000)
	w.do("", &fsm.Tick{})
	if n := w.s.Counts().Requests; n != 0 || w.s.Horizon() == 0 {
		t.Fatalf("%d records past their time, horizon %d", n, w.s.Horizon())
	}
	fresh := fsm.NewCommand(fsm.Request{ID: "new", Base: w.s.Revision(), HasBase: true}, &fsm.Put{Key: "k", Value: []byte("x")})
	w.is(w.send(fresh), fsm.OutcomeApplied, fsm.Written)
}

// TestForgottenWriteIsUnknown: a worker sleeps for longer than records are kept, and then sends a
// write again that took effect. It must not be told that the write failed.
func TestForgottenWriteIsUnknown(t *testing.T) {
	w := newWorld(t)
	a := w.lock("k", "A", fsm.ModeIssue)
	write := func(id string) *fsm.Command {
		r := fsm.Request{ID: id, HasBase: true, Base: a.Revision}
		return fsm.NewCommand(r, &fsm.Put{Key: "k", Value: []byte("A"), Token: a.Token})
	}
	w.is(w.send(write("1")), fsm.OutcomeApplied, fsm.Written)
	w.sleep(20_000)
	w.lock("k", "B", fsm.ModeIssue)
	late := w.send(write("1"))
	w.is(late, fsm.OutcomeRefused, fsm.StaleOwner)
	if late.Applied == nil || late.Horizon != 0 {
		t.Errorf("while the record is there: %+v", late)
	}
	w.sleep(w.s.Settings().RequestRetentionMs)
	w.do("", &fsm.Tick{})
	later := w.send(write("1"))
	w.is(later, fsm.OutcomeRefused, fsm.StaleOwner)
	if later.Applied != nil || later.Horizon == 0 {
		t.Errorf("after the record was dropped: %+v", later)
	}
	w.is(w.send(write("1")), fsm.OutcomeRefused, fsm.StaleOwner)
}

// TestWaitLongerThanRecords: a caller may wait for a lock for longer than records are kept. If it
// sends the acquire again, it must get its place in the queue or its lock. After the lock has
// ended, nobody can tell whether it ever had one.
func TestWaitLongerThanRecords(t *testing.T) {
	w := newWorld(t)
	long := w.do("long", &fsm.Acquire{Resource: "k", Holder: "A", LeaseID: "a", TTLMs: 3_600_000})
	base := w.s.Revision()
	acquire := func() fsm.Decision {
		r := fsm.Request{ID: "B", HasBase: true, Base: base}
		return w.send(fsm.NewCommand(r, &fsm.Acquire{Resource: "k", Holder: "B", LeaseID: "b", TTLMs: 3_600_000, WaitMs: 3_600_000}))
	}
	w.is(acquire(), fsm.OutcomeWaiting, fsm.Waiting)
	w.put("other", "other", "v", 0)
	w.sleep(2 * w.s.Settings().RequestRetentionMs)
	w.do("", &fsm.Tick{})
	if w.s.Horizon() <= base {
		t.Fatal("no record was dropped: the test proves nothing")
	}
	w.is(acquire(), fsm.OutcomeWaiting, fsm.Waiting)
	w.is(w.do("release", &fsm.Release{Resource: "k", LeaseID: long.LeaseID}), fsm.OutcomeApplied, fsm.Released)
	// The lease outlasts the record of its acquire.
	w.sleep(2 * w.s.Settings().RequestRetentionMs)
	w.do("", &fsm.Tick{})
	again := acquire()
	w.is(again, fsm.OutcomeReplayed, fsm.Granted)
	if again.LeaseID != "b" {
		t.Errorf("sent again, the acquire got %+v", again)
	}
	w.is(w.do("over", &fsm.Release{Resource: "k", LeaseID: "b"}), fsm.OutcomeApplied, fsm.Released)
	w.is(acquire(), fsm.OutcomeRefused, fsm.RequestExpired)
}

// TestRequestWindow: callers plan their resends by how long records are kept. At a high rate of
// writes that is shorter than the setting, and the store must say so.
func TestRequestWindow(t *testing.T) {
	for _, most := range []int64{2_000, 50_000} {
		testRequestWindow(t, most)
	}
}

func testRequestWindow(t *testing.T, most int64) {
	b := fsm.New().Begin()
	settings := fsm.DefaultSettings()
	settings.MaxRequests = most
	apply := func(i int, ms int64, op fsm.Op) {
		c := fsm.NewCommand(fsm.Request{ID: fmt.Sprint(i)}, op)
		c.Stamp = fsm.Stamp{Term: 1, ClockMs: ms}
		b.Apply(fsm.Position{Index: uint64(i), Term: 1}, c)
	}
	apply(1, 0, &fsm.Configure{Settings: settings})
	if got := b.Head().RequestWindowMs; got != settings.RequestRetentionMs {
		t.Errorf("an idle store keeps records for %d ms", got)
	}
	for i := range 20_000 { // ten in a millisecond
		apply(2+i, int64(i/10), &fsm.Put{Key: "k"})
	}
	if got, want := b.Head().RequestWindowMs, most/10; got < want*98/100 || got > want*102/100 {
		t.Errorf("at 10,000 writes a second, %d records last %d ms", most, got)
	}
}

// TestSealWaiter: a request that waits can be sealed, however long ago it was first sent.
func TestSealWaiter(t *testing.T) {
	w := newWorld(t)
	w.do("long", &fsm.Acquire{Resource: "k", Holder: "A", LeaseID: "a", TTLMs: fsm.MaxTTLMs})
	r := fsm.Request{ID: "B", HasBase: true, Base: w.s.Revision()}
	acquire := &fsm.Acquire{Resource: "k", Holder: "B", LeaseID: "b", TTLMs: 1000, WaitMs: fsm.MaxWaitMs}
	w.is(w.send(fsm.NewCommand(r, acquire)), fsm.OutcomeWaiting, fsm.Waiting)
	w.put("x", "x", "v", 0)
	w.sleep(2 * w.s.Settings().RequestRetentionMs)
	w.do("", &fsm.Tick{})
	if w.s.Horizon() <= r.Base {
		t.Fatal("no record was dropped: the test proves nothing")
	}
	w.is(w.send(fsm.NewCommand(r, &fsm.Seal{Scope: "k"})), fsm.OutcomeApplied, fsm.Sealed)
	w.is(w.send(fsm.NewCommand(r, acquire)), fsm.OutcomeRefused, fsm.RequestSealed)
	w.sleep(2 * w.s.Settings().RequestRetentionMs)
	w.do("", &fsm.Tick{})
	w.is(w.send(fsm.NewCommand(r, acquire)), fsm.OutcomeRefused, fsm.RequestExpired)
}

// TestSealWithoutBase: a seal that does not say when the request was first sent cannot prove that
// it never took effect. The store must not claim that.
func TestSealWithoutBase(t *testing.T) {
	w := newWorld(t)
	w.is(w.put("1", "k", "v", 0), fsm.OutcomeApplied, fsm.Written)
	w.sleep(w.s.Settings().RequestRetentionMs)
	w.do("", &fsm.Tick{})
	for range 2 {
		if d := w.do("1", &fsm.Seal{Scope: "k"}); d.Code != fsm.Sealed || earlierCopy(d) != "unknown" {
			t.Errorf("the write took effect, the seal says %s %s", d.Code, earlierCopy(d))
		}
	}
	late := w.put("1", "k", "v", 0)
	w.is(late, fsm.OutcomeRefused, fsm.RequestSealed)
	if earlierCopy(late) != "unknown" {
		t.Errorf("the write took effect, the refusal of its copy says %s", earlierCopy(late))
	}
}
