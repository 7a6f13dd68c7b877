package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/links"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/client/internal/ways"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/internal/sys/envproxy"
)

// maxAnswer is the largest answer in bytes that the client reads. The server sends at most 4 MiB of
// values on a page, so more than this cannot be a fencekv answer.
const maxAnswer = 64 << 20

// maxErrorPage is how much the client reads of a proxy's own response. Reading all of it keeps the connection open.
const maxErrorPage = 4 << 10

// minContact is the least time that a target gets to show that it works.
const minContact = 250 * time.Millisecond

// Retryable marks an error that Call.Sink returns. The client then sends the call again, for
// example because the download was cut off.
func Retryable(err error) error { return &fault.Error{Err: err, Sent: true} }

// try sends op to endpoint once. If the node answers with a problem, try returns both the problem
// and the answer.
func (c *Client) try(ctx context.Context, op *Call, endpoint nodes.Target) (*Answer, error) {
	if err := ctx.Err(); err != nil {
		return nil, &fault.Error{Err: err}
	}
	if op.traffic == traffic.Patient {
		if err := c.nodes.Backoff.Admit(endpoint); err != nil {
			return nil, err
		}
	}
	a, err := c.tryNow(ctx, op, endpoint)
	switch {
	case !op.traffic.Follows() || !fault.BlamesNode(ctx, err) || errors.Is(err, fault.ErrLoginToken):
	case a == nil:
		c.nodes.Backoff.NoteSilence(endpoint, err)
	case op.responseOf(a) == nodes.Unserved && !isRefusal(err): // a full disk only refuses some calls
		c.nodes.Backoff.NoteUnserved(endpoint, err)
	}
	return a, err
}

// responseOf returns what a response to op shows about its node.
func (op *Call) responseOf(a *Answer) nodes.Response {
	switch {
	case a.Status >= http.StatusInternalServerError || a.Status == http.StatusTooManyRequests:
		return nodes.Unserved
	case op.Path == wire.RouteStatus:
		return nodes.Alive
	}
	return nodes.Served
}

// tryNow is try without the backoff.
func (c *Client) tryNow(ctx context.Context, op *Call, endpoint nodes.Target) (*Answer, error) {
	token, refused, err := c.tokenFor(ctx, op, endpoint)
	if err != nil {
		return refused, err
	}
	sent := time.Now()
	limit := c.cfg.tryTimeout()
	if op.Path != wire.RouteStatus { // that shares the Wait of its write, but a node answers it at once
		limit += op.Wait
	}
	deadline := earlier(sent.Add(limit), op.deadline)
	if !sent.Before(deadline) {
		return nil, &fault.Error{Err: context.DeadlineExceeded}
	}
	pair := c.ways.At(endpoint)
	w := pair.Shared
	if op.isRenewal() && !op.traffic.Follows() {
		w = pair.ForRenewal(token)
		if op.compact == nil || !pair.AwaitsReservedHTTP() { // only a Lease has a connection opened for it
			renewal := *op // the next try chooses again
			renewal.reserved = true
			op = &renewal
		}
	}
	call, err := c.sendOverLink(ctx, w, op, token, sent, deadline)
	return c.finishTry(ctx, op, endpoint, token, sent, deadline, call, err)
}

// contactDeadline returns when a try gives up on a target that shows no sign of life. If another target
// is left, that one gets at least half of the caller's time.
func (c *Client) contactDeadline(ctx context.Context, op *Call, sent, deadline time.Time) time.Time {
	limit := c.cfg.tryTimeout()
	if !op.hasSpare {
		return earlier(sent.Add(limit), deadline)
	}
	end, _ := ctx.Deadline()
	if end = earlier(op.deadline, end); !end.IsZero() {
		limit = min(limit, max(end.Sub(sent)/2, minContact))
	}
	return earlier(sent.Add(limit), deadline)
}

