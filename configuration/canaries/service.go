// Package canaries decides which consumers may use a write that no rollout watches. Those with a health check keep
// their values until one of their service, the canary, is healthy with the newest keys.
//
// The decision is a function of the store and the time. Nothing is written, so all nodes agree on those who report.
// DESIGN.md has the rules.
package canaries

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// maxLayers is as many as a request may name.
const maxLayers = 64

// Service has the consumers with the same principal and layers. It is comparable.
type Service struct {
	sender string
	layers string
}

// ServiceOf returns the service of a caller that follows some layers, and reports at a key. It returns false if the
// caller takes no part, which is a cheap question. One that has yet to report may take part.
func ServiceOf(s *fsm.State, who fsm.Who, layers []string, key string) (Service, bool) {
	service := Service{layers: strings.Join(layers, wire.LayerSeparator)}
	if !strings.HasPrefix(key, service.reports()) {
		return Service{}, false
	}
	if r, runs := readRunning(s, key); runs {
		service.sender = r.Value.Sender()
		return service, takesPart(r) && slices.Equal(r.Prefixes, layers)
	}
	author, person := s.AuthorOf(who.Principal, fsm.Need{Right: fsm.RightWrite, Key: key})
	service.sender = (&fsm.Attributes{Author: author, Person: person}).Sender()
	return service, s.Allows(who, fsm.RightWrite, key)
}

// Layers returns the prefixes that it follows.
func (v Service) Layers() []string { return strings.Split(v.layers, wire.LayerSeparator) }

// DependsOn returns the prefixes under which a write can change the decision.
func (v Service) DependsOn() (prefixes []string) {
	for _, layer := range v.Layers() {
		prefixes = append(prefixes, layer, wire.RolloutPrefix+layer)
		for folder := range rollouts.FoldersOf(layer) {
			if folder != layer {
				prefixes = append(prefixes, rollouts.RecordKey(folder), AcceptedKey(folder))
			}
		}
	}
	return sortedSet(prefixes)
}

// MayOutdate reports whether a change of a key may raise the Stamp.
func (v Service) MayOutdate(change fsm.Change) bool {
	if change.Value.Leased {
		return !change.Value.NoPast && v.follows(change.Key)
	}
	return strings.HasPrefix(change.Key, wire.RolloutPrefix) || v.follows(change.Key)
}

func (v Service) follows(key string) bool {
	for layer := range strings.SplitSeq(v.layers, wire.LayerSeparator) {
		if strings.HasPrefix(key, layer) {
			return true
		}
	}
	return false
}

// reports returns the prefix of its reports.
func (v Service) reports() string {
	return wire.RolloutPrefix + v.layers[strings.LastIndex(v.layers, wire.LayerSeparator)+1:] + wire.ConsumerInfix
}

// AcceptedKey returns the key that says up to which revision the writes under a prefix need no canary.
func AcceptedKey(prefix string) string { return wire.RolloutPrefix + prefix + wire.AcceptedSuffix }

// takesPart is false without a check, and for a consumer that doesn't ask what it may use.
func takesPart(r rollouts.Report) bool {
	return r.HasCheck && r.Stages && len(r.Prefixes) > 0 && len(r.Prefixes) <= maxLayers
}

// hasKeys is false for a process that reports before it has read any. It has nothing to keep, so it counts like one
// without a report.
func hasKeys(r rollouts.Report) bool { return r.Revision != 0 }

func readRunning(s *fsm.State, key string) (rollouts.Report, bool) {
	r, ok := rollouts.ReadReport(s, s.Entry(key))
	return r, ok && !r.Entry.Now.Deleted
}
