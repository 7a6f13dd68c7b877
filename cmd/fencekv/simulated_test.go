package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// runSimulated runs a command line in the bubble of c, and returns all its output and its exit code. The
// line needs --addr. Commands that catch signals, and those that look at each node, can't run there.
func runSimulated(ctx context.Context, c *bubble.Cluster, stdin string, args ...string) (string, int) {
	var out strings.Builder
	code := execute(ctx, &cli.App{Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &out, Dial: c.Dial}, args)
	return out.String(), code
}

// simulatedCommands returns a function that runs a command line against all nodes of c. It checks the exit
// code, and that the output matches a pattern.
func simulatedCommands(t *testing.T, c *bubble.Cluster) func(line, stdin string, want int, pattern string) {
	return func(line, stdin string, want int, pattern string) {
		t.Helper()
		args := append(strings.Fields(line), "--yes", "--addr", strings.Join(c.Endpoints(), ","))
		if out, code := runSimulated(t.Context(), c, stdin, args...); code != want || !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("%s: exit code %d, want %d and %q in:\n%s", line, code, want, pattern, out)
		}
	}
}

// If this fails, the death of a leader fails a good rollout, ends its bake early, or leaves a bad change in
// the store. All leases are renewed many times meanwhile.
func TestRolloutOutlivesLeaders(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3)
		fencekv := simulatedCommands(t, c)
		fencekv("apply - app/", "name: old", 0, "")
		for range 2 {
			use := func(tree *client.Tree) error {
				time.Sleep(5 * time.Second)
				if string(tree.Keys["app/name"].Value) == "bad" {
					return errors.New("it doesn't start")
				}
				return nil
			}
			trees := c.Connect(client.Config{}).Follow(t.Context(), "app/", client.Report(use))
			go trees(func(*client.Tree, error) bool { return t.Context().Err() == nil })
		}
		time.Sleep(10 * time.Second)
		// rollOut kills the leader while the consumers try the change.
		rollOut := func(file string, want int, pattern string) (took time.Duration) {
			var pipeline sync.WaitGroup
			pipeline.Go(func() {
				began := time.Now()
				fencekv("apply - app/ --rollout --min-consumers 2 --bake 30s", file, want, pattern)
				took = time.Since(began)
			})
			time.Sleep(2 * time.Second)
			leader := c.Leader()
			leader.Kill()
			pipeline.Wait()
			leader.Start()
			c.AwaitReady()
			return took
		}
		if took := rollOut("name: good", 0, "rolled out: 2 of 2 consumers healthy"); took < 35*time.Second {
			t.Errorf("the trial and the bake took only %s", took)
		}
		rollOut("name: bad", wire.ExitRollout, "(?s)it doesn't start.*rolled back: 2 of 2 consumers healthy")
		fencekv("get app/name", "", 0, "^good")
	})
}

// If this fails, commands that wait for a lock lose their places when the leader stalls, or a lease that
// nobody renews ends early or never.
func TestWaitersOutlastPausedLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 3)
		fencekv, began := simulatedCommands(t, c), time.Now()
		fencekv("acquire job --ttl 30s", "", 0, "")
		var waiters sync.WaitGroup
		for i := range 3 {
			waiters.Go(func() {
				fencekv("acquire job --ttl 1s --wait 5m -o json", "", 0, fmt.Sprintf(`"token":%d,`, i+2))
				if took := time.Since(began); took < 30*time.Second {
					t.Errorf("waiter %d got the lock after %s", i, took)
				}
			})
			time.Sleep(time.Second)
		}
		c.Leader().Pause(20 * time.Second)
		waiters.Wait()
	})
}

// If this fails, a job's log blames a holder of the lock for a slow lookup of the cluster, or the reverse.
func TestLogSaysWhatLockWaitsFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		for lookup, want := range map[time.Duration]string{0: "waiting for the lock job", 5 * time.Second: "waiting for the cluster"} {
			dial := func(ctx context.Context, network, address string) (net.Conn, error) {
				time.Sleep(lookup)
				return c.Dial(ctx, network, address)
			}
			kv, err := client.New(client.Config{Endpoints: c.Endpoints(), Dial: dial})
			if err != nil {
				t.Fatal(err)
			}
			var log strings.Builder
			done := (&cli.Caller{Client: kv}).LogLockWait(t.Context(), &log, "job", time.Minute)
			time.Sleep(20 * time.Second)
			synctest.Wait()
			done()
			kv.Close()
			if !strings.Contains(log.String(), want) {
				t.Errorf("with a lookup of %s, the log has %q, want %q", lookup, &log, want)
			}
		}
	})
}
