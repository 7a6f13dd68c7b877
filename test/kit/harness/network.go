//go:build unix

package harness

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/internal/local"
)

// network is an Ethernet with one host for each node. A host is a network namespace, so a rule for its
// firewall has no effect on anything else. The test itself is on the network too.
type network struct {
	t      testing.TB
	name   string // begins the names of all namespaces and links
	prefix string // of all addresses
}

// host is where one node runs.
type host struct {
	*network
	number int
	script string // starts the node
}

// StartOnNetwork is Start for nodes on hosts with their own addresses and clocks, so that the network
// between any two of them can fail. As they are on a network, access control is on. The clients of the
// nodes and proxies have the secret of the administrator. StartOnNetwork skips the test without root.
func StartOnNetwork(t testing.TB, size int, flags ...string) *Cluster {
	t.Helper()
	return (&Cluster{t: t, network: newNetwork(t, size), admin: newAdmin(t)}).start(size, append(flags, "--insecure-allow-plaintext"))
}

// newNetwork makes a network of size hosts, which have no route to any other network.
func newNetwork(t testing.TB, size int) *network {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root to make network namespaces")
	}
	claimed, err := local.FreeAddresses(1) // no other test on this machine gets the same port
	if err != nil {
		t.Fatal(err)
	}
	id := netip.MustParseAddrPort(claimed[0]).Port()
	w := &network{t: t, name: fmt.Sprint("fk", id), prefix: fmt.Sprintf("10.%d.%d.", 32+id>>8, id&255)}
	t.Cleanup(w.end)
	// The switch is in a namespace, too. Otherwise the firewall of this machine could drop packets.
	w.must("ip", "netns", "add", w.space(0))
	w.must("ip", "-n", w.space(0), "link", "add", "br0", "type", "bridge")
	w.must("ip", "-n", w.space(0), "link", "set", "br0", "up")
	w.must("ip", "link", "add", w.name, "type", "veth", "peer", "name", "p0", "netns", w.space(0))
	w.must("ip", "addr", "add", w.prefix+"254/24", "dev", w.name)
	w.must("ip", "link", "set", w.name, "up")
	w.plug(0)
	for i := 1; i <= size; i++ {
		w.must("ip", "netns", "add", w.space(i))
		w.must("ip", "-n", w.space(i), "link", "add", "e0", "type", "veth", "peer", "name", fmt.Sprint("p", i), "netns", w.space(0))
		w.must("ip", "-n", w.space(i), "addr", "add", w.prefix+fmt.Sprint(i, "/24"), "dev", "e0")
		w.must("ip", "-n", w.space(i), "link", "set", "lo", "up")
		w.must("ip", "-n", w.space(i), "link", "set", "e0", "up")
		w.plug(i)
	}
	return w
}

// OwnAddress returns the IP address at which the nodes of StartOnNetwork reach the test.
func (c *Cluster) OwnAddress() string { return c.network.prefix + "254" }

// space returns the name of the namespace of a host, or of the switch for 0.
func (w *network) space(host int) string { return fmt.Sprintf("%s-%d", w.name, host) }

// plug connects a link to the switch.
func (w *network) plug(port int) {
	w.t.Helper()
	w.must("ip", "-n", w.space(0), "link", "set", fmt.Sprint("p", port), "master", "br0", "up")
}

func (w *network) must(command ...string) string {
	w.t.Helper()
	output, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		w.t.Fatalf("%s: %v\n%s", strings.Join(command, " "), err, output)
	}
	return string(output)
}

func (w *network) end() {
	for i := 0; exec.Command("ip", "netns", "delete", w.space(i)).Run() == nil; i++ { // deletes its links, too
	}
}

// place puts a node that never ran on a host.
func (w *network) place(process *local.Node, number int) *host {
	w.t.Helper()
	h := &host{network: w, number: number, script: filepath.Join(w.t.TempDir(), process.Name)}
	for _, flag := range []string{"--http", "--raft"} {
		process.SetFlag(flag, atHost(h.address(), process.Flag(flag)))
	}
	h.setClock(process.Binary, 0)
	process.Binary = h.script
	return h
}

func (h *host) address() string { return h.prefix + strconv.Itoa(h.number) }

