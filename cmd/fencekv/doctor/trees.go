package doctor

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/cmd/fencekv/survey"
	"github.com/fencekv/fencekv/configuration/advice"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxAdvisedFindings limits the requests and the length of the report. Further findings only point to the status.
const maxAdvisedFindings = 5

// checkChanges only warns, because the cluster itself is not at risk.
func checkChanges(c *Check, f *facts) string {
	const runStatus = "Run %s. It names the consumers, and the changes that they have taken."
	// The verb in pointer is for the command that shows the prefix.
	add := func(result Result, pointer, format, prefix string, more ...any) {
		folder := folderOf(prefix)
		status := f.Advise("fencekv rollout status")
		if folder != wholeStore {
			status = f.Advise("fencekv rollout status %s", folder)
		}
		c.add(result, fmt.Sprintf(pointer, status), format, append([]any{prefix}, more...)...)
		f.needs(showRollout, folder)
		if len(c.Findings) <= maxAdvisedFindings {
			c.advise(f.adviceOfNode(folder))
		}
	}
	warn := func(format, prefix string, more ...any) { add(Warn, runStatus, format, prefix, more...) }
	s := newestSeries(c, f)
	refused, stuck := s.byPrefix("change_state", wire.RolloutRefused), s.byPrefix("change_state", wire.RolloutStuck)
	lagging, dropped := s.byPrefix("consumers", "lagging"), s.byPrefix("consumers", wire.ConsumerDropped)
	continued := s.byPrefix("change_continued", "")
	hasCauses := s["fencekv_refusal_causes"] != nil
	warnOfCauses := func(state, ofRefusal, ofSickness string) {
		all, sick := s.byPrefix("refusal_causes", state), s.byPrefix("sickness_causes", state)
		for _, prefix := range slices.Sorted(maps.Keys(all)) {
			if all[prefix] > sick[prefix] {
				warn(ofRefusal, prefix)
			}
			if sick[prefix] > 0 {
				warn(ofSickness, prefix)
			}
		}
	}
	warnOfCauses("found", "A consumer has refused a change of %q.", "A consumer fails its health check after a change of %q.")
	warnOfCauses("unclear", "A consumer of %q doesn't work with its keys, and the cause is not known.", "A consumer of %q fails its health check.")
	hasFailedCanary := false
	for _, state := range []string{wire.ConsumerRefused, wire.ConsumerLost} {
		waiting, result := s.byPrefix("canary_waiting", state), Fail
		if state == wire.ConsumerLost { // a deployment may have ended it
			result = Warn
		}
		for _, prefix := range slices.Sorted(maps.Keys(waiting)) {
			hasFailedCanary = true
			if waiting[prefix] == 0 {
				add(result, runStatus, "The canary of %q has failed.", prefix)
				continue
			}
			add(result, runStatus, "The canary of %q has failed. Consumers that wait with their previous values: %d.", prefix, waiting[prefix])
		}
	}
	for _, prefix := range slices.Sorted(maps.Keys(refused)) {
		switch {
		case refused[prefix] > 0 && (hasCauses || hasFailedCanary): // it may only follow the prefix that is to blame
		case refused[prefix] > 0:
			warn("A consumer has refused the last change of %q.", prefix)
		case lagging[prefix] > 0:
			warn("The last change of %q is stuck. Consumers that lag: %d.", prefix, lagging[prefix])
		case stuck[prefix] > 0 && continued[prefix] == 0:
			warn("The rollout of %q is stuck, because its pipeline has ended.", prefix)
		}
		if dropped[prefix] > 0 {
			add(Warn, "Check the credential and the network of each one that %s shows as dropped.",
				"Consumers of %q that have stopped reporting: %d.", prefix, dropped[prefix])
		}
	}
	if s["fencekv_followed_trees"] == nil {
		return "These builds don't report on changes."
	}
	if failing := s.byPrefix("canary_waiting", "failing"); len(failing) > 0 {
		return fmt.Sprintf("The canary of %q has not passed its health check yet, and the others wait. It may be warming up.", slices.Min(slices.Collect(maps.Keys(failing))))
	}
	if len(continued) > 0 {
		return fmt.Sprintf("Nobody has to act. Rollouts that a node continues, because their pipeline is gone: %d.", len(continued))
	}
	return "No change is refused or stuck, and no consumer has dropped out."
}

// adviceOfNode returns what rollout status lists and advises for a prefix, or "" if the caller can't read that.
func (f *facts) adviceOfNode(prefix string) string {
	i := slices.IndexFunc(f.seen, func(n node) bool { return n.readStatus != nil })
	if i < 0 || prefix == wholeStore || !f.allows(showRollout, prefix) { // a refused read would be in the audit log
		return ""
	}
	s := f.seen[i].readStatus(prefix)
	if s == nil {
		return ""
	}
	lines := slices.Concat(advice.Listed(s.Causes, printable), advice.Lines(f, s.Advice, printable))
	if len(lines) == 0 {
		return ""
	}
	return fmt.Sprintf("For %q: %s.", prefix, strings.Join(lines, ". "))
}

func readStatus(ctx context.Context, n *survey.Node, prefix string) (s *wire.RolloutStatus) {
	if !readJSON(ctx, n, wire.RouteRollouts+"/"+url.PathEscape(prefix)+"?limit=1", &s) {
		return nil
	}
	return s
}