// probe asks a doubtful target for its status before op is sent there as an HTTP request. A link needs
// none, because its Upgrade shows the same. There are two reasons to ask:
//
//  1. A write must not go to another cluster, nor be put in doubt by a server that is no node.
//  2. The caller has too little time to wait for a whole try at a node that hangs.
//
// A Lease has no time for two round trips, and any other store would refuse its renewal. So it asks only a target
// that has never served the client.
func (c *Client) probe(ctx context.Context, op *Call, endpoint nodes.Target, token string, sent, deadline time.Time) error {
	if op.Endpoint != "" || !c.nodes.IsDoubtful(endpoint) || op.hedged && c.nodes.HasServed(endpoint) {
		return nil
	}
	contact := c.contactDeadline(ctx, op, sent, deadline)
	hurried := contact.Before(earlier(sent.Add(c.cfg.tryTimeout()), deadline))
	if !hurried && !(op.mutates() && (op.AtMostOnce && op.hasSpare || c.nodes.Store() != "")) {
		return nil
	}
	ctx, cancel := context.WithDeadline(ctx, contact)
	defer cancel()
	response, err := c.sendHTTP(ctx, &Call{Method: http.MethodGet, Path: wire.RouteStatus, traffic: op.traffic, reserved: op.reserved}, endpoint, token)
	if err == nil {
		defer response.Body.Close()
		err = c.checkSender(op, endpoint, response)
		_, _ = io.CopyN(io.Discard, response.Body, 1<<20) // so that op can use the connection
	}
	if t, ok := errors.AsType[*fault.Error](err); ok {
		t.Sent = false
	}
	return err
}

// finishTry continues a try with what the link has returned.
func (c *Client) finishTry(ctx context.Context, op *Call, endpoint nodes.Target, token string, sent, deadline time.Time, call *linkCall, err error) (*Answer, error) {
	a, err := c.receive(ctx, op, endpoint, token, sent, deadline, call, err)
	if !fault.BlamesNode(ctx, err) {
		return a, err
	}
	if call != nil && op.traffic == traffic.Ordinary && call.Conn.HasLostCall() { // other traffic waits until a new link works
		call.way.DropLink(call.Conn) // the next try must not vanish in the same connection
	}
	if _, unanswered := errors.AsType[*fault.Error](err); unanswered && a == nil || c.isLastingFault(a, err) {
		c.nodes.MarkFaulty(endpoint)
		reached := wasReceived(err) || c.isLastingFault(a, err) // after a failed dial, there may be no other connection
		c.ways.At(endpoint).NoteFault(err, op.isRenewal() && reached)
	}
	return a, err
}

