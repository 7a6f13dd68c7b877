package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, a bad value reaches all instances unless its author has written a target, or has passed flags.
func TestApplyOfFileIsSafeByDefault(t *testing.T) {
	inShop(t, func(s *shop) {
		plan := filepath.Join(s.t.TempDir(), "plan")
		s.fencekv("diff - app/ --out "+plan+s.asCI, "password: typo", 0, "")
		for _, line := range []string{"apply " + plan, "apply - app/"} {
			j := s.launch(line+s.asCI, "password: other")
			time.Sleep(5 * time.Second)
			s.have("password=old", "w2", "w3")
			j.ends(wire.ExitRollout, "(?s)no database.*the old values are back")
			time.Sleep(time.Minute)
		}

		j := s.launch("apply - app/"+s.asCI, "size: 2")
		time.Sleep(50 * time.Second)
		s.have("size=2", "w1")
		j.kill()
		time.Sleep(5 * time.Minute)
		s.nodeHasEnded(wire.PhaseDone)
		s.allHave("size=2")

		s.fencekv("put app/size 9"+s.asAdmin, "", 0, "")
		s.launch("apply - app/"+s.asCI, "size: 2").ends(wire.ExitUsage, "would revert a hotfix")
	})
}

// If this fails, a default keeps a change from being written, or a rollout that was asked for is skipped.
func TestApplyWritesWhatItCannotRollOut(t *testing.T) {
	t.Run("no instance", func(t *testing.T) {
		inEmptyCompany(t, func(c *company) {
			for _, flag := range []string{"--rollout", "--min-consumers 1", "--check true"} {
				c.fencekv("apply - app/ "+flag, "a: new", wire.ExitUsage, "has 0 consumers")
			}
			began := time.Now()
			c.fencekv("apply - app/", "a: new", 0, "no rollout, because no consumer reports that it follows app/\n1 change applied\n$")
			if took := time.Since(began); took > time.Second {
				c.t.Errorf("apply took %s", took)
			}
		})
	})
	t.Run("no right", func(t *testing.T) {
		inShop(t, func(s *shop) {
			file := filepath.Join(s.t.TempDir(), "writer")
			s.fencekv("access grant writer app/ read,write,lock"+s.asAdmin, "", 0, "")
			s.fencekv("access secret writer "+file+s.asAdmin, "", 0, "")
			line := "apply - app/ --auth-token-file " + file
			s.fencekv(line+" --rollout", "size: 2", wire.ExitServer, "rollout")
			s.fencekv(line, "size: 2", 0, `no rollout, because your credential lacks the "rollout" right on app/\n1 change applied`)
			s.fencekv(line, "size: 2", 0, "no changes")
		})
	})
	t.Run("no room", func(t *testing.T) {
		inCompany(t, func(c *company) {
			var file strings.Builder
			for i := range 20 {
				fmt.Fprintf(&file, "k%d: %s\n", i, strings.Repeat("x", 250<<10))
			}
			c.fencekv("apply - app/ --in-parts", file.String(), 0, "no rollout, because the change is too large .*\n20 changes applied")
		})
	})
	t.Run("a stuck rollout above", func(t *testing.T) {
		inShop(t, func(s *shop) {
			s.mergeInOutage("{password: old, size: 2}")
			s.fencekv("apply - app/sub/"+s.asCI, "a: 1", 0, "no rollout, because the rollout of app/ has stages left\n1 change applied")
			s.have("size=2", "w1")
		})
	})
}

// If this fails, people rely on a leader that won't finish their rollout, or a default refuses their job.
func TestApplySaysThatLeaderCannotContinue(t *testing.T) {
	const warning = "if this job dies, its rollout may stay stuck, because "
	t.Run("no history", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			c := newCompany(t, 1, func(o *server.Options) { o.Node.Settings.History = new(int64(0)) })
			c.fencekv("apply - app/", "a: old", 0, "")
			c.pod("app/")
			c.launch("apply - app/", "a: new").ends(0, "(?s)at once, because the store keeps no previous values.*"+warning+"the store keeps no history.*rolled out")
		})
	})
	t.Run("a bake of a day", func(t *testing.T) {
		inEmptyCompany(t, func(c *company) {
			c.pod("app/")
			j := c.launch("apply - app/ --bake 24h", "a: new")
			time.Sleep(5 * time.Second)
			c.fencekv("rollout accept app/", "", 0, "")
			j.ends(0, warning+"the leader can't finish a bake of a day")
		})
	})
	t.Run("a token", func(t *testing.T) {
		inEmptyCompany(t, func(c *company) {
			c.pod("app/")
			lease, err := c.store.Client().Lock(c.t.Context(), "app/", client.LockOptions{Holder: "job"})
			if err != nil {
				c.t.Fatal(err)
			}
			c.launch(fmt.Sprint("apply - app/ --fence-token ", lease.Token()), "a: new").ends(0, "(?s)"+warning+".*fencing token.*rolled out")
		})
	})
}

// If this fails, the defaults protect nobody until an upgrade is finalized.
func TestLeaderContinuesAtLevel6(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t, 3, bubble.AmongPeersOf(fsm.Level6))
		c.fencekv("apply - app/", "a: old", 0, "")
		c.start("w1", "app/")
		c.start("w2", "app/")
		j := c.launch("apply - app/ --bake 10s", "a: new")
		time.Sleep(5 * time.Second)
		j.kill()
		c.have("a=new", "w1")
		time.Sleep(time.Minute)
		c.have("a=new", "w1", "w2")
		c.fencekv("rollout status app/", "", 0, "finished by +node")
	})
}
