// Package answer sends decisions and problems with their outcome, and logs them.
package answer

import (
	"cmp"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/admit"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/metrics"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/view"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/briefid"
)

// Sender turns decisions and errors into answers.
type Sender struct {
	node       Node
	Store      *StoreID
	name       string   // of the node
	nameHeader []string // the name as the value of a header
	log        hclog.Logger
	Metrics    *metrics.Set
	Audit      auditor
	Reads      *ReadAuditor
	Writes     *WriteAuditor
	gate       *admit.Gate
	Proxies    *proxies

	lastLeader atomic.Pointer[[]string] // see leaderHeader
}

// Node is the part of a node that answers tell about.
type Node interface {
	Hello() cluster.Hello
	Leader() (cluster.Peer, bool)
	Stale() (*fsm.State, time.Duration)
	RequestWindow() time.Duration
}

// NewSender returns the Sender of a node. audit may be nil.
func NewSender(node Node, log hclog.Logger, audit auditLog, m *metrics.Set, gate *admit.Gate, p *proxies) *Sender {
	name := node.Hello().Name
	return &Sender{node: node, Store: &StoreID{node: node}, name: name, nameHeader: []string{name}, log: log, Metrics: m, Audit: auditor{audit, name}, gate: gate, Proxies: p}
}

// SetCommonHeaders sets the headers that every answer has.
func (a *Sender) SetCommonHeaders(w http.ResponseWriter, method string) {
	header := w.Header()
	header[wire.HeaderNode] = a.nameHeader
	a.Store.SetHeader(w)
	if leader, ok := a.node.Leader(); ok {
		header[wire.HeaderLeader] = a.leaderHeader(leader.HTTPAddress)
	}
	header["Cache-Control"] = call.NoStore
	// No cache keeps the answer to these, and no page can embed it. With two more headers, each write would make the
	// map grow (BenchmarkPlainPut).
	if method == http.MethodPut || method == http.MethodDelete {
		return
	}
	header["Vary"] = call.VaryByCaller
	// Some browsers don't say which site a request is for, so checkOrigin can't refuse it.
	// This header keeps a page of another site from embedding the answer as an image or script.
	header["Cross-Origin-Resource-Policy"] = call.SameOrigin
	if !call.Mutates(method) {
		header["X-Content-Type-Options"] = call.NoSniff
	}
}

// leaderHeader returns address as the value of a header, which all answers share until the leader changes.
func (a *Sender) leaderHeader(address string) []string {
	if last := a.lastLeader.Load(); last != nil && (*last)[0] == address {
		return *last
	}
	value := []string{address}
	a.lastLeader.Store(&value)
	return value
}

// EndCall measures a call that its handler has answered. If the handler returned an error instead,
// EndCall answers with that.
func (a *Sender) EndCall(w http.ResponseWriter, c *call.Call, method string, start time.Time, err error) {
	if err != nil {
		c.Ticket.EndBuilding() // others must not wait until the caller has read the error
		err = a.limitFailure(c, a.DoubtAccessRefusal(c, err))
		a.Audit.AddProblem(c, problem.Of(err))
		if isDelayed(err) {
			c.Release()
			a.RefuseLater(w, c, err)
			return
		}
		a.SendProblem(w, c, err)
	}
	a.Metrics.ObserveRequest(c, method, c.Route, start)
	c.Finish(w)
}

// limitFailure returns what to answer instead of err. Callers who fail to authenticate are told so only
// a few times a second. Those with a valid credential don't notice, even at the same address.
func (a *Sender) limitFailure(c *call.Call, err error) error {
	if problem.Of(err).Code != wire.CodeUnauthenticated {
		return err
	}
	return cmp.Or(a.gate.CountFailure(c.Network()), err)
}

// isDelayed reports whether err says that the caller sends too much, or that all do.
func isDelayed(err error) bool {
	code := problem.Of(err).Code
	return code == wire.CodeOverloaded || code == wire.CodeTooManyRequests
}

// Refuse answers a request that reaches no endpoint.
func (a *Sender) Refuse(w http.ResponseWriter, c *call.Call, err error) {
	a.SendProblem(w, c, err)
	c.Finish(w)
}

// RefuseLater answers a request that exceeds a limit, and for which nothing is counted any more.
//
// The delay slows the caller down. A connection of HTTP/1.1 brings no other request until its answer is
// out, and one of HTTP/2 at most MaxStreams.
func (a *Sender) RefuseLater(w http.ResponseWriter, c *call.Call, err error) {
	r := c.Request
	delayed, done := a.gate.DelayRefusal(err, func() {
		if r.ProtoMajor == 2 {
			r.Body.Close() // frees the part that has arrived, up to 1 MiB
		}
	})
	defer done()
	if !delayed && call.ForwardedBy(r) == "" {
		w.Header().Set("Connection", "close") // over HTTP/2, other requests of the connection still end well
	}
	fromClient := r.ProtoMajor == 2 && call.ForwardedBy(r) == ""
	if fromClient && !delayed {
		w.WriteHeader(http.StatusTooManyRequests) // without a body, because the caller could refuse to read it
		return
	}
	a.SendProblem(w, c, err)
	if fromClient {
		call.FlushShort(w)
	}
}

