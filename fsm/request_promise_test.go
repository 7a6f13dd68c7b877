package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/state/briefid"
)

// windowOf returns the window that a node announces with d.
func (w *world) windowOf(d fsm.Decision) int64 {
	windowMs := d.PromisedUntilMs - d.ClockMs
	if d.PromisedUntilMs == 0 {
		windowMs = w.s.Begin().Head().RequestWindowMs
	}
	if briefid.Is(d.RequestID) {
		return min(windowMs, fsm.BriefRecordMs)
	}
	return windowMs
}

func (w *world) configure(change func(*fsm.Settings)) {
	settings := w.s.Settings()
	change(&settings)
	w.send(&fsm.Command{Op: &fsm.Configure{Settings: settings}})
}

// floodWith lets root send an operation so many times, one each millisecond.
func (w *world) floodWith(op fsm.Op, times int) {
	b := w.s.Begin()
	for range times {
		w.sleep(1)
		w.applyTo(b, byRoot(fmt.Sprint("flood", w.at.Index), op))
	}
	w.s = b.State()
}

var failingTxn = &fsm.Txn{Resource: "flood/", Ops: []fsm.Op{&fsm.Put{Key: "flood/k", If: fsm.Condition{Exists: true}}}}

// If this fails, a resend without a base is applied over a newer value, although its caller was told that it may
// still send it. Each history does that at level 5.
func TestNoSecondRunWithinWindow(t *testing.T) {
	restoreIntoSmaller := func(w *world) {
		backup := backupOf(w.t, w.s)
		w.configure(func(s *fsm.Settings) { s.MaxRequests = 1 })
		w.as = "root"
		w.is(w.restore("restore", backup, 0), fsm.OutcomeApplied, fsm.Restored)
	}
	for name, c := range map[string]struct {
		before, between func(*world)
		brief           bool
		raised          bool // the request is from level 5
	}{
		"a flood of transactions": {between: func(w *world) { w.floodWith(failingTxn, 600) }},
		"a flood of puts": {
			before:  func(w *world) { w.pacedFill(300, false) },
			between: func(w *world) { w.floodWith(&fsm.Put{Key: "flood"}, 4_000) },
		},
		"fewer records":       {between: func(w *world) { w.configure(func(s *fsm.Settings) { s.MaxRequests = 1 }) }},
		"a smaller store":     {between: func(w *world) { w.limit(2_000) }},
		"a shorter retention": {between: shortenRetention},
		"a shorter retention, and a brief record": {
			before: func(w *world) { w.pacedFill(300, true) }, brief: true, between: shortenRetention,
		},
		"a shorter retention, and a gap": {
			before: func(w *world) { w.pacedFill(300, true) }, brief: true,
			between: func(w *world) {
				w.configure(func(s *fsm.Settings) { s.MaxRequests = 1 })
				for range 40 {
					w.send(w.newPut("ann", "app/k", true))
				}
				shortenRetention(w)
			},
		},
		"a restore into a smaller store": {between: restoreIntoSmaller},
		"a restore after a flood": {between: func(w *world) {
			w.floodWith(failingTxn, 600)
			restoreIntoSmaller(w)
		}},
		"a flood after the raise": {raised: true, between: func(w *world) { w.floodWith(failingTxn, 600) }},
	} {
		runsTwice := func(t *testing.T, level uint64) bool {
			w := protectedWorld(t, level, 1_000_000, 600_000)
			if c.raised {
				w = protectedWorld(t, fsm.Level5, 1_000_000, 600_000)
			}
			w.limit(1 << 20)
			if c.before != nil {
				c.before(w)
			}
			quiet := w.newPut("ann", "app/k", c.brief)
			quiet.Request.HasBase = false
			endMs := w.clock + w.windowOf(w.send(quiet))
			w.send(w.newPut("ann", "app/k", c.brief))
			w.do("", &fsm.Raise{Level: level})
			c.between(w)
			w.send(&fsm.Command{Op: &fsm.Tick{}})
			w.s = w.fromSnapshot()
			if w.s.Record("app/k", quiet.Request.ID) != nil || w.clock >= endMs {
				t.Fatalf("at level %d, the record is still there, or its window is over", level)
			}
			w.clock = endMs - 1
			w.send(&fsm.Command{Op: &fsm.Tick{}})
			d := w.send(quiet)
			return d.Code != fsm.RequestExpired || earlierCopy(d) != "unknown"
		}
		t.Run(name, func(t *testing.T) {
			if !runsTwice(t, fsm.Level5) {
				t.Error("level 5 decides differently than it did")
			}
			if runsTwice(t, fsm.KnownLevel()) {
				t.Error("the request has run twice")
			}
		})
	}
}

