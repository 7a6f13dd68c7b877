package trees

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// AdviseReleased returns lines that say how to take back the writes that some canaries try.
func AdviseReleased(caller *cli.Caller, canaries []wire.Canary) string {
	var lines []string
	add := func(line string) {
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	for _, c := range canaries {
		for _, u := range c.Undo {
			add("To return to the released values: " + caller.Advise("fencekv rollback %s --only %s", u.Prefix, JoinRevisions(u.Only)))
		}
		for _, k := range c.UndoKeys {
			add(adviseKey(caller, k))
		}
		if c.MoreUndoKeys > 0 {
			add("After that, the status names " + term.CountOf(int(c.MoreUndoKeys), "further key") + " to take back")
		}
		if c.NoUndo != "" {
			add("No rollback is advised, because " + term.Printable(c.NoUndo))
		}
		isComplete := len(c.Undo)+len(c.UndoKeys) > 0 && c.MoreUndoKeys == 0
		if !isComplete && c.Prefix != "" {
			add(AdviseHistory(caller, c.Prefix))
		}
	}
	return strings.Join(lines, "\n")
}

// adviseKey is for a key whose writes no rollback of its tree takes back.
func adviseKey(caller *cli.Caller, k wire.KeyUndo) string {
	const back = "To return to the released value: "
	switch {
	case k.Gone:
		return "The store no longer has the released value of " + term.Printable(k.Key) + ". Write a good one with fencekv put"
	case k.Version == 0:
		return back + caller.Advise("fencekv delete %s", k.Key)
	}
	return back + caller.Advise("fencekv rollback %s %s", k.Key, cli.VersionName(k.Version))
}

// AdviseAccepting returns a further line for each write that waits for a canary.
func AdviseAccepting(caller *cli.Caller, canaries []wire.Canary) string {
	var lines []string
	for _, c := range canaries {
		line := "\nThe others wait for a change of a prefix that you may not read. Its owner can accept it"
		if c.Prefix != "" {
			line = "\nIf you are sure that the values are good, give them to all: " + EndCommand(caller, "accept", c.Prefix, c.Revision)
		}
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

// FailedCanaries returns those that have refused their keys, are sick, or have ended.
func FailedCanaries(all []wire.Canary) []wire.Canary {
	return slices.DeleteFunc(slices.Clone(all), func(c wire.Canary) bool { return !c.HasFailed() })
}

// unexplainedCanaries returns the failed canaries for which no cause has a way back.
func unexplainedCanaries(s *wire.RolloutStatus) []wire.Canary {
	return slices.DeleteFunc(FailedCanaries(s.Canaries), func(canary wire.Canary) bool {
		return slices.ContainsFunc(s.Causes, func(c wire.Cause) bool {
			hasWayBack := len(c.Undo) > 0 || c.Rollout != nil
			return hasWayBack && c.IsAbout(canary)
		})
	})
}
