package cluster

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
)

// keyFork is the key of the stable store for a fork.
const keyFork = "fencekv/fork"

// fork says that this node's history differs from a cluster's. The node must not run there again, because
// its snapshot may have lost writes, even after Raft has replaced its log.
type fork struct {
	ClusterID string
	Index     uint64 // of the first entry that differed
}

// Error names the likely cause and the way back.
func (f fork) Error() string {
	return fmt.Sprintf("this node's log contradicts the leader's at entry %d, as after a start of some nodes from old files; %s, "+
		"or use `fencekv recover` if most voters say this", f.Index, storage.RejoinAdvice)
}

// checkNoFork returns the fork that this node has found in a cluster, or nil.
func checkNoFork(stable raft.StableStore, clusterID string) error {
	var found fork
	if err := loadRecord(stable, keyFork, &found); err != nil || found.Index == 0 || found.ClusterID != clusterID {
		return err
	}
	return found
}

// forkCheck stops a follower whose history the cluster has forgotten, because most voters have started from
// old files. Raft takes entries with the same index and term for equal, and replaces applied ones without a
// word. So the node would serve writes that the others never had, until an audit notices it.
type forkCheck struct {
	stores  *storage.Stores
	store   *store
	members *membership
	fail    func(error) // ends the node
}

// check returns an error, and ends the node, if q has an entry that Raft's promises rule out. Only entries that
// this node already has cost anything.
func (f forkCheck) check(q *raft.AppendEntriesRequest) error {
	// Only a leader of this node's term or later must have all that is applied. So read that before the term.
	applied := f.store.lastApplied.Load()
	last, err := f.stores.Log.LastIndex()
	if err != nil || q.Term < f.members.raft.Load().CurrentTerm() {
		return nil
	}
	for _, entry := range q.Entries {
		if entry.Index > last {
			break
		}
		if f.contradicts(entry, applied) {
			found := fork{f.members.clusterID(), entry.Index}
			f.fail(errors.Join(found, saveRecord(f.stores.Stable, keyFork, found)))
			return found
		}
	}
	return nil
}

// contradicts reports whether entry would replace one that is applied, or differs from the command with its
// index and term. Raft's own entries may differ, because each node bootstraps with one of its own.
func (f forkCheck) contradicts(entry *raft.Log, applied uint64) bool {
	var own raft.Log
	if f.stores.Log.GetLog(entry.Index, &own) != nil {
		return false
	}
	if own.Term != entry.Term {
		return entry.Index <= applied
	}
	return !isRaftsOwn(entry) && !bytes.Equal(own.Data, entry.Data)
}
