package bubble_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// test/clients/contract counts what all clients send over HTTP. These tests count links.

// countingDialer counts the dials of one client.
type countingDialer struct {
	cluster       *bubble.Cluster
	delay         time.Duration // until a new connection delivers its first byte
	dials, opened atomic.Int64
}

func (d *countingDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	d.dials.Add(1)
	conn, err := d.cluster.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	d.opened.Add(1)
	return &lateConn{Conn: conn, ready: time.Now().Add(d.delay)}, nil
}

type lateConn struct {
	net.Conn
	ready time.Time
}

func (c *lateConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	<-time.After(time.Until(c.ready))
	return n, err
}

// If this fails, each instance of a fleet costs the nodes several handshakes, and more after each fault.
func TestFollowerNeedsTwoLinks(t *testing.T) {
	followers := map[string]func(t *testing.T, kv *client.Client, mode *atomic.Value){
		"FollowConfig": func(t *testing.T, kv *client.Client, mode *atomic.Value) {
			type settings struct{ Mode string }
			config, err := client.FollowConfig(t.Context(), kv, client.ConfigOptions[settings]{
				Layers: []string{"web/"}, OnError: func(error) {},
				Check: func(s *settings) error { mode.Store(s.Mode); return nil },
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(config.Close)
		},
		"Follow": func(t *testing.T, kv *client.Client, mode *atomic.Value) {
			use := func(tree *client.Tree) error { mode.Store(string(tree.Keys["web/mode"].Value)); return nil }
			go kv.Follow(t.Context(), "web/", client.Stages(), client.Report(use))(func(*client.Tree, error) bool { return true })
		},
	}
	for name, follow := range followers {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := bubble.Start(t, 3)
				var mode atomic.Value
				change := func(to string, within time.Duration) {
					t.Helper()
					if _, err := c.Client().Put(t.Context(), "web/mode", []byte(to)); err != nil {
						t.Fatal(err)
					}
					<-time.After(within)
					if got := mode.Load(); within > 0 && got != to {
						t.Fatalf("the follower has %v after %s, want %s", got, within, to)
					}
				}
				change("first", 0)
				d, leader := &countingDialer{cluster: c}, c.Leader()
				others := c.Others(leader)
				follow(t, c.Connect(client.Config{Endpoints: []string{others[0].URL, leader.URL, others[1].URL}, Dial: d.dial}), &mode)
				<-time.After(time.Second)
				change("second", 2*time.Minute)
				if dials := d.dials.Swap(0); dials != 2 {
					t.Errorf("%d dials without a fault, want the link and its standby", dials)
				}

				for _, n := range c.Nodes {
					n.Kill()
				}
				<-time.After(15 * time.Second)
				if dials := d.dials.Load(); dials > 12 {
					t.Errorf("%d dials in an outage of 15 s, want at most 12", dials)
				}
				d.opened.Store(0)
				for _, n := range c.Nodes {
					n.Start()
				}
				c.AwaitReady()
				change("third", 7*time.Second)
				if opened := d.opened.Load(); opened > 2 {
					t.Errorf("%d connections after the outage, want at most 2", opened)
				}
			})
		})
	}
}

// If this fails, clients throw away the connections that an overloaded node is about to serve, and so keep it overloaded.
func TestSlowLinkServesLaterCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		d := &countingDialer{cluster: c, delay: 12 * time.Second}
		registration, err := c.Connect(client.Config{Dial: d.dial}).Register("web/", []byte("a"), client.RegisterOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer registration.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		if err := registration.Wait(ctx); err != nil {
			t.Fatal(err)
		}
		if opened := d.opened.Load(); opened > 7 {
			t.Errorf("%d connections, want at most the link and 6 from the budget", opened)
		}
		<-time.After(40 * time.Second) // the reserved link takes as long
		d.opened.Store(0)
		<-time.After(30 * time.Second)
		if opened := d.opened.Load(); opened > 0 {
			t.Errorf("%d more connections, although both links should be open", opened)
		}
	})
}

// If this fails, a server that also follows configuration stays unlisted for seconds after an outage.
func TestReportDelaysNoRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		kv := c.Connect(client.Config{})
		for range 2 {
			reporter := kv.NewReporter(client.ReporterOptions{Prefixes: []string{"web/"}})
			defer reporter.Close()
			reporter.Healthy(&client.Tree{Revision: 1})
		}
		registration, err := kv.Register("servers/", []byte("a"), client.RegisterOptions{})
		if err != nil {
			t.Fatal(err)
		}
		defer registration.Close()
		for outage := range 6 {
			<-time.After(10 * time.Second)
			c.Nodes[0].Kill()
			<-time.After(time.Duration(30+outage) * time.Second)
			c.Nodes[0].Start()
			c.AwaitReady()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := registration.Wait(ctx); err != nil {
				t.Errorf("outage %d: %v", outage, err)
			}
			cancel()
		}
	})
}
