package canaries

import (
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
)

// agenda sums up the attention of all services, so that a report or a write costs the leader nothing for the others.
// It only grows, and may name more work than there is. The keeper makes a new one whenever it looks at all services.
type agenda struct {
	dueAt      time.Time // no service is due before; zero without any
	hasProblem bool

	followers map[string][]Service // by layer
	lengths   []int                // of the names of those layers, in order
	folders   []string             // see Keeper.Folders

	written     map[string]bool // the layers that have changed since the last round
	concernsAll bool            // a rollout, an accept or a schema has done so
}

func newAgenda() agenda {
	return agenda{followers: map[string][]Service{}, written: map[string]bool{}}
}

func (g *agenda) add(service Service, a *attention) {
	for _, layer := range a.layers {
		if g.followers[layer] == nil {
			g.lengths, g.folders = withItem(g.lengths, len(layer)), withItem(g.folders, topFolder(layer))
		}
		g.followers[layer] = append(g.followers[layer], service)
	}
}

// update must follow each change of an attention.
func (g *agenda) update(a *attention) {
	if g.dueAt.IsZero() || a.dueAt.Before(g.dueAt) {
		g.dueAt = a.dueAt
	}
	g.hasProblem = g.hasProblem || a.problem != nil
}

func (g *agenda) note(change fsm.Change) {
	g.concernsAll = g.concernsAll || isControlKey(change.Key)
	for _, n := range g.lengths {
		if n > len(change.Key) || !changesTree(change.Value) {
			return
		}
		if layer := change.Key[:n]; g.followers[layer] != nil {
			g.written[layer] = true
		}
	}
}

// takeWritten adds the services whose layers have changed to a set.
func (g *agenda) takeWritten(services map[Service]bool) {
	for layer := range g.written {
		for _, service := range g.followers[layer] {
			services[service] = true
		}
	}
	clear(g.written)
}

// withItem adds an item to a sorted set.
func withItem[T int | string](set []T, item T) []T {
	if n, found := slices.BinarySearch(set, item); !found {
		return slices.Insert(set, n, item)
	}
	return set
}

func topFolder(layer string) string {
	if slash := strings.IndexByte(layer, '/'); slash >= 0 {
		return layer[:slash+1]
	}
	return layer
}
