package client

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"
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

// Leader returns the endpoint of the leader that c has learned, or an empty string.
func (c *Client) Leader() string {
	c.endpoints.mu.Lock()
	defer c.endpoints.mu.Unlock()
	return c.endpoints.leader.url
}

// Resolve makes c ask lookup instead of DNS.
func (c *Client) Resolve(lookup func(host string) []string) {
	c.dialer.lookup = func(_ context.Context, host string) ([]string, error) { return lookup(host), nil }
}

// MaxRenewing is how many renewals a client has under way at most.
const MaxRenewing = maxRenewing

// DialLinks makes c use links over the connections of dial. Other calls still use Config.Transport.
func (c *Client) DialLinks(dial func(address string) (net.Conn, error)) {
	connect := func(_ context.Context, _, address string) (net.Conn, error) { return dial(address) }
	c.cfg.PlainHTTP, c.plain = false, nil
	c.cfg.Transport = &http.Transport{DialContext: connect, DialTLSContext: connect, TLSClientConfig: &tls.Config{}}
}

// DelayLinkTimers lets the links of c see their deadlines only after d, as if the process were paused.
func (c *Client) DelayLinkTimers(d time.Duration) {
	c.links.mu.Lock()
	defer c.links.mu.Unlock()
	for _, u := range c.links.to {
		u.conn.expirer.Reset(d)
	}
}
