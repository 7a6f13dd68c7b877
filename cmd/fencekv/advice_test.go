package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// layeredFleet has cfg/defaults/ and cfg/ENV/SERVICE/, with access control. Its instances follow both layers,
// and refuse values that begin with "bad".
type layeredFleet struct {
	*pipeline // runs the commands of an administrator
	admin     *client.Client
	secrets   string // a directory
	instances []*layeredInstance
}

type layeredInstance struct {
	own      string
	reporter *client.Reporter
}

var layeredServices = []string{"cfg/dev/api/", "cfg/dev/web/", "cfg/dev/worker/", "cfg/prod/api/", "cfg/prod/web/", "cfg/prod/worker/"}

func inLayeredFleet(t *testing.T, test func(*layeredFleet)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		secret := wire.NewSecret()
		store := bubble.Start(t, 1, func(o *server.Options) { o.AdminSecret = func() (wire.Secret, error) { return secret, nil } })
		f := &layeredFleet{pipeline: &pipeline{t: t, store: store}, admin: store.Connect(client.Config{AuthToken: secret.Text}), secrets: t.TempDir()}
		if err := os.WriteFile(filepath.Join(f.secrets, "admin"), []byte(secret.Text), 0o600); err != nil {
			t.Fatal(err)
		}
		f.pipeline = f.as("admin")
		f.run("apply - cfg/defaults/", "{timeout: 1s, log: info}", 0, "")
		for _, own := range layeredServices {
			f.run("apply - "+own, "{password: leaked, workers: 1}", 0, "")
			f.start(own)
		}
		for _, own := range layeredServices {
			f.change(own+"password", "rotated")
		}
		test(f)
	})
}

func (f *layeredFleet) as(name string) *pipeline {
	return &pipeline{t: f.t, store: f.store, flags: []string{"--addr", f.store.Nodes[0].URL, "--yes", "--auth-token-file", filepath.Join(f.secrets, name)}}
}

// onCall returns somebody who may end bad changes under some prefixes.
func (f *layeredFleet) onCall(name string, prefixes ...string) *pipeline {
	for _, prefix := range prefixes {
		f.run("access grant "+name+" "+prefix+" read,write,lock,admin,rollout", "", 0, "")
	}
	f.run("access secret "+name+" "+filepath.Join(f.secrets, name), "", 0, "")
	return f.as(name)
}

func (f *layeredFleet) start(own string) *layeredInstance {
	i := &layeredInstance{own, f.admin.NewReporter(client.ReporterOptions{Prefixes: []string{"cfg/defaults/", own}, Name: own})}
	f.t.Cleanup(i.reporter.Close)
	f.instances = append(f.instances, i)
	f.try(i)
	return i
}

// try gives instances the current keys, and waits for their reports.
func (f *layeredFleet) try(instances ...*layeredInstance) {
	f.t.Helper()
	all, err := f.admin.Tree(f.t.Context(), "cfg/")
	if err != nil {
		f.t.Fatal(err)
	}
	for _, i := range instances {
		works := true
		for key, k := range all.Keys {
			if strings.HasPrefix(key, i.own) || strings.HasPrefix(key, "cfg/defaults/") {
				works = works && !strings.HasPrefix(string(k.Value), "bad")
			}
		}
		if i.reporter.Trying(all); works {
			i.reporter.Healthy(all)
		} else {
			i.reporter.Refused(all, errors.New("it doesn't start"))
		}
	}
	time.Sleep(time.Second)
}

func (f *layeredFleet) put(key, value string) {
	f.t.Helper()
	f.run("put "+key+" "+value+" --reason to-"+value, "", 0, "")
}

// change writes a key, and lets all instances try it.
func (f *layeredFleet) change(key, value string) {
	f.t.Helper()
	f.put(key, value)
	f.try(f.instances...)
}

// advisedUndo leaves out the flags of the connection, which each test adds by itself.
var advisedUndo = regexp.MustCompile(`(?m)^To undo.*: fencekv (.*?)(?: --addr .*)?$`)

