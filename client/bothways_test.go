package client_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"path"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// The tests with a fake network use plain HTTP. If this fails, all other programs lose what they check.
func TestOverLink(t *testing.T) {
	runAgain(t,
		TestWriteOutcomes, TestEveryCode, TestContextEndsCall, TestReadIsNeverUnknown, TestFailover, TestSilentLeaderAddress,
		TestLeadersToTrust, TestOnlyEndpoints, TestCredentialNeedsTLS, TestRenewedCredential,
		TestRequestBase, TestWriteBeforeFirstElection, TestStreamedBodies, TestMisuse, TestRefusedButUnknown, TestNoLeaderIsReported,
		TestFollowReportsDeadline, TestFollowReportsOutage, TestSlowCallerKeepsWatch, TestFollowSkipsToNewestKeys,
		TestLeaseEndsInTime, TestLeaseEndsAfterSuspend, TestShortSuspendOnlyRenews, TestLostRenewalAnswer, TestRevokedLease,
		TestLeaseAfterWait, TestLeaseEndsWithItsHolder, TestContextEndsBeforeHandOver, TestLockWaitsPastExpiredRequest,
		TestLeaseEndsWithTheRight, TestAllStaysAtOneNode, TestLockWaits, TestUnheardGrantIsReleased,
		TestOverdueLeasesEndInTime, TestOutdatedBase, TestOwnPauseIsNoFaultOfTheNode,
	)
}

// runAgain runs tests under the name of t, which tells their helpers how to connect.
func runAgain(t *testing.T, tests ...func(*testing.T)) {
	for _, test := range tests {
		name := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		t.Run(strings.TrimPrefix(path.Ext(name), ".Test"), test)
	}
}

// connect is client.New with the kind of connection that the name of t asks for.
func connect(t *testing.T, cfg client.Config) (*client.Client, error) {
	c, err := client.New(cfg)
	if err != nil {
		return nil, err
	}
	t.Cleanup(c.Close)
	if n, ok := cfg.Transport.(*network); ok && strings.HasPrefix(t.Name(), "TestOverLink") {
		c.DialLinks(func(address string) (net.Conn, error) {
			host, _, _ := net.SplitHostPort(address)
			if !n.has(host) && !n.has(address) {
				return nil, errors.New("connection refused")
			}
			return acceptLink(t, n.serveLink), nil
		})
	}
	return c, nil
}

var hello = link.Frame{Kind: link.KindNode, Payload: (&link.Node{Name: "n1"}).Append(nil)}

// acceptLink returns a connection in memory. Its other end accepts an Upgrade and then runs serve.
func acceptLink(t *testing.T, serve func(upgrade *http.Request, frames *link.Conn)) net.Conn {
	ours, theirs := net.Pipe()
	context.AfterFunc(t.Context(), func() { ours.Close() })
	go func() {
		frames := link.NewConn(ours, ours)
		defer frames.Close()
		if upgrade, err := http.ReadRequest(bufio.NewReader(ours)); err == nil {
			io.WriteString(ours, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: "+link.Protocol+"\r\n\r\n")
			frames.Send(hello)
			serve(upgrade, frames)
		}
	}()
	return theirs
}

func (n *network) has(host string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.nodes[host] != nil
}

// serveLink lets the nodes of n answer the calls on a link.
func (n *network) serveLink(upgrade *http.Request, frames *link.Conn) {
	all, stop := context.WithCancel(context.Background())
	defer stop()
	streams, cancels := map[uint32]*link.Stream{}, map[uint32]func(){}
	for f, err := frames.Read(); err == nil; f, err = frames.Read() {
		switch f.Kind {
		case link.KindPing:
			frames.Send(hello)
		case link.KindCancel:
			cancels[f.ID]()
		case link.KindData, link.KindCredit:
			streams[f.ID].Receive(f)
		default:
			head, body := requestOf(f)
			ctx, cancel := context.WithCancel(all)
			stream := link.NewStream(frames, f.ID, head.Length)
			streams[f.ID], cancels[f.ID] = stream, cancel
			context.AfterFunc(ctx, func() { stream.End(ctx.Err()) })
			r, _ := http.NewRequestWithContext(ctx, head.Method, "http://"+upgrade.Host+head.Target, io.MultiReader(bytes.NewReader(body), stream))
			r.Header, head.Header["Authorization"] = head.Header, upgrade.Header["Authorization"]
			id := f.ID
			go func() { frames.Send(link.Frame{Kind: n.respond(r, frames, id, stream), ID: id}) }()
		}
	}
}

func requestOf(f link.Frame) (head link.Request, body []byte) {
	if f.Kind == link.KindRequest {
		head.Parse(f.Payload)
		return head, nil
	}
	var call link.Call
	call.Parse(f.Payload)
	method, _ := call.Op.Route()
	path, query, header, body := call.HTTP()
	return link.Request{Method: method, Target: path + "?" + query.Encode(), Header: header}, body
}

// respond answers r, and returns the kind of the last frame.
func (n *network) respond(r *http.Request, frames *link.Conn, id uint32, stream *link.Stream) link.Kind {
	if !n.has(r.Host) {
		frames.Send(link.Frame{Kind: link.KindClosing})
		return link.KindReject
	}
	response, err := n.RoundTrip(r)
	if err != nil {
		return link.KindAbort
	}
	closeBody := sync.OnceFunc(func() { response.Body.Close() })
	defer closeBody()
	context.AfterFunc(r.Context(), closeBody)
	head := link.Response{Status: response.StatusCode, Header: response.Header}
	frames.Send(link.Frame{Kind: link.KindResponse, ID: id, Payload: head.Append(nil)})
	if _, err := io.Copy(stream, response.Body); err != nil {
		return link.KindAbort
	}
	return link.KindEnd
}
