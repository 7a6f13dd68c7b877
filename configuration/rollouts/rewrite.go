package rollouts

import (
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Rewrite returns the transaction with which a node replaces the record, without its token. It fails if the record
// has changed since it was read, or the tree since a revision.
func (r *Live) Rewrite(s *fsm.State, prefix string, next *records.Record, since uint64) *fsm.Txn {
	put := &fsm.Put{Key: RecordKey(prefix), Value: next.Encode(), ContentType: wire.TypeJSON, If: fsm.Condition{Revision: r.Value.Revision}}
	return &fsm.Txn{Resource: prefix, Ops: []fsm.Op{put}, Unchanged: unchangedSince(s, prefix, since)}
}

func unchangedSince(s *fsm.State, prefix string, revision uint64) []fsm.Unchanged {
	return []fsm.Unchanged{{Prefix: prefix, Since: revision, IgnoreLeased: s.Level() >= fsm.Level3}}
}

// AddUndo makes a result of Rewrite write the old values back, too.
func AddUndo(s *fsm.State, txn *fsm.Txn, changes []history.KeyChange) {
	ops, _ := history.Ops(changes)
	txn.Ops, txn.Rollback = append(ops, txn.Ops...), s.Level() >= fsm.Level3
}
