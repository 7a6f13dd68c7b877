package fsm_test

import (
	"testing"

	"github.com/fencekv/fencekv/fsm"
)

// If this fails, a writer is slowed although there is space, stands still, or pushes out the records of others.
// The store has space for 120 whole records a second that last, or 1,920 short ones.
func TestThrottle(t *testing.T) {
	const retentionMs, stepMs = 60_000, 100
	for name, c := range map[string]struct {
		level             uint64
		writers           []string
		brief             bool
		offered, nodes    int64 // writes a second of each writer, and over how many nodes it spreads them
		throttled         bool
		leastInTwoSeconds int64
		maxSize           int64
	}{
		"steady":           {fsm.Level4, []string{"ann"}, false, 100, 1, false, 200, 1 << 30},
		"fast with bases":  {fsm.Level4, []string{"ann"}, true, 300, 1, false, 600, 1 << 30},
		"flood":            {fsm.Level4, []string{"ann"}, false, 600, 1, true, 20, 1 << 30},
		"flood everywhere": {fsm.Level4, []string{"ann"}, false, 600, 3, true, 60, 1 << 30},
		"two floods":       {fsm.Level4, []string{"ann", "root"}, false, 600, 1, true, 10, 1 << 30},
		"flood with bases": {fsm.Level4, []string{"ann"}, true, 600, 3, true, 200, 1 << 30},

		"short, steady":      {fsm.Level5, []string{"ann"}, false, 1_500, 1, false, 3_000, 1 << 30},
		"short, with bases":  {fsm.Level5, []string{"ann"}, true, 2_500, 1, false, 5_000, 1 << 30},
		"short, flood":       {fsm.Level5, []string{"ann"}, false, 2_000, 3, true, 1_000, 8 * 40 * 50_000},
		"short, two floods":  {fsm.Level5, []string{"ann", "root"}, false, 1_000, 3, true, 500, 8 * 40 * 50_000},
		"short, small store": {fsm.Level5, []string{"ann"}, false, 300, 1, true, 80, 8 * 180 * 2_500},
	} {
		t.Run(name, func(t *testing.T) {
			w := protectedWorld(t, c.level, 7_200, retentionMs)
			w.limit(c.maxSize)
			b := w.s.Begin()
			write := func(principal string, brief bool) {
				if d := w.applyTo(b, w.newPut(principal, "app/"+principal, brief)); d.Outcome != fsm.OutcomeApplied {
					t.Fatalf("at %d ms, %s got %s", w.clock, principal, d.Code)
				}
			}
			credit, written, throttled := map[string]int64{}, map[string]int64{}, false
			var slow []string
			for w.clock = stepMs; w.clock <= 130_000; w.clock += stepMs {
				access := b.Head().Access
				for _, name := range c.writers {
					rate := c.offered
					if most, _ := access.WriteRate(name, w.newPut(name, "k", c.brief).Request.ID); most > 0 {
						rate, throttled = min(rate, most*c.nodes), true
					}
					for credit[name] += rate * stepMs; credit[name] >= 1000; credit[name] -= 1000 {
						write(name, c.brief)
						written[name]++
					}
				}
				if w.clock%2_000 != 0 {
					continue
				}
				for _, name := range c.writers {
					if written[name] < c.leastInTwoSeconds {
						t.Fatalf("at %d ms, %s wrote only %d times in two seconds", w.clock, name, written[name])
					}
				}
				clear(written)
				slow = append(slow, w.newPut("bob", "k", false).Request.ID)
				write("bob", false)
				if rate, _ := access.WriteRate("bob", ""); rate != 0 {
					t.Fatalf("at %d ms, the slow writer is limited to %d", w.clock, rate)
				}
				if b.State().Record("app/bob", slow[max(0, len(slow)-retentionMs/2_000)]) == nil {
					t.Fatalf("at %d ms, a record of the slow writer is gone", w.clock)
				}
			}
			if throttled != c.throttled {
				t.Errorf("throttled: %v", throttled)
			}
		})
	}
}

