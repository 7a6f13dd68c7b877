// Package locks serves locks, the evidence of decisions, and the locked states of Terraform.
package locks

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/answer"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/randomid"
)

// Handlers serves the routes for locks, for the evidence of decisions and for Terraform.
type Handlers struct {
	Name         string // of the node
	States       store.Reader
	Submitter    *store.Submitter
	Answers      *answer.Sender
	TerraformTTL time.Duration    // Config.TerraformLockTTL
	Now          func() time.Time // to compare with the times in the store
}

// AcquireLock takes a lock, or waits for it.
func (h *Handlers) AcquireLock(w http.ResponseWriter, c *call.Call) error {
	return store.WithJSON(h.Submitter, w, c, h.Acquire)
}

// Acquire returns the operation that asks for a lock, with a new lease ID.
func (h *Handlers) Acquire(resource string, body *wire.Acquire) (fsm.Op, error) {
	mode := fsm.ModeIssue
	switch body.Fence {
	case "", fsm.ModeIssue.String():
	case fsm.ModeWrite.String():
		mode = fsm.ModeWrite
	default:
		return nil, problem.Invalid("fence", "must be issue or write")
	}
	if err := fsm.ValidateTTL(body.TTLMs, fsm.MaxTTLMs); err != nil {
		return nil, err
	}
	put, err := leasePut(resource, body)
	if err != nil {
		return nil, err
	}
	return &fsm.Acquire{
		Resource: resource, Holder: body.Holder, LeaseID: randomid.New(), Node: h.Name,
		TTLMs: body.TTLMs, WaitMs: body.WaitMs, Mode: mode, IfToken: body.IfToken, Delegates: body.Delegates,
		Slots: body.Slots, Put: put, Replace: body.Replace,
	}, nil
}

// RenewLock extends a lease.
func (h *Handlers) RenewLock(w http.ResponseWriter, c *call.Call) error {
	return store.WithJSON(h.Submitter, w, c, Renew)
}

// Renew returns the operation that extends a lease.
func Renew(resource string, body *wire.Renew) (fsm.Op, error) {
	return &fsm.Renew{Resource: resource, LeaseID: body.LeaseID, TTLMs: body.TTLMs}, nil
}

// ReleaseLock ends a lease.
func (h *Handlers) ReleaseLock(w http.ResponseWriter, c *call.Call) error {
	return store.WithJSON(h.Submitter, w, c, Release)
}

// Release returns the operation that ends a lease.
func Release(resource string, body *wire.Release) (fsm.Op, error) {
	return &fsm.Release{Resource: resource, LeaseID: body.LeaseID}, nil
}

// RevokeLock breaks a lock, or only that of the token in the query.
func (h *Handlers) RevokeLock(w http.ResponseWriter, c *call.Call) error {
	return h.Submitter.WithoutBody(w, c, func(resource string) (fsm.Op, error) {
		token, given, err := c.QueryNumber("token")
		return &fsm.Revoke{Resource: resource, Token: token, HasToken: given}, err
	})
}

// RequireToken makes a resource always need a token.
func (h *Handlers) RequireToken(w http.ResponseWriter, c *call.Call) error {
	return h.Submitter.WithoutBody(w, c, func(resource string) (fsm.Op, error) {
		return &fsm.Require{Resource: resource}, nil
	})
}

// TouchLock enforces the caller's token without a write.
func (h *Handlers) TouchLock(w http.ResponseWriter, c *call.Call) error {
	return h.Submitter.WithoutBody(w, c, func(resource string) (fsm.Op, error) {
		token, err := c.Token()
		return &fsm.Touch{Resource: resource, Token: token}, err
	})
}

// ReportPoint records which token an enforcement point enforces. That is another store,
// such as a database, that compares the tokens of a resource itself.
func (h *Handlers) ReportPoint(w http.ResponseWriter, c *call.Call) error {
	resource, point, err := c.Point()
	if err != nil {
		return err
	}
	token, err := c.Token()
	if err != nil {
		return err
	}
	if err := c.ReadEmptyBody(w); err != nil {
		return err
	}
	return h.Submitter.Submit(w, c, &fsm.Report{Resource: resource, Point: point, Token: token})
}

// leasePut returns the write of the key that an acquire carries, or nil.
func leasePut(resource string, body *wire.Acquire) (*fsm.Put, error) {
	put := wire.TxnOp{
		Op: wire.OpPut, Key: body.Key, ContentType: body.ContentType, Value: wire.Value{Value: body.Value, ValueBase64: body.ValueBase64},
		IfRevision: body.IfRevision, IfExists: body.IfExists,
	}
	if put == (wire.TxnOp{Op: wire.OpPut}) {
		return nil, nil
	}
	if put.Key = cmp.Or(body.Key, resource); body.Key == "" && strings.HasSuffix(resource, "/") {
		return nil, problem.Invalid("key", "is missing. The lock of a prefix must say which key gets the value")
	}
	if body.Slots > 0 {
		put.Key = fsm.SlotResource(resource, 0) + body.Key
	}
	op, err := call.TxnOp(&put, "")
	if err != nil {
		return nil, err
	}
	return op.(*fsm.Put), nil
}
