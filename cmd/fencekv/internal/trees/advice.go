package trees

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// The node decides what to undo. This file only puts that into words.

// AdviseRefusal says what to do about the consumers that don't work with the keys under a prefix.
func AdviseRefusal(ctx context.Context, caller *cli.Caller, s *wire.RolloutStatus) string {
	canaries := unexplainedCanaries(s)
	causes := slices.DeleteFunc(slices.Clone(s.Causes), func(c wire.Cause) bool {
		return slices.ContainsFunc(canaries, func(canary wire.Canary) bool { return len(canary.Keys) > 0 && c.IsAbout(canary) })
	})
	advice := strings.TrimSpace(AdviseCauses(ctx, caller, causes) + "\n" + AdviseReleased(caller, canaries))
	return cmp.Or(advice, AdviseHistory(caller, s.Prefix))
}

// AdviseHistory is the advice if no cause is known.
func AdviseHistory(caller *cli.Caller, prefix string) string {
	return "To find a change to undo: " + caller.Advise("fencekv history %s", prefix)
}

// plainReasons rewords some values of Cause.NoUndo for people. Nodes keep their text, because scripts read the JSON.
var plainReasons = map[string]string{
	"the service is not known to have run for long with any keys": "no earlier values are known to be good. The service's log may show why it crashes",
	"its keys have been written again since":                      "a later change has written the same keys",
	"no rollback takes back only that change":                     "a rollback would undo other changes, too",
}

// AdviseCauses names each cause, and says how to undo it or why there is no advice.
func AdviseCauses(ctx context.Context, caller *cli.Caller, causes []wire.Cause) string {
	var lines []string
	for _, c := range causes {
		who := term.Mark(c.Partial, "At least ") + term.CountOf(int(c.Consumers), "consumer")
		fails := " fail" + term.Mark(c.Consumers == 1, "s")
		switch {
		case c.Found:
			lines = append(lines, who+fails+" since "+DescribeSuspect(c.Suspects[0]))
		case c.Hidden:
			lines = append(lines, who+" of "+term.Printable(c.Prefix)+fails+", and a suspect is hidden. The right read on all their prefixes shows it")
		default:
			lines = append(lines, who+" of "+term.Printable(c.Prefix)+fails+", and the cause is not known")
		}
		undo := "To undo only that: "
		if !c.Found { // the node has the undo from a canary
			undo = "To return to the released values: "
		}
		for _, u := range c.Undo {
			lines = append(lines, undo+caller.Advise("fencekv rollback %s --only %s", u.Prefix, JoinRevisions(u.Only)))
		}
		switch r := c.Rollout; {
		case r != nil && r.Phase == wire.PhaseStuck:
			lines = append(lines, adviseStuckCause(ctx, caller, r))
		case r != nil:
			lines = append(lines, "The pipeline is about to undo its change")
		case c.NoUndo != "":
			lines = append(lines, "No undo is advised, because "+cmp.Or(plainReasons[c.NoUndo], c.NoUndo))
		}
	}
	return strings.Join(lines, "\n")
}

// adviseStuckCause is for a cause whose change is that of a stuck rollout.
func adviseStuckCause(ctx context.Context, caller *cli.Caller, r *wire.RolloutRef) string {
	advise := AdviseStuck
	switch s, err := ReadRollout(ctx, caller, r.Prefix, 1); {
	case IsContinued(s.Rollout):
		return AdviseContinued(caller, &s)
	case err != nil, HasFailedInStages(&s):
		advise = AdviseFailedStages
	}
	return "Its rollout is stuck\n" + advise(caller, r.Prefix, r.Revision)
}

// AdviseStuckStatus is the advice for a status whose rollout is stuck.
func AdviseStuckStatus(ctx context.Context, caller *cli.Caller, s *wire.RolloutStatus) string {
	if IsContinued(s.Rollout) {
		return AdviseContinued(caller, s)
	}
	advice := adviseEnding(ctx, caller, s)
	if s.HeldBy == s.Prefix { // otherwise any apply gets through
		advice += "\n" + AdviseTakeOver
	}
	return advice
}

