package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/jobs"
)

func (s *shop) admin() *client.Client { return s.store.Connect(client.Config{AuthToken: s.secret}) }

// newestRunIs checks the record of app/, such as "42 done, attempt 1".
func (s *shop) newestRunIs(want string) {
	s.t.Helper()
	stored, err := s.admin().Get(s.t.Context(), "app/@job")
	if err != nil {
		s.t.Fatal(err)
	}
	record, err := jobs.Parse(stored.Value)
	if err != nil {
		s.t.Fatal(err)
	}
	run := record.Newest
	if got := fmt.Sprintf("%d %s, attempt %d", run.Number, run.State, run.Attempt); got != want {
		s.t.Errorf("the newest run is %q, want %q", got, want)
	}
}

// allSettleOn is allHave after the next health check. These instances follow raw keys, so they try the record too.
func (s *shop) allSettleOn(pairs string) {
	s.t.Helper()
	time.Sleep(5 * time.Second)
	s.allHave(pairs)
}

// queue lets each command make its plan before any of them writes. They then get the lock in their order.
func (s *shop) queue(lines ...string) (started []*job) {
	s.t.Helper()
	lease, err := s.admin().Lock(s.t.Context(), "app/", client.LockOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
	for _, line := range lines {
		started = append(started, s.launch(line+" --wait 10m", ""))
		time.Sleep(time.Second)
	}
	if err := lease.Release(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	return started
}

func (s *shop) applyLine(values, flags string) string {
	return "apply " + s.files(values) + " " + flags + s.asCI
}

func (s *shop) savePlan(values string) string {
	s.t.Helper()
	plan := filepath.Join(s.t.TempDir(), "plan")
	s.fencekv("diff "+s.files(values)+" --out "+plan+s.asCI, "", 0, "")
	return plan
}

const (
	size1 = "{password: old, size: 1}"
	size2 = "{password: old, size: 2}"
	size3 = "{password: old, size: 3}"
)

// If this fails, the rerun of an old commit takes production backwards, or the record hides how a run has ended.
func TestRunNumberShutsOutOlderRuns(t *testing.T) {
	inShop(t, func(s *shop) {
		old := s.savePlan(size2)
		s.merge(size3, "--run 42").ends(0, "rolled out: 3 of 3")
		s.newestRunIs("42 done, attempt 1")
		s.merge(size2, "--run 41").ends(proc.ExitOlderRun, "run 41 is older than run 42")
		s.launch("apply "+old+" --run 41"+s.asCI, "").ends(proc.ExitOlderRun, "run 41 is older than run 42")
		s.newestRunIs("42 done, attempt 1")
		s.allSettleOn("size=3")

		s.merge("{password: typo, size: 3}", "--run 43").ends(wire.ExitRollout, "the old values are back")
		s.newestRunIs("43 failed, attempt 1")
		s.merge(size2, "--run 42").ends(proc.ExitOlderRun, "older than run 43")
		s.allSettleOn("password=old size=3")

		aborted := s.merge(size2, "--run 44")
		time.Sleep(10 * time.Second)
		s.fencekv("rollout abort app/"+s.asAdmin, "", 0, "")
		aborted.ends(wire.ExitRollout, "was aborted")
		s.fencekv("locks show app/"+s.asAdmin, "", 0, "state of the run +interrupted")
		s.fencekv("decisions --late"+s.asAdmin, "", 0, `\ALINE.*\n\z`)
	})
}

// If this fails, a run that finds nothing to change succeeds, while an older one that waits for the lock goes on
// to change the keys.
func TestRunNumberPlansAgainUnderLock(t *testing.T) {
	t.Run("the older run comes first", func(t *testing.T) {
		inShop(t, func(s *shop) {
			started := s.queue(s.applyLine(size2, "--run 41"), s.applyLine(size1, "--run 42"))
			started[0].ends(0, "rolled out")
			started[1].ends(0, "(?s)1 to update.*stage 1 of 3.*rolled out")
			s.allSettleOn("size=1")
			s.newestRunIs("42 done, attempt 1")
		})
	})
	t.Run("the newer run comes first", func(t *testing.T) {
		inShop(t, func(s *shop) {
			started := s.queue(s.applyLine(size1, "--run 42"), s.applyLine(size2, "--run 41"))
			started[0].ends(0, `no changes.*\n\z`) // and it watches no rollout
			started[1].ends(proc.ExitOlderRun, "run 41 is older than run 42")
			s.allSettleOn("size=1")
		})
	})
	t.Run("an empty saved plan", func(t *testing.T) {
		inShop(t, func(s *shop) {
			started := s.queue(s.applyLine(size2, "--run 41"), "apply "+s.savePlan(size1)+" --run 42"+s.asCI)
			started[0].ends(0, "rolled out")
			started[1].ends(4, "has changed since")
			s.newestRunIs("42 failed, attempt 1")
		})
	})
	t.Run("a hotfix comes first", func(t *testing.T) {
		for flags, refusal := range map[string]struct {
			code int
			text string
		}{"": {wire.ExitUsage, "would revert a hotfix"}, "--replace-hotfix size": {4, "has got another hotfix meanwhile"}} {
			t.Run(flags, func(t *testing.T) {
				inShop(t, func(s *shop) {
					started := s.queue("put app/size 9"+s.asAdmin, s.applyLine(size1, "--run 42 "+flags))
					started[0].ends(0, "")
					started[1].ends(refusal.code, refusal.text)
					s.allSettleOn("size=9")
				})
			})
		}
	})
	t.Run("an empty file", func(t *testing.T) {
		inShop(t, func(s *shop) {
			s.fencekv("delete --prefix app/ --yes"+s.asAdmin, "", 0, "")
			started := s.queue("put app/size 9"+s.asAdmin, "apply - app/ --prune --run 42"+s.asCI)
			started[1].ends(wire.ExitUsage, "would delete all 1")
		})
	})
}

// If this fails, a run deletes keys that nobody was asked about, because they came while it waited for the lock.
func TestRunNumberDeletesNothingUnasked(t *testing.T) {
	inShop(t, func(s *shop) {
		target := s.files(size1)
		for _, source := range []string{target, filepath.Join(filepath.Dir(target), "app.yaml") + " app/ --prune"} {
			lease, err := s.admin().Lock(s.t.Context(), "app/", client.LockOptions{})
			if err != nil {
				s.t.Fatal(err)
			}
			s.running.Go(func() {
				time.Sleep(time.Second)
				_, err := s.admin().Put(s.t.Context(), "app/added", []byte("1"), lease.Fence())
				if err := errors.Join(err, lease.Release(s.t.Context())); err != nil {
					s.t.Error(err)
				}
			})
			code := s.withoutYes("apply "+source+" --run 42 --wait 1m"+s.asCI, io.Discard)
			if code == 0 {
				s.t.Errorf("apply %s has succeeded", source)
			}
			s.fencekv("delete app/added"+s.asAdmin, "", 0, "")
		}
	})
}

// withoutYes runs a command that nobody answers, and returns its exit code.
func (s *shop) withoutYes(line string, log io.Writer) int {
	args := append(strings.Fields(line), "--addr", strings.Join(s.store.Endpoints(), ","))
	m := s.newMachine()
	defer m.kill()
	return execute(s.t.Context(), &cli.App{Stdout: io.Discard, Stderr: log, Dial: m.dial}, args)
}

// If this fails, an old run aborts the rollout of a newer one, or applies its change after a take-over's abort.
func TestRunNumberWithTakeOver(t *testing.T) {
	const stuck = "{password: typo, size: 2}"
	inStuckShop := func(name string, test func(*shop)) {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.setPassword("")
				s.merge(stuck, "--run 42").ends(wire.ExitRollout, "can't be tested")
				s.setPassword("old")
				test(s)
			})
		})
	}
	isStillStuck := func(s *shop) {
		s.t.Helper()
		s.fencekv("rollout status app/"+s.asCI, "", wire.ExitRollout, "stuck")
		s.have("password=typo", "w1")
	}
	inStuckShop("a new change", func(s *shop) {
		s.merge(size3, "--take-over --run 41").ends(proc.ExitOlderRun, "older")
		s.merge(size3, "--take-over --run 43 --dry-run").ends(0, "would first abort")
		s.newestRunIs("42 failed, attempt 1")
		isStillStuck(s)
		s.merge(size3, "--take-over --run 43").ends(0, "(?s)aborted the stuck rollout.*rolled out: 3 of 3")
		s.newestRunIs("43 done, attempt 1")
	})
	inStuckShop("a saved plan", func(s *shop) {
		line := "apply " + s.savePlan(size3) + " --take-over --run 43" + s.asCI
		s.launch(line, "").ends(0, "(?s)aborted the stuck rollout.*rolled out: 3 of 3")
		s.launch(line, "").ends(0, "already applied")
		s.newestRunIs("43 done, attempt 2")
	})
	inStuckShop("a revert", func(s *shop) {
		s.merge(size1, "--take-over --run 43").ends(0, "nothing else is written")
		s.newestRunIs("43 done, attempt 1")
	})
	inStuckShop("a retry", func(s *shop) {
		s.merge(stuck, "--take-over --run 42").ends(wire.ExitRollout, "rolled back: 3 of 3")
		s.newestRunIs("42 failed, attempt 2")
		s.allSettleOn("password=old size=1")
	})
	inStuckShop("the record is no change of the tree", func(s *shop) {
		s.merge(size3, "--run 43 --take-over=false").ends(wire.ExitUsage, "has stages left")
		s.newestRunIs("43 failed, attempt 1")
		isStillStuck(s)
		s.fencekv("rollout abort app/"+s.asAdmin, "", 0, "")
		s.allSettleOn("password=old size=1")
		s.newestRunIs("43 failed, attempt 1")
	})
	inStuckShop("a newer run that waits", func(s *shop) {
		started := s.queue(s.applyLine(size3, "--take-over --run 43"), s.applyLine(size2, "--run 44"))
		started[0].ends(0, "(?s)aborted the stuck rollout.*rolled out: 3 of 3")
		started[1].ends(0, "rolled out: 3 of 3")
		s.newestRunIs("44 done, attempt 1")
	})
}

