//go:build linux

package memory

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/local"
	"github.com/fencekv/fencekv/test/deploy/machine"
	"github.com/fencekv/fencekv/test/kit/harness"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func buildImage(t *testing.T, binary string) string {
	dir, image := t.TempDir(), machine.UniqueName()
	machine.Run(t, "cp", binary, filepath.Join(dir, "fencekv"))
	machine.Docker(t, "build", "--no-cache", "-t", image, "-f", machine.Path(t, "deploy/docker/Dockerfile"), dir)
	t.Cleanup(func() { machine.Docker(t, "rmi", image) })
	return image
}

// cluster is three nodes with the default sizes. Each has a container without swap space.
type cluster struct {
	t      *testing.T
	image  string
	mib    int64 // of each container
	nodes  []*node
	client *client.Client
	peaks  []string // one for each phase
}

type node struct {
	*local.Node
	container string // empty while the node is down
}

func newCluster(t *testing.T, image string, mib int64, flags ...string) *cluster {
	flags = append(flags, "--raft-rtt", "100ms") // on a busy machine, elections would take most of the time
	plan, err := local.New(local.Options{Dir: t.TempDir(), Nodes: 3, Flags: flags})
	check(t, err)
	c := &cluster{t: t, image: image, mib: mib}
	for _, n := range plan.Nodes {
		c.nodes = append(c.nodes, &node{Node: n})
	}
	c.client, err = client.New(client.Config{Endpoints: plan.Endpoints(), Timeout: harness.Patience})
	check(t, err)
	t.Cleanup(func() {
		c.client.Close()
		t.Logf("most resident memory of a node in MiB, of %d: %s", c.mib, strings.Join(c.peaks, ", "))
		for _, n := range c.nodes {
			if n.container != "" && t.Failed() {
				state := machine.Docker(t, "inspect", "-f", "{{.State.Status}}, exit code {{.State.ExitCode}}", n.container)
				t.Logf("%s: %s", n.Name, state)
			}
		}
		c.kill(c.nodes...)
	})
	c.start(c.nodes...)
	return c
}

// start starts nodes, and waits until all have the same contents.
func (c *cluster) start(nodes ...*node) {
	for _, n := range nodes {
		dir, limit := filepath.Dir(n.Data()), fmt.Sprint(c.mib, "m")
		n.container = machine.UniqueName()
		machine.Docker(c.t, append([]string{
			"run", "-d", "--name", n.container, "--memory", limit, "--memory-swap", limit, "--no-healthcheck",
			"--network", "host", "--user", strconv.Itoa(os.Getuid()), "-v", dir + ":" + dir, c.image,
		}, n.Args...)...)
	}
	c.awaitSame()
}

func (c *cluster) kill(nodes ...*node) {
	for _, n := range nodes {
		if n.container != "" {
			machine.Docker(c.t, "rm", "-f", n.container)
			n.container = ""
		}
	}
}

func (c *cluster) awaitSame() {
	c.t.Helper()
	harness.Await(c.t, "all nodes to have the same revision", func() bool {
		revisions := map[uint64]bool{}
		for _, n := range c.nodes {
			if !n.Ready() {
				c.processOf(n)
				return false
			}
			revisions[c.status(n).Revision] = true
		}
		return len(revisions) == 1
	})
}

func (c *cluster) status(n *node) (status wire.Status) {
	c.t.Helper()
	answer, err := http.Get(n.Endpoint() + wire.RouteStatus)
	check(c.t, err)
	defer answer.Body.Close()
	check(c.t, json.NewDecoder(answer.Body).Decode(&status))
	return status
}

func (c *cluster) follower() *node {
	if c.status(c.nodes[0]).Role == "leader" {
		return c.nodes[1]
	}
	return c.nodes[0]
}

func (c *cluster) logOf(n *node) string {
	log, err := exec.Command("docker", "logs", n.container).CombinedOutput()
	check(c.t, err)
	return string(log)
}

// processOf returns the directory of a node's process under /proc. It ends the test if the node is dead.
func (c *cluster) processOf(n *node) string {
	c.t.Helper()
	pid := strings.TrimSpace(machine.Docker(c.t, "inspect", "-f", "{{.State.Pid}}", n.container))
	if pid == "0" {
		c.t.Fatalf("%s has died:\n%s", n.Name, c.logOf(n))
	}
	return "/proc/" + pid
}

// endPhase makes sure that all nodes have survived, and notes their peak since the phase before.
func (c *cluster) endPhase(name string) {
	c.t.Helper()
	c.awaitSame()
	peak := 0
	for _, n := range c.nodes {
		process := c.processOf(n)
		status, err := os.ReadFile(process + "/status")
		check(c.t, err)
		kib, err := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
		check(c.t, err)
		peak = max(peak, kib>>10)
		check(c.t, os.WriteFile(process+"/clear_refs", []byte("5"), 0)) // resets the peak
	}
	c.peaks = append(c.peaks, fmt.Sprint(name, " ", peak))
}

// command runs a fencekv command against the cluster.
func (c *cluster) command(args ...string) (string, error) {
	return harness.Command(append(args, "--addr", c.nodes[0].Endpoint(), "--timeout", harness.Patience.String())...)
}
