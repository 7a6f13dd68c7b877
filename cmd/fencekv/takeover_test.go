package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// shop has three instances of app/ with health checks, and a pipeline with the rights that the guides give to CI.
// A check fails if its machine is broken, or app/password is not that of the database.
type shop struct {
	*company
	asAdmin, asCI string // flags

	mu       sync.Mutex
	password string // of the database; empty during an outage
	broken   map[string]bool
}

func inShop(t *testing.T, test func(*shop)) { inShopWith(t, 1, test) }

func inShopWith(t *testing.T, nodes int, test func(*shop), changes ...func(*server.Options)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir, admin := t.TempDir(), wire.NewSecret()
		c := newCompany(t, nodes, append(changes, func(o *server.Options) { o.AdminSecret = func() (wire.Secret, error) { return admin, nil } })...)
		adminFile, ciFile := filepath.Join(dir, "admin"), filepath.Join(dir, "ci")
		if err := os.WriteFile(adminFile, []byte(admin.Text), 0o600); err != nil {
			t.Fatal(err)
		}
		s := &shop{company: c, asAdmin: " --auth-token-file " + adminFile, asCI: " --auth-token-file " + ciFile, password: "old", broken: map[string]bool{}}
		c.secret = admin.Text
		c.fencekv("access grant ci app/ read,write,lock,rollout"+s.asAdmin, "", 0, "")
		c.fencekv("access secret ci "+ciFile+s.asAdmin, "", 0, "")
		s.merge("{password: old, size: 1}", "--rollout=false --take-over").ends(0, "")
		for _, name := range []string{"w1", "w2", "w3"} {
			s.serve(name)
		}
		time.Sleep(30 * time.Second)
		test(s)
	})
}

func (s *shop) serve(name string) {
	var password string // guarded by s.mu
	use := func(t *client.Tree) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		password = string(t.Keys["app/password"].Value)
		s.note(name, "password="+password+" size="+string(t.Keys["app/size"].Value))
		return nil
	}
	check := func(context.Context) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.broken[name] || password != s.password {
			return errors.New("no database")
		}
		return nil
	}
	store := s.store.Connect(client.Config{AuthToken: s.secret})
	trees := store.Follow(s.t.Context(), "app/", client.Stages(), client.Report(use), client.Health(check, 10*time.Second))
	s.running.Go(func() { trees(func(*client.Tree, error) bool { return true }) })
	time.Sleep(time.Second)
}

// setPassword waits until the checks have noticed.
func (s *shop) setPassword(password string) {
	s.mu.Lock()
	s.password = password
	s.mu.Unlock()
	time.Sleep(20 * time.Second)
}

func (s *shop) setBroken(name string, broken bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.broken[name] = broken
}