// advice returns the commands that the status of a prefix advises to undo something.
func (f *layeredFleet) advice(who *pipeline, prefix, pattern string) (commands []string) {
	f.t.Helper()
	for _, m := range advisedUndo.FindAllStringSubmatch(who.run("rollout status "+prefix, "", wire.ExitRollout, pattern), -1) {
		commands = append(commands, m[1])
	}
	return commands
}

// offeredUndo finds the command for a listed change.
var offeredUndo = regexp.MustCompile(`(?m)^If you find that the change of (\S+?),? .*: fencekv (.*?)(?: --addr .*)?$`)

// offered returns the commands that a status without advice shows for the changes of a key, the newest first.
func (f *layeredFleet) offered(who *pipeline, prefix, key string) (commands []string) {
	f.t.Helper()
	out := who.run("rollout status "+prefix, "", wire.ExitRollout, "No undo is advised")
	if advisedUndo.MatchString(out) || strings.Contains(out, " --only ") {
		f.t.Fatalf("a script would take a command from:\n%s", out)
	}
	for _, m := range offeredUndo.FindAllStringSubmatch(out, -1) {
		if m[1] == key {
			commands = append(commands, m[2])
		}
	}
	return commands
}

func (f *layeredFleet) advisesNone(who *pipeline, prefix, pattern string) {
	f.t.Helper()
	if commands := f.advice(who, prefix, pattern); commands != nil {
		f.t.Fatalf("%s advises %q", prefix, commands)
	}
}

func (f *layeredFleet) values() map[string]string {
	f.t.Helper()
	all, err := f.admin.Tree(f.t.Context(), "cfg/")
	if err != nil {
		f.t.Fatal(err)
	}
	values := map[string]string{}
	for key, k := range all.Keys {
		values[key] = string(k.Value)
	}
	return values
}

// heals checks that commands change exactly some keys, and that all instances work then. An empty value is a delete.
func (f *layeredFleet) heals(who *pipeline, commands []string, changed map[string]string) {
	f.t.Helper()
	want := f.values()
	for key, value := range changed {
		if want[key] = value; value == "" {
			delete(want, key)
		}
	}
	for _, command := range commands {
		who.run(command, "", 0, "")
	}
	if diff := cmp.Diff(want, f.values()); diff != "" {
		f.t.Fatalf("after %q (-want +got):\n%s", commands, diff)
	}
	f.try(f.instances...)
	f.run("rollout status cfg/", "", 0, "state +healthy")
}

// rollOut starts a pipeline that bakes for an hour. The result cuts it off from the store, as if it had died.
func (f *layeredFleet) rollOut(prefix, file string) (kill func()) {
	l, p := (&service{f.pipeline}).newLine(), f.as("admin")
	p.flags[1] = l.url
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { p.runUntil(ctx, "apply - "+prefix+" --stages= --unattended=false --bake 1h", file) })
	f.t.Cleanup(running.Wait)
	time.Sleep(2 * time.Second)
	return func() {
		l.cut()
		cancel()
		running.Wait()
		time.Sleep(client.DefaultTTL + 5*time.Second)
	}
}

// If this fails, the command for a bad default undoes the good changes of services, or brings a leaked password back.
func TestBadDefaultIsListedOnce(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		const key = "cfg/defaults/timeout"
		f.change(key, "bad")
		f.run("rollout status", "", wire.ExitRollout, `\n1 consumer of cfg/prod/api/ fails, and the cause is not known\nNo undo is advised`)
		for i := range 20 { // more than the history of a report
			f.change(fmt.Sprint(layeredServices[i%6], "later", i), "good")
		}
		f.change("cfg/defaults/log", "debug")
		f.advisesNone(f.pipeline, "cfg/prod/api/", `\npossible cause +cfg/defaults/timeout, written \d+\w ago by admin: to-bad \(1 failing and 0 working with it\)\n`)
		first := f.offered(f.pipeline, "cfg/prod/api/", key)
		for _, prefix := range append([]string{"cfg/", "cfg/prod/", "cfg/defaults/"}, layeredServices...) {
			if diff := cmp.Diff(first, f.offered(f.pipeline, prefix, key)); diff != "" {
				f.t.Errorf("%s has other commands:\n%s", prefix, diff)
			}
		}
		f.run("apply - cfg/prod/web/ --rollout", "workers: 1", wire.ExitRollout, regexp.QuoteMeta(first[0]))

		f.change("cfg/defaults/retries", "3") // after the advice was printed
		f.heals(f.onCall("oncall", "cfg/defaults/"), first, map[string]string{"cfg/defaults/timeout": "1s"})
		f.heals(f.pipeline, first, nil)
	})
}

