package bubble

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cluster/storage"
	"github.com/fencekv/fencekv/cluster/transport"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/sim"
)

const httpPort = 8700

// Node is one node. Its client sends each request once, from the machine Clients. Only one goroutine may
// start and stop a node, or wait for it.
type Node struct {
	harness.Client
	Name string

	cluster *Cluster
	changes []func(*server.Options)
	dir     string
	stores  *storage.Stores
	log     nodeLog

	server     *server.Server // nil while it is down
	disconnect func()         // does to its sockets what the end of a process does
	dying      sync.WaitGroup // the goroutines of a killed node, which still use its stores
}

func newNode(c *Cluster, name string, changes []func(*server.Options)) *Node {
	n := &Node{Name: name, cluster: c, changes: changes, dir: c.t.TempDir(), stores: sim.NewStores()}
	// A real socket would stop the clock. With a folder in its way, the node does without one.
	if err := os.MkdirAll(filepath.Join(n.dir, server.AdminSocketFile, "occupied"), 0o700); err != nil {
		c.t.Fatal(err)
	}
	return n
}

// Start starts a node that is down. It does not wait until the node is ready.
func (n *Node) Start() {
	c := n.cluster
	c.t.Helper()
	n.dying.Wait()
	identity, err := cluster.LoadOrCreateIdentity(n.dir, n.Name)
	if err != nil {
		c.t.Fatal(err)
	}
	life, die := context.WithCancel(context.Background())
	peers, clients := c.Net.Listen(n.Name, sim.PeerPort), c.Net.Listen(n.Name, httpPort)
	n.disconnect = func() {
		die()
		_, _ = peers.Close(), clients.Close() // never fails
		c.Net.HangUp(n.Name)
	}
	port, err := transport.Listen(transport.Config{
		Listener: peers, Dial: c.Net.Dial(life, n.Name), Self: identity.ServerID(), Key: identity.PrivateKey(),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	founders := map[string]string{}
	for _, other := range c.Nodes {
		founders[other.Name] = other.URL
	}
	address := strings.TrimPrefix(n.URL, "http://")
	o := server.Options{
		HTTP: address, Listener: clients, Wrap: c.Wrap,
		Node: cluster.Config{
			Name: n.Name, Dir: n.dir, HTTPAddress: n.URL, Expect: founders, Build: "bubble", SmallNumbers: true,
			RaftBind: address, // unused, but access control is off only on loopback
			HTTP:     &http.Transport{DialContext: c.routes.dial(c.Net.Dial(life, n.Name)), DisableKeepAlives: true},
			Logger:   hclog.New(&hclog.LoggerOptions{Output: &n.log, TimeFormat: "04:05.000"}),
			Parts:    cluster.Parts{Identity: identity, Stores: n.stores, Port: port},
		},
	}
	for _, change := range n.changes {
		change(&o)
	}
	if n.server, err = server.Start(o); err != nil {
		c.t.Fatalf("start %s: %v", n.Name, err)
	}
}

// Wipe deletes the data of a node that is down.
func (n *Node) Wipe() {
	n.dying.Wait()
	empty := newNode(n.cluster, n.Name, nil)
	n.dir, n.stores = empty.dir, empty.stores
}

// AwaitReady waits until the node knows a leader and has caught up with it.
func (n *Node) AwaitReady() {
	n.cluster.t.Helper()
	harness.Await(n.cluster.t, n.Name+" to be ready", n.isReady)
}

func (n *Node) isReady() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	_, err := n.server.Node.Read(ctx)
	return err == nil
}

// Kill ends the node as SIGKILL does. Its connections close, and it says goodbye to nobody.
func (n *Node) Kill() {
	if n.server == nil {
		return
	}
	if err := n.server.Node.Err(); err != nil {
		n.cluster.t.Errorf("%s has stopped by itself: %v", n.Name, err)
	}
	n.disconnect()
	killed := n.server
	n.server = nil
	n.dying.Go(func() { n.checkEnd(killed.Close(time.Minute)) })
}

// Stop ends the node as SIGTERM does.
func (n *Node) Stop() {
	terminated, terminate := context.WithCancel(context.Background())
	terminate()
	n.checkEnd(n.server.Run(terminated))
	n.disconnect()
	n.server = nil
}

func (n *Node) checkEnd(err error) {
	if err != nil {
		n.cluster.t.Errorf("stop %s: %v", n.Name, err)
	}
}

// Pause makes the node look stopped for a while: nothing to or from it arrives before the end, and no
// connection breaks. Unlike after SIGSTOP, its own timers still fire. Pause returns at once, and replaces
// the rule of the network.
func (n *Node) Pause(d time.Duration) {
	end := time.Now().Add(d)
	n.cluster.Net.SetRule(func(m sim.Message) (hold time.Duration, lost bool) {
		if m.From != n.Name && m.To != n.Name {
			return 0, false
		}
		return max(0, time.Until(end)), false
	})
}

// nodeLog keeps what a node logs.
type nodeLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *nodeLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

func (l *nodeLog) end() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines[max(0, len(l.lines)-20):], "")
}
