package httpapi_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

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

// If this fails, somebody without a credential can take all places of a node, with a burst of invalid
// calls whose answers they don't read.
func TestStrangersOnLinksLeavePlaces(t *testing.T) {
	var gate sync.Mutex
	g := newGuarded(t, func(c *httpapi.Config) { c.Node = gatedNode{c.Node, &gate} })
	ours, theirs := net.Pipe()
	g.serve() <- connFrom{theirs, "192.0.2.9:1"}
	fmt.Fprintf(ours, "GET %s HTTP/1.1\r\nHost: voter.example\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", wire.RouteLink, link.Protocol)
	in := bufio.NewReader(ours)
	if _, err := http.ReadResponse(in, nil); err != nil {
		t.Fatal(err)
	}
	frames := link.NewConn(ours, in)
	defer frames.Close()
	frames.Read() // the Node frame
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
