package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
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
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// forwarder forwards whole HTTP requests to the leader: acquires that wait, and changes of
// members. All other commands go through cluster.Node.Propose, which has its own way to the
// leader.
//
// A follower can't redirect the caller instead. Some clients follow a redirected POST with a
// GET, or drop its headers.
type forwarder struct {
	node    Node
	name    string // of the node
	log     hclog.Logger
	answers *answerer
	proxy   *httputil.ReverseProxy
}

func newForwarder(node Node, name string, log hclog.Logger, answers *answerer) *forwarder {
	f := &forwarder{node: node, name: name, log: log, answers: answers}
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
			IdleConnTimeout:    idleTimeout / 2, // shorter than the leader's, so it never closes one that is about to be used
			DisableCompression: true,
		},
		ErrorHandler: f.sendFailure,
		ErrorLog:     log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	return f
}

type memberKey struct{}

// withMember notes in the context of a connection which node forwards requests on it. Connections of
// clients have no method Member.
func withMember(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := conn.(interface{ Member() string }); ok {
		return context.WithValue(ctx, memberKey{}, c.Member())
	}
	return ctx
}

// forwardedBy returns the server ID of the node that forwarded a request. It is empty if the request
// came from a client.
func forwardedBy(r *http.Request) string {
	member, _ := r.Context().Value(memberKey{}).(string)
	return member
}

// headerCaller says in JSON who sent a forwarded request. The other node has checked the credential, and
// never passes it on.
const headerCaller = nodePrefix + "Principal"

// headerAddress is the address and port of the client who sent a forwarded request.
const headerAddress = nodePrefix + "Address"

// forwardedCaller returns who sent a request to the node that forwarded it.
func forwardedCaller(r *http.Request) (who fsm.Who, err error) {
	text, _ := headerValue(r.Header, headerCaller)
	if err := json.Unmarshal([]byte(text), &who); err != nil {
		return fsm.Who{}, invalid(headerCaller, "is missing or malformed")
	}
	return who, nil
}

// forwarding is a request on its way to the leader.
type forwarding struct {
	leader    string // its name
	caller    string // headerCaller
	requestID string
	sendID    bool          // as a header
	original  *http.Request // as the caller sent it
	maybeSent atomic.Bool   // the leader may have received something
}

type forwardingKey struct{}

// forwardedHeaders are the headers that the leader needs, apart from the request ID.
var forwardedHeaders = []string{wire.HeaderRequestBase, wire.HeaderReason, "Content-Type", cluster.HeaderKnownLevel}

// toLeader forwards a request to the leader, once, and answers with the leader's answer.
func (f *forwarder) toLeader(w http.ResponseWriter, c *call, patience time.Duration) error {
	leader, _ := f.node.Leader() // its name is enough, and is known before its address
	if leader.Name == "" || forwardedBy(c.Request) != "" || leader.Name == f.name {
		return refuse(wire.CodeNoLeader)
	}
	caller, err := json.Marshal(c.who)
	if err != nil {
		return err
	}
	request := &forwarding{original: c.Request, leader: leader.Name, caller: string(caller), requestID: c.requestID, sendID: slices.Contains(c.accepted, wire.HeaderRequestID)}
	ctx, stop := f.node.WhileLeads(c.Context(), leader.Name)
	defer stop()
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, forwardingKey{}, request), patience)
	defer cancel()
	// net/http sends a request again only if it has written nothing of it, and then it asks
	// for another connection.
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { request.maybeSent.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { request.maybeSent.Store(true) },
	})
	body := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(c.body)), nil }
	r := c.WithContext(ctx)
	r.Body, _ = body()
	r.GetBody = body
	r.ContentLength = int64(len(c.body))
	r.TransferEncoding = nil
	extendAnswerTime(w, patience)
	clear(w.Header()) // the leader's answer has all headers
	f.proxy.ServeHTTP(w, r)
	return nil
}

// rewrite builds the request to the leader.
//
// The request ID goes into Request-Id. If it were in Idempotency-Key, net/http would send the
// request again after a failure. But then the outcome is unknown, and the caller must decide.
//
// The headers come from the original request. The proxy has removed those that the caller's
// Connection header names, and a caller must not be able to remove a precondition.
func (f *forwarder) rewrite(p *httputil.ProxyRequest) {
	request := p.In.Context().Value(forwardingKey{}).(*forwarding)
	p.Out.URL.Scheme, p.Out.URL.Host, p.Out.Host = "http", request.leader, request.leader
	header := make(http.Header)
	for _, name := range forwardedHeaders {
		if text, given := headerValue(p.In.Header, name); given {
			header.Set(name, text)
		}
	}
	if request.requestID != "" && request.sendID {
		header.Set(wire.HeaderRequestID, wire.FormatRequestID(request.requestID))
	}
	if prefer := p.In.Header[wire.HeaderPrefer]; prefer != nil && !isOnLink(p.In) && request.sendID { // this node sends the heartbeats of other requests
		header[wire.HeaderPrefer] = prefer
	}
	if f.answers.proxies.mayHaveCarried(p.In) {
		header.Set(headerVia, "1.1 proxy")
	}
	header.Set(headerCaller, request.caller)
	header.Set(headerAddress, p.In.RemoteAddr)
	p.Out.Header = header
}

// sendFailure answers if the leader did not.
func (f *forwarder) sendFailure(w http.ResponseWriter, r *http.Request, err error) {
	request := r.Context().Value(forwardingKey{}).(*forwarding)
	f.answers.setCommonHeaders(w, r.Method)
	if request.requestID != "" {
		w.Header().Set(wire.HeaderIdempotencyKey, wire.FormatRequestID(request.requestID))
	}
	f.log.Debug("forward", "leader", request.leader, "sent", request.maybeSent.Load(), "error", err)
	if request.maybeSent.Load() {
		f.answers.sendProblem(w, r, &problem{code: wire.CodeOutcomeUnknown, unknown: true})
		return
	}
	f.answers.sendProblem(w, request.original, refuse(wire.CodeNoLeader))
}

func (f *forwarder) closeIdle() {
	if t, ok := f.proxy.Transport.(*http.Transport); ok {
		t.CloseIdleConnections()
	}
}