// SendDecision answers with a decision of the store. If the store refused the operation, it
// returns the problem to answer with.
func (a *Sender) SendDecision(w http.ResponseWriter, c *call.Call, d *fsm.Decision) error {
	a.ReportLateWrite(c, d)
	if d.IssuedFor != "" { // the state is not asked for after every write, because that slows down the next one
		state, _ := a.node.Stale()
		view.HideForeign(d, state, c.Who)
	}
	header := w.Header()
	c.AnswerHeaders.SetNumber(header, wire.HeaderRevision, d.Revision)
	if d.MaxToken != 0 {
		c.AnswerHeaders.SetNumber(header, wire.HeaderMaxToken, d.MaxToken)
	}
	if c.RequestID != "" {
		windowMs := a.node.RequestWindow().Milliseconds()
		if d.PromisedUntilMs != 0 {
			windowMs = d.PromisedUntilMs - d.ClockMs
		}
		if briefid.Is(c.RequestID) {
			windowMs = min(windowMs, fsm.BriefRecordMs)
		}
		c.AnswerHeaders.SetNumber(header, wire.HeaderRequestWindowMs, uint64(windowMs))
	}
	replayed := d.Outcome == fsm.OutcomeReplayed
	switch {
	case d.Outcome == fsm.OutcomeApplied:
		header[wire.HeaderOutcome] = call.Outcomes[wire.Applied]
	case replayed:
		a.Metrics.Replays.Inc()
		header[wire.HeaderOutcome] = call.Outcomes[wire.Replayed]
	case d.Limit == fsm.LimitRequests:
		a.gate.NoteThrottled(c.Who.Principal, "rate", 0)
		return a.Explain(d)
	case d.Horizon != 0: // an earlier copy of the request may have taken effect
		header[wire.HeaderOutcome] = call.Outcomes[wire.Unknown]
		return a.Explain(d)
	default:
		header[wire.HeaderOutcome] = call.Outcomes[wire.Refused]
		return a.withRollout(c, d, a.Explain(d))
	}
	a.Audit.AddDecision(c, d)
	header[wire.HeaderReplayed] = call.Booleans[replayed]
	if d.Version != 0 {
		c.AnswerHeaders.SetNumber(header, wire.HeaderVersion, d.Version)
	}
	if d.Token != 0 {
		c.AnswerHeaders.SetNumber(header, wire.HeaderToken, d.Token)
	}
	if d.Op == fsm.KindPut {
		c.AnswerHeaders.Set(header, call.HeaderETag, wire.FormatETag(d.Revision))
	}
	status := http.StatusOK
	if d.Op == fsm.KindAcquire || (d.Op == fsm.KindPut || d.Op == fsm.KindReport) && d.Created {
		status = http.StatusCreated
	}
	call.SendJSON(w, call.TypeJSON, status, a.decisionBody(c, d))
	return nil
}

// Explain returns the problem that a refusal of the store means to the caller.
func (a *Sender) Explain(d *fsm.Decision) *problem.Problem {
	var sizes fsm.Sizes
	if d.Limit == fsm.LimitSize { // only then, because a look at the state slows down the next write
		state, _ := a.node.Stale()
		sizes = state.Sizes()
	}
	return problem.OfRefusal(d, sizes)
}

// withRollout adds to a refusal that the lock belongs to a rollout, if the caller may read its prefix.
func (a *Sender) withRollout(c *call.Call, d *fsm.Decision, p *problem.Problem) *problem.Problem {
	if d.Code != fsm.LockHeld {
		return p
	}
	state, _ := a.node.Stale()
	if r := rollouts.Holding(state, cmp.Or(d.Key, d.Resource), d.Token); r != nil && state.Allows(c.Who, fsm.RightRead, r.Prefix) {
		p.Detail = problem.RolloutReason(r, cmp.Or(d.Key, d.Resource))
		p.Facts.Rollout = r.Prefix
	}
	return p
}

