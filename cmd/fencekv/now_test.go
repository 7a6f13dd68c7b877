package main

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, a kill switch waits behind another key's failed write, or spreads that write.
func TestNowPassesAFailedWrite(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{"put app/size 0", "size=0"},
		{"put app/size 0 --type number", "size=0"},
		{"delete app/size", "size="},
		{"rollback app/size v1", "size=1"},
	} {
		t.Run(c.line, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.fencekv("put app/size 2 --now"+s.asCI, "", 0, "The 3 consumers that report have the write")
				s.fencekv("put app/password typo"+s.asCI, "", 0, "")
				time.Sleep(time.Minute)
				s.fencekv(c.line+" --now"+s.asCI, "", 0, "The 3 consumers that report have the write. .*no database")
				s.have(c.want, "w1", "w2", "w3")
				s.have("password=typo", "w3")
				s.fencekv("history app/"+s.asCI, "", 0, `size \(urgent\)`)
			})
		})
	}
}

// If this fails, a change of a tree that was meant for all at once waits for a canary that can't pass.
func TestNowForTreesInAnOutage(t *testing.T) {
	inShop(t, func(s *shop) {
		s.fencekv("put app/size 2 --now"+s.asCI, "", 0, "")
		s.setBroken("w3", true)
		s.fencekv("rollback app/ --now"+s.asCI, "", 0, "The 3 consumers that report have the write")
		s.have("size=1", "w1", "w2", "w3")
		s.fencekv("put app/flags/a 1 --now"+s.asCI, "", 0, "The 3 consumers that report have the write")
		s.fencekv("delete --prefix app/flags/ --now"+s.asCI, "", 0, "The 3 consumers that report have the write")
	})
}

// If this fails, a script takes a kill switch for delivered while an instance lacks it, or waits for ever.
func TestNowGivesUpAfterAMinute(t *testing.T) {
	inService(t, func(s *service) {
		s.run("put app/name new --now", "", 0, "No consumer reports")
		s.consume()
		began := time.Now()
		s.run("put app/name slow --now", "", wire.ExitRollout, `(?s)is stored, but no further consumer has taken it for a minute.*The write has not reached \S`)
		if took := time.Since(began); took < time.Minute || took > time.Minute+5*time.Second {
			s.t.Errorf("it has waited for %s", took)
		}
		s.run("get app/name", "", 0, "^slow")
	})
}

// If this fails, on-call takes a kill switch for delivered although an instance that is cut off still runs without it.
func TestNowNamesSilentConsumers(t *testing.T) {
	inService(t, func(s *service) {
		first, _ := s.consume()
		second, _ := s.consume()
		time.Sleep(time.Minute)
		first.cut()
		time.Sleep(time.Minute)
		const silent = `has stopped reporting, and may still run without the write: \S+ \(last report 1m\ds ago\)`
		s.run("put app/name one --now", "", 0, `The one consumer that reports has the write. 1 consumer `+silent)
		s.run("put app/name two --now -o json", "", 0, silent)

		second.cut()
		time.Sleep(time.Minute)
		began := time.Now()
		for _, line := range []string{"put app/name three", "rollback app/name", "delete app/name", "rollback app/"} {
			s.run(line+" --now", "", wire.ExitRollout, `is stored, but no consumer has confirmed it\nNo consumer reports. 2 consumers have stopped`)
		}
		if took := time.Since(began); took > 5*time.Second {
			s.t.Errorf("they have waited for %s", took)
		}
		s.run("put other/name one --now", "", 0, "No consumer reports that it follows")
	})
}

// If this fails, a kill switch is confirmed although no consumer uses it, or although it is no longer in the store.
func TestNowNamesLayersAndReplacements(t *testing.T) {
	inServices(t, func(c *company) {
		c.fencekv("put web/a own --now", "", 0, "The 6 consumers that report have the write")
		c.fencekv("put shared/a one --now", "", 0, `The 4 consumers that report and use the key have the write. The layer web/ overrides it for 6 other consumers`)
		c.fencekv("put api/a own --now", "", 0, "")
		c.fencekv("put job/a own --now", "", 0, "")
		c.fencekv("put shared/a two --now", "", wire.ExitRollout, `is stored, but a later layer overrides it\n.*The layers api/, job/, web/ override it for 10 consumers`)

		c.fencekv("put web/b 2 --now --request-id switch", "", 0, "")
		c.fencekv("put web/b 2 --now", "", 0, "")
		c.fencekv("put web/b 2 --now --request-id switch", "", 0, "The 6 consumers that report have the write")
		c.fencekv("put web/b 3 --now", "", 0, "")
		c.fencekv("put web/b 2 --now --request-id switch", "", wire.ExitRollout, `it has been replaced\n\S+:\d+ has replaced the value of web/b, at revision \d+. 0 of the 6`)
	})
}

// If this fails, a kill switch exits with 9 although instances that start slowly are taking it in turns.
func TestNowWaitsForSlowTurns(t *testing.T) {
	const start, turn = 45 * time.Second, 70 * time.Second
	// As under exec, a start shows either as failed health checks, or as a trial without a result.
	for name, trial := range map[string]time.Duration{"--health": 0, "--check": start} {
		t.Run(name, func(t *testing.T) {
			inService(t, func(s *service) {
				for n := range time.Duration(3) {
					var listensAt atomic.Int64
					check := func(context.Context) error {
						if time.Now().UnixNano() < listensAt.Load() {
							return errors.New("connection refused")
						}
						return nil
					}
					c := s.store.Connect(client.Config{})
					r := c.NewReporter(client.ReporterOptions{Prefixes: []string{"app/"}, Health: check})
					go func() {
						defer r.Close()
						for tree, err := range c.Follow(s.t.Context(), "app/") {
							if err != nil {
								continue
							}
							if string(tree.Keys["app/name"].Value) == "new" {
								time.Sleep(n * turn)
								listensAt.Store(time.Now().Add(start).UnixNano())
								r.Trying(tree)
								time.Sleep(trial)
							}
							r.Healthy(tree)
						}
					}()
				}
				time.Sleep(10 * time.Second)
				s.run("put app/name new --now", "", 0, "The 3 consumers that report have the write")
				time.Sleep(3 * turn) // until no instance is waiting for its turn
			})
		})
	}
}
