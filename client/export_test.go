package client

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/client/internal/ways"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/lookup"
)

// StepWallClock makes c see a wall clock that jumps forward by step at the time at. That is also
// what c sees if the machine is suspended for that long.
func (c *Client) StepWallClock(at time.Time, step time.Duration) {
	c.wallTime = func(t time.Time) time.Time {
		if t.Before(at) {
			return t.Round(0)
		}
		return t.Round(0).Add(step)
	}
}

// Leader returns the endpoint of the leader that c has learned, or an empty string. It first lets c finish
// trying that address.
func (c *Client) Leader() string {
	for c.nodes.IsConnecting() {
		<-time.After(time.Millisecond)
	}
	return c.nodes.Leader().URL
}

// Resolve makes c ask dns instead of DNS.
func (c *Client) Resolve(dns func(host string) []string) {
	c.ways.Resolver = lookup.New(func(_ context.Context, host string) ([]string, error) { return dns(host), nil })
}

// MaxRenewing is how many renewals a client has under way at most.
const MaxRenewing = maxRenewing

// DialLinks makes c use links over the connections of dial. Other calls still use Config.Transport.
func (c *Client) DialLinks(dial func(address string) (net.Conn, error)) {
	connect := func(_ context.Context, _, address string) (net.Conn, error) { return dial(address) }
	c.cfg.PlainHTTP, c.plain = false, nil
	c.ways.LinkTransport = &http.Transport{DialContext: connect, DialTLSContext: connect, TLSClientConfig: &tls.Config{}}
}

// DelayLinkTimers lets the links of c see their deadlines only after d, as if the process were paused.
func (c *Client) DelayLinkTimers(d time.Duration) {
	for _, t := range c.nodes.All() {
		if conn := c.ways.At(t).Shared.CurrentLink(c.AuthToken()); conn != nil {
			conn.DelayDeadlines(d)
		}
	}
}

// UseNetwork replaces TCP and DNS below a client with the default transport.
func (c *Client) UseNetwork(dial lookup.DialFunc, dns lookup.Func) {
	transport := ways.CurrentTransport(c.cfg.Transport)
	transport.DialContext, transport.Proxy = dial, nil
	c.ways.Resolver = lookup.New(dns)
}

// Traffic is the kind of a call.
type Traffic = traffic.Kind

const Ordinary, Urgent, Patient, Prompt = traffic.Ordinary, traffic.Urgent, traffic.Patient, traffic.Prompt

// Try makes one try of a read at the endpoint with that index.
func (c *Client) Try(ctx context.Context, t Traffic, endpoint int) error {
	_, err := c.try(ctx, &Call{Method: http.MethodGet, Path: wire.RouteKV, traffic: t}, nodes.Target{URL: c.cfg.Endpoints[endpoint]})
	return err
}
