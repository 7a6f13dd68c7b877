// Package bubble runs whole nodes in a bubble of testing/synctest. They have HTTP, links and the default
// timeouts, but the network, the disks and the clock are simulated:
//
//	synctest.Test(t, func(t *testing.T) {
//		c := bubble.Start(t, 3)
//		lease, err := c.Client().Lock(t.Context(), "k", client.LockOptions{})
//		c.Leader().Kill()
//		time.Sleep(time.Minute)
//	})
//
// The clock stands still while a goroutine waits for a real socket, a process or a mutex.
package bubble

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire/lossy"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// Clients is the machine on which clients and proxies run. Those of the nodes are n1, n2 and so on.
const Clients = "clients"

// delay is the longest that a message takes. Without one, a busy caller would keep the clock from moving.
const delay = 5 * time.Millisecond

// Cluster is a cluster that ends with its test. If the test has failed, it shows the end of each log.
type Cluster struct {
	lossy.Losses // at all nodes together
	Nodes        []*Node
	Net          *sim.Network

	t      *testing.T
	life   context.Context // of the machine Clients
	client *client.Client
	routes routes
}

// Start starts a new cluster, and waits until all nodes are ready. Each change applies to the options of
// every node.
func Start(t *testing.T, size int, changes ...func(*server.Options)) *Cluster {
	t.Helper()
	life, die := context.WithCancel(context.Background())
	c := &Cluster{t: t, life: life}
	var machines []string
	for i := range size {
		c.Nodes = append(c.Nodes, newNode(c, fmt.Sprint("n", i+1), changes))
		machines = append(machines, c.Nodes[i].Name)
	}
	c.Net = sim.NewNetwork(rand.Uint64(), delay, append(machines, Clients)...)
	t.Cleanup(func() {
		die()
		c.end()
	})
	for _, n := range c.Nodes {
		n.Client = harness.NewClient(t, c.routes.add(c.Net.Address(n.Name, httpPort)))
		n.Through(c.Dial)
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.AwaitReady()
	for _, n := range c.Nodes {
		harness.Await(t, n.Name+" to know all members", func() bool {
			return !slices.ContainsFunc(n.server.Node.Members(), func(m cluster.MemberStatus) bool { return m.HTTPAddress == "" })
		})
	}
	c.client = c.Connect(client.Config{})
	return c
}

// Client returns a client with the defaults. Every call returns the same one.
func (c *Cluster) Client() *client.Client { return c.client }

// Connect returns a new client. It lists all nodes, unless cfg has endpoints. A transport in cfg must build
// on Transport.
func (c *Cluster) Connect(cfg client.Config) *client.Client {
	c.t.Helper()
	if cfg.Endpoints == nil {
		cfg.Endpoints = c.Endpoints()
	}
	if cfg.Transport == nil && cfg.Dial == nil {
		cfg.Dial = c.Dial
	}
	made, err := client.New(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(made.Close)
	return made
}

// Endpoints returns the URLs of all nodes.
func (c *Cluster) Endpoints() (urls []string) {
	for _, n := range c.Nodes {
		urls = append(urls, n.URL)
	}
	return urls
}

// Leader waits until a node leads and can confirm that with a majority.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	i := -1
	harness.Await(c.t, "a leader", func() bool {
		i = slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.server != nil && n.server.Node.IsLeader() && n.isReady() })
		return i >= 0
	})
	return c.Nodes[i]
}

// Others returns all nodes except n.
func (c *Cluster) Others(n *Node) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(other *Node) bool { return other == n })
}

// AwaitReady waits until every node is ready.
func (c *Cluster) AwaitReady() {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.AwaitReady()
	}
}

func (c *Cluster) end() {
	c.Net.SetRule(nil)
	c.Net.Heal()
	c.Net.HangUp(Clients)
	for _, n := range c.Nodes {
		n.Kill()
		if c.t.Failed() {
			c.t.Logf("end of the log of %s:\n%s", n.Name, n.log.end())
		}
	}
	time.Sleep(time.Hour) // the timers of Raft and of clients must run out inside the bubble
}
