package httpapi_test

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/test/kit/apicheck"
)

// rawLink is a link without the good manners of package client.
type rawLink struct {
	t      *testing.T
	conn   net.Conn
	frames *link.Conn
	lastID uint32
	calls  sync.Map // *rawCall by ID
	closed chan struct{}

	checker *apicheck.Checker
}

type rawCall struct {
	id    uint32
	begun chan struct{} // closed when kind and head are set
	kind  link.Kind     // of the first frame of the answer
	head  link.Response
	body  *link.Stream

	request link.Request // for a compact call, the same in HTTP
}

// upgrade asks for a link. Headers are "Name: value" lines. The link is nil unless the status is 101.
func (s *site) upgrade(headers ...string) (*rawLink, int) {
	s.t.Helper()
	conn, _ := s.serve().dial(s.t.Context(), "", "")
	r, _ := http.NewRequest("GET", "http://localhost"+wire.RouteLink, nil)
	r.Header = headerOf(append([]string{"Connection: Upgrade", "Upgrade: " + link.Protocol}, headers...))
	r.Host = cmp.Or(r.Header.Get("Host"), r.Host)
	r.Write(conn)
	in := bufio.NewReader(conn)
	response, err := http.ReadResponse(in, r)
	if err != nil {
		s.t.Fatal(err)
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		conn.Close()
		return nil, response.StatusCode
	}
	s.handler.checker.Check(r, apicheck.Answer{Status: response.StatusCode, Header: response.Header})
	l := &rawLink{t: s.t, conn: conn, frames: link.NewConn(conn, in), closed: make(chan struct{}), checker: s.handler.checker}
	s.t.Cleanup(l.frames.Close)
	go l.read()
	return l, response.StatusCode
}

func headerOf(lines []string) http.Header {
	header := http.Header{}
	for _, line := range lines {
		name, text, _ := strings.Cut(line, ": ")
		header.Set(name, text)
	}
	return header
}

func (l *rawLink) read() {
	defer close(l.closed)
	for f, err := l.frames.Read(); err == nil; f, err = l.frames.Read() {
		found, _ := l.calls.Load(f.ID)
		switch c, ok := found.(*rawCall); {
		case !ok:
		case f.Kind == link.KindData || f.Kind == link.KindCredit:
			c.body.Receive(f)
		case f.Kind == link.KindEnd:
			c.body.End(io.EOF)
		case f.Kind == link.KindAbort:
			c.body.End(io.ErrUnexpectedEOF)
		default:
			if c.kind = f.Kind; f.Kind == link.KindResponse {
				c.head.Parse(f.Payload)
			} else {
				c.body.End(io.EOF)
			}
			close(c.begun)
		}
	}
}

func (l *rawLink) isClosed() bool {
	synctest.Wait()
	select {
	case <-l.closed:
		return true
	default:
		return false
	}
}

func (l *rawLink) start(kind link.Kind, request link.Request, payload []byte) *rawCall {
	l.lastID++
	c := &rawCall{id: l.lastID, request: request, begun: make(chan struct{}), body: link.NewStream(l.frames, l.lastID, math.MaxInt64)}
	l.calls.Store(c.id, c)
	l.frames.Send(link.Frame{Kind: kind, ID: c.id, Payload: payload})
	return c
}

func (l *rawLink) call(c link.Call) *rawCall {
	method, route := c.Op.Route()
	return l.start(link.KindCall, link.Request{Method: method, Target: route + wire.KeyPath(c.Key)}, c.Append(nil))
}

// announce sends a request without its body.
func (l *rawLink) announce(method, target string, length int, headers ...string) *rawCall {
	r := link.Request{Method: method, Target: target, Length: int64(length), Header: headerOf(headers)}
	return l.start(link.KindRequest, r, r.Append(nil))
}

func (l *rawLink) request(method, target, body string, headers ...string) *rawCall {
	c := l.announce(method, target, len(body), headers...)
	io.WriteString(c.body, body)
	return c
}

