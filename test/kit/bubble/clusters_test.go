package bubble_test

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// withoutPeers says which nodes have no --peers at their next start.
type withoutPeers map[string]bool

func (w withoutPeers) apply(o *server.Options) {
	if w[o.Node.Name] {
		o.Node.Expect = nil
	}
}

func (w withoutPeers) restart(n *bubble.Node, alone bool) {
	n.Kill()
	w[n.Name] = alone
	n.Start()
}

// reinstall makes a node found a new cluster.
func (w withoutPeers) reinstall(n *bubble.Node) {
	n.Kill()
	n.Wipe()
	w.restart(n, true)
	n.AwaitReady()
}

// checkRefuses checks that a node serves nothing for five seconds.
func checkRefuses(t *testing.T, c *bubble.Cluster, n *bubble.Node) {
	t.Helper()
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, request := range []string{"PUT /v1/kv/k", "GET /v1/kv/k", "GET /v1/kv/k?consistency=stale", "GET /readyz"} {
			method, path, _ := strings.Cut(request, " ")
			r, _ := http.NewRequest(method, n.URL+path, nil)
			r.Close = true
			a, err := c.Transport().RoundTrip(r)
			if err != nil {
				t.Fatal(err)
			}
			if a.Body.Close(); a.StatusCode != http.StatusServiceUnavailable {
				t.Fatalf("%s responds to %s with %d", n.Name, request, a.StatusCode)
			}
		}
	}
}

func reports(t *testing.T, n *bubble.Node, kind string) bool {
	a := n.Send(t, "GET", wire.RouteStatus, harness.Header{wire.HeaderPrefer: wire.PreferAnyStatus}, nil)
	return slices.ContainsFunc(harness.Decode[wire.Status](t, a).Troubles, func(found wire.Trouble) bool { return found.Kind == kind })
}

// If this fails, nodes that each ran alone before they got --peers all grant the same lock.
func TestClustersOfOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := withoutPeers{"n1": true, "n2": true, "n3": true}
		c := bubble.Start(t, 3, settings.apply)
		n1, n2 := c.Nodes[0], c.Nodes[1]
		n2.Kill()
		c.Nodes[2].Kill()
		settings.restart(n1, false)
		time.Sleep(5 * time.Second)
		n1.Put(t, "k", "while the peers are down", nil)

		n1.Pause(1800 * time.Millisecond) // n2 leads before it has a response
		settings.restart(n2, false)
		checkRefuses(t, c, n2)
		checkRefuses(t, c, n1)

		n2.Kill()
		settings.restart(n1, false)
		checkRefuses(t, c, n1)
		if !reports(t, n1, "stray") {
			t.Error("n1 doesn't say why it refuses")
		}
		for _, path := range []string{wire.RouteBackup, wire.RouteMetrics} {
			if a := n1.Send(t, "GET", path, nil, nil); a.Status != http.StatusOK {
				t.Errorf("%s: %d", path, a.Status)
			}
		}

		for _, alone := range []bool{true, false} {
			settings.restart(n1, alone)
			time.Sleep(5 * time.Second)
			if a := n1.Send(t, "GET", "/v1/kv/k", nil, nil); a.Status != http.StatusOK {
				t.Errorf("after the remedy, the key has status %d", a.Status)
			}
		}
	})
}

// If this fails, a machine that was installed again goes unnoticed, or stops the real cluster.
func TestForeignNodeStopsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := withoutPeers{}
		c := bubble.Start(t, 3, settings.apply)
		leader := c.Leader()
		odd, third := c.Others(leader)[0], c.Others(leader)[1]
		settings.reinstall(odd)
		time.Sleep(15 * time.Second)
		leader.Put(t, "k", "beside another cluster", nil)
		if !reports(t, leader, "other-cluster") {
			t.Error("the leader doesn't report the other cluster")
		}

		leader.Remove(t, odd.Name)
		leader.Remove(t, third.Name)
		third.Kill()
		settings.restart(leader, false)
		time.Sleep(15 * time.Second)
		leader.Put(t, "k", "as the last member", nil)
	})
}

// If this fails, jobs run beside the real holder, because the first of their endpoints was installed again.
func TestNoLockFromTheOddCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := withoutPeers{}
		c := bubble.Start(t, 3, settings.apply)
		all := c.Endpoints()
		settings.reinstall(c.Nodes[0])
		lock := func(kv *client.Client, resource string) error {
			_, err := kv.Lock(t.Context(), resource, client.LockOptions{TTL: time.Hour})
			return err
		}
		if err := lock(c.Connect(client.Config{Endpoints: all[1:]}), "job"); err != nil {
			t.Fatal(err)
		}
		for _, plain := range []bool{false, true} {
			if err := lock(c.Connect(client.Config{PlainHTTP: plain}), "job"); client.CodeOf(err) != wire.CodeLockHeld {
				t.Errorf("one against two, PlainHTTP %t: %v", plain, err)
			}
		}
		twice := []string{all[0], c.Serve(c.Nodes[0].Proxy()), all[1]}
		if err := lock(c.Connect(client.Config{Endpoints: twice}), "job"); !errors.As(err, new(*client.UnavailableError)) {
			t.Errorf("one node with two addresses against one: %v", err)
		}

		c.Nodes[1].Kill()
		time.Sleep(5 * time.Second)
		if err := lock(c.Connect(client.Config{}), "job"); !errors.As(err, new(*client.UnavailableError)) {
			t.Errorf("one against one that has no leader: %v", err)
		}
		c.Nodes[2].Kill()
		misled := c.Connect(client.Config{})
		if err := lock(misled, "other"); err != nil {
			t.Fatalf("from the only node that responds: %v", err)
		}
		c.Nodes[1].Start()
		c.Nodes[2].Start()
		time.Sleep(time.Minute)
		if err := lock(misled, "job"); client.CodeOf(err) != wire.CodeLockHeld {
			t.Errorf("after the real cluster is back: %v", err)
		}
	})
}

// If this fails, clients stay with a node that serves nobody, because it is the first of their endpoints.
func TestClientsPassAStray(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := withoutPeers{}
		c := bubble.Start(t, 3, settings.apply)
		leader := c.Leader()
		stray, follower := c.Others(leader)[0], c.Others(leader)[1]
		settings.reinstall(stray)
		follower.Pause(time.Second)
		settings.restart(stray, false)
		for _, when := range []string{"while it asks its peers", "once it knows"} {
			connect := func() *client.Client { return c.Connect(client.Config{Endpoints: []string{stray.URL, leader.URL}}) }
			if _, err := connect().Put(t.Context(), "k", []byte(when)); err != nil {
				t.Errorf("put %s: %v", when, err)
			}
			if _, err := connect().Lock(t.Context(), when, client.LockOptions{}); err != nil {
				t.Errorf("lock %s: %v", when, err)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

// If this fails, each job waits for a machine that is off, because every node has two addresses.
func TestFirstLockNeedsOnlyMostAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3)
		nodes := append([]*bubble.Node{c.Leader()}, c.Others(c.Leader())...)
		var endpoints []string
		for _, n := range nodes {
			endpoints = append(endpoints, c.Serve(n.Proxy()), c.Serve(n.Proxy()))
		}
		nodes[2].Pause(5 * time.Second)
		began := time.Now()
		_, err := c.Connect(client.Config{Endpoints: endpoints}).Lock(t.Context(), "job", client.LockOptions{})
		if took := time.Since(began); err != nil || took > time.Second {
			t.Errorf("after %s: %v", took, err)
		}
	})
}
