package store

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/schema"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/access"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/answer"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Submitter has the store decide on the commands of calls.
type Submitter struct {
	node      SubmitNode
	name      string // of the node
	access    *access.Checker
	schemas   *schema.Checker
	answers   *answer.Sender
	forwarder *Forwarder
	draining  context.Context // ends all waits for locks
	level3    atomic.Bool
}

// SubmitNode is the part of a node that a Submitter uses.
type SubmitNode interface {
	schema.Node
	stateNode
	Await(ctx context.Context, resource, requestID string) (fsm.Decision, error)
	Access() *fsm.Access
	IsLeader() bool
}

// NewSubmitter returns a Submitter that answers like f.
func NewSubmitter(draining context.Context, node SubmitNode, a *access.Checker, schemas *schema.Checker, f *Forwarder) *Submitter {
	return &Submitter{node: node, name: f.name, access: a, schemas: schemas, answers: f.answers, forwarder: f, draining: draining}
}

// Submit proposes op to the cluster, and answers with the decision. The cluster validates the
// command first.
func (h *Submitter) Submit(w http.ResponseWriter, c *call.Call, op fsm.Op) error {
	if acquire, ok := op.(*fsm.Acquire); ok {
		if err := h.access.RequireKey(c, acquire); err != nil {
			return err
		}
	}
	request, err := c.StoreRequest()
	if err != nil {
		return err
	}
	if name, _ := call.HeaderValue(c.Header, wire.HeaderChangeID); name != "" && h.hasLevel3() {
		request.PartOf = history.ChangeID(name)
	}
	if err := h.markOp(c, &request, op); err != nil {
		return err
	}
	command := fsm.NewCommand(request, op)
	if acquire, ok := op.(*fsm.Acquire); ok && acquire.WaitMs > 0 {
		return h.submitWaiting(w, c, command, time.Duration(acquire.WaitMs)*time.Millisecond)
	}
	return h.Propose(w, c, command)
}

// hasLevel3 reports whether the store has level 3. It remembers that, because a level never falls, and asking
// for the state slows down the next write.
func (h *Submitter) hasLevel3() bool {
	if !h.level3.Load() {
		if state, _ := h.node.Stale(); state.Level() >= fsm.Level3 {
			h.level3.Store(true)
		}
	}
	return h.level3.Load()
}

// Propose checks command against the schemas, proposes it, and answers with the decision.
func (h *Submitter) Propose(w http.ResponseWriter, c *call.Call, command *fsm.Command) error {
	if err := h.access.RequireTreeReads(c, command.Op); err != nil {
		return err
	}
	decision, err := h.Decide(c.Context(), c, command)
	h.answers.Reads.AddSchemaCheck(c, command.Op)
	if err != nil {
		return problem.WithOutcome(h.doubtFullDisk(c, command, err))
	}
	c.IsUrgent = c.IsUrgent && !h.isReplayOfOrdinary(command.Op, &decision)
	c.Warning = strings.Join(schema.Warnings(h.node, command.Op), "\n")
	return h.answers.SendDecision(w, c, &decision)
}

// doubtFullDisk returns err, unless a full disk has kept out the resend of a proxy, and the store knows the
// first copy. The caller doesn't know that there was one.
func (h *Submitter) doubtFullDisk(c *call.Call, command *fsm.Command, err error) error {
	if problem.Of(err).Code == wire.CodeStorageLow && h.answers.Proxies.MayHaveCarried(c.Request) {
		if state, _ := h.node.Stale(); state.Record(fsm.Scope(command.Op), c.RequestID) != nil {
			return &problem.Problem{Code: wire.CodeOutcomeUnknown, Unknown: true}
		}
	}
	return err
}

// submitWaiting proposes an acquire that may wait for its lock, and answers once it has the
// lock or the wait is over.
//
// A follower forwards the request to the leader. There the caller's connection keeps the
// place in the queue, so the leader must notice when the caller hangs up.
//
// Proxies take a long silence for a failure, so the caller may ask for an answer in between. That
// counts as hanging up: the caller keeps its place if it is back within fsm.AbsenceMs.
func (h *Submitter) submitWaiting(w http.ResponseWriter, c *call.Call, acquire *fsm.Command, wait time.Duration) error {
	if err := c.Ticket.StartWaiting(admit.ForLock); err != nil {
		return err
	}
	// A node that stops ends the wait with an unknown outcome. So the caller resends the request to another
	// node, and keeps its place.
	ctx, stop := context.WithCancel(c.Context())
	defer stop()
	defer context.AfterFunc(h.draining, func() { time.AfterFunc(drainGrace, stop) })()
	try := func() error { return h.tryWaiting(ctx, w, c, acquire, wait) }
	if node, ok := h.node.(holdingNode); ok && call.ForwardedBy(c.Request) == "" { // only the first node can forward it again
		return node.Hold(ctx, try)
	}
	return try()
}

// holdingNode is a node that can carry a request over a change of leaders.
type holdingNode interface {
	Hold(ctx context.Context, try func() error) error
}

