package httpapi_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
)

// gatedNode stops requests for the host voter.example at the check of their host, while gate is locked.
type gatedNode struct {
	httpapi.Node
	gate *sync.Mutex
}

func (n gatedNode) VoterURLs() []string {
	n.gate.Lock()
	defer n.gate.Unlock()
	return []string{"http://voter.example:8700"}
}

// unreadLink opens a link whose frames the test reads itself.
func (s *site) unreadLink() *link.Conn {
	ours, theirs := net.Pipe()
	s.serve() <- connFrom{theirs, "192.0.2.9:1"}
	fmt.Fprintf(ours, "GET %s HTTP/1.1\r\nHost: voter.example\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", wire.RouteLink, link.Protocol)
	in := bufio.NewReader(ours)
	if _, err := http.ReadResponse(in, nil); err != nil {
		s.t.Fatal(err)
	}
	frames := link.NewConn(ours, in)
	s.t.Cleanup(frames.Close)
	frames.Read() // the Node frame
	return frames
}

// If this fails, somebody without a credential can take all places of a node, with a burst of invalid
// calls whose answers they don't read.
func TestStrangersOnLinksLeavePlaces(t *testing.T) {
	var gate sync.Mutex
	g := newGuarded(t, func(c *httpapi.Config) { c.Node = gatedNode{c.Node, &gate} })
	frames := g.unreadLink()
	awaitRequests := func(least, most int) {
		t.Helper()
		for end := time.Now().Add(time.Minute); g.handler.Requests() < least || g.handler.Requests() > most; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%d requests, want %d to %d", g.handler.Requests(), least, most)
			}
		}
	}

	const calls = 500
	gate.Lock() // as on a busy node, all calls begin before the first is answered
	for i := range uint32(calls) {
		frames.Send(link.Frame{Kind: link.KindCall, ID: i + 1, Payload: (&link.Call{Key: ""}).Append(nil)})
	}
	awaitRequests(calls, calls)
	gate.Unlock()
	awaitRequests(0, 100)
	if _, err := frames.Read(); err != nil {
		t.Errorf("the stranger kept more than 100 places until the link ended: %v", err)
	}
}

// If this fails, a client that reads just fast enough to stay connected keeps a node's places for an hour.
func TestLinkSlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		s := newSite(t, func(c *httpapi.Config) { c.Node = lateNode{c.Node, gate} })
		s.do("PUT", "/v1/kv/k", strings.Repeat("v", link.MaxValue))
		frames := s.unreadLink()
		for i := range uint32(500) {
			frames.Send(link.Frame{Kind: link.KindCall, ID: i + 1, Payload: (&link.Call{Key: "k"}).Append(nil)})
		}
		synctest.Wait()
		close(gate)
		readFor := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second / 2) {
				frames.Read()
			}
		}
		readFor(55 * time.Second)
		equal(t, "calls count before the limit", true, s.handler.Requests() > 0)
		readFor(10 * time.Second)
		equal(t, "calls that count after it", 0, s.handler.Requests())
	})
}

// lateNode answers reads once gate is closed.
type lateNode struct {
	httpapi.Node
	gate chan struct{}
}

func (n lateNode) StartRead(deadline time.Time, done func(*fsm.State, error)) cluster.Call {
	return n.Node.StartRead(deadline, func(state *fsm.State, err error) {
		<-n.gate
		done(state, err)
	})
}

// buggyNode causes a panic when a write starts, and when a read is answered.
type buggyNode struct{ httpapi.Node }

func (buggyNode) StartPropose(time.Time, *fsm.Command, func(*fsm.Decision, error)) cluster.Call {
	panic("a bug")
}

func (n buggyNode) StartRead(deadline time.Time, done func(*fsm.State, error)) cluster.Call {
	return n.Node.StartRead(deadline, func(*fsm.State, error) { done(nil, nil) })
}

// If this fails, a bug that one call runs into ends the node, or takes a place for good.
func TestLinkPanics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, func(c *httpapi.Config) { c.Node, c.Logger = buggyNode{c.Node}, hclog.NewNullLogger() })
		for _, op := range []link.Op{link.Put, link.Get} {
			l, _ := s.upgrade()
			l.call(link.Call{Op: op, Key: "k", RequestID: "x"})
			equal(t, "closed", true, l.isClosed())
			equal(t, "calls that still count", 0, s.handler.Requests())
		}
	})
}

// If this fails, one connection can keep a node busy with frames that no quota counts.
func TestLinkNoise(t *testing.T) {
	for name, test := range map[string]struct {
		slowed bool
		send   func(*rawLink)
	}{
		"pings":          {true, func(l *rawLink) { l.conn.Write(link.Frame{Kind: link.KindPing}.Append(nil)) }},
		"invalid keys":   {true, func(l *rawLink) { l.answer(l.call(link.Call{})) }},
		"unknown routes": {true, func(l *rawLink) { l.answer(l.request("GET", "/x", "")) }},
		"missing keys":   {false, func(l *rawLink) { l.answer(l.call(link.Call{Key: "k"})) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := newSite(t).upgrade()
			start := time.Now()
			for range 350 {
				test.send(l)
			}
			equal(t, name+" are slowed", test.slowed, time.Since(start) >= 200*time.Millisecond)
		})
	}
}
