//go:build linux

package durability

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestIdentities starts everything that must not get into a cluster: a node that has lost its data,
// a copy of a directory in use, a node of another cluster, and strangers. Each must be refused.
// Operators must get a helpful error, and strangers must learn no names. The cluster must lose
// nothing.
func TestIdentities(t *testing.T) {
	wiped := report.drill(t, "a wiped node under its old name")
	copied := report.drill(t, "a copied data directory")
	foreign := report.drill(t, "a node of another cluster")
	strangers := report.drill(t, "strangers at Raft's port")
	t.Parallel()
	for range *rounds {
		c, book := harness.StartProtected(t, 3), &ledger{}
		for count, drill := range map[*row]func(*testing.T, *harness.Cluster){
			wiped: wipedNode, copied: copiedDirectory, foreign: foreignNode, strangers: knock,
		} {
			count.rounds++
			l := startLoad(t, c, strings.ReplaceAll(count.drill, " ", "-"))
			drill(t, c)
			l.progress(t, 3)
			l.end(t, c, book, count)
		}
		destroy(c)
	}
}

// wipedNode restarts a node without its data. It has forgotten its votes.
func wipedNode(t *testing.T, c *harness.Cluster) {
	n := c.Others(c.Leader())[0]
	n.Stop()
	aside := n.Data() + ".aside"
	if err := os.Rename(n.Data(), aside); err != nil {
		t.Fatal(err)
	}
	n.Start()
	refusal(t, n, "if the data directory of "+n.Name+" was lost, remove the old member and start with --join")
	n.Wipe()
	if err := os.Rename(aside, n.Data()); err != nil {
		t.Fatal(err)
	}
	n.Start()
	n.AwaitReady()
}

// refusal waits until a node has ended by itself, and checks its error.
func refusal(t *testing.T, n *harness.Node, says string) {
	t.Helper()
	if code, said := n.AwaitEnd(); code != wire.ExitServer || !strings.Contains(said, says) {
		t.Errorf("%s ended with %d and does not say %q:\n%s", n.Name, code, says, said)
	}
}

// copiedDirectory starts a second process on the directory of a running node, and one on a copy of
// it.
func copiedDirectory(t *testing.T, c *harness.Cluster) {
	n := c.Others(c.Leader())[0]
	n.Stop()
	aside := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(aside, os.DirFS(n.Data())); err != nil {
		t.Fatal(err)
	}
	n.Start()
	n.AwaitReady()
	for dir, says := range map[string]string{n.Data(): "data directory in use", aside: "only one copy of a data directory may run"} {
		second := startOn(c, n.Name, dir)
		refusal(t, second, says)
		c.Drop(second)
	}
}

// startOn starts another process with the name of a node, on the given directory.
func startOn(c *harness.Cluster, name, dir string) *harness.Node {
	second := c.Add("second", nil)
	second.Kill()
	second.SetFlag("--name", name)
	second.SetFlag("--data", dir)
	second.Start()
	return second
}

// TestOldMachine moves a node by copying its data to another machine, and then starts the old
// machine again. The old one must stop for good, and nothing may be lost.
func TestOldMachine(t *testing.T) {
	count := report.drill(t, "a moved node whose old machine starts again")
	t.Parallel()
	for range *rounds {
		count.rounds++
		c, book := harness.StartProtected(t, 3), &ledger{}
		l := startLoad(t, c, "old-machine")
		old := c.Others(c.Leader())[0]
		old.Stop()
		data := filepath.Join(t.TempDir(), "copy")
		if err := os.CopyFS(data, os.DirFS(old.Data())); err != nil {
			t.Fatal(err)
		}
		startOn(c, old.Name, data).AwaitReady()
		l.progress(t, 3)
		for range 2 {
			old.Start()
			refusal(t, old, "only one copy of a data directory may run")
		}
		c.Drop(old)
		l.use(c)
		l.progress(t, 3)
		l.end(t, c, book, count)
		destroy(c)
	}
}

// foreignNode starts a node of another cluster at the address of a member.
func foreignNode(t *testing.T, c *harness.Cluster) {
	n := c.Others(c.Leader())[0]
	foreign := c.Add("foreign", nil)
	foreign.AwaitReady()
	own := foreign.Status(t).ClusterID
	foreign.Stop()
	n.Stop()
	foreign.SetFlag("--raft", n.Flag("--raft"))
	foreign.Start()
	foreign.AwaitReady()
	if s := foreign.Status(t); s.ClusterID != own || s.Role != "leader" || len(foreign.Members(t)) != 1 {
		t.Errorf("at another cluster's address the foreign node is %+v of %v", s, foreign.Members(t))
	}
	if m := c.Leader().Members(t); len(m) != 3 {
		t.Errorf("the cluster has members %+v", m)
	}
	c.Drop(foreign)
	n.Start()
	n.AwaitReady()
}

// knock connects to Raft's port of each node without being a member.
func knock(t *testing.T, c *harness.Cluster) {
	noise := make([]byte, 1<<16)
	if _, err := rand.Read(noise); err != nil {
		t.Fatal(err)
	}
	id := c.Nodes[0].Status(t).ClusterID
	for _, n := range c.Nodes {
		for what, said := range map[string][]byte{
			"nothing":                   nil,
			"noise":                     noise,
			"HTTP":                      []byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n"),
			"another cluster's ID":      greeting(1, 1, strings.Repeat("0", 32), "n9-0", ""),
			"no cluster's ID":           greeting(1, 1, "", "n9-0", ""),
			"the ID, as nobody":         greeting(1, 1, id, "n9-0", ""),
			"the ID, as nobody, a call": greeting(1, 2, id, "n9-0", ""),
			"a later format":            greeting(9, 1, id, "n9-0", ""),
			"a later kind":              greeting(1, 9, id, "n9-0", ""),
			"half a greeting":           greeting(1, 1, id, "n9-0", "")[:20],
		} {
			answer := dialRaw(t, n.Flag("--raft"), said)
			if len(answer) > 7 || bytes.Contains(answer, []byte(id[:4])) || bytes.Contains(answer, []byte(n.Name)) {
				t.Errorf("%s answers %q to who says %s", n.Name, answer, what)
			}
		}
	}
}

// greeting is the first frame of a dialer, as cluster/transport/handshake.go has it.
func greeting(format, kind byte, ids ...string) []byte {
	frame := []byte{'F', 'K', 'V', format, kind}
	for _, id := range ids {
		frame = append(append(frame, byte(len(id))), id...)
	}
	return frame
}

// dialRaw sends bytes, and returns everything that the node sends before it closes the connection.
func dialRaw(t *testing.T, address string, said []byte) []byte {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(harness.Patience)); err != nil {
		t.Fatal(err)
	}
	conn.Write(said) // fails if the node has already closed the connection
	conn.(*net.TCPConn).CloseWrite()
	answer, err := io.ReadAll(conn)
	if e, timeout := err.(net.Error); timeout && e.Timeout() {
		t.Errorf("%s keeps a stranger's connection", address)
	}
	return answer
}
