//go:build linux

package durability

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, running nodes whose directories were emptied say nothing, acknowledge writes that no disk has, or
// can't hand out the last copy of the data.
func TestEmptiedDirectories(t *testing.T) {
	t.Parallel()
	c := harness.StartProtected(t, 3, "--revocation-limit", "1s")
	first, rest := c.Leader(), c.Others(c.Leader())
	rest[0].AwaitAddresses(t) // doctor finds the others there
	rescue := t.TempDir()
	expect := func(n *harness.Node, succeeds bool, says string, args ...string) {
		t.Helper()
		args = append(args, "--addr", n.Endpoint(), "--auth-token-file", n.Flag("--admin-secret-file"), "--timeout", "1m")
		output, err := harness.Command(args...)
		if (err == nil) != succeeds || !strings.Contains(output, says) {
			t.Fatalf("%v on %s: %v, want %q:\n%s", args, n.Name, err, says, output)
		}
	}
	reportsLoss := func(n *harness.Node) bool { return n.Metrics(t)[`troubles{kind="files-lost"}`] == 1 }
	empty := func(n *harness.Node) {
		t.Helper()
		files, _ := filepath.Glob(filepath.Join(n.Data(), "*"))
		for _, file := range files {
			if err := os.RemoveAll(file); err != nil {
				t.Fatal(err)
			}
		}
		harness.Await(t, n.Name+" to notice", func() bool { return reportsLoss(n) })
	}

	// The others go on without one node, until its log is full and far beyond.
	empty(first)
	harness.Await(t, "another leader", func() bool { return c.Leader() != first })
	expect(rest[0], false, "back up now", "doctor")
	large := strings.Repeat("x", 256<<10)
	for range 70 { // a segment has 16 MiB
		harness.Await(t, "a write", func() bool {
			a, err := rest[0].Try("PUT", harness.KV("large"), nil, large)
			return err == nil && a.Status/100 == 2
		})
	}
	expect(rest[0], true, "", "put", "last", "acknowledged")
	harness.Await(t, "the revocation limit", func() bool {
		a, err := first.Try("GET", harness.KV("last")+"?consistency=stale", nil, nil)
		return err == nil && a.Status == http.StatusServiceUnavailable
	})
	if !reportsLoss(first) {
		t.Error("the alert ends with the revocation limit")
	}
	expect(first, true, "", "backup", filepath.Join(rescue, "stale.fksnap"), "--stale")

	// Without a majority of directories, only the locks go on.
	lock := harness.Decode[wire.Granted](t, rest[0].Acquire(t, "job", nil, wire.Acquire{Holder: "job", TTLMs: 600_000}))
	for _, n := range rest {
		empty(n)
	}
	for _, n := range rest {
		harness.Await(t, n.Name+" to refuse writes", func() bool {
			a, err := n.Try("PUT", harness.KV("probe"), nil, "x")
			return err == nil && strings.Contains(string(a.Body), "Back up now")
		})
	}
	expect(rest[0], true, "", "renew", "job", lock.LeaseID)
	expect(rest[0], true, "", "release", "job", lock.LeaseID)
	expect(rest[1], true, "", "backup", filepath.Join(rescue, "current.fksnap"))
	for _, n := range c.Nodes {
		if left, _ := os.ReadDir(n.Data()); len(left) > 0 || !n.Runs() {
			t.Errorf("%s runs: %t, and has made %v", n.Name, n.Runs(), left)
		}
	}

	destroy(c)
	fresh := harness.StartProtected(t, 1).Nodes[0]
	expect(fresh, true, "", "restore", rescue, "--access", "--yes")
	expect(fresh, true, "acknowledged", "get", "last")
}

// If this fails, the rescue of a node's memory succeeds, and gives a file that nobody can open.
func TestRescueAfterLossOfKey(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key, rescue := filepath.Join(dir, "data.key"), filepath.Join(dir, "rescue.fksnap")
	if output, err := harness.Command("access", "new-key", key); err != nil {
		t.Fatal(err, output)
	}
	n := harness.Start(t, 1, "--encryption-key-file", key).Nodes[0]
	harness.Decode[wire.Written](t, n.Put(t, "last", "acknowledged", nil))
	backUp := func(flags ...string) (string, error) {
		return harness.Command(append([]string{"backup", rescue, "--addr", n.Endpoint()}, flags...)...)
	}
	if err := os.Remove(key); err != nil {
		t.Fatal(err)
	}
	if output, err := backUp(); err != nil {
		t.Fatalf("only the key file is gone, like a pipe: %v\n%s", err, output)
	}

	if err := errors.Join(os.Remove(rescue), os.RemoveAll(n.Data())); err != nil {
		t.Fatal(err)
	}
	harness.Await(t, "the node to notice", func() bool { return n.Metrics(t)[`troubles{kind="files-lost"}`] == 1 })
	if output, err := backUp(); err == nil || !strings.Contains(output, "--recipient") {
		t.Errorf("the command encrypts for the lost key: %v\n%s", err, output)
	}
	if a := n.Send(t, "GET", wire.RouteBackup, nil, nil); a.Problem().Code != wire.CodeClusterConflict {
		t.Errorf("the download has the status %d", a.Status)
	}
	if output, err := backUp("--plain"); err != nil {
		t.Fatal(err, output)
	}
	if output, err := harness.Command("get", "last", "--from-backup", rescue); err != nil || !strings.Contains(output, "acknowledged") {
		t.Errorf("the rescued value: %v\n%s", err, output)
	}
}

// If this fails, a node whose log was deleted or emptied refuses changes as long as locks are held, or loses
// acknowledged writes at its next start.
func TestLostLogIsRepaired(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, 1).Nodes[0]
	var holders sync.WaitGroup
	stop := make(chan struct{})
	for i := range 20 {
		job := fmt.Sprint("job", i)
		lock := harness.Decode[wire.Granted](t, n.Acquire(t, job, nil, wire.Acquire{Holder: job, TTLMs: 600_000}))
		holders.Go(func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(20 * time.Millisecond):
					if a, err := n.Try("POST", "/v1/renew/"+job, nil, wire.Renew{LeaseID: lock.LeaseID}); err != nil || a.Status != http.StatusOK {
						t.Errorf("the renewal of %s: %v, %s", job, err, a.Body)
						return
					}
				}
			}
		})
	}
	stopHolders := sync.OnceFunc(func() {
		close(stop)
		holders.Wait()
	})
	defer stopHolders()

	losses := map[string]func(string) error{"deleted": os.Remove, "emptied": func(path string) error { return os.Truncate(path, 0) }}
	for how, lose := range losses {
		n.Put(t, how, "before", nil)
		segments, _ := filepath.Glob(filepath.Join(n.Data(), "raft/wal/*"))
		for _, segment := range segments {
			if err := lose(segment); err != nil {
				t.Fatal(err)
			}
		}
		harness.Await(t, "the repair of the log that was "+how, func() bool {
			now, _ := filepath.Glob(filepath.Join(n.Data(), "raft/wal/*"))
			if len(now) == 0 || now[0] <= segments[len(segments)-1] || n.Metrics(t)[`troubles{kind="files-lost"}`] == 1 {
				return false
			}
			a, err := n.Try("PUT", harness.KV("after-"+how), nil, "after")
			return err == nil && a.Status/100 == 2
		})
	}
	stopHolders()
	n.Kill()
	n.Start()
	n.AwaitReady()
	for how := range losses {
		if before, after := n.Get(t, how).Body, n.Get(t, "after-"+how).Body; string(before) != "before" || string(after) != "after" {
			t.Errorf("around the log that was %s: %s, %s", how, before, after)
		}
	}
}
