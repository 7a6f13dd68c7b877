package httpapi

import (
	"cmp"
	"net/http"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/admit"
)

// answerer turns decisions and errors into answers.
type answerer struct {
	node       Node
	store      *storeID
	name       string   // of the node
	nameHeader []string // the name as the value of a header
	log        hclog.Logger
	metrics    *metrics
	audit      auditor
	gate       *admit.Gate
	proxies    *proxies
}

// setCommonHeaders sets the headers that every answer has.
func (a *answerer) setCommonHeaders(w http.ResponseWriter, method string) {
	header := w.Header()
	header[wire.HeaderNode] = a.nameHeader
	a.store.setHeader(w)
	if leader, ok := a.node.Leader(); ok {
		header[wire.HeaderLeader] = []string{leader.HTTPAddress}
	}
	header["Cache-Control"] = noStore
	header["Vary"] = varyByCaller
	// Some browsers don't say which site a request is for, so checkOrigin can't refuse it.
	// This header keeps a page of another site from embedding the answer as an image or script.
	header["Cross-Origin-Resource-Policy"] = sameOrigin
	if !mutates(method) {
		header["X-Content-Type-Options"] = noSniff
	}
}

// endCall measures a call that its handler has answered. If the handler returned an error instead,
// endCall answers with that.
func (a *answerer) endCall(w http.ResponseWriter, c *call, method string, start time.Time, err error) {
	if err != nil {
		c.ticket.EndBuilding() // others must not wait until the caller has read the error
		err = a.limitFailure(c, a.doubtAccessRefusal(c, err))
		a.audit.addProblem(c, asProblem(err))
		if isDelayed(err) {
			c.release()
			a.refuseLater(w, c.Request, err)
			return
		}
		a.sendProblem(w, c.Request, err)
	}
	a.metrics.observeRequest(c, method, c.route, start)
	c.finish(w)
}

// limitFailure returns what to answer instead of err. Callers who fail to authenticate are told so only
// a few times a second. Those with a valid credential don't notice, even at the same address.
func (a *answerer) limitFailure(c *call, err error) error {
	if asProblem(err).code != wire.CodeUnauthenticated {
		return err
	}
	return cmp.Or(a.gate.CountFailure(c.network()), err)
}

// isDelayed reports whether err says that the caller sends too much, or that all do.
func isDelayed(err error) bool {
	code := asProblem(err).code
	return code == wire.CodeOverloaded || code == wire.CodeTooManyRequests
}

// refuse answers a request that reaches no endpoint.
func (a *answerer) refuse(w http.ResponseWriter, c *call, err error) {
	a.sendProblem(w, c.Request, err)
	c.finish(w)
}

// refuseLater answers a request that exceeds a limit, and for which nothing is counted any more.
//
// The delay slows the caller down. A connection of HTTP/1.1 brings no other request until its answer is
// out, and one of HTTP/2 at most maxStreams.
func (a *answerer) refuseLater(w http.ResponseWriter, r *http.Request, err error) {
	delayed, done := a.gate.DelayRefusal(err, func() {
		if r.ProtoMajor == 2 {
			r.Body.Close() // frees the part that has arrived, up to 1 MiB
		}
	})
	defer done()
	if !delayed && forwardedBy(r) == "" {
		w.Header().Set("Connection", "close") // over HTTP/2, other requests of the connection still end well
	}
	fromClient := r.ProtoMajor == 2 && forwardedBy(r) == ""
	if fromClient && !delayed {
		w.WriteHeader(http.StatusTooManyRequests) // without a body, because the caller could refuse to read it
		return
	}
	a.sendProblem(w, r, err)
	if fromClient {
		flushShort(w)
	}
}

// sendDecision answers with a decision of the store. If the store refused the operation, it
// returns the problem to answer with.
func (a *answerer) sendDecision(w http.ResponseWriter, c *call, d *fsm.Decision) error {
	logLateWrite(a.log, c, d)
	a.metrics.decisions.count(d)
	if d.IssuedFor != "" { // the state is not asked for after every write, because that slows down the next one
		state, _ := a.node.Stale()
		hideForeign(d, state, c.who)
	}
	header := w.Header()
	c.answerHeaders.setNumber(header, wire.HeaderRevision, d.Revision)
	if d.MaxToken != 0 {
		c.answerHeaders.setNumber(header, wire.HeaderMaxToken, d.MaxToken)
	}
	if c.requestID != "" {
		c.answerHeaders.setNumber(header, wire.HeaderRequestWindowMs, uint64(a.node.RequestWindow().Milliseconds()))
	}
	replayed := d.Outcome == fsm.OutcomeReplayed
	switch {
	case d.Outcome == fsm.OutcomeApplied:
		header[wire.HeaderOutcome] = outcomes[wire.Applied]
	case replayed:
		a.metrics.replays.Inc()
		header[wire.HeaderOutcome] = outcomes[wire.Replayed]
	case d.Horizon != 0: // an earlier copy of the request may have taken effect
		header[wire.HeaderOutcome] = outcomes[wire.Unknown]
		return refusalProblem(d)
	default:
		header[wire.HeaderOutcome] = outcomes[wire.Refused]
		return refusalProblem(d)
	}
	a.audit.addDecision(c, d)
	header[wire.HeaderReplayed] = booleans[replayed]
	if d.Version != 0 {
		c.answerHeaders.setNumber(header, wire.HeaderVersion, d.Version)
	}
	if d.Token != 0 {
		c.answerHeaders.setNumber(header, wire.HeaderToken, d.Token)
	}
	if d.Op == fsm.KindPut {
		c.answerHeaders.set(header, headerETag, wire.FormatETag(d.Revision))
	}
	status := http.StatusOK
	if d.Op == fsm.KindAcquire || (d.Op == fsm.KindPut || d.Op == fsm.KindReport) && d.Created {
		status = http.StatusCreated
	}
	body := a.decisionBody(c, d)
	addDeprecatedToReport(header, body, c, d)
	sendJSON(w, typeJSON, status, body)
	return nil
}

