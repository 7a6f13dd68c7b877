//go:build unix

package compat

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// TestUpgrade follows docs/operate/upgrade.md with the real binary of the last release. It upgrades node by node,
// goes back, upgrades again and finalizes. All that time, workers write under a lock, leases have keys, and a
// rollout is under way. No write may fail or get lost, no lease may end, and the rollout must succeed.
func TestUpgrade(t *testing.T) {
	u := startUpgrade(t, Last())
	n1, n2, n3, replica := u.Nodes[0], u.Nodes[1], u.Nodes[2], u.add("r1", u.old, "--role", "replica")
	u.AwaitReady()
	u.load = startLoad(t, u.connect())
	u.load.addLeaseKeys()
	fleet := u.startFleet()
	checkRegistered := fleet.register(u.old)
	fleet.startRollout(thisBuild(), "2").finish() // an old leader steers it
	rollout := fleet.startRollout(u.old, "3")
	checkAll := func() {
		u.load.check(u.Nodes)
		rollout.checkUnderWay()
		checkRegistered()
	}

	u.replace(n1, thisBuild())
	u.refuseToFinalize()
	u.sendSnapshot(n1, n3, u.old)
	u.replace(replica, thisBuild())
	u.replace(n2, thisBuild())
	u.refuseToFinalize()
	u.replace(n3, thisBuild())
	u.runOldPrograms("before")
	checkAll()

	for _, n := range u.Nodes {
		u.replace(n, u.old)
	}
	if output, _ := u.command(thisBuild(), "upgrade", "finalize", "--yes"); u.from.Level < fsm.KnownLevel() && !strings.Contains(string(output), "older build than") {
		t.Errorf("finalizing nodes that were not upgraded looks like the end of the upgrade:\n%s", output)
	}
	checkAll()

	u.sendSnapshot(n2, n1, thisBuild())
	u.replace(n3, thisBuild())
	u.replace(n2, thisBuild())
	u.refuseToFinalize() // only the replica is old
	u.replace(replica, thisBuild())
	u.finalize()
	u.refuseOldJoin()
	u.runOldPrograms("after")
	u.replace(n1, thisBuild())
	checkAll()

	rollout.finish()
	fleet.startRollout(thisBuild(), "4").finish()
	u.load.check(u.Nodes)
	u.load.stop()
}

// If this fails, each pod of a rollback waits for all of --stop-wait, because it doesn't count on the older ones.
func TestStopWaitBesideLastRelease(t *testing.T) {
	u := startUpgrade(t, Last())
	n := u.Nodes[0]
	n.SetFlag("--stop-wait", "1h")
	u.replace(n, thisBuild())
	n.Stop()
}

// TestBackupsDuringUpgrade makes backups of an upgraded node with both builds, and restores them
// through it. The old nodes must understand them, too.
func TestBackupsDuringUpgrade(t *testing.T) {
	u := startUpgrade(t, Last())
	n := u.Nodes[0]
	u.replace(n, thisBuild())
	u.lead(n)
	for _, binary := range []string{thisBuild(), u.old} {
		file := filepath.Join(t.TempDir(), "backup.fksnap")
		harness.Decode[wire.Written](t, n.Put(t, "key", binary, nil))
		u.mustRun(binary, "backup", "--addr", n.Endpoint(), file)
		u.mustRun(u.old, "verify", "--encryption-key-file", u.key, file)
		harness.Decode[wire.Written](t, n.Put(t, "key", "after the backup", nil))
		u.mustRun(binary, "restore", "--yes", "--encryption-key-file", u.key, "--addr", n.Endpoint(), file)
		for _, n := range u.Nodes {
			n.AwaitReady()
			if a := n.Get(t, "key"); string(a.Body) != binary {
				t.Errorf("%s after the restore: %s", n.Name, a)
			}
		}
	}
}

