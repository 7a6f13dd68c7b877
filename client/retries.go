package client

import (
	"errors"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file has the rules for retries. test/clients/contract holds every client to them.

// tryResult is how a try has ended, unless it has succeeded.
type tryResult struct {
	endpoint nodes.Target
	answer   *Answer // nil if no node has answered
	err      error   // nil if the node says that the acquire still waits
	rules    wire.Rules
}

// step is what a call does next.
type step int

const (
	stepRetry   step = iota // try the next target, after the pause
	stepRestart             // become a new request, because the base is outdated
	stepSeal                // seal the request, which may end the doubt, and fail
	stepFail
)

type decision struct {
	step  step
	pause time.Duration
	cause tryResult // to report if the call ends here
}

// retryState is what the tries of a call or a watch have shown so far.
type retryState struct {
	newID   bool // nobody else knows the request ID
	inDoubt bool // a try may have taken effect, or may still do so
	queued  bool // a node has said that the acquire still waits
	excused bool // see excuses

	// In each round, every target is tried once.
	tried   []nodes.Target // in this round
	passing bool           // a try of this round has failed in a way that may pass
	busy    bool           // in this round, a node has said that it can't serve at the moment
	paused  int            // ordinary pauses so far
	hurried int            // pauses that were short because of an election

	// These explain more than the silence of the other targets.
	report tryResult // the last answer of a busy node
	fault  tryResult // the lasting fault that says most
}

// electionPauses are the first pauses while there is no leader, in milliseconds. A leader whose process
// has died is replaced much sooner than the one second that Retry-After can say.
var electionPauses = [...]float64{20, 30, 50, 100, 200, 300, 400}

// next decides what follows a try of op. endsRound says that no other target is left in this round, and
// jitter is from 0.5 to 1.5. It changes nothing, and reads no clock.
func (s retryState) next(op *Call, r tryResult, endsRound bool, jitter float64) (retryState, decision) {
	if r.err == nil { // targets may have recovered during the wait
		return retryState{newID: s.newID, inDoubt: s.inDoubt, queued: true}, decision{}
	}
	s.inDoubt = s.inDoubt || s.queued && !r.rules.Has(wire.EndsWait) ||
		op.mutates() && (s.newID && hasApplied(r.err) || op.mayHideCopy(r.answer.header(), r.err))
	if s.newID && !s.inDoubt && op.hasOutdatedBase(r.answer, r.err) {
		return s, decision{step: stepRestart}
	}
	s.inDoubt = s.inDoubt || op.mutates() && wasReceived(r.err)

	switch {
	case s.excuses(r.err):
		s.excused = true
		return s, decision{cause: r}
	case r.rules.Has(wire.TryLater):
		if s.passing = true; CodeOf(r.err) != "" {
			s.busy, s.report = true, r
		}
	case r.rules.Has(wire.TryElsewhere):
		if weightOf(r.err) >= weightOf(s.fault.err) {
			s.fault = r
		}
	case s.newID && op.mutates() && op.scope != "" && isWorthSealing(r.err) && (passedProxy(r.answer.header()) || op.inParts() && s.inDoubt):
		return s, decision{step: stepSeal, cause: r}
	default:
		return s, decision{step: stepFail, cause: r}
	}
	if s.tried = append(slices.Clip(s.tried), r.endpoint); !endsRound && !errors.Is(r.err, fault.ErrLoginToken) {
		return s, decision{cause: r}
	}

	// A refused credential is reported even if some nodes are down, because each further try would count
	// as a guess.
	hopeless := !s.passing || !s.busy && CodeOf(s.fault.err) == wire.CodeUnauthenticated
	s.tried, s.passing, s.busy = nil, false, false
	switch ms := float64(time.Millisecond) * jitter; {
	case hopeless:
		return s, decision{step: stepFail, cause: s.fault}
	case s.report.rules.Has(wire.Electing) && s.hurried < len(electionPauses):
		s.hurried++
		return s, decision{pause: time.Duration(electionPauses[s.hurried-1] * ms), cause: r}
	default:
		usual := min(100*math.Pow(1.6, float64(s.paused)), 2000)
		s.paused++
		return s, decision{pause: max(time.Duration(usual*ms), retryAfter(r.answer)), cause: r}
	}
}

// explain returns the failure that tells the caller most when the time is over.
func (s retryState) explain(last tryResult) tryResult {
	switch {
	case s.report.err != nil:
		return s.report
	case s.fault.err != nil:
		return s.fault
	}
	return last
}

// excuses reports whether the same target gets another try, because this process was paused. That happens only
// once, or a process that is always late would never leave a frozen node.
func (s retryState) excuses(err error) bool { return !s.excused && errors.Is(err, fault.ErrPaused) }

// weightOf orders lasting faults by how much they tell the user.
func weightOf(err error) int {
	switch CodeOf(err) {
	case "":
		return 0
	case wire.CodeUnauthenticated:
		return 2
	}
	return 1
}

// rulesOf returns the rules for a try that has failed with err.
func rulesOf(err error) (rules wire.Rules) {
	if p, ok := errors.AsType[*Problem](err); ok {
		if info, known := wire.Lookup(p.Code); known {
			rules = info.Rules
		}
		if p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests {
			rules |= wire.TryLater | wire.Undecided // also for the codes of later releases
		}
		if p.Outcome == wire.Unknown { // the store does not know either
			rules = rules&^(wire.Conclusive|wire.Recorded) | wire.NoSeal
		}
		if p.Outcome == wire.Unknown && p.Status >= http.StatusInternalServerError {
			rules = rules&^wire.TryElsewhere | wire.TryLater
		}
	}
	t, unanswered := errors.AsType[*fault.Error](err)
	if _, plaintext := errors.AsType[plaintextError](err); plaintext || unanswered && t.Final {
		return rules&^wire.TryLater | wire.TryElsewhere
	} else if unanswered {
		return rules&^wire.TryElsewhere | wire.TryLater
	}
	return rules
}

// resultOf describes a try. A node of another cluster doesn't know the credential, so a 401 is a fault of
// the target until the client knows its store.
func (c *Client) resultOf(endpoint nodes.Target, a *Answer, err error) tryResult {
	r := tryResult{endpoint, a, err, rulesOf(err)}
	if a != nil && a.Status == http.StatusUnauthorized && c.nodes.Store() == "" {
		r.rules |= wire.TryElsewhere
	}
	return r
}

// isLastingFault reports whether another try would fail in the same way at this target, but may
// succeed at another one.
func (c *Client) isLastingFault(a *Answer, err error) bool {
	return err != nil && c.resultOf(nodes.Target{}, a, err).rules.Has(wire.TryElsewhere)
}

// wasReceived reports whether a try that has failed with err may have taken effect.
func wasReceived(err error) bool {
	if t, ok := errors.AsType[*fault.Error](err); ok {
		return t.Sent
	}
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Outcome == wire.Unknown
}

// hasOutdatedBase reports whether the store has refused op, and can't tell whether it has run before.
// Its base may come from a node that is behind, or from another store.
func (op *Call) hasOutdatedBase(a *Answer, err error) bool {
	p, refused := errors.AsType[*Problem](err)
	return refused && a != nil && p.Horizon > 0 && !passedProxy(a.Header) &&
		(p.Horizon > *op.RequestBase || nodes.DifferentStores(op.store, a.Header.Get(wire.HeaderStore)))
}

// restart makes op a new request after hasOutdatedBase. No try may have taken effect, and nobody else
// may know the request ID.
func (op *Call) restart(a *Answer, err error) {
	p, _ := errors.AsType[*Problem](err)
	op.RequestID, op.RequestBase, op.store = op.newRequestID(), new(max(p.Horizon, p.Revision)), a.Header.Get(wire.HeaderStore)
}
