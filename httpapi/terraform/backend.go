// Package terraform keeps the states of OpenTofu and Terraform in ordinary keys, under an ordinary
// lock. It turns each request of the tools' http backend into commands, and the store decides on
// them. DESIGN.md describes the keys and the steps.
package terraform

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/sys/randomid"
)

// The limits of one Terraform state.
const (
	MaxStateBytes    = 64 << 20 // before compression
	MaxDocumentBytes = 8 << 10  // of a lock document
	MaxNameBytes     = 256
	KeptVersions     = 10
)

// Store is the cluster, as one caller may use it.
type Store interface {
	// Read returns a state of the store with all writes that were acknowledged before the call.
	Read(ctx context.Context) (*fsm.State, error)
	Propose(ctx context.Context, c *fsm.Command) (fsm.Decision, error)
}

// Backend serves one request about one Terraform state.
type Backend struct {
	Store    Store
	Resource string      // from the function Resource
	Request  fsm.Request // says who the caller is
}

// Result says what a request did.
type Result struct {
	Changed bool // false if there was nothing left to do
	Version uint64
	Token   uint64
}

// The errors that need no details.
var (
	ErrNoState     = errors.New("there is no such state")
	ErrNoVersion   = errors.New("this version of the state is not kept")
	ErrDamaged     = errors.New("the keys of the state are damaged")
	ErrBusy        = errors.New("other requests keep changing the state")
	ErrWrongID     = errors.New("the state is locked with another ID")
	ErrWiderLock   = errors.New("a prefix above the state is locked")
	ErrLockEnded   = errors.New("the lock with this ID has ended")
	ErrTriedBefore = errors.New("an earlier copy of the request has had the lock, and may have finished")

	// ErrUnfinished marks the error of a later step, after an earlier one has taken effect.
	ErrUnfinished = errors.New("the request was only partly done")
)

// RefusedError says that the store has refused a command.
type RefusedError struct{ fsm.Decision }

// Error returns the code of the refusal.
func (e *RefusedError) Error() string { return "refused: " + string(e.Code) }

// Resource returns the prefix that has the keys and the lock of the state with this name. It ends
// in a segment that no name can have, so the locks of "shop" and "shop/prod" don't overlap.
func Resource(name string) (string, error) {
	switch problem := fsm.KeyProblem(name); {
	case len(name) > MaxNameBytes:
		return "", invalid("name", "is longer than %d bytes", MaxNameBytes)
	case problem != "":
		return "", invalid("name", "%s", problem)
	case strings.Contains("/"+name, "/."):
		return "", invalid("name", "has a segment that begins with a dot")
	}
	return "terraform/" + name + "/.state/", nil
}

// propose has the store decide on op, as a new request.
func (b Backend) propose(ctx context.Context, op fsm.Op) error {
	b.Request.ID, b.Request.Base, b.Request.HasBase = randomid.New(), 0, false
	_, err := b.decide(ctx, op)
	return err
}

// decide has the store decide on op as b.Request. A refusal is a *RefusedError.
func (b Backend) decide(ctx context.Context, op fsm.Op) (fsm.Decision, error) {
	d, err := b.Store.Propose(ctx, fsm.NewCommand(b.Request, op))
	if err == nil && d.Outcome == fsm.OutcomeRefused {
		err = &RefusedError{d}
	}
	return d, err
}

// txn returns a transaction under the lock with this token.
func (b Backend) txn(token uint64, ops ...fsm.Op) *fsm.Txn {
	txn := &fsm.Txn{Resource: b.Resource, Ops: ops}
	if token != 0 {
		txn.Tokens = []uint64{token}
	}
	return txn
}

// refusalCode returns why the store refused a command, or "" if err is no refusal.
func refusalCode(err error) fsm.Code {
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return refused.Code
	}
	return ""
}

// readKey returns the value of a key, and the condition that it is still the same.
func readKey(s *fsm.State, key string) (value []byte, unchanged fsm.Condition) {
	e := s.Entry(key)
	if e == nil || e.Now.Deleted {
		return nil, fsm.Condition{Absent: true}
	}
	return e.Now.Data, fsm.Condition{Revision: e.Now.Revision}
}

func invalid(field, format string, args ...any) error {
	return &fsm.InvalidError{Field: field, Problem: fmt.Sprintf(format, args...)}
}