// If this fails, a full quota holds up the merges that would correct it.
func TestFullQuotaLetsCorrectionsPass(t *testing.T) {
	t.Run("the revert of a stuck rollout", func(t *testing.T) {
		inShop(t, func(s *shop) {
			withText := func(n int) string { return "{password: old, size: 1, text: " + strings.Repeat("x", n) + "}" }
			s.fencekv("policy set app/ --retention 30d"+s.asAdmin, "", 0, "") // so no write can drop earlier values
			s.merge(withText(3000), "--rollout=false").ends(0, "")
			s.allSettleOn("size=1")
			time.Sleep(30 * time.Second)
			s.mergeInOutage("{password: typo, size: 1, text: short}")
			s.fencekv("policy set app/ --max-bytes 2000"+s.asAdmin, "", 0, "")
			s.merge(withText(3001), "").ends(wire.ExitUsage, "quota")
			s.launch("apply "+s.savePlan(withText(3000))+" --run 42"+s.asCI, "").ends(0, "(?s)aborted the stuck rollout.*nothing else is written")
			s.allHave("password=old")
		})
	})
	t.Run("a run that only deletes", func(t *testing.T) {
		inShop(t, func(s *shop) {
			s.merge("{password: old, size: 1, a: 1, b: 1}", "--rollout=false").ends(0, "")
			s.fencekv("policy set app/ --max-keys 4"+s.asAdmin, "", 0, "")
			s.merge("{password: old, size: 2, a: 1, b: 1}", "--rollout=false --run 41").ends(wire.ExitServer, "quota")
			s.merge(size1, "--rollout=false --run 42").ends(0, "2 changes applied")
			s.newestRunIs("42 done, attempt 1")
		})
	})
}
