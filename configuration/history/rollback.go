package history

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/text/document"
)

const rollbackReason = "rollback to revision "

// RollbackReason returns the reason to store with the rollback of a tree. why may be empty.
func RollbackReason(to uint64, why string) string {
	if why == "" {
		return fmt.Sprint(rollbackReason, to)
	}
	return fmt.Sprint(rollbackReason, to, ": ", why)
}

// IsRollback reports whether the rollback of a tree has written v. A value from before level 3 has no
// other sign of that than its reason.
func IsRollback(v *fsm.Value) bool {
	if v.Origin == fsm.OriginUnknown {
		return strings.HasPrefix(v.Reason, rollbackReason) || strings.HasPrefix(v.Reason, revertReason)
	}
	return v.Origin == fsm.OriginRollback
}

// KeyRollbackReason begins the reason with which the command line brings back a version of one key.
const KeyRollbackReason = "rollback to v"

// LastChange returns the revision of the newest change of a tree, or 0.
func LastChange(s *fsm.State, prefix string) uint64 {
	last := uint64(0)
	for e := range searchEntries(s.SearchWrites(prefix, fsm.MaxNumber), prefix, func() uint64 { return last + 1 }) {
		last = max(last, s.TreeChanged(e).Revision)
	}
	return last
}

// LastRestore returns the revision of the last restore, or 0.
func LastRestore(s *fsm.State) uint64 {
	if _, restore := s.Floor(); restore != nil {
		return restore.Revision
	}
	return 0
}

// Rollback returns what has to change so that a tree is as it was at a revision, or a *GoneError. A leased
// value is neither deleted nor brought back, but it gives way to the value that its key had then.
func Rollback(s *fsm.State, prefix string, to uint64) ([]KeyChange, error) {
	var changes []KeyChange
	gone := &GoneError{Revision: to}
	for e := range Entries(s, prefix, "") {
		if e.Now.Revision <= to {
			continue
		}
		target, known := Tree.valueAt(s, prefix, e, to)
		now, _ := s.TreeValueAt(e, fsm.MaxNumber)
		if !known {
			gone.add(e.Key)
		} else if change := (KeyChange{e.Key, Existing(now), Existing(target)}); change.differs() {
			changes = append(changes, change)
		}
	}
	return changes, gone.orNil(Tree.forgotten(s, prefix))
}

// Empties reports whether the changes of a Rollback delete all keys of a tree.
func Empties(s *fsm.State, prefix string, changes []KeyChange) bool {
	if len(changes) == 0 || slices.ContainsFunc(changes, func(c KeyChange) bool { return c.New != nil }) {
		return false
	}
	keys := 0
	for e := range Entries(s, prefix, "") {
		if !e.Now.Deleted && !e.Now.Leased {
			keys++
		}
	}
	return keys == len(changes)
}

// Ops returns the operations that make changes, and how many bytes they count towards fsm.MaxTxnBytes.
func Ops(changes []KeyChange) (ops []fsm.Op, bytes int) {
	for _, c := range changes {
		bytes += c.size()
		if c.New == nil {
			ops = append(ops, &fsm.Delete{Key: c.Key})
			continue
		}
		put := &fsm.Put{Key: c.Key, Value: c.New.Data, ContentType: c.New.ContentType, ValueKind: c.New.Kind}
		if put.ValueKind == "" && c.Old != nil && strings.Contains(c.Old.Kind, "/") {
			put.ValueKind = document.NoKind
		}
		ops = append(ops, put)
	}
	return ops, bytes
}

func (c KeyChange) size() int {
	if c.New == nil {
		return len(c.Key)
	}
	return len(c.Key) + len(c.New.Data) + len(c.New.ContentType)
}
