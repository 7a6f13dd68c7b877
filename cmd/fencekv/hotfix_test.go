package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// targetOfVersion is target with a version.
func (c *company) targetOfVersion(version int, values string, lines ...string) string {
	path := c.target(values)
	text := fmt.Sprintf("fencekvTarget: %d\nprefix: app/\nsource: app.yaml\n%s", version, strings.Join(lines, "\n"))
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return path
}

// If this fails, a rollout that was undone hides a hotfix, or counts as one.
func TestUndoneRolloutIsNoHotfix(t *testing.T) {
	inCompany(t, func(c *company) {
		c.fencekv("apply --rollout=false "+c.targetOfVersion(1, "{a: old, extra: 100}"), "", 0, "")
		c.fencekv("put app/extra 10 --reason incident", "", 0, "")
		const bad = "{a: crash, extra: 100}"
		j := c.launch("apply --replace-hotfix extra "+c.targetOfVersion(2, bad), "")
		time.Sleep(2 * time.Second)
		c.fencekv("acquire app/", "", wire.ExitLockHeld, "in stage 1 of 3")
		j.ends(wire.ExitRollout, "the old values are back")

		c.fencekv("apply "+c.targetOfVersion(2, bad), "", wire.ExitUsage, `revert a hotfix.*\n  app/extra: by anonymous, \S+: incident\nTo keep`)
		c.fencekv("diff "+c.targetOfVersion(2, "{a: crash, extra: 10}"), "", 0, `to delete\nwarning: this plan repeats a change`)
		c.fencekv("rollback app/a", "", wire.ExitUsage, `(?s)is a rollback itself.*fencekv history .*app/a.*did not succeed`)
		c.fencekv("export app/", "", 0, `a: old\nextra: "?10\b`)
	})
}

// If this fails, CI's retry or the next merge gives all instances a value that on-call has aborted.
func TestAbortIsHotfix(t *testing.T) {
	byRoute := func(s *shop) { // as the command of 0.11.0 does, or any program
		status, err := s.admin().RolloutStatus(s.t.Context(), "app/")
		if err == nil {
			_, err = s.admin().AbortRollout(s.t.Context(), "app/", wire.EndRollout{Token: status.Rollout.Token})
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		isStuck bool
		abort   func(*shop)
	}{
		"running":         {false, func(s *shop) { s.fencekv("rollout abort app/"+s.asAdmin, "", 0, "") }},
		"stuck, by CI":    {true, func(s *shop) { s.fencekv("rollout abort app/ --reason slow"+s.asCI, "", 0, "") }},
		"running, a call": {false, byRoute},
		"stuck, a call":   {true, byRoute},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				j := s.merge(size2, "")
				time.Sleep(5 * time.Second)
				if c.isStuck {
					j.kill()
					time.Sleep(25 * time.Second)
				}
				c.abort(s)
				if !c.isStuck {
					j.ends(wire.ExitRollout, "was aborted")
				}
				s.merge(size2, "").ends(wire.ExitUsage, "(?s)would revert a hotfix.*app/size.*revert the commits")
				s.merge("{password: old, size: 2, more: 1}", "").ends(wire.ExitUsage, "would revert a hotfix")
				s.fencekv("rollback app/size"+s.asAdmin, "", wire.ExitUsage, "is a rollback itself")
				s.allSettleOn("size=1")
				s.merge("{password: old, size: 1, more: 1}", "").ends(0, "rolled out")
				s.merge(size3, "--rollout=false").ends(0, "applied")
			})
		})
	}
}

// If this fails, a pipeline can't revert what it has applied with 0.11.0, or its first run takes back an edit.
func TestHistoryWithoutMarks(t *testing.T) {
	inShop(t, func(s *shop) {
		ctx, kv := s.t.Context(), s.admin()
		applyUnmarked := func(key, value string) { // like apply FILE PREFIX/ of 0.11.0
			lease, err := kv.Lock(ctx, "old/", client.LockOptions{})
			if err != nil {
				s.t.Fatal(err)
			}
			_, err = kv.Txn(ctx, "old/", []client.Op{client.PutOp(key, []byte(value), client.Condition{})}, lease.Fence())
			if err := errors.Join(err, lease.Release(ctx)); err != nil {
				s.t.Fatal(err)
			}
		}
		diff := func(values string, code int, pattern string) {
			s.t.Helper()
			path := s.target(values)
			if err := os.WriteFile(path, []byte("{fencekvTarget: 2, prefix: old/, source: app.yaml, rollout: false}"), 0o600); err != nil {
				s.t.Fatal(err)
			}
			s.fencekv("diff "+path+s.asAdmin, "", code, pattern)
		}
		const passes = `to delete\n\z`
		applyUnmarked("old/a", "one")
		applyUnmarked("old/a", "two")
		applyUnmarked("old/b", "one")
		diff("{a: one}", 0, passes)

		s.fencekv("put old/a incident"+s.asAdmin, "", 0, "")
		diff("{a: two, b: one}", wire.ExitUsage, "would revert a hotfix")
		s.fencekv("rollback old/a"+s.asAdmin, "", 0, "")
		diff("{a: one, b: one}", 0, passes)
		diff("{a: incident, b: one}", 0, passes)

		s.fencekv("put old/limit 1"+s.asAdmin, "", 0, "")
		diff("{a: two, b: one}", wire.ExitUsage, "fencekv delete .*old/limit")
	})
}

