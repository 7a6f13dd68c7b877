package contract

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// newLinkAdapter returns the Go client with its default transport, whose connections are pipes to cluster.
func newLinkAdapter(t *testing.T, cluster *playedCluster) adapter {
	a := &goAdapter{t: t, start: time.Now()}
	cluster.seesConnections = true
	a.config = client.Config{Dial: func(_ context.Context, _, address string) (net.Conn, error) {
		if a.ask(event{AtMs: a.now(), Connect: "http://" + address}).Fault != "" {
			return nil, errors.New("connection refused")
		}
		near, far := net.Pipe()
		_, node, _ := net.SplitHostPort(address) // net/http has joined them
		go (&nodeConn{adapter: a, cluster: cluster, node: node, conn: far}).serve()
		return near, nil
	}}
	return a.run
}

// nodeConn is a played node's end of a connection. It speaks HTTP/1.1 until the client asks for a link.
type nodeConn struct {
	adapter *goAdapter
	cluster *playedCluster
	node    string
	conn    net.Conn
}

func (c *nodeConn) serve() {
	ctx, cancel := context.WithCancel(c.adapter.t.Context())
	defer cancel()
	context.AfterFunc(ctx, func() { c.conn.Close() })
	if outage := c.cluster.during(down, c.node, c.adapter.now(), math.Inf(1)); outage != nil {
		defer time.AfterFunc(duration(outage.fromMs-c.adapter.now()), cancel).Stop()
	}
	in := bufio.NewReader(c.conn)
	for first := true; ; first = false {
		request, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		body, _ := io.ReadAll(request.Body) // the next read fails too
		response := c.respond(ctx, link.Request{Method: request.Method, Target: request.RequestURI, Header: request.Header}, body, first)
		if response == nil {
			return
		}
		response.TransferEncoding = []string{"chunked"}
		if response.StatusCode == http.StatusNotModified {
			response.Body = nil
		}
		if request.URL.Path == wire.RouteLink {
			response.Header.Set("Connection", "Upgrade")
			response.Header.Set("Upgrade", link.Protocol)
			response = &http.Response{StatusCode: http.StatusSwitchingProtocols, Header: response.Header}
		}
		response.ProtoMajor, response.ProtoMinor = 1, 1
		_ = response.Write(c.conn) // the next read fails too
		if request.URL.Path == wire.RouteLink {
			c.serveLink(ctx, link.NewConn(c.conn, in))
			return
		}
	}
}

func (c *nodeConn) serveLink(ctx context.Context, frames *link.Conn) {
	defer frames.Close()
	names := link.Node{Name: "n" + c.node, Leader: endpointPrefix + c.cluster.leader}
	pong := link.Frame{Kind: link.KindNode, Payload: names.Append(nil)}
	frames.Send(pong)
	cancels := map[uint32]context.CancelFunc{}
	uploads := map[uint32]func(piece []byte){}
	for {
		frame, err := frames.Read()
		if err != nil {
			return
		}
		switch frame.Kind {
		case link.KindPing:
			c.whenRunning(func() { frames.Send(pong) })
		case link.KindCancel:
			c.whenRunning(cancels[frame.ID])
		case link.KindCall, link.KindRequest:
			var call context.Context
			call, cancels[frame.ID] = context.WithCancel(ctx)
			request, body := c.parse(frame)
			uploads[frame.ID] = func(piece []byte) {
				body = append(body, piece...)
				if int64(len(body)) >= request.Length {
					go func() { sendResponse(frames, frame.ID, c.respond(call, request, body, false)) }()
				}
			}
			uploads[frame.ID](nil)
		case link.KindData:
			uploads[frame.ID](frame.Payload)
		}
	}
}

// whenRunning calls do as soon as the node is not frozen. A slow node still reads its links.
func (c *nodeConn) whenRunning(do func()) {
	nowMs := c.adapter.now()
	atMs := nowMs + promptMs
	if f := c.cluster.during(frozen, c.node, nowMs, nowMs); f != nil {
		atMs = f.toMs
	}
	time.AfterFunc(duration(atMs-nowMs), do)
}

func (c *nodeConn) parse(frame link.Frame) (request link.Request, body []byte) {
	var err error
	if frame.Kind == link.KindRequest {
		err = request.Parse(frame.Payload)
	} else {
		var call link.Call
		err = call.Parse(frame.Payload)
		request.Method, _ = call.Op.Route()
		request.Target, _, request.Header, body = call.HTTP()
	}
	if err != nil {
		c.adapter.t.Error(err)
	}
	return request, bytes.Clone(body)
}

// respond waits for the cluster's response. It returns nil if the call or the connection ends before.
func (c *nodeConn) respond(ctx context.Context, r link.Request, body []byte, connects bool) *http.Response {
	response, _ := c.adapter.exchange(ctx, event{Method: r.Method, URL: endpointPrefix + c.node + r.Target, Body: string(body), connects: connects}, r.Header)
	if response == nil && ctx.Err() == nil {
		c.conn.Close()
	}
	return response
}

func sendResponse(frames *link.Conn, id uint32, response *http.Response) {
	if response == nil {
		frames.Send(link.Frame{Kind: link.KindAbort, ID: id})
		return
	}
	head := link.Response{Status: response.StatusCode, Header: response.Header}
	frames.Queue(link.Frame{Kind: link.KindResponse, ID: id, Payload: head.Append(nil)})
	if body, _ := io.ReadAll(response.Body); len(body) > 0 { // it is in memory
		frames.Queue(link.Frame{Kind: link.KindData, ID: id, Payload: body})
	}
	frames.Send(link.Frame{Kind: link.KindEnd, ID: id})
}