// files writes a target that protects hotfixes, and returns its path.
func (s *shop) files(values string) string {
	path := s.target(values)
	if err := os.WriteFile(path, []byte("fencekvTarget: 2\nprefix: app/\nsource: app.yaml\nbake: 30s\n"), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

func (s *shop) merge(values, flags string) *job {
	return s.launch("apply "+s.files(values)+" "+flags+s.asCI, "")
}

// mergeInOutage leaves a stuck rollout whose change only w1 has.
func (s *shop) mergeInOutage(values string) {
	s.t.Helper()
	s.setPassword("")
	s.merge(values, "").ends(wire.ExitRollout, "can't be tested")
	s.setPassword("old")
}

// allHave checks that the instances are healthy, and run with some values.
func (s *shop) allHave(pairs string) {
	s.t.Helper()
	time.Sleep(time.Second)
	for pair := range strings.FieldsSeq(pairs) {
		s.have(pair, "w1", "w2", "w3")
	}
	s.fencekv("rollout status app/"+s.asCI, "", 0, "3 of 3 consumers healthy")
}

// If this fails, a stuck rollout refuses the next merge, or that loses the good keys of the stuck change.
func TestTakeOverWithNewChange(t *testing.T) {
	inShop(t, func(s *shop) {
		s.mergeInOutage("{password: typo, size: 2}")
		const next = "{password: old, size: 2, more: 1}"
		s.merge(next, "--unattended=false").ends(wire.ExitUsage, "To let this change replace that rollout, add --take-over")
		s.merge(next, "--take-over --dry-run").ends(0, "would first abort the stuck rollout, and then roll out 2 changes")
		s.have("password=typo", "w1")

		j := s.merge(next, "--take-over")
		time.Sleep(20 * time.Second)
		s.have("password=typo")
		s.have("size=2", "w1")
		j.ends(0, "(?s)aborted the stuck rollout.*2 changes applied.*rolled out: 3 of 3")
		s.allHave("password=old size=2")
		s.merge("{password: old, size: 1, more: 1}", "").ends(0, "rolled out") // the abort is no hotfix
	})
}

// If this fails, the undo after a take-over gives the values of the stuck rollout to all instances.
func TestTakeOverUndoesBoth(t *testing.T) {
	inShop(t, func(s *shop) {
		s.mergeInOutage("{password: typo, size: 2}")
		s.merge("{password: typo, size: 3}", "--take-over").ends(wire.ExitRollout, "(?s)no database.*the old values are back")
		s.allHave("password=old size=1")
	})
}

// If this fails, the revert of a stuck change is refused, or writes more than its abort.
func TestTakeOverWithRevert(t *testing.T) {
	inShop(t, func(s *shop) {
		s.mergeInOutage("{password: typo, size: 1, added: 1}")
		s.setBroken("w3", true)
		time.Sleep(20 * time.Second)
		const revert, warning = "{password: old, size: 1}", "the health check fails in 1 consumer"
		s.merge(revert, "--take-over").ends(0, "(?s)nothing else is written.*2 of 3 consumers healthy.*"+warning)
		s.have("password=old", "w1", "w2", "w3")
		s.fencekv("get app/added"+s.asCI, "", wire.ExitNotFound, "")

		s.merge(revert, "").ends(0, "(?s)no changes.*"+warning)
		s.setPassword("")
		s.merge(revert, "--take-over").ends(wire.ExitRollout, "no database")
	})
}

// If this fails, a saved plan is outdated by its own abort, or leaves out the keys that it shares with the stuck change.
func TestTakeOverWithSavedPlan(t *testing.T) {
	for name, interrupt := range map[string]func(*shop, string){
		"one run": func(*shop, string) {},
		"killed in the bake": func(s *shop, line string) {
			j := s.launch(line, "")
			time.Sleep(10 * time.Second)
			j.kill()
		},
		"killed after the abort": func(s *shop, line string) {
			store := s.store.Connect(client.Config{AuthToken: s.secret})
			j := s.launch(line, "")
			for tree := range store.Follow(s.t.Context(), "app/") {
				if tree != nil && string(tree.Keys["app/size"].Value) == "1" {
					break
				}
			}
			j.kill()
			time.Sleep(time.Second)
			s.fencekv("get app/size"+s.asCI, "", 0, "^1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.mergeInOutage("{password: typo, size: 2}")
				plan := filepath.Join(s.t.TempDir(), "plan")
				s.fencekv("diff "+s.files("{password: old, size: 2}")+" --out "+plan+s.asCI, "", 0, "would first abort")
				line := "apply " + plan + " --take-over" + s.asCI
				interrupt(s, line)
				s.launch(line, "").ends(0, "rolled out: 3 of 3")
				s.allHave("password=old size=2")
				s.launch(line, "").ends(0, "this plan was already applied")
			})
		})
	}
}