// If this fails, the next apply turns on again what a transaction of the same caller has turned off.
func TestTransactionIsHotfix(t *testing.T) {
	for name, c := range map[string]struct {
		isApplied bool // or else no write before the transaction has a mark
		options   []client.WriteOption
	}{
		"ordinary":                       {true, nil},
		"urgent":                         {true, []client.WriteOption{client.Now()}},
		"urgent, before the first apply": {false, []client.WriteOption{client.Now()}},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				const file = "{pay: true, ship: true}"
				if c.isApplied {
					s.fencekv("apply - shop/"+s.asAdmin, file, 0, "")
				} else {
					s.fencekv("put shop/pay true"+s.asAdmin, "", 0, "")
					s.fencekv("put shop/ship true"+s.asAdmin, "", 0, "")
				}
				ctx, kv := s.t.Context(), s.admin()
				lease, err := kv.Lock(ctx, "shop/", client.LockOptions{})
				if err != nil {
					s.t.Fatal(err)
				}
				off := func(key string) client.Op { return client.PutOp(key, []byte("false"), client.Condition{}) }
				_, err = kv.Txn(ctx, "shop/", []client.Op{off("shop/pay"), off("shop/ship")}, append(c.options, lease.Fence())...)
				if err := errors.Join(err, lease.Release(ctx)); err != nil {
					s.t.Fatal(err)
				}
				s.fencekv("apply - shop/"+s.asAdmin, file, wire.ExitUsage, "(?s)would revert .*hotfix.*shop/pay.*shop/ship")
				s.fencekv("get shop/pay"+s.asAdmin, "", 0, "^false")
				s.fencekv("apply - shop/ --replace-hotfix pay --replace-hotfix ship"+s.asAdmin, file, 0, "")
			})
		})
	}
}

// If this fails, apply or import reverts a hotfix that has arrived while it waited for the lock.
func TestHotfixDuringWaitForLock(t *testing.T) {
	for command, want := range map[string]struct {
		code    int
		pattern string
	}{
		"import - app/":                           {wire.ExitUsage, "would revert a hotfix"},
		"import - app/ --replace-hotfix extra":    {4, "app/extra has got another hotfix meanwhile"},
		"apply TARGET":                            {wire.ExitUsage, "would revert a hotfix"},
		"apply TARGET -o json":                    {wire.ExitUsage, `(?s)"refused":true.*would revert a hotfix`},
		"apply TARGET --replace-hotfix app/extra": {4, "app/extra has got another hotfix meanwhile"},
	} {
		t.Run(command, func(t *testing.T) {
			inCompany(t, func(c *company) {
				ctx, kv := c.t.Context(), c.store.Client()
				c.fencekv("apply "+c.targetOfVersion(2, "{a: old, extra: 100}", "rollout: false"), "", 0, "")
				lease, err := kv.Lock(ctx, "app/", client.LockOptions{Holder: "oncall"})
				if err != nil {
					c.t.Fatal(err)
				}
				const values = "{a: new, extra: 100}"
				j := c.launch(strings.Replace(command, "TARGET", c.targetOfVersion(2, values), 1), values)
				time.Sleep(time.Second)
				_, err = kv.Put(ctx, "app/extra", []byte("10"), client.Fence(lease.Token()))
				if err := errors.Join(err, lease.Release(ctx)); err != nil {
					c.t.Fatal(err)
				}
				j.ends(want.code, want.pattern)
				c.fencekv("export app/", "", 0, `a: old\nextra: "?10\b`)
			})
		})
	}
}

// noHistoryConn breaks when it is asked for the history of a tree.
type noHistoryConn struct{ net.Conn }

func (c noHistoryConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(wire.RouteHistory)) {
		return 0, errors.Join(net.ErrClosed, c.Close())
	}
	return c.Conn.Write(p)
}

// If this fails, a failed read lets a plan revert a hotfix.
func TestFailedSearchForHotfixes(t *testing.T) {
	inCompany(t, func(c *company) {
		var out strings.Builder
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := c.store.Dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return noHistoryConn{conn}, nil
		}
		args := []string{"apply", c.targetOfVersion(2, "{a: new, extra: 1}"), "--addr", c.store.Endpoints()[0]}
		code := execute(c.t.Context(), &cli.App{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Dial: dial}, args)
		if code != wire.ExitServer || !strings.Contains(out.String(), "the search for hotfixes failed") {
			c.t.Errorf("exit code %d, want %d and the reason:\n%s", code, wire.ExitServer, &out)
		}
		c.fencekv("get app/a", "", 0, "^old")
	})
}
