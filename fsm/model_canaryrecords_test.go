package fsm_test

import (
	"fmt"
	"regexp"

	"github.com/fencekv/fencekv/fsm"
)

// The model's rules for the records that the leader keeps for canaries.

var canaryRecordName = regexp.MustCompile(`^rollouts/.*canary@records/[0-9]+$`)

// isClusters reports whether key belongs to the cluster.
func (m *model) isClusters(key string) bool {
	return m.header.Level >= fsm.Level8 && canaryRecordName.MatchString(key)
}

// canaryRecordRule refuses each client's put of such a key, and a delete by anybody but an administrator.
func (m *model) canaryRecordRule(key string, deletes bool) *fsm.Decision {
	if !m.isClusters(key) {
		return nil
	}
	d := m.refuse(fsm.Forbidden)
	if d.Key = key; !deletes {
		return &d
	}
	if !m.header.AccessControl || grantsAllow(m.Principal(m.caller), fsm.RightAdmin, key) {
		return nil
	}
	d.Right = fsm.RightAdmin
	return &d
}

func (m *model) keepRecords(_ *fsm.Command, op *fsm.KeepRecords) fsm.Decision {
	if m.numbersUsedUp() {
		return m.refuseLimit(fsm.MaxNumber)
	}
	var changes []change
	for i, r := range op.Records {
		_, current := m.conditionRule(r.Key, fsm.Condition{}, false)
		switch {
		case current != r.If:
			d := m.refuse(fsm.RevisionMismatch)
			d.Key, d.Current, d.FailedOp = r.Key, current, int64(i)
			return d
		case len(r.Value) > 0:
			changes = append(changes, change{key: r.Key, put: &fsm.Put{Key: r.Key, Value: r.Value, ContentType: "application/json"}})
		case current != 0:
			changes = append(changes, change{key: r.Key})
		}
	}
	unsigned := &fsm.Command{Op: op}
	if refusal := m.growthRule(unsigned, 0, changes, make([]tokenOwner, len(changes))); refusal != nil {
		return *refusal
	}
	m.header.Revision++
	for _, one := range changes {
		for name, k := range m.leaseKeys {
			if k.Key == one.key && !k.Pending {
				delete(m.leaseKeys, name)
			}
		}
		m.setValue(unsigned, one, tokenOwner{})
	}
	m.dropMostDeleted(len(changes))
	return m.applied(fsm.Recorded)
}

// Like drawnReport, these belong to a tree without a quota.
const (
	drawnRecord      = "rollouts/web/canary@records/1"
	otherDrawnRecord = "rollouts/web/canary@records/2"
)

// drawCanaryRecord lets clients write a record, which works below level 8, and then the cluster.
func drawCanaryRecord(_ *author, s *fsm.State, id string, c *choices) []fsm.Op {
	keep := &fsm.KeepRecords{Records: []fsm.KeptRecord{
		keptAsItIs(s, otherDrawnRecord, pick(c, "2", "")), keptAsItIs(s, drawnRecord, pick(c, "1", "11", "")),
	}}
	if c.of(2) == 0 {
		return []fsm.Op{keep}
	}
	put := &fsm.Put{Key: drawnRecord, Value: []byte("p")}
	return []fsm.Op{pick[fsm.Op](c,
		put,
		&fsm.Delete{Key: drawnRecord},
		&fsm.Txn{Resource: drawnRecord, Ops: []fsm.Op{pick[fsm.Op](c, put, &fsm.Delete{Key: drawnRecord})}},
		putWithTTL(drawnRecord, "b", fmt.Sprint(id, "-ttl")),
		&fsm.Acquire{Resource: folderOf(drawnRecord), Holder: "B", LeaseID: id, TTLMs: 9_000, Put: put},
	), keep}
}
