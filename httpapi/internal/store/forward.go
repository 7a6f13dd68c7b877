package store

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/internal/answer"
	"github.com/fencekv/fencekv/httpapi/internal/call"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Forwarder forwards whole HTTP requests to the leader: acquires that wait, and changes of
// members. All other commands go through cluster.Node.Propose, which has its own way to the
// leader.
//
// A follower can't redirect the caller instead. Some clients follow a redirected POST with a
// GET, or drop its headers.
type Forwarder struct {
	node    ForwardNode
	name    string // of the node
	log     hclog.Logger
	answers *answer.Sender
	proxy   *httputil.ReverseProxy
}

// ForwardNode is the part of a node that a Forwarder uses.
type ForwardNode interface {
	Leader() (cluster.Peer, bool)
	WhileLeads(ctx context.Context, leader string) (context.Context, context.CancelFunc)
	DialHTTP(ctx context.Context, member string) (net.Conn, error)
}

// NewForwarder returns the Forwarder of the node with this name.
func NewForwarder(node ForwardNode, name string, log hclog.Logger, answers *answer.Sender) *Forwarder {
	f := &Forwarder{node: node, name: name, log: log, answers: answers}
	// All requests share one connection, because thousands of callers may wait for locks.
	var http2 http.Protocols
	http2.SetUnencryptedHTTP2(true) // the connection itself is encrypted
	f.proxy = &httputil.ReverseProxy{
		Rewrite: f.rewrite,
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
				member, _, err := net.SplitHostPort(address)
				if err != nil {
					return nil, err
				}
				return node.DialHTTP(ctx, member)
			},
			// The connection itself needs early pings to tell whether it is dead or the leader is slow.
			HTTP2:              &http.HTTP2Config{SendPingTimeout: 400 * time.Millisecond, PingTimeout: 10 * time.Second},
			Protocols:          &http2,
			MaxConnsPerHost:    1,
			IdleConnTimeout:    call.IdleTimeout / 2, // shorter than the leader's, so it never closes one that is about to be used
			DisableCompression: true,
		},
		ModifyResponse: checkLeads,
		ErrorHandler:   f.sendFailure,
		ErrorLog:       log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	return f
}

// forwarding is a request on its way to the leader.
type forwarding struct {
	leader    string // its name
	caller    string // HeaderCaller
	call      *call.Call
	maybeSent atomic.Bool // the leader may have received something
	noLeader  bool        // the request has reached no leader, and has no answer yet
}

type forwardingKey struct{}

// forwardedHeaders are the headers that the leader needs, apart from the request ID.
var forwardedHeaders = []string{wire.HeaderRequestBase, wire.HeaderReason, wire.HeaderNow, "Content-Type", cluster.HeaderKnownLevel}

// ToLeader forwards a request to the leader, once, and answers with the leader's answer. ctx is that of c,
// or ends sooner. If the request reaches no leader, it answers nothing and returns errNoLeader.
func (f *Forwarder) ToLeader(ctx context.Context, w http.ResponseWriter, c *call.Call, patience time.Duration) error {
	leader, _ := f.node.Leader() // its name is enough, and is known before its address
	if leader.Name == "" || call.ForwardedBy(c.Request) != "" || leader.Name == f.name {
		return errNoLeader
	}
	caller, err := json.Marshal(c.Who)
	if err != nil {
		return err
	}
	request := &forwarding{call: c, leader: leader.Name, caller: string(caller)}
	ctx, stop := f.node.WhileLeads(ctx, leader.Name)
	defer stop()
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, forwardingKey{}, request), patience)
	defer cancel()
	// net/http sends a request again only if it has written nothing of it, and then it asks
	// for another connection.
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { request.maybeSent.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { request.maybeSent.Store(true) },
	})
	body := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(c.Data)), nil }
	r := c.WithContext(ctx)
	r.Body, _ = body()
	r.GetBody = body
	r.ContentLength = int64(len(c.Data))
	r.TransferEncoding = nil
	call.ExtendAnswerTime(w, patience)
	clear(w.Header()) // the leader's answer has all headers
	f.proxy.ServeHTTP(w, r)
	if request.noLeader {
		return errNoLeader
	}
	return nil
}

