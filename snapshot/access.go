package snapshot

import (
	"io"

	"github.com/fencekv/fencekv/fsm"
)

// ReadAccess returns the principals, credentials and issuers in a snapshot, without logins. Unlike Read, it
// needs no memory for the keys.
func ReadAccess(r io.Reader) (*fsm.Access, error) {
	var builder *fsm.Builder
	begin := func(h fsm.Header) { builder = fsm.NewBuilder(h) }
	if _, err := read(r, NoLimit, &interner{discard: true}, begin, func(record any) { addAccess(builder, record) }); err != nil {
		return nil, err
	}
	state, err := builder.State()
	if err != nil {
		return nil, err
	}
	return fsm.AccessOf(state), nil
}

// addAccess adds a record of a principal, a credential or an issuer. It ignores all others.
func addAccess(builder *fsm.Builder, record any) {
	switch record := record.(type) {
	case *fsm.Principal:
		builder.AddPrincipal(record)
	case *fsm.Credential:
		builder.AddCredential(record)
	case *fsm.Issuer:
		builder.AddIssuer(record)
	case creation:
		builder.SetCreatedAt(record.principal, record.revision)
	case loginLimit:
		builder.SetMaxTTL(record.issuer, record.maxTTLMs)
	case signOn:
		builder.SetSignOn(record.issuer, record.settings, record.groups)
	}
}

// creation has fsm.State.CreatedAt for one principal.
type creation struct {
	principal string
	revision  uint64
}

func (w *writer) writeCreations(s *fsm.State) {
	for principal, revision := range s.Creations() {
		w.startRecord()
		w.record.String(principal)
		w.record.Uint(revision)
		w.writeRecord(kindCreation, creation{principal, revision})
	}
}

func (c *checker) checkCreation(r creation) error {
	if r.revision == 0 || r.revision > c.header.Revision {
		return errNumber
	}
	return c.checkOrder(kindCreation, r.principal)
}
