package main

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// target writes a target of three lines and further ones for app/, and its file of values. It returns its path.
func (c *company) target(values string, lines ...string) string {
	dir := c.t.TempDir()
	text := "fencekvTarget: 1\nprefix: app/\nsource: app.yaml\n" + strings.Join(lines, "\n")
	for name, content := range map[string]string{"app.target.yaml": text, "app.yaml": values} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			c.t.Fatal(err)
		}
	}
	return filepath.Join(dir, "app.target.yaml")
}

// If this fails, a target of three lines or its saved plan spreads a bad value, or leaves a deleted line live.
func TestTargetIsSafeByDefault(t *testing.T) {
	inCompany(t, func(c *company) {
		c.fencekv("policy set app/ --retention 1h", "", 0, "")
		c.launch("apply "+c.target("a: new"), "").ends(0, "(?s)baking for 1m0s.*rolled out: 4 of 4")
		c.have("a=new", "w1", "w2", "w3", "w4")
		c.have("extra=1")

		plan := filepath.Join(t.TempDir(), "plan")
		c.fencekv("diff "+c.target("a: crash")+" --out "+plan, "", 0, "")
		c.launch("apply "+plan, "").ends(wire.ExitRollout, "the old values are back")
		c.victimsAre("w1")
	})
}

// If this fails, a target silently gives up its stages, or doesn't say which line fits an old consumer.
func TestTargetWithOldConsumer(t *testing.T) {
	inCompany(t, func(c *company) {
		trees := c.store.Client().Follow(c.t.Context(), "app/", client.Report(func(*client.Tree) error { return nil }))
		c.running.Go(func() { trees(func(*client.Tree, error) bool { return true }) })
		time.Sleep(time.Second)
		const values = "{a: new, extra: 1}"
		c.fencekv("diff "+c.target(values), "", 0, `(?s)warning: .*  stages: \[\]`)
		c.fencekv("apply "+c.target(values), "", wire.ExitUsage, `  stages: \[\]`)
		c.launch("apply "+c.target(values, "stages: []"), "").ends(0, "rolled out: 5 of 5")
	})
}

// If this fails, apply deletes without a question what somebody has written while it waited for the lock.
func TestTargetDeletesNothingUnasked(t *testing.T) {
	inCompany(t, func(c *company) {
		ctx, kv := c.t.Context(), c.store.Client()
		lease, err := kv.Lock(ctx, "app/", client.LockOptions{Holder: "kim"})
		if err != nil {
			c.t.Fatal(err)
		}
		time.AfterFunc(time.Second, func() {
			_, err := kv.Put(ctx, "app/hotfix", []byte("on"), client.Fence(lease.Token()), client.RequestID("another-target")) // like an apply
			if err := errors.Join(err, lease.Release(ctx)); err != nil {
				c.t.Error(err)
			}
		})
		out, code := runSimulated(ctx, c.store, "", "apply", c.target("{a: new, extra: 1}", "rollout: false"), "--addr", c.store.Endpoints()[0])
		if code != 4 || !strings.Contains(out, "would now delete 1 key") {
			c.t.Errorf("exit code %d, want 4 and the reason:\n%s", code, out)
		}
		c.fencekv("get app/hotfix", "", 0, "^on")
	})
}

// statusHookConn calls hook before it sends a request for the status of a rollout.
type statusHookConn struct {
	net.Conn
	hook func()
}

func (c statusHookConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("/v1/rollouts/")) {
		c.hook()
	}
	return c.Conn.Write(p)
}

// If this fails, a target without changes spreads somebody else's change in production, and asks nobody. That
// change begins just before apply reads the status for the last time.
func TestTargetAsksBeforeItContinuesLateRollout(t *testing.T) {
	inCompany(t, func(c *company) {
		var reads, lastRead atomic.Int64
		hook := func() {
			if reads.Add(1) == lastRead.Load() {
				j := c.launch(inStages, "extra: 2")
				time.Sleep(500 * time.Millisecond)
				j.kill()
			}
		}
		m, environ := c.newMachine(), []string{"HOME=" + c.t.TempDir()}
		defer m.kill()
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := m.dial(ctx, network, address)
			return statusHookConn{conn, hook}, err
		}
		run := func(line string, want int, text string) {
			var out strings.Builder
			code := execute(c.t.Context(), &cli.App{Stdout: &out, Stderr: &out, Dial: dial, Environ: environ}, strings.Fields(line))
			if code != want || !strings.Contains(out.String(), text) {
				c.t.Errorf("%s: exit code %d, want %d and %q in:\n%s", line, code, want, text, &out)
			}
		}
		run("context set prod --production --addr "+c.store.Endpoints()[0], 0, "")
		apply := "apply --context prod --wait 1m " + c.target("a: old", "prune: false", "bake: 1s")
		run(apply, 0, "no changes")
		lastRead.Store(reads.Swap(0))
		run(apply, wire.ExitUsage, "add --yes")
		time.Sleep(30 * time.Second)
		c.have("extra=2", "w1")

		c.fencekv("rollout status app/", "", wire.ExitRollout, "To continue the rollout: run the same apply again")
		run(apply+" --yes", 0, "rolled out: 4 of 4")
	})
}