var errNoLeader = &cluster.Error{Reason: cluster.NoLeader, RetryAfter: time.Second}

// checkLeads returns errNoLeader for the response of a node that does not lead.
func checkLeads(response *http.Response) error {
	if response.StatusCode != http.StatusServiceUnavailable {
		return nil
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, call.MaxJSONBody))
	response.Body = io.NopCloser(bytes.NewReader(body))
	var refusal wire.Problem
	if json.Unmarshal(body, &refusal) == nil && refusal.Code == wire.CodeNoLeader {
		return errNoLeader
	}
	return err
}

// rewrite builds the request to the leader.
//
// The request ID goes into Request-Id. If it were in Idempotency-Key, net/http would send the
// request again after a failure. But then the outcome is unknown, and the caller must decide.
//
// The headers come from the original request. The proxy has removed those that the caller's
// Connection header names, and a caller must not be able to remove a precondition.
func (f *Forwarder) rewrite(p *httputil.ProxyRequest) {
	request := p.In.Context().Value(forwardingKey{}).(*forwarding)
	p.Out.URL.Scheme, p.Out.URL.Host, p.Out.Host = "http", request.leader, request.leader
	header := make(http.Header)
	for _, name := range forwardedHeaders {
		if text, given := call.HeaderValue(p.In.Header, name); given {
			header.Set(name, text)
		}
	}
	if request.call.RequestID != "" && slices.Contains(request.call.Accepted, wire.HeaderRequestID) {
		header.Set(wire.HeaderRequestID, wire.FormatRequestID(request.call.RequestID))
	}
	if prefer := p.In.Header[wire.HeaderPrefer]; prefer != nil && !call.IsOnLink(p.In) && request.call.Is(call.WaitsForLock) { // this node sends the heartbeats of other requests
		header[wire.HeaderPrefer] = prefer
	} else if request.call.ConfirmsGrant() {
		header.Set(wire.HeaderPrefer, wire.PreferConfirm)
	}
	if f.answers.Proxies.MayHaveCarried(p.In) {
		header.Set(answer.HeaderVia, "1.1 proxy")
	}
	header.Set(call.HeaderCaller, request.caller)
	header.Set(call.HeaderAddress, p.In.RemoteAddr)
	p.Out.Header = header
}

// sendFailure answers if the leader may have got the request, but did not answer.
func (f *Forwarder) sendFailure(w http.ResponseWriter, r *http.Request, err error) {
	request := r.Context().Value(forwardingKey{}).(*forwarding)
	f.answers.SetCommonHeaders(w, r.Method)
	if request.call.RequestID != "" {
		w.Header().Set(wire.HeaderIdempotencyKey, wire.FormatRequestID(request.call.RequestID))
	}
	f.log.Debug("forward", "leader", request.leader, "sent", request.maybeSent.Load(), "error", err)
	if request.noLeader = errors.Is(err, errNoLeader) || !request.maybeSent.Load(); request.noLeader {
		return
	}
	p := &problem.Problem{Code: wire.CodeOutcomeUnknown, Unknown: true}
	f.answers.Audit.AddProblem(request.call, p) // the leader may have died before it wrote its line
	if op := request.call.ForwardedOp; op != nil {
		f.answers.Writes.Add(request.call, op, nil, nil, p)
	}
	f.answers.SendProblem(w, request.call, p)
}

// RoundTrip sends r to the member that is its host.
func (f *Forwarder) RoundTrip(r *http.Request) (*http.Response, error) {
	return f.proxy.Transport.RoundTrip(r)
}

// CloseIdle closes the idle connections to other nodes.
func (f *Forwarder) CloseIdle() {
	if t, ok := f.proxy.Transport.(*http.Transport); ok {
		t.CloseIdleConnections()
	}
}
