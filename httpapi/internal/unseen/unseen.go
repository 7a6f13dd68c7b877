// Package unseen remembers the consumers that rollouts can't see, because this node has refused their reports.
//
// Each node knows only its own refusals, and forgets them at a restart. So this is for warnings, and must
// never decide anything.
package unseen

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// keepFor is longer than any client waits before it repeats a refused report.
	keepFor = 10 * time.Minute

	maxLayers         = 4096
	maxLayersOfCaller = 512 // so that one principal can't crowd out the others

	// pruneEvery limits the work that refused callers cause.
	pruneEvery = time.Second
)

// Memory has the layers that refused consumers follow. Instances that share a principal and layers count once.
type Memory struct {
	rules   func() *fsm.Access
	dropped atomic.Uint64 // layers that have not fit

	mu      sync.Mutex                     // guards the fields below
	refused map[string]map[layer]time.Time // the last refusal, by principal
	layers  int                            // in refused
	pruned  time.Time
}

// layer is a prefix that a consumer follows. Its report is stored for home, its last prefix.
type layer struct{ prefix, home string }

// follower is a principal with one of its layers.
type follower struct {
	principal string
	layer
}

// New returns an empty Memory. rules returns the node's current ones.
func New(rules func() *fsm.Access) *Memory {
	return &Memory{rules: rules, refused: map[string]map[layer]time.Time{}}
}

// isUnseen reports whether p may follow l, but not report. A caller that may not read a tree must not cause
// warnings about it.
func isUnseen(p *fsm.Principal, l layer) bool {
	if p == nil || p.Disabled || p.GrantFor(fsm.RightRead, folderOf(l.prefix)) == nil {
		return false
	}
	report := wire.RolloutPrefix + l.home + wire.ConsumerInfix + "id"
	return p.GrantFor(fsm.RightLock, report) == nil || p.GrantFor(fsm.RightWrite, report) == nil
}

// folderOf returns the tree whose rights count for a prefix, which need not end in a slash.
func folderOf(prefix string) string { return fsm.PrefixNeed(fsm.RightRead, prefix).Key }

func (m *Memory) add(principal string, l layer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.pruned) >= pruneEvery {
		m.prune()
	}
	own := m.refused[principal]
	if _, known := own[l]; !known {
		if m.layers == maxLayers || len(own) == maxLayersOfCaller {
			m.dropped.Add(1)
			return
		}
		m.layers++
	}
	if own == nil {
		own = map[layer]time.Time{}
		m.refused[principal] = own
	}
	own[l] = time.Now()
}

// followers returns those that are still unseen, in order of prefix and principal.
func (m *Memory) followers() (all []follower) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.prune()
	for principal, own := range m.refused {
		for l := range own {
			all = append(all, follower{principal, l})
		}
	}
	slices.SortFunc(all, func(a, b follower) int {
		return cmp.Or(cmp.Compare(a.prefix, b.prefix), cmp.Compare(a.principal, b.principal), cmp.Compare(a.home, b.home))
	})
	return all
}

// prune forgets the refusals that are old, or that a change of rights has outdated. It needs m.mu.
func (m *Memory) prune() {
	rules, now := m.rules(), time.Now()
	if !rules.AccessControl() {
		clear(m.refused)
	}
	m.layers, m.pruned = 0, now
	for principal, own := range m.refused {
		p := rules.Principal(principal)
		maps.DeleteFunc(own, func(l layer, at time.Time) bool { return now.Sub(at) >= keepFor || !isUnseen(p, l) })
		m.layers += len(own)
		if len(own) == 0 {
			delete(m.refused, principal)
		}
	}
}
