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
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader
}

// MaxRenewing is how many renewals a client has under way at most.
const MaxRenewing = maxRenewing

// DialLinks makes c use links over the connections of dial. Other calls still use Config.Transport.
func (c *Client) DialLinks(dial func(address string) (net.Conn, error)) {
	connect := func(_ context.Context, _, address string) (net.Conn, error) { return dial(address) }
	c.cfg.PlainHTTP = false
	c.cfg.Transport = &http.Transport{DialContext: connect, DialTLSContext: connect, TLSClientConfig: &tls.Config{}}
}
