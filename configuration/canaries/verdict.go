package canaries

import (
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
)

// maxHeld limits the writes that a response and a report name one by one. Rollouts read no more.
const maxHeld = 64

// Life says what a request shows about a caller that has no report.
type Life int

// The lives.
const (
	MayRun Life = iota
	Starts
	Runs
)

// Verdict says what one consumer may use. With the zero value, only stages hold anything back.
type Verdict struct {
	// Waits says that it gets no newer values. Hold has those that it keeps, or starts with.
	Waits bool
	Hold  *Hold // nil if it gets all that stages admit it to

	// Undoes says that it waits, but must give up the change of a rollout.
	Undoes bool

	IsChosen   bool // it may begin as the canary, and others wait for that
	IsUnproven bool // it gets values with which nobody has passed yet, so it must not cache them

	Until time.Time // when it stops waiting for its report; zero if it doesn't

	target *target // if it must get no keys in between
}

// Hold has the writes that a consumer doesn't get. It includes those that stages hold back.
type Hold struct {
	Held []uint64 // in order
	UpTo uint64   // it gets no later write either. That is fsm.MaxNumber, unless there are too many to name

	keys    []string // that may differ
	isGone  bool
	isBrief bool    // see GoneError
	canary  *canary // may be nil
}

// For returns the verdict for a caller whose service the decision is about.
func (d *Decision) For(s *fsm.State, caller Caller) Verdict {
	r, hasReport := readRunning(s, caller.Key)
	if !hasReport || !hasKeys(r) {
		return d.forUnknown(s, caller)
	}
	c := d.cohortOf(s, r.Entry)
	if c == nil || c.isForeign(s, r.Revision) {
		return Verdict{}
	}
	present := presentOf(r)
	v := Verdict{IsUnproven: c.isUnproven, Hold: c.holdReplaced(present), target: c.target}
	if c.voucher.key != "" {
		return v
	}
	t := c.targetFor(s, r)
	m := t.memberOf(s, r)
	switch {
	case m.present.untried == 0:
		return v
	case slices.Contains(c.chosen, caller.Key):
		v.IsChosen = true
	case c.hasNobodyToTry, m.hasNothingToLose(t.tree, c.proof):
	case m.outlivesHistory() && !c.canaryFails(): // or a busy key would never arrive
	default:
		hold := t.hold(present.without(m.present.undone).without(c.staged), m.present.isGone, c.canary)
		return Verdict{Waits: true, Hold: hold, Undoes: len(m.present.undone) > 0 && !m.present.isGone, IsUnproven: !m.hasProvenKeys(c.proof)}
	}
	v.target = nil
	return v
}

// forUnknown is For without a report that names keys.
func (d *Decision) forUnknown(s *fsm.State, caller Caller) Verdict {
	c := d.cohortOf(s, nil)
	brief := Verdict{Waits: true, Hold: &Hold{isGone: true, isBrief: true}}
	if until := d.lateUntil(c, caller); caller.Now.Before(until) {
		brief.Until = until
		return brief
	}
	if d.awaitsReports && caller.Life != Starts {
		return brief
	}
	if c == nil {
		return Verdict{}
	}
	v := Verdict{IsUnproven: c.isUnproven, Hold: c.holdReplaced(version{})}
	switch {
	case c.voucher.key != "", c.proof != nil && c.proof.untried == 0:
		v.target = c.target
	case c.proof != nil && !c.proof.isGone:
		return Verdict{Waits: true, Hold: c.hold(c.proven.without(c.proof.undone).without(c.held), false, c.canary)}
	case caller.Life == Runs && c.canaryFails():
		return Verdict{Waits: true, Hold: &Hold{isGone: true, canary: c.canary}}
	}
	return v
}

// targetFor reads the layers again for a process that is further behind than all that the decision has seen.
func (c *cohort) targetFor(s *fsm.State, r rollouts.Report) *target {
	if after := presentOf(r).complete(); after < c.after {
		return newTarget(readTree(s, c.layers, c.around, after), c.held)
	}
	return c.target
}

// holdReplaced returns nil unless the target holds more than the stages do, and a version lacks that.
func (c *cohort) holdReplaced(v version) *Hold {
	held := slices.DeleteFunc(slices.Clone(c.held), func(write uint64) bool { return v.has(write) && !slices.Contains(c.staged, write) })
	if len(held) == len(c.staged) {
		return nil
	}
	return &Hold{Held: held, UpTo: fsm.MaxNumber, keys: c.keys}
}

func (t *tree) hold(kept version, isGone bool, c *canary) *Hold {
	held := slices.DeleteFunc(slices.Clone(kept.held), func(write uint64) bool { return write > t.after })
	h := &Hold{Held: sortedSet(append(held, t.lackedBy(kept)...)), UpTo: fsm.MaxNumber, keys: t.keys, isGone: isGone, canary: c}
	if len(h.Held) > maxHeld {
		h.Held, h.UpTo = h.Held[:maxHeld], h.Held[maxHeld]-1
	}
	return h
}

// MayChange reports whether the verdict can change without a write of the layers.
func (v Verdict) MayChange() bool { return v.Waits || v.IsUnproven || v.IsChosen || v.Hold != nil }

// Outdates reports whether the keys at a revision have values that the consumer must not get. They may come from a
// write that was overwritten before any canary had passed with it.
func (v Verdict) Outdates(s *fsm.State, revision uint64) bool {
	if v.target == nil {
		return false
	}
	t := v.target
	if revision < t.after {
		t = newTarget(readTree(s, t.layers, t.around, revision), t.held)
	}
	return t.gapOf(s, version{revision: revision}).differs
}

// Previous returns how to turn the newest keys under a prefix into those that the consumer gets. The error is a
// *GoneError.
func (h *Hold) Previous(s *fsm.State, prefix string) (changes []history.KeyChange, err error) {
	if h.isGone {
		return nil, &GoneError{h.isBrief, h.canary}
	}
	kept := version{h.UpTo, h.Held}
	for _, key := range h.keys {
		e := s.Entry(key)
		if e == nil || !strings.HasPrefix(key, prefix) || kept.has(e.Now.Revision) {
			continue
		}
		old, isKnown := kept.valueOf(s, e)
		if !isKnown {
			return nil, &GoneError{canary: h.canary}
		}
		if old != nil && old.Deleted {
			old = nil
		}
		changes = append(changes, history.KeyChange{Key: key, Old: e.Now, New: old})
	}
	return changes, nil
}

// GoneError means that a consumer must keep values that the store doesn't have any more.
type GoneError struct {
	// IsBrief says that the store only waits for the reports after a restore. A caller that is starting should ask again.
	IsBrief bool

	canary *canary // may be nil
}

func (e *GoneError) Error() string {
	if e.IsBrief {
		return "the store was restored, and waits up to 20 seconds for the reports of its consumers. Ask again"
	}
	who := "a canary"
	if e.canary != nil {
		who = "the canary " + e.canary.Name
	}
	return who + " has yet to pass its health check with the newest keys, and the store no longer has yours. Keep them, and " +
		"ask again. If the newest are good, fencekv rollout accept PREFIX/ gives them to all"
}
