// Package advice says what to do about a rollout or a canary, for the command, doctor and the console.
//
// It works only with what a response shows to its caller. So it reveals nothing more, and the command can
// advise on the response of a node that sends no advice.
//
// Scripts run the lines that begin with "To undo", so keep their words.
package advice

import (
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// List is advice in the order in which to show it.
type List = []wire.Advice

// Reader returns the status of another prefix with the caller's rights, or nil if it can't.
type Reader func(prefix string) *wire.RolloutStatus

// ForStatus returns all advice about a prefix.
func ForStatus(s *wire.RolloutStatus, read Reader) List {
	return slices.Concat(forState(s, read), waiting(s.Canaries), OtherRollout(s), options(s))
}

func forState(s *wire.RolloutStatus, read Reader) List {
	r, failed := s.Rollout, FailedCanaries(s.Canaries)
	isBlamed := rollouts.CountBlamed(s.Counts) > 0
	wayBack := Released(unexplainedCanaries(s))
	var failure List
	switch {
	case s.Counts.Refused+s.Counts.Lost > 0:
		failure = say(wire.AdviceFailed, "Not all consumers work with the newest values")
	case len(failed) > 0:
		failure = explainCanary(failed[0])
	}
	// The end of the rollout mends what it has caused.
	isOwn := func(c wire.Cause) bool { return c.Rollout != nil && c.Rollout.Prefix == s.Prefix }
	switch {
	case IsContinued(r):
		return slices.Concat(failure, causes(s, read, isOwn), wayBack, Continued(r, isBlamed))
	case s.State == wire.RolloutStuck:
		return slices.Concat(explainStuck(s), Stuck(s, read), rerun(s), wayBack)
	case isBlamed && r != nil && rollouts.IsUnderWay(r.Phase):
		hasNoOtherWayBack := func(c wire.Cause) bool { return isOwn(c) || !hasWayBack(c) }
		return slices.Concat(failure, causes(s, read, hasNoOtherWayBack), wayBack, aboutToUndo())
	case failure != nil:
		return slices.Concat(failure, Refusal(s, read))
	case s.Change != nil && s.Change.State == wire.RolloutStuck:
		return slices.Concat(
			say(wire.AdviceStuck, "The change is stuck: %s made no progress for ten minutes", consumers(s.Counts.Lagging)),
			say(wire.AdviceInspect, "Read the logs of the consumers that are marked as lagging"))
	case len(s.Canaries) > 0:
		// The writes of a second canary are probably harmless.
		first := slices.DeleteFunc(slices.Clone(s.Canaries), func(c wire.Canary) bool { return c.Second })
		return slices.Concat(say(wire.AdviceWait, "The other consumers get the write when the canary passes"), Released(first))
	}
	return nil
}

// AddToList adds the advice about its causes to a list, and the remaining advice to each of its trees. latest has the
// rollouts by prefix. It reads the status only of the rollouts that wait for a person.
func AddToList(page *wire.Rollouts, latest map[string]*wire.Rollout, read Reader) {
	statuses := map[string]*wire.RolloutStatus{}
	for prefix, r := range latest {
		if IsContinued(r) { // its tree may be beyond the limit
			statuses[prefix] = &wire.RolloutStatus{Rollout: r}
		}
	}
	for i := range page.Trees {
		t := &page.Trees[i]
		s := &wire.RolloutStatus{
			Prefix: t.Prefix, Rollout: latest[t.Prefix], Counts: t.Counts, Change: t.Change, Untested: t.Untested,
			HeldBack: t.HeldBack, FailingChecks: t.FailingChecks, Canaries: t.Canaries,
		}
		if s.Rollout != nil && s.Rollout.Phase == wire.PhaseStuck && !IsContinued(s.Rollout) {
			whole := read(t.Prefix)
			if whole == nil {
				t.Advice = slices.Concat(explainStuck(s), show(wire.AdviceInspect, "To see what to do", wire.DoStatus, t.Prefix), options(s))
				continue
			}
			// The list has its own causes. A canary's way back must not be left to one of those.
			s = whole
			t.Advice = Released(FailedCanaries(s.Canaries))
		}
		statuses[t.Prefix] = s
		t.Advice = distinct(slices.Concat(slices.DeleteFunc(ForStatus(s, read), func(a wire.Advice) bool { return a.Cause != 0 }), t.Advice))
	}
	isRefuted := func(c wire.Cause) bool {
		return slices.ContainsFunc(page.Trees, func(t wire.FollowedTree) bool { return isProbablyBad(statuses[t.Prefix], c) })
	}
	page.Advice = causes(&wire.RolloutStatus{Causes: page.Causes}, func(prefix string) *wire.RolloutStatus { return statuses[prefix] }, isRefuted)
}

// Refusal says what to do about the consumers that don't work with their keys.
func Refusal(s *wire.RolloutStatus, read Reader) List {
	canaries := unexplainedCanaries(s)
	isToldByCanary := func(c wire.Cause) bool {
		return slices.ContainsFunc(canaries, func(canary wire.Canary) bool { return len(canary.Keys) > 0 && c.IsAbout(canary) })
	}
	list := slices.Concat(causes(s, read, isToldByCanary), Released(canaries))
	if len(list) == 0 {
		return seeHistory(s.Prefix)
	}
	return list
}

// Causes names each cause, and says how to undo it or why there is no advice.
func Causes(s *wire.RolloutStatus, read Reader) List {
	return causes(s, read, func(wire.Cause) bool { return false })
}

func causes(s *wire.RolloutStatus, read Reader, isLeftOut func(wire.Cause) bool) (all List) {
	for i, c := range s.Causes {
		if isLeftOut(c) {
			continue
		}
		list := say(wire.AdviceCause, "%s", describeCause(c))
		switch {
		case c.Rollout != nil && c.Rollout.Phase == wire.PhaseStuck:
			list = append(list, stuckCause(s, c.Rollout, read)...)
		case c.Rollout != nil:
			list = append(list, aboutToUndo()...)
		case c.NoUndo != "":
			list = append(list, say(wire.AdviceCaution, "No undo is advised, because %s", c.NoUndo)...)
		case c.Found:
			list = append(list, rollbacks("To undo only that", c.Undo)...)
		default: // the node has the undo from a canary
			list = append(list, rollbacks(toReleased, c.Undo)...)
		}
		for _, a := range list {
			a.Cause = int64(i + 1)
			all = append(all, a)
		}
	}
	return all
}

func describeCause(c wire.Cause) string {
	who, fail := consumers(c.Consumers), "fail"
	if c.Partial {
		who = "At least " + who
	}
	if c.Consumers == 1 {
		fail = "fails"
	}
	switch {
	case c.Found:
		return fmt.Sprintf("%s %s since a change of %s, made %s", who, fail, c.Suspects[0].Prefix, DescribeOrigin(c.Suspects[0]))
	case c.Hidden:
		return fmt.Sprintf("%s of %s %s, and a possible cause is hidden. To see it, you need the right read on all their layers", who, c.Prefix, fail)
	}
	return fmt.Sprintf("%s of %s %s, and the cause is not known", who, c.Prefix, fail)
}

func hasWayBack(c wire.Cause) bool { return len(c.Undo) > 0 || c.Rollout != nil }

func aboutToUndo() List { return say(wire.AdviceWait, "The pipeline is about to undo its change") }

func seeHistory(prefix string) List {
	return show(wire.AdviceInspect, "To find a change to undo", wire.DoHistory, prefix)
}

func rollbacks(text string, undo []wire.Undo) (list List) {
	for _, u := range undo {
		list = append(list, wire.Advice{Code: wire.AdviceUndo, Text: text, Action: wire.DoRollback, Prefix: u.Prefix, Only: u.Only})
	}
	return list
}
