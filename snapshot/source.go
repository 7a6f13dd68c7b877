package snapshot

import "github.com/fencekv/fencekv/fsm"

// Format 7 adds two records about the store that a file comes from.
type (
	firstRevision   uint64   // State.FirstRevision
	encryptedSource struct{} // see WriteMarkedBackup. It is no part of a State
)

func (w *writer) writeSource(s *fsm.State) {
	if first := s.FirstRevision(); first != 0 {
		w.startRecord()
		w.record.Uint(first)
		w.writeRecord(kindFirstRevision, firstRevision(first))
	}
	if w.marked {
		w.startRecord()
		w.writeRecord(kindEncryptedSource, encryptedSource{})
	}
}

func (c *checker) checkFirstRevision(first firstRevision) error {
	if first == 0 || uint64(first) > c.header.Revision {
		return errNumber
	}
	return c.checkOrder(kindFirstRevision, "the only one")
}
