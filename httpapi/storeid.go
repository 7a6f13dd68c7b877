package httpapi

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"sync/atomic"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// storeID tells callers which store they talk to, so that they never compare its revisions with those
// of another one. It is a digest of the cluster's ID, which strangers must not learn.
//
// A node never changes its cluster while it runs. So checking the ID needs no decision of the log.
type storeID struct {
	node   Node
	header atomic.Pointer[[]string] // nil until the node belongs to a cluster
}

var errNoStore = &problem{code: wire.CodeNotReady, detail: "the node belongs to no cluster yet"}

// value returns the ID as the value of a header, or nil if the node belongs to no cluster yet.
func (s *storeID) value() []string {
	if header := s.header.Load(); header != nil {
		return *header
	}
	cluster := s.node.Hello().ClusterID
	if cluster == "" {
		return nil
	}
	sum := sha256.Sum256([]byte("fencekv store " + cluster))
	header := []string{hex.EncodeToString(sum[:8])}
	s.header.Store(&header)
	return header
}

// setHeader names the store in an answer.
func (s *storeID) setHeader(w http.ResponseWriter) {
	if id := s.value(); id != nil {
		w.Header()[wire.HeaderStore] = id
	}
}

// check handles a request whose revisions come from another store. It refuses a read.
//
// A write continues with the Request-Base 0, which is older than everything that the store may have
// forgotten. Refusing it would hide an outcome that a restored store knows from its backup.
func (s *storeID) check(w http.ResponseWriter, c *call) error {
	named, _ := headerValue(c.Header, wire.HeaderStore)
	if named == "" {
		return nil
	}
	switch id := s.value(); {
	case id == nil:
		return errNoStore
	case id[0] == named:
		return nil
	case mutates(c.Method):
		if _, given := headerValue(c.Header, wire.HeaderRequestBase); given {
			c.Header.Set(wire.HeaderRequestBase, "0")
		}
		return nil
	}
	state, _ := s.node.Stale()
	c.answerHeaders.setNumber(w.Header(), wire.HeaderRevision, state.Revision())
	return &problem{
		code:   wire.CodeCompacted,
		detail: "the cluster at this address was replaced, and the revisions of the old one mean nothing here. Read the keys again",
		facts:  wire.Facts{Revision: state.Revision()},
	}
}
