package rollouts

import (
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Rewrite returns the transaction with which a node replaces the record, without its token. It fails if the record
// has changed since it was read, or the store was restored since s.
func (r *Live) Rewrite(s *fsm.State, prefix string, next *records.Record) *fsm.Txn {
	put := &fsm.Put{Key: RecordKey(prefix), Value: next.Encode(), ContentType: wire.TypeJSON, If: fsm.Condition{Revision: r.Value.Revision}}
	// The record is outside the prefix. This folder has no keys, and makes the transaction depend on a token of the prefix.
	empty := fsm.Unchanged{Prefix: prefix + recordSuffix + "/", Since: s.Revision()}
	return &fsm.Txn{Resource: prefix, Ops: []fsm.Op{put}, Unchanged: []fsm.Unchanged{empty}}
}

// AddUndo makes a result of Rewrite write the old values back, too. It fails if one of those keys has changed since s.
func AddUndo(s *fsm.State, txn *fsm.Txn, changes []history.KeyChange) {
	ops, _ := history.Ops(changes)
	for i, op := range ops {
		unchanged := fsm.Condition{Absent: true}
		if e := s.Entry(changes[i].Key); e != nil && !e.Now.Deleted {
			unchanged = fsm.Condition{Revision: e.Now.Revision}
		}
		switch op := op.(type) {
		case *fsm.Put:
			op.If = unchanged
		case *fsm.Delete:
			op.If = unchanged
		}
	}
	txn.Ops, txn.Rollback = append(ops, txn.Ops...), s.Level() >= fsm.Level3
}
