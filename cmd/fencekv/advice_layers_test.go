package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// revisionOf returns the revision of a key.
func (f *layeredFleet) revisionOf(key string) uint64 {
	f.t.Helper()
	e, err := f.admin.Get(f.t.Context(), key)
	if err != nil {
		f.t.Fatal(err)
	}
	return e.Revision
}

// If this fails, a change counts as good because a sibling ran later keys without it, and a good one gets the blame.
func TestHeldChangeStaysASuspect(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		sibling := f.instances[3]
		f.put(sibling.own+"workers", "bad")
		held := f.revisionOf(sibling.own + "workers")
		f.put(sibling.own+"color", "red")
		sibling.reporter.Healthy(&client.Tree{Revision: f.revisionOf(sibling.own + "color"), Held: []uint64{held}})
		time.Sleep(10 * time.Second)
		f.put(sibling.own+"password", "newest")
		f.start(sibling.own)
		f.advisesNone(f.pipeline, sibling.own, `(?s)to-newest \(1 failing.*to-bad \(1 failing and 0 working`)
	})
}

// If this fails, whoever is on call aborts a good rollout right after reading that no undo is advised.
func TestUnknownCauseAdvisesNoAbort(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		f.rollOut("cfg/prod/api/", "workers: 2")()
		f.put("cfg/defaults/timeout", "bad")
		f.try(f.instances[3])
		f.advisesNone(f.pipeline, "cfg/prod/api/", "(?s)is stuck.*No undo is advised")
		f.advisesNone(f.onCall("team", "cfg/prod/api/"), "cfg/prod/api/", "(?s)is stuck.*you may not read")
	})
}

// If this fails, a default is blamed for a service that never sees it.
func TestOverriddenKeyIsNoSuspect(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		api := f.instances[3]
		api.reporter.Close()
		api.reporter = f.admin.NewReporter(client.ReporterOptions{Prefixes: []string{"cfg/defaults/", api.own}, Name: api.own, Stages: true})
		defer api.reporter.Close()
		f.change(api.own+"timeout", "3s")
		time.Sleep(3 * time.Minute)
		f.rollOut("cfg/defaults/", "timeout: 2s")()
		f.try(f.instances...)
		api.reporter.Refused(&client.Tree{Revision: f.revisionOf("cfg/defaults/timeout")}, errors.New("the disk is full"))
		time.Sleep(time.Second)
		f.advisesNone(f.pipeline, api.own, "healthy with the same keys")
		f.run("rollout accept cfg/defaults/", "", 0, "")
		f.try(f.instances...)

		f.put("cfg/defaults/timeout", "4s")
		f.put(api.own+"workers", "bad")
		f.try(api)
		f.heals(f.pipeline, f.advice(f.pipeline, api.own, ""), map[string]string{api.own + "workers": "1"})

		// The undo of a change takes all its keys back.
		f.run("apply - cfg/defaults/ --rollout=false", "{timeout: 5s, log: bad}", 0, "")
		f.try(api)
		f.heals(f.pipeline, f.advice(f.pipeline, api.own, ""), map[string]string{"cfg/defaults/timeout": "4s", "cfg/defaults/log": "info"})

		// Without its override, the service sees the default.
		f.put("cfg/defaults/timeout", "bad")
		f.run("delete "+api.own+"timeout", "", 0, "")
		f.try(api)
		f.advice(f.pipeline, api.own, `\ncause +cfg/prod/api/timeout, deleted .*\ncause +cfg/defaults/timeout, written `)
	})
}

// If this fails, a team learns of rollouts and changes that share no key with what it may read.
func TestOtherTeamsStayHidden(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		api, team := f.instances[3], f.onCall("team", "cfg/prod/api/")
		f.run("access grant team cfg/prod/we read", "", 0, "")
		f.start("cfg/prod/api2/")
		partial := f.admin.NewReporter(client.ReporterOptions{Prefixes: []string{"cfg/prod/we", api.own}, Name: "partial"})
		defer partial.Close()
		partial.Healthy(&client.Tree{Revision: f.revisionOf("cfg/prod/worker/password")})
		for _, prefix := range []string{"cfg/defaults/", "cfg/prod/api2/", "cfg/prod/web/"} {
			f.rollOut(prefix, "added: 1")()
		}
		newest := f.revisionOf("cfg/prod/web/added")
		api.reporter.Healthy(&client.Tree{Revision: newest, Held: []uint64{f.revisionOf("cfg/defaults/added")}})
		partial.Refused(&client.Tree{Revision: newest}, errors.New("it doesn't start"))
		time.Sleep(10 * time.Second)
		for line, exit := range map[string]int{
			"rollout status -o json": wire.ExitRollout, "rollout status cfg/prod/api/ -o json": wire.ExitRollout, "rollout abort cfg/prod/api/": wire.ExitUsage,
		} {
			if out := team.run(line, "", exit, ""); regexp.MustCompile(`defaults|api2|web/|is stuck|"stuck"|[hH]eld`).MatchString(out) {
				f.t.Errorf("%s shows too much:\n%s", line, out)
			}
		}
		if _, err := f.admin.AbortRollout(f.t.Context(), api.own, wire.EndRollout{Token: 1}); err == nil || strings.Contains(err.Error(), "is stuck") {
			f.t.Errorf("the route says %v", err)
		}
	})
}

// If this fails, a bad default reaches all instances whose override is still held back by other stages.
func TestHeldOverrideHidesNoConsumer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t, 1)
		c.fencekv("apply - shared/", "a: old", 0, "")
		for _, own := range []string{"web/", "api/"} {
			c.fencekv("apply - "+own, "b: 1", 0, "")
		}
		for i := range 3 {
			c.start(fmt.Sprint("web", i+1), "shared/", "web/")
		}
		c.start("api1", "shared/", "api/")
		override := c.launch("apply - web/ --rollout --stages 1 --bake 5m", "a: own")
		time.Sleep(20 * time.Second)
		c.launch("apply - shared/ --rollout --stages 1 --bake 1m", "a: crash").ends(wire.ExitRollout, "it has exited")
		c.victimsAre("web2")
		<-override.done
	})
}
