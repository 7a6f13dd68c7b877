package fsm_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fencekv/fencekv/fsm"

	pasts "github.com/fencekv/fencekv/configuration/history"
)

// TestEveryShortHistoryOfATree gives one key ordinary values and values that expire, in every order with policies,
// rollbacks and restores. The explorer can't, because its forms leave out values. If this fails, a rollback
// writes the wrong value, or a heartbeat costs a key the past that a retention has promised.
func TestEveryShortHistoryOfATree(t *testing.T) {
	for _, retained := range []bool{false, true} {
		start := treePlace{world: *newLevel3(t), retained: retained}
		settings := start.s.Settings()
		settings.History = 1
		start.do("", &fsm.Configure{Settings: settings})
		if retained {
			start.retain(thePrefix, dayMs)
		}
		depth := 3 + *exploreDepth/2
		if *exploreTime > 0 {
			depth = 7
		}
		start.explore(depth)
	}
}

// treePlace is where a history has led. A copy can continue by itself.
type treePlace struct {
	world
	moves    []string
	changes  []string // what each change has made of theKey in its tree, the newest first; "" for nothing
	retained bool     // the store must know them all
	backup   *treePlace
}

var treeMoves = []struct {
	name string
	make func(p *treePlace, fresh string)
}{
	{"put", func(p *treePlace, fresh string) { p.change(&fsm.Put{Key: theKey, Value: []byte(fresh)}, fresh) }},
	{"delete", func(p *treePlace, _ string) { p.change(&fsm.Delete{Key: theKey}, "") }},
	{"heartbeat", func(p *treePlace, fresh string) { p.change(putWithTTL(theKey, "up", fresh), "") }},
	{"new value with a TTL", func(p *treePlace, fresh string) { p.change(putWithTTL(theKey, fresh, fresh), "") }},
	{"ten minutes", func(p *treePlace, _ string) { p.pass(fsm.ExpiredKeptMs) }},
	{"policy", func(p *treePlace, _ string) {
		p.next(&fsm.SetPolicy{Prefix: thePrefix, RetentionMs: dayMs, MaxKeys: 1, MaxBytes: 8 << 10})
	}},
	{"rollback", func(p *treePlace, _ string) {
		last := pasts.LastChange(p.s, thePrefix)
		if _, err := pasts.Rollback(p.s, thePrefix, last-1); last > 0 && err == nil {
			p.rollBack(thePrefix, last-1)
			p.note(p.before(1))
		}
	}},
	{"backup", func(p *treePlace, _ string) { p.backup = new(*p) }},
	{"restore", func(p *treePlace, fresh string) {
		if p.backup != nil {
			p.is(p.restore(fresh, p.backup.s, 0), fsm.OutcomeApplied, fsm.Restored)
			p.changes = p.backup.changes
		}
	}},
}

func (p *treePlace) explore(depth int) {
	for _, m := range treeMoves {
		next := *p
		next.moves = append(slices.Clip(p.moves), m.name)
		if m.make(&next, fmt.Sprint("v", p.at.Index)); next.s == p.s && next.backup == p.backup {
			continue
		}
		if next.checkPast(); depth > 1 {
			next.explore(depth - 1)
		}
	}
}

// change applies op, after which the tree has value. Nothing but a missing key may refuse it.
func (p *treePlace) change(op fsm.Op, value string) {
	if d := p.next(op); d.Outcome == fsm.OutcomeRefused && d.Code != fsm.KeyNotFound {
		p.fail("it is refused with %s", d.Code)
	}
	p.note(value)
}

func (p *treePlace) note(value string) {
	if value != p.before(0) {
		p.changes = append([]string{value}, p.changes...)
	}
}

// before returns what the tree had so many changes ago.
func (p *treePlace) before(changes int) string {
	if changes >= len(p.changes) {
		return ""
	}
	return p.changes[changes]
}

// checkPast checks the history of the tree, and the rollback of each change in it.
func (p *treePlace) checkPast() {
	listed := 0
	for writes := range pasts.Tree.Changes(p.s, thePrefix, fsm.MaxNumber) {
		if got := string(writes[0].Value.Data); listed >= len(p.changes) || got != p.before(listed) {
			p.fail("change %d of the history is %q", listed, got)
		}
		listed++
		undo, err := pasts.Rollback(p.s, thePrefix, writes[0].Value.Revision-1)
		got := p.before(0)
		for _, c := range undo {
			if got = ""; c.New != nil {
				got = string(c.New.Data)
			}
		}
		if err == nil && got != p.before(listed) || err != nil && p.retained {
			p.fail("a rollback of %d changes gives %q, %v", listed, got, err)
		}
	}
	complete := pasts.Tree.CompleteFrom(p.s, thePrefix).Revision == 0
	if listed < len(p.changes) && (p.retained || complete) {
		p.fail("the history has only %d changes", listed)
	}
}

func (p *treePlace) fail(format string, args ...any) {
	p.t.Helper()
	p.t.Fatalf("after %q, with the changes %q (retention: %t): %s", p.moves, p.changes, p.retained, fmt.Sprintf(format, args...))
}