// decisionBody returns the body of the answer to an operation that was applied.
func (a *Sender) decisionBody(c *call.Call, d *fsm.Decision) any {
	receipt := wire.Receipt{
		Outcome: wire.Applied, Replayed: d.Outcome == fsm.OutcomeReplayed,
		RequestID: d.RequestID, Revision: d.Revision, ClockMs: d.ClockMs, At: wire.FormatTime(d.WallMs), Node: a.name,
		Now: c.IsUrgent,
	}
	switch d.Op {
	case fsm.KindPut, fsm.KindDelete:
		return &wire.Written{
			Key: d.Resource, Version: d.Version, Created: d.Created, Deleted: d.Op == fsm.KindDelete,
			Token: d.Token, MaxToken: d.MaxToken, Warning: c.Warning, Receipt: receipt,
		}
	case fsm.KindTxn:
		return &wire.Committed{Resource: d.Resource, Versions: append([]uint64{}, d.Versions...), Warning: c.Warning, Receipt: receipt}
	case fsm.KindAcquire:
		return &wire.Granted{
			Resource: d.Resource, Holder: d.Holder, Token: d.Token, LeaseID: d.LeaseID,
			TTLMs: d.TTLMs, RemainingMs: d.RemainingMs, Fence: d.Mode.String(),
			MaxToken: d.MaxToken, Continuity: d.Continuity, KeyPending: c.KeyPending, Receipt: receipt,
		}
	case fsm.KindRenew:
		return &wire.Renewed{
			Resource: d.Resource, Holder: d.Holder, Token: d.Token,
			TTLMs: d.TTLMs, RemainingMs: d.RemainingMs, MaxToken: d.MaxToken, Receipt: receipt,
		}
	case fsm.KindReport:
		return &wire.Changed{Resource: d.Resource, Code: string(d.Code), Token: d.Token, MaxToken: d.MaxToken, Receipt: receipt}
	case fsm.KindChangeAccess:
		return &wire.AccessChanged{Receipt: receipt}
	case fsm.KindRestore:
		return &wire.Restored{Restoration: view.Restoration(d.Restored), Receipt: receipt}
	case fsm.KindSeal:
		state, _ := a.node.Stale()
		// The leader decided, and this node may not have applied the decision yet.
		return view.Fate(d, state, c.Who, wire.Read{StoreRevision: max(state.Revision(), d.Revision), ClockMs: d.ClockMs, Node: a.name})
	}
	return &wire.Changed{
		Resource: d.Resource, Code: string(d.Code), Holder: d.Holder,
		Token: d.Token, MaxToken: d.MaxToken, Receipt: receipt,
	}
}

// SendProblem answers with the problem that err means to the caller.
func (a *Sender) SendProblem(w http.ResponseWriter, c *call.Call, err error) {
	r, p := c.Request, problem.Of(err)
	body := a.ProblemBody(p)
	info, _ := wire.Lookup(p.Code)
	a.Metrics.CountProblem(r, p, info)
	switch {
	case info.Status == http.StatusInternalServerError:
		a.log.Error("request failed", "method", r.Method, "path", problem.Truncate(r.URL.Path), "error", err)
	case info.Status > http.StatusInternalServerError:
		a.log.Debug("request failed", "method", r.Method, "path", problem.Truncate(r.URL.Path), "error", err)
	}
	if header := w.Header(); call.Mutates(r.Method) {
		a.Proxies.SetHeader(header, r)
		if len(header[wire.HeaderOutcome]) == 0 {
			a.Proxies.doubtOutcome(c, body, p.Detail)
			header[wire.HeaderOutcome] = call.Outcomes[body.Outcome]
		}
	}
	if p.Replayed {
		w.Header()[wire.HeaderReplayed] = call.Booleans[true]
	}
	if info.Status == http.StatusUnauthorized {
		w.Header()["Www-Authenticate"] = call.Bearer
	}
	retried := info.Status == http.StatusServiceUnavailable || info.Status == http.StatusTooManyRequests
	// Terraform would replace its own backoff with a Retry-After. It has only a few tries, so that would
	// shorten its patience from minutes to seconds.
	if retried && !c.Is(call.ForTerraform) || !retried && p.RetryAfter > 0 {
		seconds := max(1, int64((p.RetryAfter+time.Second-1)/time.Second))
		w.Header().Set("Retry-After", strconv.FormatInt(seconds, 10))
	}
	call.SendJSON(w, call.TypeProblem, info.Status, body)
}

// ProblemBody returns p as the caller gets it.
func (a *Sender) ProblemBody(p *problem.Problem) *wire.Problem {
	info, _ := wire.Lookup(p.Code)
	outcome := wire.NotApplied
	switch {
	case p.Unknown:
		outcome = wire.Unknown
	case p.Facts.Applied != nil: // the caller asks about its request, and not about one copy
		outcome = wire.Applied
	}
	return &wire.Problem{
		Type: wire.RouteProblems + string(info.Code), Title: info.Title, Status: info.Status,
		Detail: cmp.Or(p.Detail, info.Text), Code: info.Code, Outcome: outcome, Field: p.Field, Facts: p.Facts, Node: a.name,
		Replayed: p.Replayed,
	}
}
