package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	goodMerge = "{password: old, size: 2}"
	badMerge  = "{password: typo, size: 1}"
)

// killAfter merges, and kills the job.
func (s *shop) killAfter(d time.Duration, values, flags string) {
	j := s.merge(values, flags)
	time.Sleep(d)
	j.kill()
}

func (s *shop) rollout() *wire.Rollout {
	s.t.Helper()
	store := s.store.Connect(client.Config{AuthToken: s.secret})
	defer store.Close()
	status, err := store.RolloutStatus(s.t.Context(), "app/")
	if err != nil {
		s.t.Fatal(err)
	}
	return status.Rollout
}

// awaitNode waits until a node continues the rollout.
func (s *shop) awaitNode() {
	s.t.Helper()
	for began := time.Now(); s.rollout().ContinuedBy == ""; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			s.t.Fatalf("no node continues %+v", s.rollout())
		}
	}
}

func (s *shop) nodeHasEnded(phase string) {
	s.t.Helper()
	if r := s.rollout(); r.Phase != phase || !r.EndedByNode || r.Author != "ci" {
		s.t.Errorf("want a node to end the rollout of ci as %s, got %+v", phase, r)
	}
}

// metricsAre checks the gauges behind the alert.
func (s *shop) metricsAre(stuck, continued int) {
	s.t.Helper()
	request, _ := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.store.Leader().URL+"/metrics", nil)
	request.Header.Set("Authorization", "Bearer "+s.secret)
	transport := s.store.Transport()
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	for _, want := range []string{fmt.Sprint("fencekv_rollouts_stuck ", stuck), fmt.Sprint("fencekv_rollouts_continued ", continued)} {
		if !strings.Contains(string(text), "\n"+want+"\n") {
			s.t.Errorf("the metrics lack %q", want)
		}
	}
}

// staysStuck checks that nobody touches the rollout any more, and that the alert would fire.
func (s *shop) staysStuck(obstacle string) {
	s.t.Helper()
	time.Sleep(time.Minute)
	before := s.rollout()
	time.Sleep(3 * time.Minute)
	if r := s.rollout(); r.Phase != wire.PhaseStuck || r.Unattended || r.Recorded != before.Recorded || !strings.Contains(r.Obstacle, obstacle) {
		s.t.Errorf("want a stuck rollout with the obstacle %q and the record of revision %d, got %+v", obstacle, before.Recorded, r)
	}
	s.metricsAre(1, 0)
}

// If this fails, a good change stays half out after the death of its job, or reaches all without its bakes.
func TestLeaderFinishesRollout(t *testing.T) {
	inShop(t, func(s *shop) {
		s.killAfter(10*time.Second, goodMerge, "")
		s.awaitNode()
		s.metricsAre(0, 1)
		s.have("size=2", "w1")
		time.Sleep(45 * time.Second) // for the rest of this bake, and the last one
		s.nodeHasEnded(wire.PhaseDone)
		s.allHave("size=2")
		s.metricsAre(0, 0)
	})
}

// If this fails, a bad value keeps failing requests after the death of its job, or its undo passes for a hotfix.
func TestLeaderUndoesRollout(t *testing.T) {
	for name, flags := range map[string]string{"in stages": "", "all at once": "--stages="} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.killAfter(2*time.Second, badMerge, flags)
				time.Sleep(client.DefaultTTL + 10*time.Second)
				s.nodeHasEnded(wire.PhaseRolledBack)
				time.Sleep(10 * time.Second)
				s.allHave("password=old")
				s.merge("{password: old, size: 2}", "--unattended").ends(0, "rolled out")
			})
		})
	}
}

// If this fails, a change that stops working in its last bake is kept, because a write elsewhere has hidden the cause.
func TestLeaderUndoesInLastBake(t *testing.T) {
	inShop(t, func(s *shop) {
		s.killAfter(40*time.Second, goodMerge, "")
		s.awaitNode()
		s.have("size=2", "w1", "w2", "w3")
		s.setBroken("w2", true)
		time.Sleep(25 * time.Second)
		s.nodeHasEnded(wire.PhaseRolledBack)
	})
}

// If this fails, a rollout depends on one leader instead of one job.
func TestNextLeaderContinuesRollout(t *testing.T) {
	inShopWith(t, 3, func(s *shop) {
		s.killAfter(10*time.Second, goodMerge, "")
		s.awaitNode()
		s.store.Leader().Kill()
		time.Sleep(2 * time.Minute)
		s.nodeHasEnded(wire.PhaseDone)
		s.allHave("size=2")
	})
}

