package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// describeCanary says how a canary is doing, and who waits for it.
func describeCanary(c wire.Canary) string {
	keys, doing := "the change", c.Failure
	if c.Restored {
		keys = "the restored keys"
	}
	switch {
	case c.Failing:
	case c.State == wire.ConsumerWaiting:
		doing = "is about to try " + keys
	default:
		doing = "is trying " + keys
	}
	others := "1 other consumer waits, and keeps its values"
	if c.Waiting != 1 {
		others = fmt.Sprintf("%d other consumers wait, and keep their values", c.Waiting)
	}
	return fmt.Sprintf("%s %s. %s", c.Name, strings.TrimSuffix(doing, "."), others)
}

func canaryRows(all []wire.Canary) (rows [][]string) {
	for _, c := range all {
		rows = append(rows, []string{"canary", describeCanary(c)})
	}
	return rows
}

// describeFailingCanary returns a further clause for a line about consumers, or "".
func describeFailingCanary(all []wire.Canary) string {
	if len(all) == 0 || !all[0].Failing {
		return ""
	}
	return "; the canary " + term.Printable(describeCanary(all[0]))
}

func isLost(c wire.Canary) bool { return c.State == wire.ConsumerLost }

func explainLostCanary(c *cli.Caller, lost wire.Canary) error {
	const text = "a canary has ended before it was healthy\nAnother instance tries the values within five minutes, or at the next write"
	return errors.New(text + adviseTakingBack(c, []wire.Canary{lost}))
}

func isFailing(c wire.Canary) bool { return c.Failing }

// adviseTakingBack returns a further line for each write that waits for a canary.
func adviseTakingBack(c *cli.Caller, all []wire.Canary) string {
	var lines []string
	for _, canary := range all {
		if canary.Prefix == "" {
			continue
		}
		line := "\nIf the newest write is bad, take it back: " + c.Advise("fencekv rollback %s --only %d", canary.Prefix, canary.Revision)
		if canary.Restored { // no rollback undoes a restore
			line = "\n" + trees.AdviseHistory(c, canary.Prefix)
		}
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

// adviseSearching returns a further line if a canary fails, and no cause has a way back. Otherwise accept would be
// the only command that status offers.
func adviseSearching(c *cli.Caller, s *wire.RolloutStatus) string {
	hasWayBack := func(cause wire.Cause) bool { return len(cause.Undo) > 0 || cause.Rollout != nil }
	if !slices.ContainsFunc(s.Canaries, isFailing) || len(s.Causes) == 0 || slices.ContainsFunc(s.Causes, hasWayBack) {
		return ""
	}
	return "\n" + trees.AdviseHistory(c, s.Prefix)
}

// adviseAccepting returns a further line for each write that waits for a canary.
func adviseAccepting(c *cli.Caller, all []wire.Canary) string {
	var lines []string
	for _, canary := range all {
		line := "\nThe others wait for a change of a prefix that you may not read. Its owner can accept it"
		if canary.Prefix != "" {
			line = "\nIf you are sure that the values are good, give them to all: " + trees.EndCommand(c, "accept", canary.Prefix, canary.Revision)
		}
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

// awaitedUnder returns the canaries that accept overrules: those of writes under the prefix, unless the caller means
// its unfinished rollout. revision may be 0.
func awaitedUnder(s *wire.RolloutStatus, revision uint64) []wire.Canary {
	if r := s.Rollout; r != nil && rollouts.IsUnfinished(r.Phase) && (revision == 0 || revision == r.Revision) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.Canaries), func(c wire.Canary) bool {
		return !strings.HasPrefix(c.Prefix, s.Prefix) || revision != 0 && revision != c.Revision
	})
}

// acceptWrites releases the consumers that wait for some canaries. Later writes need a canary again.
func acceptWrites(ctx context.Context, a *cli.App, c *cli.Caller, prefix string, awaited []wire.Canary) error {
	var revision uint64
	for _, canary := range awaited {
		revision = max(revision, canary.Revision)
	}
	worst := awaited[0] // those that fail come first
	effect := "The canary " + term.Printable(describeCanary(worst)) + ". If you accept, all get the values of the canary, although it has not passed its check."
	if err := cli.Confirm(ctx, a, effect, "Give these values to all consumers?"); err != nil {
		return err
	}
	_, err := c.Put(ctx, canaries.AcceptedKey(prefix), []byte(wire.FormatNumber(revision)), client.Reason("accepted"))
	if err != nil {
		return cli.AsRefusal(err)
	}
	cli.Notef(a, "To follow the consumers: %s\n", a.Flags.Advise("fencekv rollout status %s --watch", prefix))
	accepted := struct {
		Prefix   string `json:"prefix"`
		Revision uint64 `json:"revision"`
	}{prefix, revision}
	return a.ShowResult(accepted, func() term.Sheet {
		return term.Sheet{Rows: [][]string{{"accepted", fmt.Sprintf("revision %d of %s", revision, prefix)}}}
	})
}
