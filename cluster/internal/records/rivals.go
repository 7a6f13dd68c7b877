package records

import "github.com/fencekv/fencekv/cluster/internal/raftfix"

const keyRivals = "fencekv/rivals"

// Rivals is what a node knows about the URLs in its configuration. See discovery.Rivals.
type Rivals struct {
	Foreign   []string `json:",omitempty"` // another cluster has responded there
	Own       []string `json:",omitempty"` // were configured while this cluster had several members, or right after a recovery
	Recovered bool     `json:",omitempty"` // the node has not run with any URLs since a recovery
}

// Load reads the record, if there is one.
func (r *Rivals) Load(from raftfix.StableStore) error { return Load(from, keyRivals, r) }

// Save replaces the record.
func (r *Rivals) Save(to raftfix.StableStore) error { return Save(to, keyRivals, r) }