// adviseEnding leaves out the abort if that could undo a good change, and heal nobody.
func adviseEnding(ctx context.Context, caller *cli.Caller, s *wire.RolloutStatus) string {
	switch {
	case len(s.Causes) == 0 && s.FlapsAlone && !s.Cures:
		return "A consumer has failed three health checks with the change, and none without it has\n" + AdviseFailedStages(caller, s.Prefix, s.Rollout.Revision)
	case len(s.Causes) == 0 && s.Cures:
		return "A service has recovered with this change, and an undo may make it sick again\nTo keep it: " + EndCommand(caller, "accept", s.Prefix, s.Rollout.Revision)
	case len(s.Causes) == 0 && s.FailingChecks != nil:
		return term.Printable(s.FailingChecks.Name) + " has not passed its health check yet, so the change may be bad\n" +
			AdviseStuck(caller, s.Prefix, s.Rollout.Revision)
	case len(s.Causes) == 0:
		return AdviseStuck(caller, s.Prefix, s.Rollout.Revision)
	case slices.ContainsFunc(s.Causes, func(c wire.Cause) bool { return c.Found }):
		return AdviseCauses(ctx, caller, s.Causes)
	case DoOnlyCanariesFail(s):
		return adviseRevert(ctx, caller, s)
	}
	advice := AdviseCauses(ctx, caller, s.Causes) + "\nThe stuck rollout may be a good change, so find the cause before you abort or accept it"
	if HasSickCanaries(s) {
		advice += "\nConsumers without the change have just recovered. If those with it still fail in 20 seconds, revert it"
	} else if slices.ContainsFunc(s.Causes, func(c wire.Cause) bool { return c.Sick > 0 }) {
		advice += "\nIf consumers still fail their health check after you have mended the cause, the change may be bad too. Then abort it"
	}
	return advice
}

// HasSickCanaries reports whether a service of a stuck rollout is sick with the change, and works without it.
func HasSickCanaries(s *wire.RolloutStatus) bool {
	return s.HeldBack != nil && s.HeldBack.SickCanaries > 0
}

// DoOnlyCanariesFail is like HasSickCanaries, but the canaries have had the time to recover from an outage too.
func DoOnlyCanariesFail(s *wire.RolloutStatus) bool { return HasSickCanaries(s) && s.HeldBack.Lasting }

// adviseRevert is for a change that no cause blames, because its canaries were sick before they got it.
func adviseRevert(ctx context.Context, caller *cli.Caller, s *wire.RolloutStatus) string {
	var lines []string
	suspectsChange := func(c wire.Cause) bool {
		return slices.ContainsFunc(c.Suspects, func(suspect wire.SuspectChange) bool { return suspect.Revision == s.Rollout.Revision })
	}
	if others := slices.DeleteFunc(slices.Clone(s.Causes), suspectsChange); len(others) > 0 {
		lines = append(lines, AdviseCauses(ctx, caller, others))
	}
	lines = append(lines,
		fmt.Sprintf("The change is probably bad: the health check fails in %s with it, and passes without it",
			term.CountOf(int(s.HeldBack.SickCanaries), "consumer")),
		"The same apply would give it to further consumers. Run that only if the failing machines are broken")
	if s.Cures {
		lines = append(lines, "Another service has recovered with this change, and an undo may make it sick again")
	} else {
		lines = append(lines,
			"To revert it: run apply with the files from before the change",
			"To undo it: "+EndCommand(caller, "abort", s.Prefix, s.Rollout.Revision))
	}
	return strings.Join(lines, "\n")
}

// AdviseTakeOver is the way on from a stuck rollout that holds instances back.
const AdviseTakeOver = "To replace it with a correction: run apply with the corrected files"

// AdviseStuck says how to end the stuck rollout of a revision.
func AdviseStuck(caller *cli.Caller, prefix string, revision uint64) string {
	return "To undo it: " + EndCommand(caller, "abort", prefix, revision) + "\nTo keep it: " + EndCommand(caller, "accept", prefix, revision)
}

// HasFailedInStages reports whether a rollout in stages is unfinished, and a consumer has refused or died.
func HasFailedInStages(s *wire.RolloutStatus) bool {
	r := s.Rollout
	return r != nil && r.Stage != nil && rollouts.IsUnfinished(r.Phase) && rollouts.CountBlamed(s.Counts) > 0
}

// AdviseFailedStages replaces AdviseStuck if a stage has failed. An accept would spread the failure.
func AdviseFailedStages(caller *cli.Caller, prefix string, revision uint64) string {
	return "To undo it: " + EndCommand(caller, "abort", prefix, revision) + "\nAccepting it would give all consumers a change that has failed"
}

// EndCommand returns the command that aborts or accepts a rollout, and never a later one.
func EndCommand(caller *cli.Caller, verb, prefix string, revision uint64) string {
	return caller.Advise("fencekv rollout "+verb+" %s --revision %d", prefix, revision)
}

// StatusCommand returns the command that shows the rollout of a prefix.
func StatusCommand(caller *cli.Caller, prefix string) string {
	return caller.Advise("fencekv rollout status %s", prefix)
}

// DescribeSuspect returns a text such as "revision 7 of app/ by ci, 2026-01-02T03:04:05Z: faster".
func DescribeSuspect(c wire.SuspectChange) string {
	author := cmp.Or(c.Person.As(c.Author), c.Holder)
	return term.Printable(fmt.Sprintf("revision %d of %s%s, %s%s",
		c.Revision, c.Prefix, term.Mark(author != "", " by "+author), c.At, term.Mark(c.Reason != "", ": "+c.Reason)))
}

// JoinRevisions returns revisions as --only takes them.
func JoinRevisions(revisions []uint64) string {
	var words []string
	for _, revision := range revisions {
		words = append(words, wire.FormatNumber(revision))
	}
	return strings.Join(words, ",")
}
