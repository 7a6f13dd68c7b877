package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/fencekv/fencekv/cmd/fencekv/survey"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// problemUnseen is the problem of a Note about consumers that may not report.
const problemUnseen = "unseen"

const unseenAdvice = "If this is a service, it needs the rollout right on its last layer. " +
	"With the rollout right on these prefixes, or audit, doctor shows its name."

// unseenPrefixes returns those with a consumer whose reports the node refuses.
func (s series) unseenPrefixes() []string {
	return slices.Sorted(maps.Keys(s.byPrefix("unseen_principals", "")))
}

// readUnseen returns the unseen consumers whose names the node shows to the caller.
func readUnseen(ctx context.Context, n *survey.Node) []wire.UnseenConsumer {
	var page wire.Rollouts
	if !readJSON(ctx, n, wire.RouteRollouts+"?limit=1&consistency=stale", &page) {
		return nil
	}
	return slices.DeleteFunc(page.Unseen, func(c wire.UnseenConsumer) bool { return c.Principal == "" })
}

// unseenProblems has a problem for each consumer that n has named, and one for the other prefixes in its metrics.
func unseenProblems(n node) (problems []wire.SettingProblem) {
	add := func(advice, format string, args ...any) {
		problems = append(problems, wire.SettingProblem{Problem: problemUnseen, Message: fmt.Sprintf(format, args...), Advice: advice})
	}
	const finding = "%s follows %s without the right to report, so rollouts can't see it"
	nameless := n.series.unseenPrefixes()
	more := n.series.byPrefix("unseen_trees", "")[""] - int64(len(nameless))

	var consumers []wire.UnseenConsumer // without their prefixes
	layers := map[wire.UnseenConsumer][]string{}
	for _, c := range n.unseen {
		prefix := c.Prefix
		c.Prefix = ""
		if layers[c] == nil {
			consumers = append(consumers, c)
		}
		layers[c] = append(layers[c], prefix)
		nameless = slices.DeleteFunc(nameless, func(other string) bool { return other == prefix })
	}
	for _, c := range consumers {
		advice := c.Advice
		if c.Command != "" {
			advice += " `" + c.Command + "`"
		}
		add(advice, finding, c.Person.As(c.Principal), describeKeys(layers[c]))
	}
	if len(nameless) > 0 {
		add(unseenAdvice, finding, "at least one consumer", describeKeys(nameless))
	}
	if more > 0 {
		add("Run doctor again when the others can report.", "rollouts can't see consumers of %d more prefixes", more)
	}
	return problems
}