// If this fails, the status of an environment advises a rollback that also undoes the changes of other services.
func TestAdviceKeepsToTheService(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		f.put("cfg/prod/worker/workers", "2")
		f.run("apply - cfg/prod/ --rollout=false", "{api: {workers: bad, added: 1}, web: {workers: 2}}", 0, "")
		f.put("cfg/prod/worker/workers", "3")
		f.try(f.instances...)
		oncall := f.onCall("oncall", "cfg/defaults/", "cfg/prod/")
		f.heals(oncall, f.offered(oncall, "cfg/prod/", "cfg/prod/api/added"), map[string]string{"cfg/prod/api/workers": "1", "cfg/prod/api/added": ""})
	})
}

// If this fails, advice that is followed late undoes the fix that somebody has made meanwhile.
func TestLateAdviceSparesTheFix(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		f.change("cfg/defaults/timeout", "bad")
		advice := f.offered(f.pipeline, "cfg/prod/api/", "cfg/defaults/timeout")
		f.put("cfg/defaults/timeout", "5s")
		f.advisesNone(f.pipeline, "cfg/prod/api/", "a later change has written the same keys")
		f.run(advice[0], "", wire.ExitRevisionMismatch, `"cfg/defaults/timeout" was written again`)
		f.run("get cfg/defaults/timeout", "", 0, "^5s")
	})
}

// If this fails, the command for an earlier write of a key is refused, or goes back past a good value.
func TestCommandsForSeveralWritesOfAKey(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		const key = "cfg/prod/api/password"
		time.Sleep(3 * time.Minute)
		f.put(key, "newest")
		for _, value := range []string{"bad", "bad", "bad-too"} {
			f.change(key, value)
		}
		commands := f.offered(f.pipeline, "cfg/prod/", key)
		if len(commands) != 3 { // the undo of the repeated value would not get past it
			f.t.Fatalf("four writes have the commands %q", commands)
		}
		f.heals(f.pipeline, commands[1:2], map[string]string{key: "newest"})
	})
}

// If this fails, the advice is a guess, or on-call gets the command for a change with which another consumer works.
func TestAmbiguousCause(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		api := f.instances[3]
		second := f.start(api.own)
		f.put("cfg/prod/api/workers", "3")
		f.try(second)
		f.put("cfg/defaults/timeout", "bad")
		f.try(api)
		f.start(api.own) // it has never been healthy
		f.advisesNone(f.pipeline, api.own, `(?s)to-bad \(2 failing and 0 working with it\)\n.*to-3 \(2 failing and 1 working with it\)\n.*2 consumers of`)
		if commands := f.offered(f.pipeline, api.own, api.own+"workers"); commands != nil {
			f.t.Errorf("a change that works has the commands %q", commands)
		}
		f.heals(f.pipeline, f.offered(f.pipeline, api.own, "cfg/defaults/timeout"), map[string]string{"cfg/defaults/timeout": "1s"})
	})
}

// If this fails, a change is blamed for a failure that began before it, or that a registered server may have caused.
func TestFailureWithoutAChange(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		f.run("put cfg/prod/api/server bad --ttl 1h", "", 0, "")
		f.try(f.instances...)
		f.change("cfg/prod/api/workers", "2")
		f.advisesNone(f.pipeline, "cfg/prod/api/", "keys that expire")

		f.run("put cfg/prod/web/server bad --ttl 1h", "", 0, "")
		f.change("cfg/prod/web/workers", "2")
		f.advisesNone(f.pipeline, "cfg/prod/web/", "keys that expire")

		f.put("cfg/prod/new/workers", "bad")
		f.start("cfg/prod/new/")
		f.advisesNone(f.pipeline, "cfg/prod/new/", "never been healthy")
	})
}

