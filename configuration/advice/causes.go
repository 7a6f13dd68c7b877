package advice

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// Causes sums up each failing service, and says how to undo its cause or why there is no advice.
func Causes(s *wire.RolloutStatus, read Reader) List {
	return causes(s, read, func(wire.Cause) bool { return false })
}

func causes(s *wire.RolloutStatus, read Reader, isLeftOut func(wire.Cause) bool) (all List) {
	prefixes := map[string][]string{} // of the causes that Fold adds up
	for _, c := range s.Causes {
		if id := identify(c); !slices.Contains(prefixes[id], c.Prefix) {
			prefixes[id] = append(prefixes[id], c.Prefix)
		}
	}
	for i, c := range Fold(s.Causes) {
		if c.Consumers == 0 || isLeftOut(c) {
			continue
		}
		summary := say(wire.AdviceCause, "%s", describeCause(c, len(prefixes[identify(c)])))
		for _, a := range slices.Concat(summary, adviseCause(s, c, read), candidates(c)) {
			a.Cause = int64(i + 1)
			all = append(all, a)
		}
	}
	return all
}

func adviseCause(s *wire.RolloutStatus, c wire.Cause, read Reader) List {
	switch {
	case c.Rollout != nil && c.Rollout.Phase == wire.PhaseStuck:
		return stuckCause(s, c.Rollout, read)
	case c.Rollout != nil:
		return aboutToUndo()
	case len(c.Undo) > 0 && c.Found:
		return rollbacks("To undo only that", c.Undo)
	case len(c.Undo) > 0: // the canary's write is not listed, because the service has never been healthy
		return rollbacks(toReleased, c.Undo)
	case slices.ContainsFunc(FailedCanaries(s.Canaries), func(canary wire.Canary) bool { return len(canary.UndoKeys) > 0 && c.IsAbout(canary) }):
		return nil // the commands of that canary follow
	case c.Found:
		return show(wire.AdviceInspect, "To see how to undo it", wire.DoStatus, c.Prefix)
	}
	return say(wire.AdviceCaution, "No undo is advised, because %s", c.NoUndo)
}

// candidates offers the way back for each listed change with which no consumer works, the newest first. It leaves
// out those that a verdict blames.
func candidates(c wire.Cause) (list List) {
	changes := c.Others
	if !c.Found {
		changes = slices.Concat(c.Others, c.Suspects)
	}
	for _, s := range slices.Backward(changes) {
		if s.Working > 0 {
			continue
		}
		text := fmt.Sprintf("If you find that the change of %s (%s) is at fault, take it back", NameKeys(s.Keys, s.MoreKeys), Ago(s.At))
		if r := s.Rollout; r != nil {
			list = append(list, wire.Advice{Code: wire.AdviceCandidate, Text: text, Prefix: r.Prefix, Revision: r.Revision})
		}
		list = append(list, candidateRollbacks(text, s.Undo)...)
	}
	return list
}

func candidateRollbacks(text string, undo []wire.Undo) (list List) {
	for _, u := range undo {
		list = append(list, wire.Advice{Code: wire.AdviceCandidate, Text: text, Prefix: u.Prefix, Only: u.Only})
	}
	return list
}

// Listed returns a sentence for each listed change, the newest of each service first. printable is as in Lines.
func Listed(causes []wire.Cause, printable func(string) string) (lines []string) {
	for _, c := range Fold(causes) {
		for _, s := range slices.Backward(slices.Concat(c.Others, c.Suspects)) {
			if len(s.Keys) > 0 {
				lines = append(lines, printable(fmt.Sprintf("%s changed %s (%s)", NameKeys(s.Keys, s.MoreKeys), DescribeOrigin(s), DescribeCounts(s))))
			}
		}
	}
	return lines
}

// DescribeCounts says how the consumers of a service do with a listed change.
func DescribeCounts(s wire.SuspectChange) string {
	return fmt.Sprintf("%d failing and %d working with it", s.Failing, s.Working)
}

// Fold adds the counts of each cause to the first one that lists the same changes with the same verdict, and leaves
// the zero value in its place. Otherwise a write that fails in a hundred services would fill the terminal.
func Fold(causes []wire.Cause) []wire.Cause {
	folded, first := make([]wire.Cause, len(causes)), map[string]*wire.Cause{}
	for i, c := range causes {
		c.Suspects, c.Others = slices.Clone(c.Suspects), slices.Clone(c.Others)
		id := identify(c)
		sum := first[id]
		if sum == nil {
			folded[i], first[id] = c, &folded[i]
			continue
		}
		sum.Consumers, sum.Crashed, sum.Sick = sum.Consumers+c.Consumers, sum.Crashed+c.Crashed, sum.Sick+c.Sick
		addCounts(sum.Suspects, c.Suspects)
		addCounts(sum.Others, c.Others)
	}
	return folded
}

// identify returns the same text for causes that differ only in their consumers.
func identify(c wire.Cause) string {
	id := fmt.Sprint(c.Found, c.Hidden, c.Undo, c.NoUndo, len(c.Suspects))
	if len(c.Suspects) == 0 { // nothing shows that services of different prefixes fail for one reason
		id += " " + c.Prefix
	}
	for _, s := range slices.Concat(c.Suspects, c.Others) {
		id += fmt.Sprint(" ", s.Revision, s.Keys, s.Undo)
	}
	return id
}

func addCounts(sums, changes []wire.SuspectChange) {
	for i, s := range changes {
		sums[i].Failing += s.Failing
		sums[i].Working += s.Working
	}
}

func describeCause(c wire.Cause, prefixes int) string {
	fail := func(n int64) string {
		if n == 1 {
			return "fails"
		}
		return "fail"
	}
	who, where := consumers(c.Consumers), c.Prefix
	if prefixes > 1 {
		where = fmt.Sprintf("%d prefixes", prefixes)
	}
	switch {
	case c.Found:
		s := c.Suspects[0]
		n := cmp.Or(s.Failing, c.Consumers) // the others fail without the change
		return fmt.Sprintf("%s %s since a change of %s, made %s", consumers(n), fail(n), s.Prefix, DescribeOrigin(s))
	case c.Hidden:
		return fmt.Sprintf("%s of %s %s, and a possible cause is hidden. To see it, you need the right read on all their layers", who, where, fail(c.Consumers))
	}
	return fmt.Sprintf("%s of %s %s, and the cause is not known", who, where, fail(c.Consumers))
}

func hasWayBack(c wire.Cause) bool { return len(c.Undo) > 0 || c.Rollout != nil }