// If this fails, a run that is refused has already aborted a rollout, or a running one is taken over.
func TestTakeOverRefusesFirst(t *testing.T) {
	inShop(t, func(s *shop) {
		running := s.merge("{password: old, size: 2}", "")
		time.Sleep(5 * time.Second)
		s.merge("{password: old, size: 3}", "--take-over --wait 20s").ends(wire.ExitLockHeld, "for a rollout")
		running.ends(0, "rolled out")

		s.mergeInOutage("{password: typo, size: 2}")
		plan := filepath.Join(s.t.TempDir(), "plan")
		s.fencekv("diff "+s.files("{password: old, size: 2}")+" --out "+plan+s.asCI, "", 0, "")
		s.fencekv("put app/size 9"+s.asAdmin, "", 0, "")
		s.launch("apply "+plan+" --take-over"+s.asCI, "").ends(4, "has changed since")
		s.merge("{password: old, size: 2}", "--take-over").ends(wire.ExitUsage, "would revert a hotfix")
		s.merge("{password: old, size: 9}", "--take-over --min-consumers 5").ends(wire.ExitUsage, "has 3 consumers")
		s.launch("apply - app/sub/ --rollout --take-over"+s.asCI, "a: 1").ends(wire.ExitUsage, "the rollout of app/ has stages left")
		s.fencekv("rollout status app/"+s.asCI, "", wire.ExitRollout, "stuck")
		s.have("password=typo", "w1")

		s.merge("{password: old, size: 9}", "--take-over").ends(0, "aborted the stuck rollout")
		s.allHave("password=old size=9")
	})
}

// If this fails, a second apply gives a bad value to a healthy instance, and leaves it there.
func TestTakeOverResumes(t *testing.T) {
	t.Run("a bad change", func(t *testing.T) {
		inShop(t, func(s *shop) {
			const bad = "{password: typo, size: 2}"
			s.mergeInOutage(bad)
			s.merge(bad, "--take-over").ends(wire.ExitRollout, "(?s)no database.*the old values are back.*rolled back: 3 of 3")
			s.allHave("password=old size=1")
		})
	})
	t.Run("a good change", func(t *testing.T) {
		inShop(t, func(s *shop) {
			const good = "{password: old, size: 2}"
			s.mergeInOutage(good)
			s.merge(good, "--take-over --stages=").ends(0, "(?s)stage 2 of 3.*rolled out: 3 of 3")
			s.allHave("size=2")
		})
	})
}

// If this fails, a good change stays stuck for good, because its canary crashed once while no pipeline watched.
func TestTakeOverAfterCrash(t *testing.T) {
	for stage, killedAfter := range map[string]time.Duration{"first stage": 10 * time.Second, "last stage": 70 * time.Second} {
		t.Run(stage, func(t *testing.T) {
			inEmptyCompany(t, func(c *company) {
				c.fencekv("apply - app/", "a: old", 0, "")
				crash := c.crashingPod("w1")
				c.start("w2", "app/")
				plan := filepath.Join(c.t.TempDir(), "plan")
				c.fencekv("diff "+c.target("a: new")+" --out "+plan, "", 0, "")
				j := c.launch("apply --unattended=false "+plan, "")
				time.Sleep(killedAfter)
				j.kill()
				time.Sleep(20 * time.Second)
				crash()
				c.start("w1", "app/")
				time.Sleep(time.Minute)
				c.launch("apply "+plan, "").ends(0, "rolled out: 2 of 2")
				c.have("a=new", "w1", "w2")
				c.launch("apply "+plan+" --take-over", "").ends(0, "already applied")
			})
		})
	}
}

// crashingPod is a consumer of app/ that works with all values, until it reports a crash and exits.
func (c *company) crashingPod(name string) (crash func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	app, caller, flags := &cli.App{Stderr: new(strings.Builder)}, &cli.Caller{Client: c.store.Client()}, &follow.ConsumerFlags{Prefix: []string{"app/"}}
	reporter := flags.NewReporter(app, caller, name)
	c.running.Go(func() {
		defer reporter.Close()
		var newest *client.Tree
		for newest = range flags.Follow(ctx, app, caller, &client.Tree{}) {
			reporter.Trying(newest)
			reporter.Healthy(newest)
		}
		reporter.Refused(newest, errors.New("it has exited"))
	})
	time.Sleep(time.Second)
	return func() {
		cancel()
		time.Sleep(time.Second)
	}
}