// If this fails, a change gets the blame although the store no longer knows what else has changed with it.
func TestForgottenValuesGiveNoAdvice(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		f.put("cfg/prod/api/workers", "2")
		f.put("cfg/defaults/timeout", "bad")
		f.try(f.instances[3])
		if _, err := f.admin.Erase(f.t.Context(), "cfg/defaults/timeout"); err != nil {
			f.t.Fatal(err)
		}
		f.advisesNone(f.pipeline, "cfg/prod/api/", "no longer has the values")
	})
}

// If this fails, somebody who can't see the defaults learns about them, or is told to undo a good change of the service.
func TestAdviceNeedsAllLayers(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		f.change("cfg/defaults/timeout", "bad")
		team := f.onCall("team", "cfg/prod/api/")
		f.advisesNone(team, "cfg/prod/api/", "you may not read")
		for _, line := range []string{"rollout status -o json", "rollout status cfg/prod/api/ -o json"} {
			if out := team.run(line, "", wire.ExitRollout, "you may not read"); regexp.MustCompile("defaults|to-bad|cfg/dev").MatchString(out) {
				f.t.Errorf("%s shows too much:\n%s", line, out)
			}
		}
	})
}

// If this fails, a stuck rollout is rolled back behind its record, or late advice ends the next rollout.
func TestStuckRolloutAdvisesAbort(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		time.Sleep(3 * time.Minute) // until the earlier changes count as having worked
		f.rollOut("cfg/defaults/", "timeout: bad")()
		advice := f.advice(f.pipeline, "cfg/defaults/", "To undo it: fencekv rollout abort cfg/defaults/")
		f.try(f.instances...)
		for _, prefix := range []string{"cfg/defaults/", "cfg/prod/api/"} {
			if diff := cmp.Diff(advice, f.advice(f.pipeline, prefix, "")); diff != "" {
				f.t.Errorf("%s has other advice:\n%s", prefix, diff)
			}
		}
		f.heals(f.pipeline, advice, map[string]string{"cfg/defaults/timeout": "1s"})

		kill := f.rollOut("cfg/defaults/", "timeout: 2s")
		f.try(f.instances...)
		late := func() {
			f.run(advice[0], "", wire.ExitUsage, "is that of revision")
			f.run(strings.Replace(advice[0], "abort", "accept", 1), "", wire.ExitUsage, "is that of revision")
		}
		late()
		kill()
		late()
		f.change("cfg/prod/api/workers", "bad") // the stuck rollout is innocent
		commands := f.offered(f.pipeline, "cfg/defaults/", "cfg/prod/api/workers")
		f.heals(f.pipeline, commands, map[string]string{"cfg/prod/api/workers": "1"})
	})
}

// If this fails, whoever is on call hears that there is no rollout while one runs above or below the prefix.
func TestEndNamesOverlappingRollout(t *testing.T) {
	inLayeredFleet(t, func(f *layeredFleet) {
		f.rollOut("cfg/prod/", "api: {workers: 2}")
		team := f.onCall("team", "cfg/prod/api/")
		team.run("rollout accept cfg/prod/api/", "", wire.ExitUsage, `fencekv rollout accept cfg/prod/ --revision \d+ --addr \S+ --auth-token-file .+\n`)
		team.run("rollout status cfg/prod/api/", "", 0, `other rollout +rolling, under cfg/prod/\n`)
		f.run("rollout abort cfg/dev/", "", wire.ExitUsage, `\Afencekv: cfg/dev/ has no running or stuck rollout[^\n]*\n[^\n]*fencekv history cfg/dev/ --addr \S+ --auth-token-file .+\n\z`)
		f.run("rollout abort cfg/", "", wire.ExitUsage, `fencekv rollout abort cfg/prod/ --revision \d+ --addr \S+ --auth-token-file .+\n`)
		if _, err := f.admin.AbortRollout(f.t.Context(), "cfg/prod/api/", wire.EndRollout{Token: 1}); !strings.Contains(fmt.Sprint(err), `"cfg/prod/"`) {
			f.t.Errorf("the route says %v", err)
		}
		out := team.run("rollout abort cfg/prod/api/", "", wire.ExitUsage, "The rollout of cfg/prod/ is rolling")
		f.heals(f.pipeline, regexp.MustCompile(`rollout abort \S+ --revision \d+`).FindAllString(out, 1), map[string]string{"cfg/prod/api/workers": "1"})
	})
}
