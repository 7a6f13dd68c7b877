package client

import (
	"maps"
	"sync"
)

// pendingChanges collects the changes that arrive while the caller of Follow is busy. It keeps only
// the newest one of each key. So it never needs more memory than the keys themselves, and the caller
// always continues with the current values.
type pendingChanges struct {
	arrived chan struct{} // holds a value if there may be changes

	mu       sync.Mutex // guards the fields below
	revision uint64     // of the newest change
	keys     map[string]WatchedKey
}

func newPendingChanges() *pendingChanges {
	return &pendingChanges{arrived: make(chan struct{}, 1), keys: map[string]WatchedKey{}}
}

// add adds all changes of an event at once. It always returns nil.
func (p *pendingChanges) add(e *Event) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.revision = e.Revision
	for _, k := range e.Changes {
		p.keys[k.Key] = k
	}
	select {
	case p.arrived <- struct{}{}:
	default:
	}
	return nil
}

// applyTo removes the changes, and returns the tree after them. That is t itself if there are none.
// Deleted keys stay as long as g keeps them.
func (p *pendingChanges) applyTo(t *Tree, g *grace) (*Tree, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.keys) == 0 {
		return t, nil
	}
	next := &Tree{Revision: p.revision, Keys: maps.Clone(t.Keys), StoreID: t.StoreID}
	for _, k := range p.keys {
		switch old := t.Keys[k.Key]; {
		case !k.Deleted:
			if err := next.set(k.Key, k.ValueMeta, k.Value); err != nil {
				return nil, err
			}
		case g.keeps(old, k):
			old.Missing = true
			next.Keys[k.Key] = old
		default:
			delete(next.Keys, k.Key)
		}
	}
	clear(p.keys)
	return next, nil
}
