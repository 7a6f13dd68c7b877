//go:build linux

package system

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, whoever has followed the manual can't bring a lost, encrypted cluster back with the
// offline key, or a worker from before the loss can still write.
func TestLostClusterComesBackWithOfflineKey(t *testing.T) {
	t.Parallel()
	home := t.TempDir() // the operator's
	try := func(c *harness.Cluster, args ...string) (string, error) {
		cmd := exec.Command(os.Getenv(harness.BinaryVariable), args...)
		cmd.Dir, cmd.Env = home, []string{"HOME=" + home}
		if c != nil {
			cmd.Args = append(cmd.Args, "--addr", strings.Join(endpoints(c), ","), "--timeout", harness.Patience.String())
			cmd.Env = append(cmd.Env, "FENCEKV_AUTH_TOKEN="+c.Nodes[0].Secret)
		}
		var stderr strings.Builder
		cmd.Stderr = &stderr
		stdout, err := cmd.Output()
		if err != nil {
			err = fmt.Errorf("%s: %w\n%s", args, err, &stderr)
		}
		return strings.TrimSpace(string(stdout)), err
	}
	run := func(c *harness.Cluster, args ...string) string {
		t.Helper()
		stdout, err := try(c, args...)
		if err != nil {
			t.Fatal(err)
		}
		return stdout
	}
	offline := run(nil, "access", "new-key", "offline.key")
	bucket := t.TempDir()
	start := func() (c *harness.Cluster, nodeKey string) {
		nodeKey = filepath.Join(t.TempDir(), "node.key")
		run(nil, "access", "new-key", nodeKey)
		return harness.StartProtected(t, 3, "--encryption-key-file", nodeKey,
			"--backup-dir", t.TempDir(), "--backup-interval", "1s", "--backup-recipient", offline, "--backup-command", "cp {} "+bucket+"/"), nodeKey
	}

	lost, lostKey := start()
	run(lost, "access", "grant", "billing", "app/", "read,write,lock")
	billing := harness.Header{"Authorization": "Bearer " + run(lost, "access", "secret", "billing")}
	acquire := func(n *harness.Node) uint64 {
		t.Helper()
		return harness.Decode[wire.Granted](t, n.Send(t, "POST", "/v1/acquire/app/password", billing, wire.Acquire{Holder: "worker", TTLMs: 600_000})).Token
	}
	put := func(n *harness.Node, token uint64, value string) harness.Answer {
		return n.Send(t, "PUT", harness.KV("app/password"), billing.With("Fence-Token", fmt.Sprint(token)), value)
	}
	old := acquire(lost.Nodes[0])
	harness.Decode[wire.Written](t, put(lost.Nodes[0], old, "hunter2"))
	harness.Await(t, "the value to reach the bucket", func() bool {
		files, _ := filepath.Glob(filepath.Join(bucket, "*-n2-*"))
		if len(files) == 0 {
			return false
		}
		value, _ := try(nil, "get", "app/password", "--from-backup", files[len(files)-1], "--encryption-key-file", "offline.key")
		return value == "hunter2"
	})
	for _, n := range lost.Nodes {
		n.Kill()
	}
	if err := os.Remove(lostKey); err != nil {
		t.Fatal(err)
	}

	next, nextKey := start()
	for _, flags := range [][]string{nil, {"--encryption-key-file", nextKey}} {
		_, err := try(next, append([]string{"restore", "--access", "--yes", bucket}, flags...)...)
		if err == nil || !strings.Contains(err.Error(), offline[:12]) {
			t.Fatalf("with %q, the restore should ask for the offline key: %v", flags, err)
		}
	}
	if a := next.Nodes[0].Send(t, "GET", harness.KV("app/password"), nil, nil); a.Status != http.StatusNotFound {
		t.Fatalf("a refused restore has changed the store: %s", a)
	}
	run(next, "restore", "--access", "--yes", bucket, "--encryption-key-file", "offline.key")
	for _, n := range next.Nodes {
		harness.Await(t, n.Name+" to know the service's secret", func() bool {
			return n.Send(t, "GET", harness.KV("app/password"), billing, nil).Status != http.StatusUnauthorized
		})
		if a := put(n, old, "late"); a.Problem().Code != wire.CodeStaleOwner {
			t.Errorf("to a token from before the loss, %s says %s", n.Name, a)
		}
		if a := n.Send(t, "GET", harness.KV("app/password"), billing, nil); string(a.Body) != "hunter2" {
			t.Errorf("%s has %s", n.Name, a)
		}
	}
	token := acquire(next.Nodes[0])
	if token <= old {
		t.Errorf("token %d follows %d, so a database would accept the old one", token, old)
	}
	harness.Decode[wire.Written](t, put(next.Nodes[0], token, "new"))
	for _, n := range next.Nodes { // after a kill, cp could still write while the bucket is removed
		n.Stop()
	}
}