// upgrade is a cluster with three voters, TLS and access control, which a release has founded. The
// voters are encrypted if the release can do that, and nodes that join are plain.
type upgrade struct {
	*harness.Cluster
	t    *testing.T
	from Release
	old  string // its binary
	tls  string // the directory with the certificates
	key  string // the file with the voters' key; empty if they are plain
	load *load  // nil if there is none

	raised bool // finalizing has changed the level
}

func startUpgrade(t *testing.T, from Release) *upgrade {
	u := &upgrade{t: t, from: from, old: from.Binary(t), tls: filepath.Join(t.TempDir(), "tls")}
	run(t, ".", u.old, "tls", "init", u.tls, "--node", "n1=127.0.0.1") // all nodes have that address
	flags := append(tlsFlags(u.tls), "--snapshot-entries", "1000",
		"--max-requests", "100000000") // the limit on the rate of writes follows from it
	if slices.Contains(releasesSince("0.5.0"), from) {
		u.key = filepath.Join(t.TempDir(), "data.key")
		run(t, ".", u.old, "access", "new-key", u.key)
		flags = append(flags, "--encryption-key-file", u.key)
	}
	u.Cluster = startWith(t, u.old, harness.StartProtected, 3, flags...)
	return u
}

// add starts a node that asks to join.
func (u *upgrade) add(name, binary string, flags ...string) *harness.Node {
	defer u.t.Setenv(harness.BinaryVariable, thisBuild())
	u.t.Setenv(harness.BinaryVariable, binary)
	n := u.Add(name, u.Leader(), append(flags, tlsFlags(u.tls)...)...)
	n.Client = n.Unchecked()
	return n
}

func (u *upgrade) voters() []*harness.Node { return u.Nodes[:3] }

func (u *upgrade) caFile() string { return filepath.Join(u.tls, "ca.pem") }

// connect returns a client of the administrator.
func (u *upgrade) connect() *client.Client {
	transport, err := client.NewTransport(client.TLSFiles{CA: u.caFile()})
	check(u.t, err)
	c, err := client.New(client.Config{Endpoints: u.endpoints(), AuthToken: u.Nodes[0].Secret, Transport: transport, Timeout: harness.Patience})
	check(u.t, err)
	return c
}

// replace restarts a node with another binary, and waits until the workers have written some more.
func (u *upgrade) replace(n *harness.Node, binary string) {
	u.t.Helper()
	defer u.load.hurry()()
	if n.Runs() {
		n.Stop()
	}
	n.Binary = binary
	n.Start()
	u.AwaitReady() // fails if any node has stopped
	if u.load != nil {
		u.load.awaitMore()
	}
}

func (u *upgrade) lead(n *harness.Node) {
	u.t.Helper()
	defer u.load.hurry()()
	harness.Await(u.t, n.Name+" to lead", func() bool {
		leader := u.Leader()
		if leader != n {
			leader.Send(u.t, "POST", wire.RouteTransfer, nil, wire.Transfer{To: n.Name})
		}
		return leader == n
	})
}

// sendSnapshot stops a follower until the others have dropped the entries that it lacks, and then
// starts it with another build than the leader's. That takes so many entries that the nodes also
// compare their sums.
func (u *upgrade) sendSnapshot(leader, follower *harness.Node, binary string) {
	u.t.Helper()
	installs := func() int {
		log, err := os.ReadFile(follower.Log)
		check(u.t, err)
		return strings.Count(string(log), "Installed remote snapshot")
	}
	before, kept := installs(), cluster.DefaultConfig().TrailingEntries
	u.lead(leader)
	follower.Stop()
	needed := leader.Status(u.t).CommitIndex + kept + 100
	for _, n := range slices.DeleteFunc(slices.Clone(u.voters()), func(n *harness.Node) bool { return n == follower }) {
		for newestSnapshot(n.Data()) < needed {
			// The values fill a segment of the log. In its newest one, dropped entries can still be read.
			count := max(2_000, int(needed)-int(leader.Status(u.t).CommitIndex))
			u.mustRun(u.old, "bench", "put", "--addr", leader.Endpoint(), "--count", fmt.Sprint(count),
				"--duration", "1m", "--warmup", "0s", "--clients", "64", "--keys", "100", "--value-size", "2000")
		}
	}
	u.lead(leader)
	u.replace(follower, binary)
	if installs() == before {
		u.t.Fatalf("%s caught up without a snapshot", follower.Name)
	}
}