// setClock makes the monotonic clock of the host ahead by some seconds after the next start.
func (h *host) setClock(binary string, ahead int) {
	h.t.Helper()
	script := fmt.Sprintf("#!/bin/sh\nexec nsenter --net=/run/netns/%s unshare --time --monotonic %d --boottime %[2]d %s \"$@\"\n",
		h.space(h.number), ahead, binary)
	if err := os.WriteFile(h.script, []byte(script), 0o700); err != nil {
		h.t.Fatal(err)
	}
}

// run runs a command on the host.
func (h *host) run(command ...string) string {
	h.t.Helper()
	return h.must(append([]string{"nsenter", "--net=/run/netns/" + h.space(h.number)}, command...)...)
}

// SetClock makes the monotonic clock of the node's host ahead by some seconds after the next start.
func (n *Node) SetClock(ahead int) { n.host.setClock(os.Getenv(BinaryVariable), ahead) }

// Deafen makes the node lose all packets from another one. The other still hears it.
func (n *Node) Deafen(from *Node) {
	n.t.Helper()
	n.host.run("iptables", "-A", "INPUT", "-s", from.host.address(), "-j", "DROP")
}

// Lose makes the node lose some of the packets from everybody.
func (n *Node) Lose(probability float64) {
	n.t.Helper()
	n.host.run("iptables", "-A", "INPUT", "-i", "e0", "-m", "statistic", "--mode", "random", "--probability", fmt.Sprint(probability), "-j", "DROP")
}

// Hear ends Deafen and Lose. It returns how many packets were lost.
func (n *Node) Hear() (lost int) {
	n.t.Helper()
	for line := range strings.Lines(n.host.run("iptables", "-L", "INPUT", "-v", "-x", "-n")) {
		if fields := strings.Fields(line); len(fields) > 2 && fields[2] == "DROP" {
			packets, _ := strconv.Atoi(fields[0])
			lost += packets
		}
	}
	n.host.run("iptables", "-F", "INPUT")
	return lost
}

// Narrow lets the node send only some kilobits per second. The function that it returns ends that, and
// says how many packets had to wait.
func (n *Node) Narrow(kilobits int) (widen func() (late int)) {
	n.t.Helper()
	n.host.run("tc", "qdisc", "add", "dev", "e0", "root", "tbf", "rate", fmt.Sprint(kilobits, "kbit"), "burst", "3200", "limit", "60000")
	return func() int {
		_, after, _ := strings.Cut(n.host.run("tc", "-s", "qdisc", "show", "dev", "e0"), "overlimits ")
		n.host.run("tc", "qdisc", "del", "dev", "e0", "root")
		number, _, _ := strings.Cut(after, " ")
		late, _ := strconv.Atoi(number)
		return late
	}
}

const controlGroups = "/sys/fs/cgroup/cpu"

// CanStarve reports whether this machine can limit the CPU time of a node. It needs control groups of
// version 1.
func CanStarve() bool {
	_, err := os.Stat(filepath.Join(controlGroups, "cpu.cfs_quota_us"))
	return err == nil
}

// Starve gives the process a small part of one CPU. The function that it returns ends that, and says
// how often the process had to wait.
func (n *Node) Starve(percent int) (feed func() (waited int)) {
	n.t.Helper()
	group := filepath.Join(controlGroups, n.host.space(n.host.number))
	write := func(name, value string) error {
		return os.WriteFile(filepath.Join(group, name), []byte(value), 0o600)
	}
	err := os.Mkdir(group, 0o700)
	err = errors.Join(err, write("cpu.cfs_quota_us", fmt.Sprint(percent*1000)), write("cgroup.procs", strconv.Itoa(n.Pid())))
	if err != nil && !errors.Is(err, syscall.ESRCH) { // an earlier fault may have just ended the process
		n.t.Fatal(err)
	}
	return func() int {
		statistics, _ := os.ReadFile(filepath.Join(group, "cpu.stat"))
		_, after, _ := strings.Cut(string(statistics), "nr_throttled ")
		number, _, _ := strings.Cut(after, "\n")
		waited, _ := strconv.Atoi(number)
		_ = os.WriteFile(filepath.Join(controlGroups, "cgroup.procs"), []byte(strconv.Itoa(n.Pid())), 0o600) // fails if it has ended
		Await(n.t, "the control group to be empty", func() bool { return os.Remove(group) == nil })
		return waited
	}
}
