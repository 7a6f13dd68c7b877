package server

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, the second links of a fleet keep other clients out, or a link that carries calls is closed for one.
func TestStandbyGivesWay(t *testing.T) {
	for name, limit := range map[string]func(*Options){
		"of the node":    func(o *Options) { o.MaxConnections = 2 },
		"of one address": func(o *Options) { o.MaxFromAddress = 2 },
	} {
		t.Run(name, func(t *testing.T) {
			var hosts proxy.Hosts
			s := startNode(t, t.TempDir(), func(o *Options) {
				limit(o)
				o.Listener = hosts.Listen(t)
			})
			must(s.Node.Read(t.Context()))
			upgrade := func(prefer string) (*link.Conn, int) {
				conn := must(hosts.From("127.0.0.2")(t.Context(), "tcp", strings.TrimPrefix(s.URL, "http://")))
				t.Cleanup(func() { conn.Close() })
				_ = conn.SetDeadline(time.Now().Add(time.Minute))
				fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: %s\r\nPrefer: %s\r\n\r\n",
					wire.RouteLink, link.Protocol, prefer)
				buffered := bufio.NewReader(conn)
				status := must(http.ReadResponse(buffered, nil)).StatusCode
				frames := link.NewConn(conn, buffered)
				t.Cleanup(frames.Close)
				if status == http.StatusSwitchingProtocols {
					must(frames.Read()) // names the node
				}
				return frames, status
			}
			call := func(frames *link.Conn) {
				head := link.Request{Method: http.MethodGet, Target: wire.RouteStatus, Header: http.Header{}}
				frames.Send(link.Frame{Kind: link.KindRequest, ID: 1, Payload: head.Append(nil)})
				for must(frames.Read()).Kind != link.KindEnd {
				}
			}

			used, _ := upgrade(wire.PreferStandby)
			call(used)
			unused, _ := upgrade(wire.PreferStandby)
			if _, status := upgrade("nothing"); status != http.StatusSwitchingProtocols {
				t.Fatalf("a first link beside a standby has got the status %d", status)
			}
			if _, err := unused.Read(); err != io.EOF {
				t.Errorf("the standby has ended with %v, want EOF", err)
			}
			if _, status := upgrade("nothing"); status != http.StatusServiceUnavailable {
				t.Errorf("a link above the limit has got the status %d", status)
			}
			call(used)
		})
	}
}
