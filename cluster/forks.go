package cluster

import (
	"bytes"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/fencekv/fencekv/cluster/storage"
)

// forkCheck stops a follower whose history the cluster has forgotten, because most voters have started from
// old files. Raft takes entries with the same index and term for equal, and replaces applied ones without a
// word. So the node would serve writes that the others never had, until an audit notices it.
type forkCheck struct {
	entries raft.LogStore
	store   *store
	members *membership
	fail    func(error) // ends the node
}

// check returns an error, and ends the node, if q has an entry that Raft's promises rule out. Only entries that
// this node already has cost anything.
func (f forkCheck) check(q *raft.AppendEntriesRequest) error {
	applied := f.store.lastApplied.Load()
	last, err := f.entries.LastIndex()
	if err != nil || q.Term < f.members.raft.Load().CurrentTerm() { // a former leader may lack committed entries
		return nil
	}
	for _, entry := range q.Entries {
		if entry.Index > last {
			break
		}
		if f.contradicts(entry, applied) {
			err := fmt.Errorf("this node's log contradicts the leader's at entry %d, as after most voters have started from old files; %s",
				entry.Index, storage.RejoinAdvice)
			f.fail(err)
			return err
		}
	}
	return nil
}

// contradicts reports whether entry would replace one that is applied, or differs from the command with its
// index and term. Raft's own entries may differ, because each node bootstraps with one of its own.
func (f forkCheck) contradicts(entry *raft.Log, applied uint64) bool {
	var own raft.Log
	if f.entries.GetLog(entry.Index, &own) != nil {
		return false
	}
	if own.Term != entry.Term {
		return entry.Index <= applied
	}
	return !isRaftsOwn(entry) && !bytes.Equal(own.Data, entry.Data)
}