func shortenRetention(w *world) {
	w.configure(func(s *fsm.Settings) { s.RequestRetentionMs = 1_000 })
	w.sleep(2_000)
}

// pacedFill makes the store busy, at a rate for which it has space.
func (w *world) pacedFill(writes int, brief bool) {
	for range writes {
		w.sleep(1_500)
		w.send(w.newPut("ann", "app/k", brief))
	}
}

// If this fails, a replay promises more than is left of its request's window.
func TestReplayAnnouncesTheRest(t *testing.T) {
	w := protectedWorld(t, fsm.KnownLevel(), 1_000, 600_000)
	put := w.newPut("ann", "app/k", false)
	for _, want := range []int64{600_000, 350_000, 100_000} {
		if got := w.windowOf(w.send(put)); got != want {
			t.Errorf("at %d ms, the window is %d ms, want %d", w.clock, got, want)
		}
		w.sleep(250_000)
	}
}

// If this fails, some rate of writes lets a request run twice within its window, or lets the hashes outgrow their
// space. There is no access control, so nobody is slowed.
func TestWindowsHoldAtAnyRate(t *testing.T) {
	const maxSize = 200_000
	type promised struct {
		command *fsm.Command
		untilMs int64
	}
	for seed := range uint64(3) {
		random, w := rand.New(rand.NewPCG(seed, 5)), newWorld(t)
		w.do("", &fsm.Raise{Level: fsm.KnownLevel()})
		w.limit(maxSize)
		var sent []promised
		var mostHashes int64
		for range 30 {
			pauseMs, wholeEvery := int64(1)<<random.IntN(12), 1+random.IntN(3)*random.IntN(50)
			w.configure(func(s *fsm.Settings) { s.RequestRetentionMs = 600_000 >> random.IntN(4) })
			w.s = w.fromSnapshot()
			for i := range random.IntN(700) {
				w.sleep(random.Int64N(pauseMs))
				c := fsm.NewCommand(fsm.Request{ID: fmt.Sprint(len(sent))}, &fsm.Put{Key: "k", If: fsm.Condition{Absent: i%wholeEvery == 0}})
				sent = append(sent, promised{c, w.clock + w.windowOf(w.send(c))})

				earlier := sent[len(sent)-1-random.IntN(min(len(sent), 1_500))]
				if revision := w.s.Revision(); earlier.untilMs > w.clock && w.send(earlier.command).Revision > revision {
					t.Fatalf("seed %d: a request has run again, %d ms before the end of its window", seed, earlier.untilMs-w.clock)
				}
				mostHashes = max(mostHashes, w.s.RequestHashCount())
			}
		}
		if bytes := mostHashes * 24; bytes > maxSize/8 || bytes < maxSize/80 {
			t.Errorf("seed %d: hashes took up to %d bytes, want a good part of %d", seed, bytes, maxSize/8)
		}
		for atMs, due := w.s.NextCleanup(); due; atMs, due = w.s.NextCleanup() {
			w.clock = max(w.clock, atMs)
			w.do("", &fsm.Tick{})
		}
		if left := w.s.Counts().RequestBytes; left != 0 {
			t.Errorf("seed %d: an idle store keeps %d bytes", seed, left)
		}
	}
}

// If this fails, a lasting flood gets windows that have nothing to do with how long its records stay, or they stay
// short after it.
func TestWindowFollowsTheRate(t *testing.T) {
	for _, op := range []fsm.Op{failingTxn, &fsm.Put{Key: "flood"}} {
		w := protectedWorld(t, fsm.KnownLevel(), 1_000_000, 600_000)
		w.limit(1 << 20)
		w.send(w.newPut("bob", "app/quiet", false))
		w.floodWith(op, 20_000)
		keptMs := w.s.Counts().Requests // one for each millisecond
		if got := w.windowOf(w.send(w.newPut("bob", "app/quiet", false))); got < keptMs*8/10 || got > keptMs {
			t.Errorf("%s: the window is %d ms, and records stay for %d", op.Kind(), got, keptMs)
		}
		if steps := len(w.s.Windows().Steps); steps > 20 {
			t.Errorf("%s: the store keeps %d windows", op.Kind(), steps)
		}
		w.sleep(60_000)
		if got := w.windowOf(w.send(w.newPut("bob", "app/quiet", false))); got < 300_000 {
			t.Errorf("%s: a minute after the flood, the window is %d ms", op.Kind(), got)
		}
	}
}