// answer waits for the whole answer. Its status is 0 if it is no Response.
func (l *rawLink) answer(c *rawCall) *answer {
	l.t.Helper()
	<-c.begun
	body, err := io.ReadAll(c.body)
	if err != nil {
		l.t.Fatal(err)
	}
	r, err := http.NewRequest(c.request.Method, c.request.Target, nil)
	if err == nil && c.kind == link.KindResponse && link.Carries(r.URL.Path) {
		r.Header = c.request.Header
		l.checker.Check(r, apicheck.Answer{Status: c.head.Status, Header: c.head.Header, Body: body})
	}
	return &answer{t: l.t, what: fmt.Sprint("call ", c.id), status: c.head.Status, header: c.head.Header, body: string(body)}
}

// gets asserts the kind of the answer to a compact call.
func (l *rawLink) gets(want link.Kind, call link.Call) {
	l.t.Helper()
	c := l.call(call)
	if a := l.answer(c); c.kind != want {
		l.t.Fatalf("%+v got a frame of kind %d, want %d: %s", call, c.kind, want, a.body)
	}
}

// If this fails, a website can use a node through its visitor's browser, or a link reaches routes
// that a proxy blocks.
func TestLinkUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		for header, want := range map[string]int{"Host: evil.example": 421, "Origin: https://evil.example": 403, "Upgrade: fencekv-link/2": 400} {
			_, status := s.upgrade(header)
			equal(t, header, want, status)
		}
		l, _ := s.upgrade()
		for _, target := range []string{wire.RouteBackup, wire.RouteLink, "/v1/kv%2F../backup", "%"} {
			l.answer(l.request("GET", target, "")).fails(wire.CodeRouteNotFound)
		}
		l.answer(l.request("GET", "/v1/kv/k", "", "Fencekv-Principal: {}")).fails(wire.CodeInvalidRequest)
	})
}

// If this fails, a restart of a node cuts off calls, or never ends.
func TestLinkDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		l, _ := s.upgrade()
		watch, put := l.request("GET", wire.RouteWatch, ""), l.announce("PUT", "/v1/kv/k", 1)
		synctest.Wait()
		s.handler.Drain()
		ended := make(chan error, 1)
		go func() { ended <- s.handler.AwaitLinks(t.Context()) }()
		time.Sleep(3 * time.Second)
		equal(t, "the watch says why it ends", true, strings.Contains(l.answer(watch).body, "shutting down"))
		l.gets(link.KindReject, link.Call{Op: link.Put, Key: "late", RequestID: "x"})
		s.do("GET", "/v1/kv/late", "").fails(wire.CodeKeyNotFound)
		_, status := s.upgrade()
		equal(t, "a new link", 503, status)
		equal(t, "shutdowns before the last answer", 0, len(ended))
		io.WriteString(put.body, "v")
		l.answer(put).is(201, wire.Applied)
		time.Sleep(2 * time.Second)
		equal(t, "shutdowns after it", 1, len(ended))
		equal(t, "closed", true, l.isClosed())
	})
}

// If this fails, one connection can use up a node's memory.
func TestLinkLimits(t *testing.T) {
	var upload *rawCall
	for name, test := range map[string]struct {
		most int
		send func(*rawLink)
	}{
		"calls": {link.MaxCalls, func(l *rawLink) { l.call(link.Call{Key: "k"}) }},
		"bytes": {link.MaxBytes/link.Window - 1, func(l *rawLink) { l.announce("PUT", "/v1/kv/k", link.Window) }},
		"unread body": {link.Window / link.MaxPayload, func(l *rawLink) {
			if upload == nil { // it waits for the newest rights
				upload = l.announce("PUT", "/v1/kv/k", 1<<20, "Authorization: twice")
			}
			l.frames.Send(link.Frame{Kind: link.KindData, ID: upload.id, Payload: make([]byte, link.MaxPayload)})
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newGuarded(t)
			g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "ops", Grants: []fsm.Grant{{Rights: everything}}, Limits: fsm.PrincipalLimits{InFlight: 5000}}}})
			g.node.away = true
			l, _ := g.upgrade(g.bearer("ops"))
			for range test.most {
				test.send(l)
			}
			equal(t, name+": closed at the limit", false, l.isClosed())
			test.send(l)
			equal(t, name+": closed above it", true, l.isClosed())
			equal(t, name+": requests that still count", 0, g.handler.Requests())
			time.Sleep(time.Minute)
		})
	}
}