// receive reads the answer from the link, or gets it over plain HTTP.
func (c *Client) receive(ctx context.Context, op *Call, endpoint nodes.Target, token string, sent, deadline time.Time, call *linkCall, err error) (*Answer, error) {
	var response *http.Response
	switch {
	case err == nil && call.HasResult():
		c.learnRevision(call.Conn.Store, call.Result.Revision)
		c.nodes.Learn(endpoint, call.Conn.Store, call.Node.Leader)
		c.nodes.Backoff.NoteResponse(endpoint, nodes.Served)
		return &call.answer, nil
	case err == nil:
		var done func()
		response, done = call.Response(ctx)
		defer done()
	case errors.Is(err, links.ErrUseHTTP):
		began := time.Now()
		if err := c.probe(ctx, op, endpoint, token, sent, deadline); err != nil {
			return nil, err
		}
		// On a slow line, the time of one try is too short for both requests.
		deadline = earlier(deadline.Add(time.Since(began)), op.deadline)
		if op.inParts() { // a link is never silent, because it has pings
			deadline = earlier(time.Now().Add(maxPart), deadline)
		}
		var cancel context.CancelFunc
		ctx, cancel = withHTTPDeadline(ctx, op, endpoint, deadline)
		defer cancel()
		response, err = c.sendHTTP(ctx, op, endpoint, token)
	}
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response, err = skipHeartbeats(response); err != nil {
		return nil, err
	}
	a := &Answer{Status: response.StatusCode, Header: response.Header, Sent: sent, endpoint: endpoint}
	if a.Status == http.StatusUnauthorized {
		if nodes.DifferentStores(c.nodes.Store(), a.Header.Get(wire.HeaderStore)) { // it can't judge the credential
			if err := c.checkSender(op, endpoint, response); err != nil {
				return nil, err
			}
		}
		// A proxy may have sent a first copy while the credential was still valid.
		inDoubt := op.mutates() && (a.Header.Get(wire.HeaderOutcome) == string(wire.Unknown) ||
			op.mayHideCopy(a.Header, &Problem{Code: wire.CodeUnauthenticated}))
		renewed, err := c.renewCredential(op, token)
		switch {
		case err != nil:
			err = fmt.Errorf("the credential was refused, and can't be read again: %w", err)
			return nil, &fault.Error{Err: err, Sent: inDoubt, Final: true}
		case renewed && inDoubt:
			return nil, &fault.Error{Err: errors.New("the credential was replaced during the request"), Sent: true}
		case renewed:
			response.Body.Close()
			again := *op
			again.deadline, again.afterRefusal = deadline, true
			return c.tryNow(ctx, &again, endpoint)
		}
	}
	if err := c.checkSender(op, endpoint, response); err != nil {
		return nil, err
	}
	c.nodes.Backoff.NoteResponse(endpoint, op.responseOf(a))
	if op.Sink != nil && a.Status/100 == 2 {
		if op.Endpoint == "" {
			c.nodes.Learn(endpoint, a.Header.Get(wire.HeaderStore), "")
		}
		if op.beforeSink != nil {
			op.beforeSink(a.Header)
		}
		return a, op.Sink(response.Body)
	}
	switch form := a.Header.Get("Content-Type"); {
	case op.wantsPage && form == link.TypeTree2:
		a.page, err = readTreePage(response.Body)
	case op.wantsPage && form == link.TypeList:
		a.page = new(storePage)
		a.page.Page, err = link.ReadList(io.LimitReader(response.Body, maxAnswer))
	default:
		a.Body, err = links.ReadBody(response, maxAnswer)
	}
	switch {
	case err != nil:
		return nil, &fault.Error{Err: fmt.Errorf("read response: %w", fault.BlamePause(ctx, err)), Sent: true}
	case len(a.Body) > maxAnswer:
		return nil, &fault.Error{Err: fmt.Errorf("read response: it is longer than %d bytes", maxAnswer), Sent: true, Final: true}
	case op.wantsJSON && op.mutates() && a.Status/100 == 2 && !json.Valid(a.Body): // a proxy may have cut it short
		return nil, &fault.Error{Err: errors.New("read response: it is damaged"), Sent: true}
	}
	err = c.checkAnswer(op, a, endpoint)
	if call != nil && isCutOff(err) && time.Since(call.Conn.Opened) >= minLinkAge && (op.traffic == traffic.Ordinary || len(c.nodes.All()) == 1) {
		call.way.DropLink(call.Conn) // a load balancer can choose another node only for a new link
	}
	return a, err
}

// checkSender returns an error unless response comes from a node of the client's store.
func (c *Client) checkSender(op *Call, endpoint nodes.Target, response *http.Response) error {
	status := response.StatusCode
	if !ways.IsFromNode(response) { // a proxy or another server answered
		err := envproxy.ExplainResponse(response, fmt.Errorf("got %s from a server that is not a fencekv node", response.Status))
		if text, _ := io.ReadAll(io.LimitReader(response.Body, maxErrorPage)); bytes.Contains(text, []byte("HTTP request to an HTTPS server")) {
			err = errors.New("the server speaks only HTTPS\nUse an https:// address")
		}
		passing := status >= 500 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
		return &fault.Error{Err: err, Sent: status/100 == 2 || status >= 500, Final: !passing}
	}
	if op.Endpoint != "" { // the caller may be asking a node that has not joined yet
		return nil
	}
	store := response.Header.Get(wire.HeaderStore)
	if c.nodes.CheckStore(endpoint, store) != nil {
		// The unknown of request_expired is only about the other store's records.
		unknown := status == http.StatusGatewayTimeout ||
			status != http.StatusGone && response.Header.Get(wire.HeaderOutcome) == string(wire.Unknown)
		return &fault.Error{Err: nodes.ErrOtherStore, Sent: status/100 == 2 || unknown || op.mayHideCopy(response.Header, nodes.ErrOtherStore)}
	}
	c.nodes.Confirm(endpoint, store)
	return nil
}

// isCutOff reports whether err says that the node has no contact with a leader.
func isCutOff(err error) bool {
	code := CodeOf(err)
	return code == wire.CodeNoLeader || code == wire.CodeNotReady || code == wire.CodeRemovedFromCluster
}

