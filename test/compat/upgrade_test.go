//go:build linux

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

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/harness"
)

// TestUpgrade follows docs/upgrade.md with the real binary of the last release, while workers write
// under a lock. It upgrades node by node, goes back, upgrades again and finalizes. No write may fail
// or get lost, and the workers must keep their lock.
func TestUpgrade(t *testing.T) {
	u := startUpgrade(t)
	n1, n2, n3 := u.Nodes[0], u.Nodes[1], u.Nodes[2]
	u.load = startLoad(t, u.endpoints(), n1.Secret)

	u.replace(n1, thisBuild())
	u.refuseToFinalize()
	u.sendSnapshot(n1, n3, u.old)
	u.replace(n2, thisBuild())
	u.refuseToFinalize()
	u.replace(n3, thisBuild())
	t.Run("old programs before finalizing", func(t *testing.T) { runPrograms(t, Last(), u.variables(), "before") })

	for _, n := range u.Nodes {
		u.replace(n, u.old)
	}
	u.load.check(u.Nodes)

	u.sendSnapshot(n2, n1, thisBuild())
	u.replace(n3, thisBuild())
	u.refuseToFinalize()
	u.replace(n2, thisBuild())
	u.finalize()
	u.refuseOldJoin()
	t.Run("old programs after finalizing", func(t *testing.T) { runPrograms(t, Last(), u.variables(), "after") })
	u.replace(n1, thisBuild())
	u.load.stop()
	u.load.check(u.Nodes)
}

// TestBackupsDuringUpgrade makes backups of an upgraded node with both builds, and restores them
// through it. The old nodes must understand them, too.
func TestBackupsDuringUpgrade(t *testing.T) {
	u := startUpgrade(t)
	n := u.Nodes[0]
	u.replace(n, thisBuild())
	u.lead(n)
	for _, binary := range []string{thisBuild(), u.old} {
		file := filepath.Join(t.TempDir(), "backup.fksnap")
		harness.Decode[wire.Written](t, n.Put(t, "key", binary, nil))
		u.mustRun(binary, "backup", "--addr", n.Endpoint(), file)
		u.mustRun(u.old, "verify", file)
		harness.Decode[wire.Written](t, n.Put(t, "key", "after the backup", nil))
		u.mustRun(binary, "restore", "--yes", "--addr", n.Endpoint(), file)
		for _, n := range u.Nodes {
			n.AwaitReady()
			if a := n.Get(t, "key"); string(a.Body) != binary {
				t.Errorf("%s after the restore: %s", n.Name, a)
			}
		}
	}
}

// upgrade is a cluster of three nodes with access control, which the last release has founded.
type upgrade struct {
	*harness.Cluster
	t    *testing.T
	old  string // the binary of the last release
	load *load  // nil if there is none

	raised bool // finalizing has changed the level
}

func startUpgrade(t *testing.T) *upgrade {
	old := Last().Binary(t)
	c := startWith(t, old, harness.StartProtected, 3, "--snapshot-entries", "1000",
		"--max-requests", "100000000") // the limit on the rate of writes follows from it
	return &upgrade{Cluster: c, t: t, old: old}
}

// replace restarts a node with another binary, and waits until the workers have written some more.
func (u *upgrade) replace(n *harness.Node, binary string) {
	u.t.Helper()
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
	for _, n := range u.Others(follower) {
		for newestSnapshot(n) < needed {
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
	for _, leader := range u.Nodes {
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
	leader, this := u.Leader(), thisBuild()
	u.t.Setenv(harness.BinaryVariable, u.old)
	guest := u.Add("n4", leader)
	u.t.Setenv(harness.BinaryVariable, this)
	harness.Await(u.t, "the old build to be refused, or to join", func() bool {
		return strings.Contains(guest.LogEnd(), "upgrade it first") || len(leader.Members(u.t)) > 3
	})
	if members := leader.Members(u.t); len(members) > 3 {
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
	return []string{"FENCEKV_ADDR=" + strings.Join(u.endpoints(), ","), "FENCEKV_AUTH_TOKEN=" + u.Nodes[0].Secret}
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

// runPrograms runs programs that use the command line and the three clients of a release. Each works
// under its own prefix, and must print the same.
func runPrograms(t *testing.T, r Release, variables []string, prefix string) {
	const want = "held by first\nstale_owner\nrevision_mismatch\nkey_not_found\nsecond\na b\n"
	source := r.Source(t)
	dir, err := filepath.Abs("testdata/programs")
	check(t, err)
	for name, command := range map[string][]string{
		"cli":        {"PATH=" + filepath.Dir(r.Binary(t)) + ":" + os.Getenv("PATH"), "sh", dir + "/worker.sh"},
		"go":         {"go", "run", dir + "/worker.go"},
		"python":     {"PYTHONPATH=clients/python/src", needTool(t, "python3"), "-B", dir + "/worker.py"},
		"javascript": {"CLIENT=" + source + "/clients/javascript/fencekv.js", needTool(t, "node"), dir + "/worker.mjs"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := run(t, source, "env", slices.Concat(variables, command, []string{prefix + "/" + name + "/"})...); got != want {
				t.Errorf("it prints\n%swant\n%s", got, want)
			}
		})
	}
}