// If this fails, people or the next job must wait for a node, or it overrules them.
func TestOthersWinOverLeader(t *testing.T) {
	for name, act := range map[string]func(*shop){
		"abort": func(s *shop) {
			s.fencekv("rollout abort app/"+s.asCI, "", 0, "")
			time.Sleep(2 * time.Minute)
			s.allHave("size=1")
		},
		"accept": func(s *shop) {
			s.fencekv("rollout accept app/"+s.asCI, "", 0, "")
			time.Sleep(5 * time.Second)
			s.allHave("size=2")
		},
		"next merge": func(s *shop) {
			s.merge("{password: old, size: 3}", "--unattended").ends(0, "(?s)aborted the stuck rollout.*rolled out")
			s.allHave("size=3")
		},
		"rerun": func(s *shop) {
			s.merge(goodMerge, "--unattended").ends(0, "rolled out: 3 of 3")
		},
		"disabled principal": func(s *shop) {
			grants := `[{"prefix":"app/","rights":["read","write","lock","rollout"]}]`
			s.fencekv("access apply - --yes"+s.asAdmin, `{"principals":[{"name":"ci","disabled":true,"grants":`+grants+`}]}`, 0, "")
			s.staysStuck("disabled")
		},
		"restore": func(s *shop) {
			backup := s.t.TempDir() + "/backup"
			s.fencekv("backup "+backup+s.asAdmin, "", 0, "")
			s.fencekv("restore "+backup+" --yes"+s.asAdmin, "", 0, "")
			s.staysStuck("restored")
		},
		"revoked principal": func(s *shop) {
			s.fencekv("access revoke ci --yes"+s.asAdmin, "", 0, "")
			s.staysStuck("revoked")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.killAfter(10*time.Second, goodMerge, "")
				s.awaitNode()
				act(s)
				if r := s.rollout(); r.EndedByNode {
					t.Errorf("a node has ended %+v", r)
				}
			})
		})
	}
}

// If this fails, a quick retry displaces the leader, and leaves the bad value on its canary.
func TestRetryInheritsUndo(t *testing.T) {
	inShop(t, func(s *shop) {
		s.killAfter(2*time.Second, badMerge, "")
		s.merge(badMerge, "--unattended").ends(wire.ExitRollout, "(?s)no database.*the old values are back")
		time.Sleep(10 * time.Second)
		s.allHave("password=old")
	})
}

// If this fails, the leader continues a job that has switched it off, or a rerun leaves a blamed change.
func TestLeaderLeavesOtherRollouts(t *testing.T) {
	inShop(t, func(s *shop) {
		j := s.merge(badMerge, "--unattended=false")
		time.Sleep(2 * time.Second)
		j.kill()
		s.staysStuck("")
		s.merge(badMerge, "").ends(wire.ExitRollout, "(?s)may stay stuck.*the old values are back")
	})
}

// If this fails, a change is released hours after an outage, with nobody watching.
func TestLeaderLeavesUntestedRollout(t *testing.T) {
	for name, kills := range map[string]bool{"stopped by its job": false, "stopped by a node": true} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.setPassword("")
				if kills {
					s.killAfter(time.Second, goodMerge, "")
				} else {
					s.merge(goodMerge, "--unattended").ends(wire.ExitRollout, "can't be tested")
				}
				time.Sleep(time.Minute)
				s.setPassword("old")
				s.staysStuck("")
				s.have("size=2", "w1")
			})
		})
	}
}

// If this fails, a revert leaves most instances failing for a whole bake, or an attended job skips a stage.
func TestCureEndsStages(t *testing.T) {
	for flag, want := range map[string][]string{"": {"w1", "w2", "w3"}, "--unattended=false": {"w1"}} {
		t.Run(flag, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.setPassword("new")
				j := s.merge("{password: new, size: 1}", flag+" --bake 5m")
				time.Sleep(18 * time.Second)
				s.have("password=new", "w1")
				time.Sleep(20 * time.Second)
				s.have("password=new", want...)
				time.Sleep(4 * time.Minute)
				if r := s.rollout(); r.Phase != wire.PhaseBaking {
					t.Errorf("a bake has ended early: %+v", r)
				}
				j.ends(0, "rolled out: 3 of 3")
			})
		})
	}
}

// If this fails, an outage that ends by chance releases a change without its bakes.
func TestEndOfOutageIsNoCure(t *testing.T) {
	inShop(t, func(s *shop) {
		s.setPassword("")
		j := s.merge(goodMerge, "--unattended --bake 5m")
		time.Sleep(3 * time.Second)
		s.setPassword("old")
		time.Sleep(2 * time.Minute)
		s.have("size=2", "w1")
		j.ends(0, "rolled out")
	})
}

// If this fails, the record of a run restarts the health checks of Go programs, and hides their sickness.
func TestRunRecordKeepsHealth(t *testing.T) {
	inShop(t, func(s *shop) {
		s.setPassword("")
		for run := range 2 {
			s.merge("{password: old, size: 1}", fmt.Sprint("--unattended --run ", run+1)).ends(wire.ExitRollout, "no database")
			time.Sleep(time.Second)
			s.fencekv("rollout status app/"+s.asCI, "", wire.ExitRollout, "3 refused")
		}
	})
}