// tryWaiting is submitWaiting with the current leader.
func (h *Submitter) tryWaiting(ctx context.Context, w http.ResponseWriter, c *call.Call, acquire *fsm.Command, wait time.Duration) error {
	patience := wait + call.ProposeTimeout
	if until := c.Permission.Until; !until.IsZero() {
		patience = min(patience, time.Until(until))
	}
	if !h.node.IsLeader() {
		c.ForwardedOp = acquire.Op
		return h.forwarder.ToLeader(ctx, w, c, patience)
	}
	call.ExtendAnswerTime(w, patience)
	start := time.Now()
	// A wait that is nearly over is not interrupted, because it could end before the caller is back.
	if silence := c.PreferredSilence(); silence > 0 && wait > silence+silence/10 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, silence, errStillWaiting)
		defer cancel()
	}
	decision, err := h.Decide(c.Context(), c, acquire)
	if err == nil && decision.Outcome == fsm.OutcomeWaiting {
		waiting := decision
		decision, err = h.awaitLock(ctx, c, patience, acquire, &waiting)
		if errors.Is(err, errStillWaiting) {
			h.sendStillWaiting(w, &waiting, wait-time.Since(start))
			return nil
		}
		if err == nil && decision.Code == fsm.Granted {
			err = h.confirmGrant(c, acquire, &decision)
			if err == nil && !c.KeyPending { // otherwise the line of the wait stands, with its unknown outcome
				h.answers.Writes.Add(c, acquire.Op, nil, &decision, nil)
			}
		}
	}
	if err != nil {
		return problem.WithOutcome(err)
	}
	return h.answers.SendDecision(w, c, &decision)
}

// confirmGrant has the key of an acquire written that has waited, unless its caller will do that. The store
// takes a resend as the sign that the caller is alive, and its connection is the best sign that this node has.
func (h *Submitter) confirmGrant(c *call.Call, acquire *fsm.Command, d *fsm.Decision) error {
	if acquire.Op.(*fsm.Acquire).Put == nil {
		return nil
	}
	state, _ := h.node.Stale()
	if state.Level() < fsm.Level3 {
		return nil
	}
	if c.KeyPending = c.ConfirmsGrant(); c.KeyPending {
		return nil
	}
	confirmed, err := h.node.Propose(c.Context(), call.ProposeTimeout, acquire)
	if err != nil { // the lock is granted, whatever became of this copy
		return &problem.Problem{Code: wire.CodeOutcomeUnknown, Unknown: true}
	}
	if *d = confirmed; d.Code == fsm.Granted {
		d.Outcome = fsm.OutcomeApplied
	}
	return nil
}

// drainGrace lets an acquire that needn't wait get its response from a node that stops.
const drainGrace = 250 * time.Millisecond

var errStillWaiting = errors.New("the caller wants to hear that it still waits")

// sendStillWaiting tells the caller of an acquire to send it again.
func (h *Submitter) sendStillWaiting(w http.ResponseWriter, waiting *fsm.Decision, rest time.Duration) {
	state, _ := h.node.Stale()
	w.Header()[wire.HeaderOutcome] = call.Outcomes[wire.Unknown]
	call.SendJSON(w, call.TypeJSON, http.StatusAccepted, &wire.Fate{
		Scope: waiting.Resource, RequestID: waiting.RequestID, State: wire.RequestWaiting, Op: fsm.KindAcquire.String(),
		Holder: waiting.Holder, RemainingMs: max(1, rest.Milliseconds()),
		Read: wire.Read{StoreRevision: state.Revision(), ClockMs: state.ClockMs(), Node: h.name},
	})
}

// awaitLock returns the final decision on an acquire that waits. The wait also ends when the caller
// may not have the lock any more.
func (h *Submitter) awaitLock(ctx context.Context, c *call.Call, patience time.Duration, acquire *fsm.Command, waiting *fsm.Decision) (fsm.Decision, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	decision, err := h.node.Await(ctx, waiting.Resource, waiting.RequestID)
	if err != nil && errors.Is(context.Cause(ctx), errStillWaiting) {
		return decision, errStillWaiting
	}
	if err != nil || decision.Outcome != fsm.OutcomeRefused {
		return decision, err
	}
	state, _ := h.node.Stale()
	if floor, _ := state.Floor(); floor > waiting.Revision {
		// It may have had the lock just before the restore, which has left no record of that.
		return decision, &problem.Problem{Code: wire.CodeOutcomeUnknown, Unknown: true, Detail: "a restore has ended all locks and waits. Ask for the lock again"}
	}
	explainRefusedValue(state, acquire, &decision)
	return decision, h.access.Check(c, h.node.Access()) // a better reason than that somebody holds the lock
}

// explainRefusedValue replaces the refusal of an acquire that has waited, if the store would not write
// its key any more. That is a better reason than that somebody holds the lock.
func explainRefusedValue(state *fsm.State, acquire *fsm.Command, d *fsm.Decision) {
	if why := state.RefusesValue(acquire.Request, acquire.Op.(*fsm.Acquire)); why != nil && d.Code == fsm.LockHeld {
		why.Op, why.Resource, why.RequestID, why.ClockMs = d.Op, d.Resource, d.RequestID, d.ClockMs
		*d = *why
	}
}

// WithJSON submits an operation on the resource in the path, with a JSON body of type B.
func WithJSON[B any](h *Submitter, w http.ResponseWriter, c *call.Call, operation func(resource string, body *B) (fsm.Op, error)) error {
	resource, err := c.Resource()
	if err != nil {
		return err
	}
	body := new(B)
	if err := c.ReadJSON(w, call.MaxJSONBody, body); err != nil {
		return err
	}
	op, err := operation(resource, body)
	if err != nil {
		return err
	}
	return h.Submit(w, c, op)
}

// WithoutBody submits an operation on the resource in the path.
func (h *Submitter) WithoutBody(w http.ResponseWriter, c *call.Call, operation func(resource string) (fsm.Op, error)) error {
	resource, err := c.Resource()
	if err != nil {
		return err
	}
	op, err := operation(resource)
	if err != nil {
		return err
	}
	if err := c.ReadEmptyBody(w); err != nil {
		return err
	}
	return h.Submit(w, c, op)
}