// sendHTTP sends op as a plain HTTP request.
func (c *Client) sendHTTP(ctx context.Context, op *Call, endpoint nodes.Target, token string) (*http.Response, error) {
	return c.wayFor(op, endpoint).Send(ctx, op.traffic, c.needsTurn(op), func(ctx context.Context) (*http.Request, error) {
		return c.request(ctx, op, endpoint.URL, token)
	})
}

func (c *Client) wayFor(op *Call, endpoint nodes.Target) *ways.Way {
	if op.reserved {
		return c.ways.At(endpoint).Reserved
	}
	return c.ways.At(endpoint).Shared
}

// checkAnswer returns nil for a success, and otherwise the problem that the node reported. It also
// remembers the revision and the leader that the answer names.
func (c *Client) checkAnswer(op *Call, a *Answer, endpoint nodes.Target) error {
	if revision, err := wire.ParseNumber(a.Header.Get(wire.HeaderRevision)); err == nil && a.Header.Get(wire.HeaderReplayed) != "true" {
		c.learnRevision(a.Header.Get(wire.HeaderStore), revision) // a replayed answer names an old one
	}
	err := problemIn(a)
	if op.isUnchanged(a) {
		err = nil
	}
	// A node that cannot serve the call may be wrong about the leader, or belong to another cluster.
	if op.Endpoint == "" && a.Status < http.StatusInternalServerError && a.Status != http.StatusTooManyRequests && !c.isLastingFault(a, err) {
		leader := a.Header.Get(wire.HeaderLeader)
		// A client asks for the status before its first write. This node answers, but the leader's
		// address may not. A short program should not have to find that out.
		if op.Path == wire.RouteStatus || op.Path == wire.RouteLogin {
			leader = ""
		}
		c.nodes.Learn(endpoint, a.Header.Get(wire.HeaderStore), leader)
	}
	return err
}

// problemIn returns the problem that a node has answered with, or nil for a success.
func problemIn(a *Answer) error {
	if a.Status/100 == 2 {
		return nil
	}
	kind, _, _ := mime.ParseMediaType(a.Header.Get("Content-Type"))
	problem := &Problem{}
	if kind != wire.TypeProblem || json.Unmarshal(a.Body, problem) != nil {
		err := fmt.Errorf("got %d %s without a reason", a.Status, http.StatusText(a.Status))
		return &fault.Error{Err: err, Sent: a.Status >= 500, Final: a.Status < 500}
	}
	return typedError(problem)
}

func (c *Client) request(ctx context.Context, op *Call, endpoint, token string) (*http.Request, error) {
	if op.compact != nil {
		op.Path, op.Query, op.Header, op.Body = op.compact.HTTP()
	}
	request, err := http.NewRequestWithContext(ctx, op.Method, endpoint+op.Path, bytes.NewReader(op.Body))
	if err != nil {
		return nil, fmt.Errorf("make request: %w", err)
	}
	if op.GetBody != nil {
		if request.Body, request.ContentLength, err = op.GetBody(); err != nil { // the transport closes it
			return nil, err
		}
		request.GetBody = nil
	}
	request.URL.RawQuery = op.Query.Encode()
	if op.Header != nil {
		request.Header = op.Header.Clone()
	}
	// Send the ID as Request-Id and not as Idempotency-Key. With an Idempotency-Key, net/http
	// retries by itself and does not report it. If the first copy took effect and the hidden second
	// one was refused, the client would wrongly conclude that nothing changed.
	if op.RequestID != "" {
		request.Header.Set(wire.HeaderRequestID, requestIDHeader(op.RequestID))
	}
	if op.mayBeSlow() {
		request.Header.Add(wire.HeaderPrefer, preferHeartbeat)
	}
	if op.RequestBase != nil {
		request.Header.Set(wire.HeaderRequestBase, wire.FormatNumber(*op.RequestBase))
	}
	if op.store != "" && request.Header.Get(wire.HeaderStore) == "" {
		request.Header.Set(wire.HeaderStore, op.store)
	}
	if token != "" {
		if err := c.CheckPrivate(request.URL); err != nil {
			return nil, err
		}
		request.Header.Set("Authorization", "Bearer "+token)
	}
	return request, nil
}