// If this fails, calls and connections that nobody needs stay for ever.
func TestLinkDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.node.away = true
		l, _ := s.upgrade()
		l.answer(l.call(link.Call{Key: "k"})).fails(wire.CodeNotReady)
		l.answer(l.announce("PUT", "/v1/kv/k", 1)).fails(wire.CodeInvalidRequest)
		time.Sleep(5 * time.Minute)
		equal(t, "an idle link is closed", true, l.isClosed())
		l, _ = s.upgrade()
		s.handler.Close()
		equal(t, "closed with the handler", true, l.isClosed())
	})
}

// If this fails, a large value or a watch that nobody reads stops all other calls of a program.
func TestLinkUnreadAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		settings := s.node.Settings()
		settings.MaxValue = 1 << 20
		s.node.do(t, &fsm.Configure{Settings: settings})
		l, _ := s.upgrade()
		watch := l.request("GET", wire.RouteWatch, "")
		<-watch.begun
		value := strings.Repeat("01234567", 1<<17)
		l.answer(l.request("PUT", "/v1/kv/large", value)).is(201, wire.Applied)
		late, never, start := l.call(link.Call{Key: "large"}), l.call(link.Call{Key: "large"}), time.Now()
		synctest.Wait()
		l.gets(link.KindResult, link.Call{Op: link.Put, Key: "small", RequestID: "x"})
		equal(t, "time of a small call", 0, time.Since(start))
		equal(t, "the large value is complete", true, l.answer(late).body == value)
		time.Sleep(10 * time.Second)
		for _, c := range []*rawCall{watch, never} {
			if n, err := io.Copy(io.Discard, c.body); n != link.Window || err == nil {
				t.Errorf("call %d: %d bytes, and then %v", c.id, n, err)
			}
		}
		l.gets(link.KindResult, link.Call{Key: "small"})
	})
}

const waitingAcquire = `{"holder":"B","ttlMs":1000,"waitMs":3600000}`

// If this fails, a lock goes to a caller that has given up.
func TestLinkCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.acquire("k", "A")
		l, _ := s.upgrade()
		waiters := func(when string, want int) {
			synctest.Wait()
			state, _ := s.node.own()
			equal(t, "waiters "+when, want, int(state.Counts().Waiters))
		}
		first := l.request("POST", "/v1/acquire/k", waitingAcquire)
		l.request("POST", "/v1/acquire/k", waitingAcquire)
		waiters("at first", 2)
		l.frames.Send(link.Frame{Kind: link.KindCancel, ID: first.id})
		waiters("after a cancel", 1)
		l.frames.Close()
		waiters("after the link broke", 0)
	})
}

