package client

import (
	"errors"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// failure is a try that has failed.
type failure struct {
	endpoint target
	answer   *Answer // nil if no node has answered
	err      error
}

// isLastingFault reports whether another try would fail in the same way at this target, but may
// succeed at another one.
func (c *Client) isLastingFault(a *Answer, err error) bool {
	if t, ok := errors.AsType[*tryError](err); ok {
		return t.final
	}
	if _, ok := errors.AsType[plaintextError](err); ok {
		return true
	}
	p, ok := errors.AsType[*Problem](err)
	if !ok {
		return false
	}
	switch p.Code {
	case wire.CodeWrongHost, wire.CodeRemovedFromCluster, wire.CodeRouteNotFound:
		return true
	case wire.CodeInternal:
		return p.Outcome != wire.Unknown
	case wire.CodeUnauthenticated: // a node of another cluster doesn't know the credential
		return a != nil && a.Status == http.StatusUnauthorized && c.endpoints.ownStore() == ""
	}
	return false
}

// failover follows the failed tries of a call or a watch. In each round, every target is tried once.
type failover struct {
	tried   []target // in this round
	passing bool     // a try of this round has failed in a way that may pass
	busy    bool     // in this round, a node has said that it can't serve at the moment
	hurried int      // pauses that were short because of an election

	// These explain more than the silence of the other targets.
	report *failure // the last answer of a busy node
	fault  *failure // the lasting fault that says most
}

func (t *failover) add(f failure, lasting bool) {
	t.tried = append(t.tried, f.endpoint)
	t.passing = t.passing || !lasting
	switch {
	case !lasting && CodeOf(f.err) != "":
		t.busy, t.report = true, &f
	case lasting && (t.fault == nil || weightOf(f.err) >= weightOf(t.fault.err)):
		t.fault = &f
	}
}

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

// endRound begins the next round, and reports whether that is of no use. A refused credential is
// reported at once even if some nodes are down, because each further try would count as a guess.
func (t *failover) endRound() (hopeless bool) {
	hopeless = t.fault != nil && (!t.passing || !t.busy && CodeOf(t.fault.err) == wire.CodeUnauthenticated)
	t.tried, t.passing, t.busy = t.tried[:0], false, false
	return hopeless
}

// electionPauses are the first pauses while there is no leader, before their jitter. A leader whose process
// has died is replaced much sooner than the one second that Retry-After can say.
var electionPauses = [...]time.Duration{
	20 * time.Millisecond, 30 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond,
	200 * time.Millisecond, 300 * time.Millisecond, 400 * time.Millisecond,
}

// nextPause returns how long to wait after a round, whose last answer may be nil.
func (t *failover) nextPause(usual backoff.BackOff, last *Answer) time.Duration {
	if t.report == nil || CodeOf(t.report.err) != wire.CodeNoLeader || t.hurried == len(electionPauses) {
		return max(usual.NextBackOff(), retryAfter(last))
	}
	pause := electionPauses[t.hurried]
	t.hurried++
	return pause/2 + rand.N(pause)
}
