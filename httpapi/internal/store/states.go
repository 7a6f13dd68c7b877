// Package store is how a handler reaches the store: it reads a state, submits a command, or
// forwards the request to the leader.
package store

import (
	"context"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/access"
	"github.com/fencekv/fencekv/httpapi/internal/answer"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// MaxLag is the age at which a node is outdated.
const MaxLag = 5 * time.Second

// Reader finds the state that answers a read.
type Reader struct {
	Node interface {
		Read(ctx context.Context) (*fsm.State, error)
		Stale() (*fsm.State, time.Duration)
	}
	Store  *answer.StoreID
	Name   string // of the node
	Access *access.Checker
}

// Read returns the state that c reads, and describes it for the answer. It refuses a caller who may
// not read that state. The state has every write acknowledged before the call. A caller that asks for
// consistency=stale gets what this node has, and how old that may be.
func (s Reader) Read(w http.ResponseWriter, c *call.Call) (*fsm.State, wire.Read, error) {
	consistency := "linearizable"
	if c.Query.Has("consistency") {
		consistency = c.Query.Get("consistency")
	}
	var state *fsm.State
	var ageMs *int64
	switch consistency {
	case "linearizable":
		ctx, cancel := context.WithTimeout(c.Context(), call.ReadTimeout)
		defer cancel()
		var err error
		if state, err = s.Node.Read(ctx); err != nil {
			return nil, wire.Read{}, err
		}
	case "stale":
		state, ageMs = s.Stale()
	default:
		return nil, wire.Read{}, problem.Invalid("consistency", "must be linearizable or stale")
	}
	return s.Describe(w, c, state, ageMs)
}

// Refresh replaces the result of Read by this node's newest state. That has all the same writes, so it needs no
// second question to the leader.
func (s Reader) Refresh(w http.ResponseWriter, c *call.Call, last wire.Read) (*fsm.State, wire.Read, error) {
	state, ageMs := s.Stale()
	if last.AgeMs == nil {
		ageMs = nil
	}
	return s.Describe(w, c, state, ageMs)
}

// Stale returns this node's own state, and how old it may be.
func (s Reader) Stale() (state *fsm.State, ageMs *int64) {
	state, age := s.Node.Stale()
	return state, new(age.Milliseconds())
}

// Describe is the second half of Read, for a caller that has the state already.
func (s Reader) Describe(w http.ResponseWriter, c *call.Call, state *fsm.State, ageMs *int64) (*fsm.State, wire.Read, error) {
	if err := s.Access.Check(c, fsm.AccessOf(state)); err != nil {
		return nil, wire.Read{}, err
	}
	if ageMs != nil {
		c.AnswerHeaders.SetNumber(w.Header(), wire.HeaderAgeMs, uint64(*ageMs))
	}
	s.Store.SetHeader(w) // the cluster may have formed while the read waited
	c.AnswerHeaders.SetNumber(w.Header(), wire.HeaderRevision, state.Revision())
	return state, wire.Read{StoreRevision: state.Revision(), ClockMs: state.ClockMs(), AgeMs: ageMs, Node: s.Name}, nil
}