// canRaise reports whether an upgraded node knows a higher level than the cluster has.
func (u *upgrade) canRaise() bool {
	i := slices.IndexFunc(u.Nodes, func(n *harness.Node) bool { return n.Binary == thisBuild() })
	status := u.Nodes[i].Status(u.t)
	return status.KnownLevel > status.Level
}

// refuseToFinalize tries to finalize under each leader, while an old node remains.
func (u *upgrade) refuseToFinalize() {
	u.t.Helper()
	if !u.canRaise() {
		return
	}
	for _, leader := range u.voters() {
		u.lead(leader)
		for _, n := range u.Nodes {
			if n.Binary == u.old {
				continue
			}
			if a := n.Send(u.t, "POST", wire.RouteFinalize, nil, nil); a.Status == http.StatusOK || !u.canRaise() {
				u.t.Fatalf("%s finalizes although an old node remains: %s", n.Name, a)
			}
		}
	}
}

func (u *upgrade) finalize() {
	u.t.Helper()
	defer u.load.hurry()()
	u.raised = u.canRaise()
	harness.Await(u.t, "the upgrade to be finalized", func() bool { // each node must first announce its build
		_, err := u.command(thisBuild(), "upgrade", "finalize", "--yes")
		return err == nil
	})
	for _, n := range u.Nodes {
		harness.Await(u.t, n.Name+" to reach the new level", func() bool {
			status := n.Status(u.t)
			return status.Level == status.KnownLevel
		})
	}
	u.load.awaitMore()
}

func (u *upgrade) refuseOldJoin() {
	u.t.Helper()
	if !u.raised {
		return
	}
	leader, size := u.Leader(), len(u.Nodes)
	guest := u.add("n4", u.old)
	harness.Await(u.t, "the old build to be refused, or to join", func() bool {
		return strings.Contains(guest.LogEnd(), "upgrade it first") || len(leader.Members(u.t)) > size
	})
	if members := leader.Members(u.t); len(members) > size {
		u.t.Fatalf("an old build has joined: %+v", members)
	}
	u.Drop(guest)
}

func (u *upgrade) endpoints() (all []string) {
	for _, n := range u.Nodes {
		all = append(all, n.Endpoint())
	}
	return all
}

// variables returns the environment in which a program reaches the cluster as its administrator.
func (u *upgrade) variables() []string {
	return []string{"FENCEKV_ADDR=" + strings.Join(u.endpoints(), ","), "FENCEKV_AUTH_TOKEN=" + u.Nodes[0].Secret, "FENCEKV_CACERT=" + u.caFile()}
}

// command runs a fencekv command. It ends one that hangs.
func (u *upgrade) command(binary string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(u.t.Context(), harness.Patience)
	defer cancel()
	command := exec.CommandContext(ctx, binary, args...)
	command.Env = append(os.Environ(), u.variables()...)
	return command.CombinedOutput()
}

func (u *upgrade) mustRun(binary string, args ...string) {
	u.t.Helper()
	if output, err := u.command(binary, args...); err != nil {
		u.t.Fatalf("%s %s: %v\n%s", binary, args, err, output)
	}
}

func (u *upgrade) runOldPrograms(when string) {
	trust := []string{"SSL_CERT_FILE=" + u.caFile(), "NODE_EXTRA_CA_CERTS=" + u.caFile()} // for those that read no FENCEKV_CACERT
	u.t.Run("old programs "+when+" finalizing", func(t *testing.T) { runPrograms(t, u.from, append(u.variables(), trust...), when) })
}
