package snapshot

import (
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/fsm/codec"
)

// auditFrom is State.AuditFrom, which format 8 adds.
type auditFrom string

func (w *writer) writeAuditFrom(s *fsm.State) {
	if name := s.AuditFrom(); name != "" {
		w.startRecord()
		w.record.String(name)
		w.writeRecord(kindAuditFrom, auditFrom(name))
	}
}

func (c *checker) checkAuditFrom(name auditFrom) error {
	if name == "" {
		return codec.ErrCanonical
	}
	return c.checkOrder(kindAuditFrom, "the only one")
}
