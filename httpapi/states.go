package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// stateReader finds the state that answers a read.
type stateReader struct {
	node   Node
	store  *storeID
	name   string // of the node
	access *access
}

// read returns the state that c reads, and describes it for the answer. It refuses a caller who may
// not read that state. The state has every write acknowledged before the call. A caller that asks for
// consistency=stale gets what this node has, and how old that may be.
func (s stateReader) read(w http.ResponseWriter, c *call) (*fsm.State, wire.Read, error) {
	consistency := "linearizable"
	if c.query.Has("consistency") {
		consistency = c.query.Get("consistency")
	}
	var state *fsm.State
	var ageMs *int64
	switch consistency {
	case "linearizable":
		ctx, cancel := context.WithTimeout(c.Context(), readTimeout)
		defer cancel()
		var err error
		if state, err = s.node.Read(ctx); err != nil {
			return nil, wire.Read{}, err
		}
	case "stale":
		state, ageMs = s.stale()
	default:
		return nil, wire.Read{}, invalid("consistency", "must be linearizable or stale")
	}
	return s.describe(w, c, state, ageMs)
}

// stale returns this node's own state, and how old it may be.
func (s stateReader) stale() (state *fsm.State, ageMs *int64) {
	state, age := s.node.Stale()
	return state, new(age.Milliseconds())
}

// describe is the second half of read, for a caller that has the state already.
func (s stateReader) describe(w http.ResponseWriter, c *call, state *fsm.State, ageMs *int64) (*fsm.State, wire.Read, error) {
	if err := s.access.check(c, fsm.AccessOf(state)); err != nil {
		return nil, wire.Read{}, err
	}
	if ageMs != nil {
		c.answerHeaders.setNumber(w.Header(), wire.HeaderAgeMs, uint64(*ageMs))
	}
	s.store.setHeader(w) // the cluster may have formed while the read waited
	c.answerHeaders.setNumber(w.Header(), wire.HeaderRevision, state.Revision())
	return state, wire.Read{StoreRevision: state.Revision(), ClockMs: state.ClockMs(), AgeMs: ageMs, Node: s.name}, nil
}

// checkRevision refuses to read at a revision that the store has not reached, or that a
// restore discarded.
func checkRevision(state *fsm.State, revision uint64) error {
	switch {
	case revision > state.Revision():
		return invalid("revision", "is above the revision of the store, %d", state.Revision())
	case state.LostAt(revision) && !isRestore(state, revision):
		return &problem{
			code: wire.CodeCompacted, detail: "a restore discarded the changes around that revision",
			facts: wire.Facts{Revision: state.Revision()},
		}
	}
	return nil
}

// isRestore reports whether a restore has left the store at revision. That is the last number of a lost
// span, but unlike the others it has never meant anything but the restored contents.
func isRestore(state *fsm.State, revision uint64) bool {
	lost := state.Lost()
	if len(lost) > 1 && lost[0].First == 1 {
		lost = lost[1:] // it may hold the revisions of two clusters instead, which were renumbered
	}
	return slices.ContainsFunc(lost, func(span fsm.Span) bool { return span.Last == revision })
}

// valueAt returns the value that a key had at revision.
func valueAt(state *fsm.State, e *fsm.Entry, revision uint64) (*fsm.Value, error) {
	v, known := state.ValueAt(e, revision)
	switch {
	case !known:
		return nil, notKept(state, e)
	case v == nil:
		return nil, keyNotFound(state, e.Key)
	}
	return v, nil
}

// valueOfVersion returns the value of a key that has a version.
func valueOfVersion(state *fsm.State, e *fsm.Entry, version uint64) (*fsm.Value, error) {
	if version > e.Now.Version {
		p := keyNotFound(state, e.Key)
		p.detail = fmt.Sprintf("%q has no version %d. The newest is %d", e.Key, version, e.Now.Version)
		return nil, p
	}
	for v := range state.Values(e) {
		if v.Version == version {
			return v, nil
		}
	}
	return nil, notKept(state, e)
}

func notKept(state *fsm.State, e *fsm.Entry) *problem {
	return &problem{code: wire.CodeCompacted, facts: wire.Facts{Key: e.Key, Revision: state.Oldest(e).Revision}}
}

func keyNotFound(state *fsm.State, key string) *problem {
	maxToken, by := state.Enforced(key)
	return &problem{
		code: wire.CodeKeyNotFound, detail: doesNotExist(key),
		facts: wire.Facts{
			Key: key, Revision: state.Revision(), ClockMs: state.ClockMs(),
			MaxToken: maxToken, EnforcedBy: enforcement(by),
		},
	}
}
