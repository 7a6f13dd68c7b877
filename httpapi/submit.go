package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/admit"
	"github.com/fencekv/fencekv/schema"
)

// submit proposes op to the cluster, and answers with the decision. The cluster validates the
// command first.
func (h *Handler) submit(w http.ResponseWriter, c *call, op fsm.Op) error {
	if acquire, ok := op.(*fsm.Acquire); ok {
		if err := h.access.requireKey(c, acquire); err != nil {
			return err
		}
	}
	request, err := c.request()
	if err != nil {
		return err
	}
	command := fsm.NewCommand(request, op)
	if acquire, ok := op.(*fsm.Acquire); ok && acquire.WaitMs > 0 {
		return h.submitWaiting(w, c, command, time.Duration(acquire.WaitMs)*time.Millisecond)
	}
	return h.propose(w, c, command)
}

// propose checks command against the schemas, proposes it, and answers with the decision.
func (h *Handler) propose(w http.ResponseWriter, c *call, command *fsm.Command) error {
	if err := h.access.requireTreeReads(c, command.Op); err != nil {
		return err
	}
	decision, err := h.schemas.Propose(c.Context(), h.node, proposeTimeout, command)
	if err != nil {
		return withOutcome(h.doubtFullDisk(c, command, err))
	}
	c.warning = strings.Join(schema.Warnings(h.node, command.Op), "\n")
	return h.answers.sendDecision(w, c, &decision)
}

// doubtFullDisk returns err, unless a full disk has kept out the resend of a proxy, and the store knows the
// first copy. The caller doesn't know that there was one.
func (h *Handler) doubtFullDisk(c *call, command *fsm.Command, err error) error {
	if asProblem(err).code == wire.CodeStorageLow && h.proxies.mayHaveCarried(c.Request) {
		if state, _ := h.node.Stale(); state.Record(fsm.Scope(command.Op), c.requestID) != nil {
			return &problem{code: wire.CodeOutcomeUnknown, unknown: true}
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
func (h *Handler) submitWaiting(w http.ResponseWriter, c *call, acquire *fsm.Command, wait time.Duration) error {
	if err := c.ticket.StartWaiting(admit.ForLock); err != nil {
		return err
	}
	patience := wait + proposeTimeout
	if until := c.permission.until; !until.IsZero() {
		patience = min(patience, time.Until(until))
	}
	if !h.node.IsLeader() {
		return h.forwarder.toLeader(w, c, patience)
	}
	extendAnswerTime(w, patience)
	start := time.Now()
	ctx := c.Context()
	// A wait that is nearly over is not interrupted, because it could end before the caller is back.
	if silence := c.preferredSilence(); silence > 0 && wait > silence+silence/10 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, silence, errStillWaiting)
		defer cancel()
	}
	decision, err := h.schemas.Propose(c.Context(), h.node, proposeTimeout, acquire)
	if err == nil && decision.Outcome == fsm.OutcomeWaiting {
		waiting := decision
		decision, err = h.awaitLock(ctx, c, patience, acquire, &waiting)
		if errors.Is(err, errStillWaiting) {
			h.sendStillWaiting(w, &waiting, wait-time.Since(start))
			return nil
		}
	}
	if err != nil {
		return withOutcome(err)
	}
	return h.answers.sendDecision(w, c, &decision)
}

var errStillWaiting = errors.New("the caller wants to hear that it still waits")

// sendStillWaiting tells the caller of an acquire to send it again.
func (h *Handler) sendStillWaiting(w http.ResponseWriter, waiting *fsm.Decision, rest time.Duration) {
	state, _ := h.node.Stale()
	w.Header()[wire.HeaderOutcome] = outcomes[wire.Unknown]
	sendJSON(w, typeJSON, http.StatusAccepted, &wire.Fate{
		Scope: waiting.Resource, RequestID: waiting.RequestID, State: wire.RequestWaiting, Op: fsm.KindAcquire.String(),
		Holder: waiting.Holder, RemainingMs: max(1, rest.Milliseconds()),
		Read: wire.Read{StoreRevision: state.Revision(), ClockMs: state.ClockMs(), Node: h.name},
	})
}

// awaitLock returns the final decision on an acquire that waits. The wait also ends when the caller
// may not have the lock any more.
func (h *Handler) awaitLock(ctx context.Context, c *call, patience time.Duration, acquire *fsm.Command, waiting *fsm.Decision) (fsm.Decision, error) {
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
		return decision, &problem{code: wire.CodeOutcomeUnknown, unknown: true, detail: "a restore has ended all locks and waits. Ask for the lock again"}
	}
	explainRefusedValue(state, acquire, &decision)
	return decision, h.access.check(c, h.node.Access()) // a better reason than that somebody holds the lock
}

// withOutcome returns err if it says whether the command was applied. For any other error
// it returns one that says that nobody knows.
func withOutcome(err error) error {
	var invalid *fsm.InvalidError
	var failed *cluster.Error
	var refused *schema.Error
	var limited *admit.Refusal
	var p *problem
	if errors.As(err, &invalid) || errors.As(err, &failed) || errors.As(err, &refused) || errors.As(err, &limited) || errors.As(err, &p) {
		return err
	}
	return &cluster.Error{Reason: cluster.Lost, Unknown: true, Err: err}
}
