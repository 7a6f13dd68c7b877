//go:build unix

package harness

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
)

// Cluster is a cluster of real processes. It ends with its test. If the test failed, it shows the
// end of each log.
type Cluster struct {
	Nodes   []*Node
	t       testing.TB
	dir     string
	apart   bool     // nodes reach each other through proxies
	network *network // nil if all nodes have the address of this machine
	admin   *admin   // nil without access control
}

// admin is the first principal of a cluster with access control.
type admin struct {
	secret wire.Secret
	file   string // with the secret
}

func newAdmin(t testing.TB) *admin {
	t.Helper()
	secret, file := SaveSecret(t)
	return &admin{secret, file}
}

// SaveSecret makes a new secret, and a file that has it.
func SaveSecret(t testing.TB) (secret wire.Secret, file string) {
	t.Helper()
	secret, file = wire.NewSecret(), filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(secret.Text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return secret, file
}

// Steady is a flag for tests that need the leader to stay. With it, the leader survives a stall of a
// second, but each election takes two or three.
const Steady = "--raft-rtt=40ms"

// Hasty is a flag only for tests of elections, which need many of them. With it, a busy machine can keep a
// cluster without a leader for minutes.
const Hasty = "--raft-rtt=4ms"

// Start starts a new cluster of size nodes, n1, n2 and so on, and waits until all are ready. The
// flags are for every node.
func Start(t testing.TB, size int, flags ...string) *Cluster {
	t.Helper()
	return (&Cluster{t: t}).start(size, flags)
}

// StartProtected is Start with access control. The clients of the nodes have the administrator's secret.
func StartProtected(t testing.TB, size int, flags ...string) *Cluster {
	t.Helper()
	return (&Cluster{t: t, admin: newAdmin(t)}).start(size, flags)
}

// StartApart is Start for a cluster in which all traffic goes through proxies: between the nodes,
// and from clients to the addresses that the nodes advertise. Silence needs it.
func StartApart(t testing.TB, size int, flags ...string) *Cluster {
	t.Helper()
	return (&Cluster{t: t, apart: true}).start(size, flags)
}

// StartProtectedApart is StartApart with access control.
func StartProtectedApart(t testing.TB, size int, flags ...string) *Cluster {
	t.Helper()
	return (&Cluster{t: t, apart: true, admin: newAdmin(t)}).start(size, flags)
}

func (c *Cluster) start(size int, flags []string) *Cluster {
	t := c.t
	t.Helper()
	c.dir = t.TempDir() // made first, so that its logs are there when c ends
	t.Cleanup(c.end)
	if c.admin != nil {
		flags = append(flags, "--admin-secret-file", c.admin.file)
	}
	for try := range 3 {
		nodes := c.prepare(filepath.Join(c.dir, strconv.Itoa(try)), size, flags)
		ctx, cancel := context.WithTimeout(context.Background(), Patience)
		err := nodes.Start(ctx)
		cancel()
		if err == nil {
			return c
		}
		if !errors.Is(err, local.ErrPortTaken) {
			t.Fatal(err)
		}
		t.Logf("%v; trying other ports", err)
		c.end()
	}
	t.Fatal("other programs took the chosen ports three times")
	return nil
}

// prepare makes nodes with addresses that nobody uses, and the proxies in front of them.
func (c *Cluster) prepare(dir string, size int, flags []string) *local.Cluster {
	c.t.Helper()
	nodes, err := local.New(local.Options{Dir: dir, Nodes: size, Binary: os.Getenv(BinaryVariable), Flags: flags})
	if err != nil {
		c.t.Fatal(err)
	}
	c.Nodes = nil
	var peers []string
	for _, process := range nodes.Nodes {
		n := &Node{Node: process, t: c.t, admin: c.admin}
		if c.network != nil {
			n.host = c.network.place(process, len(c.Nodes)+1)
		}
		n.connect()
		address := n.URL
		if c.apart {
			n.Peers = newProxy(c.t, n.Flag("--raft"))
			n.SetFlag("--advertise-raft", n.Peers.Address())
			address = n.Proxy.URL
		}
		peers = append(peers, n.Name+"="+address)
		c.Nodes = append(c.Nodes, n)
	}
	if c.apart || c.network != nil {
		for _, n := range c.Nodes {
			n.SetFlag("--peers", strings.Join(peers, ","))
		}
	}
	return nodes
}

// Leader waits until one running node says that it leads and is ready, and
// returns it.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	var leader *Node
	Await(c.t, "a leader", func() bool {
		i := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Runs() && n.Role() == "leader" && n.Ready() })
		if i >= 0 {
			leader = c.Nodes[i]
		}
		return i >= 0
	})
	return leader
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

// Heal ends every silence.
func (c *Cluster) Heal() {
	for _, n := range c.Nodes {
		n.Proxy.Heal()
		n.Peers.Heal()
	}
}

// end kills all nodes. Their data is deleted with the directory of the test.
func (c *Cluster) end() {
	for _, n := range c.Nodes {
		if n.Runs() {
			n.Crash()
		}
		for _, p := range []*Proxy{n.Proxy, n.Peers} {
			if p != nil {
				p.Close()
			}
		}
		n.CloseIdle()
		if c.t.Failed() {
			c.t.Logf("end of the log of %s:\n%s", n.Name, n.LogEnd())
		}
	}
}
