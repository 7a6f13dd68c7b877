package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, nobody can tell why the change of a killed job was undone, or everybody who reads the keys can.
func TestLeaderRecordsWhoFailed(t *testing.T) {
	inShop(t, func(s *shop) {
		s.killAfter(2*time.Second, badMerge, "")
		time.Sleep(time.Minute)
		s.fencekv("rollout status app/"+s.asCI, "", 0, `why undone +\S+ fails its health check: no database`)
		secret := filepath.Join(s.t.TempDir(), "reader")
		s.fencekv("access grant reader app/ read"+s.asAdmin, "", 0, "")
		s.fencekv("access secret reader "+secret+s.asAdmin, "", 0, "")
		s.fencekv("rollout status app/ --auth-token-file "+secret, "", 0, `rolled-back.*\nundone by`)
		s.fencekv("history app/password --auth-token-file "+secret, "", 0, `(?m): a consumer has failed with the change$`)
	})
}

// If this fails, the record shows what a consumer has said to those who may not read its report.
func TestLeaderQuotesOnlyItsOwnPrefix(t *testing.T) {
	inShop(t, func(s *shop) {
		s.fencekv("put secrets/web/key 1"+s.asAdmin, "", 0, "")
		s.fencekv("put web/size 1"+s.asAdmin, "", 0, "")
		type settings struct{ Size int }
		config, err := client.FollowConfig(s.t.Context(), s.store.Connect(client.Config{AuthToken: s.secret}), client.ConfigOptions[settings]{
			Layers: []string{"web/", "secrets/web/"}, Name: "w4", OnError: func(error) {},
			Check: func(v *settings) error {
				if v.Size == 1 {
					return nil
				}
				time.Sleep(5 * time.Second)
				return errors.New("private")
			},
		})
		if err != nil {
			s.t.Fatal(err)
		}
		defer config.Close()
		j := s.launch("apply - web/"+s.asAdmin, "size: 2")
		time.Sleep(2 * time.Second)
		j.kill()
		time.Sleep(time.Minute)
		s.fencekv("rollout status web/"+s.asAdmin, "", 0, `why undone +w4 refused the values\n`)
	})
}

// If this fails, the leader keeps a change that fails every second check, or doesn't say where.
func TestLeaderUndoesFlapping(t *testing.T) {
	inShop(t, func(s *shop) {
		s.killAfter(3*time.Second, goodMerge, "")
		for i := range 16 {
			s.setBroken("w1", i%2 == 0)
			time.Sleep(5 * time.Second)
		}
		s.nodeHasEnded(wire.PhaseRolledBack)
		s.fencekv("rollout status app/"+s.asCI, "", 0, `why undone +\S+ has failed three health checks.*: no database`)
	})
}

// If this fails, an edit of another key leaves a bad value on its canary, or is undone together with it.
func TestLeaderUndoesBesideOtherWrite(t *testing.T) {
	for name, flags := range map[string]string{"in stages": "", "all at once": "--stages="} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.killAfter(2*time.Second, badMerge, flags)
				time.Sleep(client.DefaultTTL)
				s.fencekv("put app/size 7"+s.asAdmin, "", 0, "")
				time.Sleep(time.Minute)
				s.nodeHasEnded(wire.PhaseRolledBack)
				s.allHave("password=old size=7")
			})
		})
	}
}

// If this fails, the leader takes back a change that on-call has just made to work.
func TestLeaderKeepsCorrectedChange(t *testing.T) {
	inShop(t, func(s *shop) {
		s.killAfter(2*time.Second, "{password: typo, size: 2}", "")
		time.Sleep(3 * time.Second) // its canary is not sick yet
		s.fencekv("put app/password old"+s.asAdmin, "", 0, "")
		time.Sleep(3 * time.Minute)
		s.nodeHasEnded(wire.PhaseDone)
		s.allHave("password=old size=2")
	})
}

// If this fails, the rollouts of many killed jobs wait for each other, or keep a bad change on its canary.
func TestLeaderContinuesManyRollouts(t *testing.T) {
	inShop(t, func(s *shop) {
		const many = 20
		store := s.store.Connect(client.Config{AuthToken: s.secret})
		var jobs []*job
		for n := range many {
			prefix := fmt.Sprintf("a%02d/", n)
			s.fencekv("put "+prefix+"size 1"+s.asAdmin, "", 0, "")
			trees := store.Follow(s.t.Context(), prefix, client.Stages(), client.Report(func(*client.Tree) error { return nil }),
				client.Health(func(context.Context) error { return nil }, time.Minute))
			s.running.Go(func() { trees(func(*client.Tree, error) bool { return true }) })
			time.Sleep(2 * time.Second)
			jobs = append(jobs, s.launch("apply - "+prefix+" --yes --rollout --unattended --stages= --bake 1h"+s.asAdmin, "size: 2"))
		}
		time.Sleep(3 * time.Second)
		for _, j := range jobs {
			j.kill()
		}
		time.Sleep(30 * time.Second)
		s.metricsAre(0, many)
		s.killAfter(2*time.Second, badMerge, "")
		time.Sleep(client.DefaultTTL + 10*time.Second)
		s.nodeHasEnded(wire.PhaseRolledBack)
	})
}
