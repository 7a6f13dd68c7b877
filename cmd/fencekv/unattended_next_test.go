package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a retry that is quicker than the leader keeps a bad value, because a write elsewhere has hidden it.
func TestRetryInheritsUndoInLastBake(t *testing.T) {
	inShop(t, func(s *shop) {
		for _, line := range []string{"access grant ci two/ read,write,lock,rollout", "access grant ci shared/ read,rollout", "put shared/x 1", "put two/size 1"} {
			s.fencekv(line+s.asAdmin, "", 0, "")
		}
		check := func(context.Context) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.broken["two"] {
				return errors.New("the pool is exhausted")
			}
			return nil
		}
		for range 2 {
			options := client.ConfigOptions[map[string]any]{Layers: []string{"shared/", "two/"}, OnError: func(error) {}, Health: check}
			config, err := client.FollowConfig(s.t.Context(), s.store.Connect(client.Config{AuthToken: s.secret}), options)
			if err != nil {
				s.t.Fatal(err)
			}
			defer config.Close()
		}
		time.Sleep(30 * time.Second)
		line := "apply - two/ --rollout --bake 2m --unattended" + s.asCI
		j := s.launch(line, "size: 2")
		time.Sleep(20 * time.Second)
		s.launch("put --now shared/x 2"+s.asAdmin, "")
		time.Sleep(500 * time.Millisecond)
		s.setBroken("two", true)
		time.Sleep(55 * time.Second)
		j.kill()
		s.launch(line, "size: 2").ends(wire.ExitRollout, "the old values are back")
		s.fencekv("get two/size"+s.asCI, "", 0, "^1")
	})
}

// If this fails, a merge that was waiting keeps the leader from undoing a bad value that all instances have.
func TestNextMergeAbortsBlamedChange(t *testing.T) {
	inShop(t, func(s *shop) {
		s.killAfter(4*time.Second, badMerge, "--stages=")
		s.merge("{password: typo, size: 2}", "--unattended").ends(wire.ExitRollout, "aborted the stuck rollout")
		time.Sleep(time.Minute)
		s.allHave("password=old size=1")
	})
}

// If this fails, a job that can't reach the cluster hides that its change may still reach all instances.
func TestJobWarnsOfLeader(t *testing.T) {
	const warning = "(?s)the leader .*may give the change to all.*fencekv rollout abort app/"
	for name, isRetry := range map[string]bool{"first run": false, "retry": true} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				j := s.merge(goodMerge, "--unattended")
				time.Sleep(5 * time.Second)
				if isRetry {
					j.kill()
					j = s.merge(goodMerge, "--unattended")
					time.Sleep(25 * time.Second)
				}
				j.kill()
				<-j.done
				j.ends(j.code, warning)
			})
		})
	}
}

// If this fails, a --check keeps the leader from undoing a change that fails in the open bake, or it skips that check.
func TestLeaderBakesUntilCheck(t *testing.T) {
	for name, breaks := range map[string]bool{"fails in the bake": true, "passes": false} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				r := s.forgeRecord()
				r.Entrust(records.Settings{BakeMs: 60_000, TimeoutMs: 600_000, MinConsumers: 1, HasCheck: true})
				s.fencekv("put rollouts/app/@rollout "+string(r.Encode())+s.asCI, "", 0, "")
				time.Sleep(25 * time.Second)
				if !breaks {
					s.staysStuck("--check")
					return
				}
				s.setBroken("w1", true)
				time.Sleep(30 * time.Second)
				s.nodeHasEnded(wire.PhaseRolledBack)
			})
		})
	}
}

// If this fails, our own advice makes people switch the leader off, and they don't learn of it.
func TestAdviceKeepsFlag(t *testing.T) {
	inShop(t, func(s *shop) {
		s.fencekv("diff "+s.files(goodMerge)+" --unattended --out "+s.t.TempDir()+"/plan"+s.asCI, "", 0, "fencekv apply --unattended ")
		s.killAfter(5*time.Second, goodMerge, "")
		admin := s.admin()
		defer admin.Close()
		lease, err := admin.Lock(s.t.Context(), "app/", client.LockOptions{Wait: time.Minute}) // the leader doesn't continue beside it
		if err != nil {
			s.t.Fatal(err)
		}
		s.fencekv("rollout status app/"+s.asCI, "", wire.ExitRollout, "the same apply again")
		if err := lease.Release(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
		s.merge(goodMerge, "").ends(0, "rolled out")
	})
}
