// Package canaries decides which consumers may use a write that no rollout watches. All instances of a service get its
// released values. One of them, the canary, tries newer writes, and releases them by passing.
//
// The leader decides, and stores the result in a record for each service (Keeper). Every node looks up there what a
// consumer gets (Index.Verdict). DESIGN.md has the rules and their reasons.
package canaries

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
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

func newService(sender string, layers []string) Service {
	return Service{sender, strings.Join(layers, wire.LayerSeparator)}
}

// ServiceOf returns the service of a caller that follows some layers, and reports at a key. It returns false if the
// caller takes no part. One that has yet to report may take part.
func ServiceOf(s *fsm.State, who fsm.Who, layers []string, key string) (Service, bool) {
	service := newService("", layers)
	if !strings.HasPrefix(key, service.reports()) {
		return Service{}, false
	}
	if r, ok := rollouts.ReadReport(s, s.Entry(key)); ok && !r.Entry.Now.Deleted {
		service.sender = r.Value.Sender()
		return service, takesPart(r) && slices.Equal(r.Prefixes, layers)
	}
	author, person := s.AuthorOf(who.Principal, fsm.Need{Right: fsm.RightWrite, Key: key})
	service.sender = (&fsm.Attributes{Author: author, Person: person}).Sender()
	return service, s.Allows(who, fsm.RightWrite, key)
}

// Layers returns the prefixes that it follows.
func (v Service) Layers() []string { return strings.Split(v.layers, wire.LayerSeparator) }

// home returns where its reports and its record are.
func (v Service) home() string {
	return wire.RolloutPrefix + v.layers[strings.LastIndex(v.layers, wire.LayerSeparator)+1:]
}

// reports returns the prefix of its reports.
func (v Service) reports() string { return v.home() + wire.ConsumerInfix }

// siblings returns the prefix of the records with the same principal and last layer.
func (v Service) siblings() string { return v.home() + wire.CanaryRecordInfix + digits(v.sender)[:8] }

// RecordKey returns the key of its record. That ends in digits like the name of a turn, so the service's own principal
// may write it below level 8.
func (v Service) RecordKey() string { return v.siblings() + digits(v.sender+"\x00"+v.layers) }

func digits(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%016d", binary.BigEndian.Uint64(sum[:])%1e16)
}

// AcceptedKey returns the key that says up to which revision the writes under a prefix need no canary.
func AcceptedKey(prefix string) string { return wire.RolloutPrefix + prefix + wire.AcceptedSuffix }

// takesPart is false for a consumer that doesn't ask what it may use.
func takesPart(r rollouts.Report) bool {
	return r.Stages && len(r.Prefixes) > 0 && len(r.Prefixes) <= maxLayers
}