// If this fails, a credential works for as long as its connection stays open.
func TestLinkOutlivesCredential(t *testing.T) {
	for _, how := range []string{"revoked", "expired", "revoked at the leader"} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(time.UnixMilli(fakeStartMs)))
			g := newGuarded(t)
			secret := g.secrets["bill"]
			g.change(&fsm.ChangeAccess{Credentials: []fsm.Credential{{ID: secret.ID, Principal: "bill", Sum: secret.Sum, Expires: fakeStartMs + 60_000}}})
			l, _ := g.upgrade(g.bearer("bill"))
			l.gets(link.KindResult, link.Call{Op: link.Put, Key: "app/bill/k", RequestID: "x"})
			l.gets(link.KindResult, link.Call{Op: link.Acquire, Key: "app/bill/k", RequestID: "y", Holder: "A", TTLMs: 3_600_000})
			watch, acquire := l.request("GET", "/v1/watch?prefix=app/bill/", ""), l.request("POST", "/v1/acquire/app/bill/k", waitingAcquire)
			synctest.Wait()
			before, _ := g.node.own()
			if how == "expired" {
				time.Sleep(time.Minute)
			} else {
				g.change(&fsm.ChangeAccess{RemoveCredentials: []string{secret.ID}})
			}
			start := time.Now()
			equal(t, how+": the watch says why it ends", true, strings.Contains(l.answer(watch).body, "unauthenticated"))
			l.answer(acquire).problem()
			equal(t, how+": time until the open calls end", 0, time.Since(start))
			if how == "revoked at the leader" {
				g.node.mu.Lock()
				g.node.lag = before
				g.node.mu.Unlock()
			}
			l.answer(l.call(link.Call{Op: link.Put, Key: "app/bill/x", RequestID: "z"})).fails(wire.CodeUnauthenticated)
			l.answer(l.call(link.Call{Key: "app/bill/k"})).fails(wire.CodeUnauthenticated)
		})
	}
}

// If this fails, a principal escapes its limits, or a value its schema, by using a link.
func TestLinkQuotasAndNewSchema(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t)
		g.change(&fsm.ChangeAccess{Principals: []fsm.Principal{{Name: "bill", Grants: []fsm.Grant{{Rights: everything}}, Limits: fsm.PrincipalLimits{InFlight: 1, Rate: 2}}}})
		l, _ := g.upgrade(g.bearer("bill"))
		start := time.Now()
		for i := range 5 {
			l.answer(l.call(link.Call{Op: link.Put, Key: "k", RequestID: fmt.Sprint(i)}))
		}
		equal(t, "time for five writes", 1900*time.Millisecond, time.Since(start))
		time.Sleep(time.Second)
		g.node.beforeNext(func() { g.as("ops", "PUT", "/v1/kv/_schema/n", `{"type":"integer"}`) })
		l.answer(l.call(link.Call{Op: link.Put, Key: "n", Value: []byte("x"), RequestID: "n"})).fails(wire.CodeSchemaViolation)
		time.Sleep(time.Second)
		l.gets(link.KindResult, link.Call{Op: link.Put, Key: "without-schema", RequestID: "w"})
		g.node.away = true
		l.call(link.Call{Key: "k"})
		equal(t, "limit", "inFlight", l.answer(l.call(link.Call{Key: "k"})).fails(wire.CodeTooManyRequests).Limit)
	})
}

// If this fails, a stranger can crash a node, or take its places for good.
func FuzzLink(f *testing.F) {
	for op := range link.Ops {
		call := link.Call{Op: op, Key: "k", RequestID: "x", Holder: "A", TTLMs: 1000, LeaseID: "l"}
		f.Add(link.Frame{Kind: link.KindCancel, ID: 1}.Append(link.Frame{Kind: link.KindCall, ID: 1, Payload: call.Append(nil)}.Append(nil)))
	}
	for _, r := range []link.Request{{Method: "PUT", Target: "/v1/kv/k", Length: 1}, {Method: "GET", Target: wire.RouteWatch}} {
		f.Add(link.Frame{Kind: link.KindData, ID: 1, Payload: []byte{1}}.Append(link.Frame{Kind: link.KindRequest, ID: 1, Payload: r.Append(nil)}.Append(nil)))
	}
	f.Fuzz(func(t *testing.T, frames []byte) {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, func(c *httpapi.Config) {
				c.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Error, Output: complaints{t}})
			})
			l, _ := s.upgrade()
			l.conn.Write(frames)
			synctest.Wait()
			l.frames.Close()
			time.Sleep(time.Minute)
			equal(t, "calls that still count", 0, s.handler.Requests()+s.handler.Watchers())
		})
	})
}
