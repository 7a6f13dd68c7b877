package answer

import (
	"net/http"
	"sync/atomic"

	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/storeid"
)

// StoreID tells callers which store they talk to, so that they never compare its revisions with those
// of another one. It is a digest of the cluster's ID, which strangers must not learn.
//
// A node never changes its cluster while it runs. So checking the ID needs no decision of the log.
type StoreID struct {
	node   Node
	header atomic.Pointer[[]string] // nil until the node belongs to a cluster
}

// ErrNoStore refuses what needs the ID of the store before there is one.
var ErrNoStore = &problem.Problem{Code: wire.CodeNotReady, Detail: "the node belongs to no cluster yet"}

// Value returns the ID as the value of a header, or nil if the node belongs to no cluster yet.
func (s *StoreID) Value() []string {
	if header := s.header.Load(); header != nil {
		return *header
	}
	cluster := s.node.Hello().ClusterID
	if cluster == "" {
		return nil
	}
	header := []string{storeid.Of(cluster)}
	s.header.Store(&header)
	return header
}

// SetHeader names the store in an answer.
func (s *StoreID) SetHeader(w http.ResponseWriter) {
	if id := s.Value(); id != nil {
		w.Header()[wire.HeaderStore] = id
	}
}

// Check handles a request whose revisions come from another store. It refuses a read.
//
// A write continues with the Request-Base 0, which is older than everything that the store may have
// forgotten. Refusing it would hide an outcome that a restored store knows from its backup.
func (s *StoreID) Check(w http.ResponseWriter, c *call.Call) error {
	named, _ := call.HeaderValue(c.Header, wire.HeaderStore)
	if named == "" {
		return nil
	}
	switch id := s.Value(); {
	case id == nil:
		return ErrNoStore
	case id[0] == named:
		return nil
	case call.Mutates(c.Method):
		if _, given := call.HeaderValue(c.Header, wire.HeaderRequestBase); given {
			c.Header.Set(wire.HeaderRequestBase, "0")
		}
		return nil
	}
	state, _ := s.node.Stale()
	c.AnswerHeaders.SetNumber(w.Header(), wire.HeaderRevision, state.Revision())
	return &problem.Problem{
		Code:   wire.CodeCompacted,
		Detail: "the cluster at this address was replaced, and the revisions of the old one mean nothing here. Read the keys again",
		Facts:  wire.Facts{Revision: state.Revision()},
	}
}