// If this fails, a flood slows a service that has always kept within the fixed rate of level 3, which is 40
// writes a second here, or pushes out its records.
func TestFloodSparesSteadyWriter(t *testing.T) {
	const retentionMs, stepMs, steadyRate, nodes = 60_000, 250, 36, 3
	w := protectedWorld(t, fsm.Level4, 7_200, retentionMs)
	b := w.s.Begin()
	write := func(principal string) (id string, outcome fsm.Outcome) {
		command := w.newPut(principal, "app/"+principal, false)
		w.at.Index++
		command.Request.Base, command.Stamp = w.at.Index-2, fsm.Stamp{Term: 1, ClockMs: w.clock}
		return command.Request.ID, b.Apply(w.at, command).Outcome
	}
	var ids []string
	throttled := false
	for w.clock = stepMs; w.clock <= 4*retentionMs; w.clock += stepMs {
		access := b.Head().Access
		if rate, _ := access.WriteRate("ann", ""); rate != 0 && rate < steadyRate {
			t.Fatalf("at %d ms, the steady writer is limited to %d", w.clock, rate)
		}
		for range steadyRate * stepMs / 1000 {
			id, outcome := write("ann")
			if ids = append(ids, id); outcome != fsm.OutcomeApplied {
				t.Fatalf("at %d ms, the steady writer's request was %s", w.clock, outcome)
			}
		}
		if b.State().Record("app/ann", ids[max(0, len(ids)-steadyRate*retentionMs/1000)]) == nil {
			t.Fatalf("at %d ms, a record of the steady writer is gone", w.clock)
		}
		if w.clock < retentionMs {
			continue
		}
		flood := int64(600)
		if rate, _ := access.WriteRate("root", ""); rate != 0 {
			flood, throttled = rate*nodes, true
		}
		for range flood * stepMs / 1000 {
			write("root")
		}
	}
	if !throttled {
		t.Error("the flood was never throttled")
	}
}

// If this fails, the records of others depend on each node keeping the pace, or nobody can lift the limit.
func TestFloodIsRefusedInTheLog(t *testing.T) {
	t.Run("whole records", func(t *testing.T) { refuseFlood(t, fsm.Level4, 630) })
	t.Run("short records", func(t *testing.T) { refuseFlood(t, fsm.Level5, 6_225) })
}

func refuseFlood(t *testing.T, level uint64, records int64) {
	w := protectedWorld(t, level, 640, 600_000)
	slow := w.newPut("bob", "app/slow", false)
	w.send(slow)
	w.as = "root"
	lock := w.lock("held", "A", fsm.ModeIssue)
	first := w.newPut("root", "k", false)
	d := w.send(first)
	for range records + 300 {
		d = w.send(w.newPut("root", "k", false))
	}
	if got := w.s.Counts().Requests; got != records {
		t.Errorf("the flood was stopped at %d records, want %d", got, records)
	}
	w.is(d, fsm.OutcomeRefused, fsm.LimitExceeded)
	w.is(w.do("seal", &fsm.Seal{Scope: "k"}), fsm.OutcomeRefused, fsm.LimitExceeded)
	w.is(w.send(first), fsm.OutcomeReplayed, fsm.Written)
	w.is(w.send(slow), fsm.OutcomeReplayed, fsm.Written)
	w.is(w.send(w.newPut("bob", "app/slow", false)), fsm.OutcomeApplied, fsm.Written)
	w.is(w.do("renew", &fsm.Renew{Resource: "held", LeaseID: lock.LeaseID}), fsm.OutcomeApplied, fsm.Renewed)
	w.is(w.do("release", &fsm.Release{Resource: "held", LeaseID: lock.LeaseID}), fsm.OutcomeApplied, fsm.Released)

	root := everybody[0]
	root.Limits.Rate = 5_000
	w.do("lift", &fsm.ChangeAccess{Principals: []fsm.Principal{root}})
	w.is(w.send(w.newPut("root", "k", false)), fsm.OutcomeApplied, fsm.Written)
	if rate, fixed := w.s.Begin().Head().Access.WriteRate("root", ""); rate != 5_000 || !fixed {
		t.Errorf("its rate is %d, fixed: %v", rate, fixed)
	}
	if rate, fixed := fsm.AccessOf(protectedWorld(t, fsm.Level3, 1e6, 600_000).s).WriteRate("ann", ""); rate != 555 || !fixed {
		t.Errorf("the rate of level 3 is %d, fixed: %v", rate, fixed)
	}
}

