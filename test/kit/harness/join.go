//go:build unix

package harness

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
)

// Add starts one more node with new addresses and no data. It joins the cluster of via. If via is
// nil, it founds its own. The administrator's secret lets it do either.
func (c *Cluster) Add(name string, via *Node, flags ...string) *Node {
	c.t.Helper()
	dir, err := os.MkdirTemp(c.dir, name)
	if err != nil {
		c.t.Fatal(err)
	}
	n := &Node{Node: local.NewNode(name, dir, os.Getenv(BinaryVariable), flags...), t: c.t, admin: c.admin}
	switch {
	case via != nil:
		n.SetJoin(via)
	case c.admin != nil:
		n.SetFlag("--admin-secret-file", c.admin.file)
	}
	n.place("127.0.0.1")
	c.Nodes = append(c.Nodes, n)
	n.Start()
	return n
}

// SetJoin makes a node without data join the cluster of via at its next start.
func (n *Node) SetJoin(via *Node) {
	n.SetFlag("--peers", "")
	n.SetFlag("--join", via.URL)
	if n.admin != nil && n.Flag("--join-secret-file") == "" {
		n.SetFlag("--join-secret-file", n.admin.file)
	}
}

// Drop removes a node from the test, and kills it if it is running.
func (c *Cluster) Drop(n *Node) {
	c.t.Helper()
	c.Nodes = c.Others(n)
	if n.Runs() {
		n.Crash()
	}
	n.Proxy.Close()
	n.CloseIdle()
}

// place gives a node new addresses. Other nodes reach it at host.
func (n *Node) place(host string) {
	n.t.Helper()
	addresses, err := local.FreeAddresses(2)
	if err != nil {
		n.t.Fatal(err)
	}
	if n.Proxy != nil {
		n.Proxy.Close()
		n.CloseIdle()
	}
	n.SetFlag("--http", addresses[0])
	n.SetFlag("--raft", atHost(host, addresses[1]))
	n.connect()
}

func atHost(host, address string) string {
	_, port, _ := net.SplitHostPort(address) // made by FreeAddresses
	return net.JoinHostPort(host, port)
}

// Move gives new addresses to a stopped node that has data. Other nodes reach it at host, which
// may be a name.
func (n *Node) Move(host string) {
	n.t.Helper()
	n.SetFlag("--peers", "")
	n.place(host)
}

// Wipe deletes the data of a stopped node.
func (n *Node) Wipe() {
	n.t.Helper()
	if n.Runs() {
		n.t.Fatalf("%s runs", n.Name)
	}
	if err := os.RemoveAll(n.Data()); err != nil {
		n.t.Fatal(err)
	}
}

// endMark is written to the log where AwaitEnd has read up to.
const endMark = "--- end of a run ---\n"

// AwaitEnd waits until the process ends by itself. It returns the exit code and what was logged
// since the last AwaitEnd.
func (n *Node) AwaitEnd() (code int, said string) {
	n.t.Helper()
	Await(n.t, n.Name+" to end", func() bool { return !n.Runs() })
	code = n.State().ExitCode()
	log, err := os.ReadFile(n.Log)
	if err != nil {
		n.t.Fatal(err)
	}
	if err := os.WriteFile(n.Log, append(slices.Clip(log), endMark...), 0o600); err != nil {
		n.t.Fatal(err)
	}
	said = string(log)
	return code, said[strings.LastIndex(said, endMark)+1:]
}

// Members reads the members as the node knows them.
func (c Client) Members(t testing.TB) []wire.Member {
	t.Helper()
	return Decode[wire.Cluster](t, c.Send(t, "GET", wire.RouteCluster, nil, nil)).Members
}

// AwaitVoter waits until the cluster of c has given a node a vote.
func (c Client) AwaitVoter(t testing.TB, name string) {
	t.Helper()
	Await(t, name+" to have a vote", func() bool {
		return slices.ContainsFunc(c.Members(t), func(m wire.Member) bool { return m.Name == name && m.Voter })
	})
}

// AwaitAddresses waits until c knows where clients reach each member. A new cluster is ready before that.
func (c Client) AwaitAddresses(t testing.TB) {
	t.Helper()
	Await(t, "the addresses of all members", func() bool {
		return !slices.ContainsFunc(c.Members(t), func(m wire.Member) bool { return m.HTTPAddress == "" })
	})
}

// Remove takes a member out of the cluster of c.
func (c Client) Remove(t testing.TB, name string) {
	t.Helper()
	again := false // the leader changed during an earlier try, which may have removed the member
	Await(t, name+" to be removed", func() bool {
		a := c.Send(t, "DELETE", wire.RouteMembers+"/"+name, nil, nil)
		if a.Status == http.StatusGatewayTimeout {
			again = true
			return false
		}
		if !again || a.Problem().Code != wire.CodeMemberNotFound {
			Decode[wire.Cluster](t, a)
		}
		return true
	})
}

// Command runs the binary under test to its end and returns what it printed.
func Command(args ...string) (string, error) {
	output, err := exec.Command(os.Getenv(BinaryVariable), args...).CombinedOutput()
	return string(output), err
}
