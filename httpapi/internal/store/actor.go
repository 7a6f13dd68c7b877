package store

import (
	"context"
	"net/http"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/internal/sys/randomid"
)

// briefLockMs is the lease of a lock that is taken for one transaction.
const briefLockMs = 15_000

// Actor proposes commands in the name of one principal, for work that takes several. The log checks the rights of
// that principal for each.
type Actor struct {
	Who fsm.Who

	submitter *Submitter
	audited   *call.Call // what the audit log says about the origin of the commands
}

// ActorOf returns the caller of c.
func (h *Submitter) ActorOf(c *call.Call) *Actor { return &Actor{Who: c.Who, submitter: h, audited: c} }

// ActorFor returns a principal for whom the node works on a prefix without a request. Its lines in the audit log have
// no method, route or address.
func (h *Submitter) ActorFor(who fsm.Who, prefix string) *Actor {
	return h.ActorOf(&call.Call{Request: new(http.Request), Who: who, Arg: prefix})
}

// Audit adds a line to the audit log. revision is 0 if the store may not have changed.
func (a *Actor) Audit(code fsm.Code, revision uint64) {
	a.submitter.answers.Audit.AddChange(a.audited, code, revision)
}

// Decide has the store decide on a command.
func (a *Actor) Decide(ctx context.Context, command *fsm.Command) (fsm.Decision, error) {
	return a.submitter.Decide(ctx, a.audited, command)
}

// Step is Decide for an operation that is never sent again.
func (a *Actor) Step(ctx context.Context, op fsm.Op, reason string) (fsm.Decision, error) {
	return a.MarkedStep(ctx, op, reason, "")
}

// MarkedStep is Step with a request ID that ends in a mark of package history.
func (a *Actor) MarkedStep(ctx context.Context, op fsm.Op, reason, mark string) (fsm.Decision, error) {
	request := fsm.Request{ID: randomid.New() + mark, Reason: reason, Author: a.Who.Principal, Credential: a.Who.Credential, Issued: a.Who.Issued}
	return a.Decide(ctx, fsm.NewCommand(request, op))
}

// BriefLock describes a lock that is taken for one transaction.
type BriefLock struct {
	Resource, Holder, Reason string
	IfToken                  uint64 // as in fsm.Acquire
}

// WithLock calls work with the token of a lock. If the lock is refused, it returns that decision instead. It continues
// after ctx has ended, so that no lock is left behind.
func (a *Actor) WithLock(ctx context.Context, l BriefLock, work func(ctx context.Context, token uint64) (fsm.Decision, error)) (fsm.Decision, error) {
	ctx = context.WithoutCancel(ctx)
	granted, err := a.Step(ctx, &fsm.Acquire{Resource: l.Resource, Holder: l.Holder, LeaseID: randomid.New(), TTLMs: briefLockMs, IfToken: l.IfToken}, l.Reason)
	if err != nil || granted.Code != fsm.Granted {
		return granted, err
	}
	defer func() { _, _ = a.Step(ctx, &fsm.Release{Resource: l.Resource, LeaseID: granted.LeaseID}, l.Reason) }() // or the lease expires
	return work(ctx, granted.Token)
}

// AuditRestored logs the earlier values that a transaction would bring back.
func (a *Actor) AuditRestored(changes []history.KeyChange) {
	a.submitter.answers.Reads.AddRestored(a.audited, changes)
}
