package canaries

import (
	"strings"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// HoldIn answers from the stored records of one state. Only one goroutine may use the result.
func HoldIn(s *fsm.State) rollouts.CanaryHold {
	var index Index
	backlogs := map[Service]*backlog{}
	return func(sender string, layers []string, report string, write uint64) string {
		service := newService(sender, layers)
		b, isKnown := backlogs[service]
		if !isKnown {
			if r := readRecord(s, s.Entry(service.RecordKey())); r != nil {
				b = index.readBacklog(s, r)
			}
			backlogs[service] = b
		}
		if b == nil || b.released.has(write) {
			return ""
		}
		switch t := b.trialOf(strings.TrimPrefix(report, service.reports())); {
		case t == nil || !t.Values.has(write):
			return wire.LackCanary
		case t.Rests:
			return wire.LackRefused
		}
		return ""
	}
}

// OfTrees returns the canaries that AddToTrees has added to each tree.
func OfTrees(trees []wire.FollowedTree) (all [][]wire.Canary) {
	for _, t := range trees {
		all = append(all, t.Canaries)
	}
	return all
}