// decisionBody returns the body of the answer to an operation that was applied.
func (a *answerer) decisionBody(c *call, d *fsm.Decision) any {
	receipt := wire.Receipt{
		Outcome: wire.Applied, Replayed: d.Outcome == fsm.OutcomeReplayed,
		RequestID: d.RequestID, Revision: d.Revision, ClockMs: d.ClockMs, At: wire.FormatTime(d.WallMs), Node: a.name,
	}
	switch d.Op {
	case fsm.KindPut, fsm.KindDelete:
		return &wire.Written{
			Key: d.Resource, Version: d.Version, Created: d.Created, Deleted: d.Op == fsm.KindDelete,
			Token: d.Token, MaxToken: d.MaxToken, Warning: c.warning, Receipt: receipt,
		}
	case fsm.KindTxn:
		return &wire.Committed{Resource: d.Resource, Versions: append([]uint64{}, d.Versions...), Warning: c.warning, Receipt: receipt}
	case fsm.KindAcquire:
		return &wire.Granted{
			Resource: d.Resource, Holder: d.Holder, Token: d.Token, LeaseID: d.LeaseID,
			TTLMs: d.TTLMs, RemainingMs: d.RemainingMs, Fence: d.Mode.String(),
			MaxToken: d.MaxToken, Continuity: d.Continuity, Receipt: receipt,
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
		return &wire.Restored{Restoration: restoration(d.Restored), Receipt: receipt}
	case fsm.KindSeal:
		state, _ := a.node.Stale()
		// The leader decided, and this node may not have applied the decision yet.
		return fateOf(d, state, c.who, wire.Read{StoreRevision: max(state.Revision(), d.Revision), ClockMs: d.ClockMs, Node: a.name})
	}
	return &wire.Changed{
		Resource: d.Resource, Code: string(d.Code), Holder: d.Holder,
		Token: d.Token, MaxToken: d.MaxToken, Receipt: receipt,
	}
}

// sendProblem answers with the problem that err means to the caller.
func (a *answerer) sendProblem(w http.ResponseWriter, r *http.Request, err error) {
	p := asProblem(err)
	body := a.problemBody(p)
	info, _ := wire.Lookup(p.code)
	a.metrics.countProblem(r, p, info)
	switch {
	case info.Status == http.StatusInternalServerError:
		a.log.Error("request failed", "method", r.Method, "path", truncate(r.URL.Path), "error", err)
	case info.Status > http.StatusInternalServerError:
		a.log.Debug("request failed", "method", r.Method, "path", truncate(r.URL.Path), "error", err)
	}
	if header := w.Header(); mutates(r.Method) {
		a.proxies.setHeader(header, r)
		if len(header[wire.HeaderOutcome]) == 0 {
			a.proxies.doubtOutcome(r, body)
			header[wire.HeaderOutcome] = outcomes[body.Outcome]
		}
	}
	if info.Status == http.StatusUnauthorized {
		w.Header()["Www-Authenticate"] = bearer
	}
	if p.retryAfter > 0 || info.Status == http.StatusServiceUnavailable || info.Status == http.StatusTooManyRequests {
		seconds := max(1, int64((p.retryAfter+time.Second-1)/time.Second))
		w.Header().Set("Retry-After", strconv.FormatInt(seconds, 10))
	}
	if obeysBlindly(r, info.Status) {
		w.Header().Del("Retry-After")
	}
	sendJSON(w, typeProblem, info.Status, body)
}

func (a *answerer) problemBody(p *problem) *wire.Problem {
	info, _ := wire.Lookup(p.code)
	outcome := wire.NotApplied
	if p.unknown {
		outcome = wire.Unknown
	}
	return &wire.Problem{
		Type: wire.RouteProblems + string(info.Code), Title: info.Title, Status: info.Status,
		Detail: cmp.Or(p.detail, info.Text), Code: info.Code, Outcome: outcome, Field: p.field, Facts: p.facts, Node: a.name,
	}
}

// mutates reports whether requests with this method can change the store. Their answers have
// an outcome.
func mutates(method string) bool {
	switch method {
	case http.MethodPut, http.MethodPost, http.MethodDelete, wire.MethodLock, wire.MethodUnlock:
		return true
	}
	return false
}