// If this fails, a writer on small nodes is slower than with the fixed rate of level 3, or is refused.
func TestSmallStoreKeepsTheFixedRate(t *testing.T) {
	const stepMs, nodes, fixedRate = 100, 3, 40
	for _, level := range []uint64{fsm.Level4, fsm.KnownLevel()} {
		for _, wholeRecords := range []int64{400, 1_200, 1_700, 2_500} {
			w := protectedWorld(t, level, 7_200, 60_000)
			w.limit(8 * 180 * wholeRecords)
			b, throttled := w.s.Begin(), false
			for w.clock = stepMs; w.clock <= 90_000; w.clock += stepMs {
				offered := int64(600)
				if rate, _ := b.Head().Access.WriteRate("ann", ""); rate >= fixedRate {
					offered, throttled = rate*nodes, true
				} else if rate != 0 {
					t.Fatalf("level %d with space for %d records: at %d ms, the rate is %d", level, wholeRecords, w.clock, rate)
				}
				for range offered * stepMs / 1000 {
					w.is(w.applyTo(b, w.newPut("ann", "app/ann", false)), fsm.OutcomeApplied, fsm.Written)
				}
			}
			if !throttled {
				t.Errorf("level %d with space for %d records: the flood was never throttled", level, wholeRecords)
			}
		}
	}
}

// If this fails, a flood of whole records goes unchecked beside a writer with many short ones, which is slowed below
// the fixed rate or refused in its place.
func TestFloodOfWholeRecordsSparesPuts(t *testing.T) {
	const retentionMs, stepMs, nodes, fixedRate = 20_000, 100, 3, 40
	w := protectedWorld(t, fsm.Level5, 2_400, retentionMs)
	b := w.s.Begin()
	for w.clock = stepMs; w.clock <= 3*retentionMs; w.clock += stepMs {
		access := b.Head().Access
		writes := func(principal string, offered int64) int64 {
			if rate, _ := access.WriteRate(principal, ""); rate != 0 {
				offered = min(offered, rate*nodes)
			}
			return offered * stepMs / 1000
		}
		if rate, _ := access.WriteRate("ann", ""); rate != 0 && rate < fixedRate {
			t.Fatalf("at %d ms, puts are limited to %d", w.clock, rate)
		}
		for range writes("ann", 1_400) {
			w.is(w.applyTo(b, w.newPut("ann", "app/ann", false)), fsm.OutcomeApplied, fsm.Written)
		}
		if w.clock < retentionMs*3/2 {
			continue
		}
		for range writes("root", 600) {
			w.applyTo(b, fsm.NewCommand(w.newPut("root", "k", false).Request, &fsm.Delete{Key: "missing"}))
		}
		expiresMs, _ := b.State().NextCleanup()
		if early := expiresMs - w.clock; early > retentionMs/4 {
			t.Fatalf("at %d ms, records are dropped %d ms early", w.clock, early)
		}
	}
}

// applyTo is a quicker send for long histories, in which each command takes a revision.
func (w *world) applyTo(b *fsm.Batch, c *fsm.Command) fsm.Decision {
	w.at.Index++
	c.Request.Base, c.Stamp = w.at.Index-2, fsm.Stamp{Term: 1, ClockMs: w.clock}
	return b.Apply(w.at, c)
}
