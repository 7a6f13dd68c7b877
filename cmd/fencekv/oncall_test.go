package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// service is the tree app/ with its consumers. They refuse the name "bad", and hang on "slow".
type service struct {
	*pipeline // runs the commands of an operator
}

func newService(t *testing.T) *service {
	p := &pipeline{t: t, store: bubble.Start(t, 1)}
	s := &service{p.withoutToken(p.store.Nodes[0].URL)}
	s.run("apply - app/", "{name: old, extra: 1}", 0, "")
	return s
}

// line is a proxy whose requests can be held back.
type line struct {
	url  string
	hold atomic.Pointer[func(*http.Request) bool]
}

func (s *service) newLine() *line {
	l, node := new(line), s.store.Nodes[0].Proxy()
	l.url = s.store.Serve(proxy.WithoutLinks(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if hold := l.hold.Load(); hold != nil && (*hold)(r) {
			http.Error(w, "", http.StatusBadGateway)
			return
		}
		node.ServeHTTP(w, r)
	})))
	return l
}

func (l *line) cut() { l.hold.Store(new(func(*http.Request) bool { return true })) }

// consume starts a consumer, and returns its line and a function that stops it.
func (s *service) consume() (*line, func()) {
	l := s.newLine()
	ctx, stop := context.WithCancel(s.t.Context())
	trees := s.store.Connect(client.Config{Endpoints: []string{l.url}}).Follow(ctx, "app/", client.Report(func(tree *client.Tree) error {
		switch string(tree.Keys["app/name"].Value) {
		case "bad":
			return errors.New("it doesn't start")
		case "slow":
			<-ctx.Done()
		}
		return nil
	}))
	done := make(chan struct{})
	go func() {
		defer close(done)
		trees(func(*client.Tree, error) bool { return ctx.Err() == nil })
	}()
	s.t.Cleanup(func() { <-done })
	time.Sleep(time.Second)
	return l, func() { stop(); <-done }
}

// bake starts a rollout that bakes for an hour. The result waits for its end, and checks that.
func (s *service) bake(flags string) (l *line, ends func(want int, pattern string)) {
	l = s.newLine()
	var out string
	var code int
	var running sync.WaitGroup
	running.Go(func() {
		out, code = s.withoutToken(l.url).runUntil(s.t.Context(), "apply - app/ --prune --stages= --repeat-trial=false --unattended=false --bake 1h --reason tuning "+flags, "{name: new, added: 2}")
	})
	s.t.Cleanup(running.Wait)
	time.Sleep(5 * time.Second)
	return l, func(want int, pattern string) {
		s.t.Helper()
		began := time.Now()
		if running.Wait(); code != want || !regexp.MustCompile(pattern).MatchString(out) || time.Since(began) > time.Minute {
			s.t.Fatalf("the pipeline took %s and exited with %d, want %d and %q in:\n%s", time.Since(began), code, want, pattern, out)
		}
	}
}

func (s *service) hasOldValues() {
	s.run("diff - app/ --prune --exit-code", "{name: old, extra: 1}", 0, "")
}

func (s *service) measures(want string) {
	s.t.Helper()
	response, err := (&http.Client{Transport: s.store.Transport()}).Get(s.store.Nodes[0].URL + wire.RouteMetrics)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	if text, _ := io.ReadAll(response.Body); !strings.Contains(string(text), "\nfencekv_"+want+"\n") {
		s.t.Fatalf("the metrics lack %s", want)
	}
}

func inService(t *testing.T, test func(*service)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(newService(t)) })
}

// If this fails, doctor can't tell an outage from a refused change.
func TestSicknessIsMeasured(t *testing.T) {
	inService(t, func(s *service) {
		fails := func(context.Context) error { return errors.New("no database") }
		trees := s.store.Connect(client.Config{}).Follow(s.t.Context(), "app/", client.Health(fails, 2*time.Second))
		go trees(func(*client.Tree, error) bool { return s.t.Context().Err() == nil })
		time.Sleep(3 * time.Second)
		s.measures(`sickness_causes{prefix="app/",state="unclear"} 1`)
	})
}

// If this fails, an edit that breaks a service goes unnoticed, or the good rollout before it gets the blame.
func TestRefusedEditIsShown(t *testing.T) {
	inService(t, func(s *service) {
		_, stop := s.consume()
		s.run("apply - app/ --rollout", "name: good", 0, "")
		s.run("put app/name bad --reason hurry", "", 0, "")
		s.run("rollout status app/ --watch", "", wire.ExitRollout, `(?s)refused: 0 of 1.*(cause|last change) +app/name, written \d+s ago.*: hurry .*it doesn't start.*fencekv rollback app/ --only=\d+ --addr [^\n]+\n`)
		s.run("rollout status", "", wire.ExitRollout, `(?s)app/ +refused.*1 consumer of app/ fails`)
		s.measures(`change_state{prefix="app/",state="refused"} 1`)
		s.measures(`refusal_causes{prefix="app/",state="unclear"} 1`)
		s.run("rollout abort app/", "", wire.ExitUsage, `(?s)no running or stuck rollout.*fencekv rollback app/ --only=\d+ --addr [^\n]+\n`)

		stop() // as one does that can't start
		s.run("rollout status app/", "", wire.ExitRollout, "refused: 0 of 1 consumer healthy, 1 lost")
		s.run("rollback app/", "", 0, "")
		s.run("rollout status app/", "", 0, "unwatched")
		s.consume()
		s.measures(`change_state{prefix="app/",state="healthy"} 1`)
	})
}

// If this fails, a harmless change hides the bad one before it, or the command for that one doesn't help.
func TestRefusalNamesItsFirstChange(t *testing.T) {
	inService(t, func(s *service) {
		s.consume()
		s.run("put app/name bad --reason hurry", "", 0, "")
		time.Sleep(time.Second)
		s.run("put app/extra 2 --reason harmless", "", 0, "")
		out, _ := s.runUntil(s.t.Context(), "rollout status app/ --watch", "")
		advice := regexp.MustCompile(`(?s)\npossible cause [^\n]*: hurry .*change of app/name [^\n]*fencekv (rollback app/ --only=\d+)`).FindStringSubmatch(out)
		if advice == nil {
			s.t.Fatalf("the bad change is not named in:\n%s", out)
		}
		s.run(advice[1], "", 0, "")
		s.run("rollout status app/ --watch", "", 0, "healthy: 1 of 1")
		s.run("diff - app/ --prune --exit-code", "{name: old, extra: 2}", 0, "")
	})
}

// If this fails, a consumer hangs on a change for ever, and nobody hears of it.
func TestLaggingConsumerIsShown(t *testing.T) {
	inService(t, func(s *service) {
		s.consume()
		s.run("put app/name slow", "", 0, "")
		time.Sleep(9 * time.Minute)
		s.run("rollout status app/", "", 0, "rolling: 0 of 1")
		s.run("rollout status app/ --watch", "", wire.ExitRollout, `(?s)stuck: 0 of 1.*trying, lagging`)
		s.measures(`consumers{prefix="app/",state="lagging"} 1`)
		s.run("rollout status app/ -o json", "", wire.ExitRollout, `"prefix":"app/","state":"rolling"`) // 0.3.0 would crash on stuck

		s.run("put app/name other", "", 0, "")
		time.Sleep(9 * time.Minute)
		s.run("put app/name third", "", 0, "") // newer changes hide nothing
		time.Sleep(2 * time.Minute)
		s.run("rollout status app/", "", wire.ExitRollout, "waiting, lagging")
	})
}

// If this fails, a rollout says that all consumers are healthy while one runs the old values. Or every
// restart of a consumer raises an alert.
func TestDroppedConsumerIsCounted(t *testing.T) {
	inService(t, func(s *service) {
		cutOff, _ := s.consume()
		crashed, _ := s.consume()
		_, stop := s.consume()
		time.Sleep(time.Minute)
		cutOff.cut()
		time.Sleep(time.Minute)
		crashed.cut()
		s.consume() // before the report expires
		time.Sleep(time.Minute)
		stop()
		s.consume()
		time.Sleep(20 * time.Minute)
		s.run("apply - app/ --rollout", "name: new", 0, `(?s)1 consumer had stopped reporting.*rolled out: 2 of 3 consumers healthy, 1 dropped`)
		s.measures(`consumers{prefix="app/",state="dropped"} 1`)
		cutOff.hold.Store(nil)
		time.Sleep(6 * time.Minute)
		s.run("rollout status app/", "", 0, "healthy: 3 of 3 consumers healthy\n")
	})
}

// If this fails, nobody but its pipeline can stop a bad rollout, or a pipeline that waits builds on its values.
func TestAbortRunningRollout(t *testing.T) {
	inService(t, func(s *service) {
		s.consume()
		_, ends := s.bake("")
		s.run("acquire app/", "", wire.ExitLockHeld, `for a rollout of "app/" \("tuning"\), which is baking`)
		s.run("acquire app/", "", wire.ExitLockHeld, `(?s)keeps the lock until it ends.*remaining +\S+ of the lease, which a running holder renews`)
		var others sync.WaitGroup
		others.Go(func() {
			s.run("rollout status app/ --watch", "", wire.ExitRollout, `(?s)baking: 1 of 1.*the rollout was undone`)
		})
		others.Go(func() { s.run("apply - app/ --rollout=false --wait 1m", "next: 3", 0, "") })
		time.Sleep(2 * time.Second)
		s.run("rollout abort app/ --reason errors", "", 0, "aborted +revision")
		ends(wire.ExitRollout, `(?s)the rollout was aborted by .*: errors.*the old values are back`)
		others.Wait()
		s.run("diff - app/ --prune --exit-code", "{name: old, extra: 1, next: 3}", 0, "")
		s.run("history app/", "", 0, `rollback to revision \d+: errors`)
	})
}

// If this fails, a job goes on writing with the token of a rollout that was aborted.
func TestAbortEndsLockOfJob(t *testing.T) {
	inService(t, func(s *service) {
		s.consume()
		token := regexp.MustCompile(`"token":(\d+)`).FindStringSubmatch(s.run("acquire app/ --ttl 2h -o json", "", 0, ""))[1]
		_, ends := s.bake("--fence-token " + token)
		s.run("rollout abort app/", "", 0, "")
		s.run("put app/name late --fence-token "+token, "", wire.ExitStaleOwner, "was revoked")
		ends(wire.ExitRollout, `the rollout was aborted by \S+\n`)
		s.hasOldValues()
	})
}

// If this fails, a pipeline that wakes up overrules the abort of its stuck rollout.
func TestAbortStuckRollout(t *testing.T) {
	inService(t, func(s *service) {
		s.consume()
		l, ends := s.bake("")
		thawed := make(chan struct{})
		l.hold.Store(new(func(*http.Request) bool { <-thawed; return false }))
		time.Sleep(17 * time.Second)
		s.run("rollout status app/", "", wire.ExitRollout, "is stuck")
		s.run("rollout abort app/", "", 0, "")
		close(thawed)
		ends(wire.ExitRollout, "was aborted by")
		s.hasOldValues()
		s.run("put app/name free --wait 0s", "", 0, "")
	})
}

// If this fails, a bake can't be ended early, or the pipeline undoes a change that somebody has just accepted.
func TestAcceptRunningRollout(t *testing.T) {
	inService(t, func(s *service) {
		s.consume()
		_, ends := s.bake("")
		s.run("rollout accept app/", "", 0, "accepted +revision")
		ends(0, "has accepted the change")

		s.run("apply - app/ --prune", "{name: old, extra: 1}", 0, "")
		consumer, _ := s.consume()
		l, ends := s.bake("")
		accept := sync.OnceFunc(func() { s.runUntil(s.t.Context(), "rollout accept app/", "") })
		l.hold.Store(new(func(r *http.Request) bool {
			if r.URL.Path == wire.RouteTxn { // the undo
				accept()
			}
			return false
		}))
		consumer.cut()
		ends(0, `(?s)the rollout failed.*has accepted the change`)
		s.run("get app/name", "", 0, "^new")
	})
}

// If this fails, an abort whose response was lost fails on its resend, or undoes the next rollout.
func TestAbortIsResent(t *testing.T) {
	inService(t, func(s *service) {
		s.consume()
		c, ctx := s.store.Client(), s.t.Context()
		_, ends := s.bake("")
		status, err := c.RolloutStatus(ctx, "app/")
		if err != nil {
			s.t.Fatal(err)
		}
		abort := func(id string) (*client.Committed, error) {
			return c.AbortRollout(ctx, "app/", wire.EndRollout{Token: status.Rollout.Token}, client.RequestID(id))
		}
		if _, err := abort("first"); err != nil {
			s.t.Fatal(err)
		}
		ends(wire.ExitRollout, "")
		_, ends = s.bake("--replace-hotfix name --replace-hotfix added --replace-hotfix extra")
		if again, err := abort("first"); err != nil || !again.Replayed {
			s.t.Errorf("the resend got %+v, %v", again, err)
		}
		if _, err := abort("second"); client.CodeOf(err) != wire.CodeRevisionMismatch {
			s.t.Errorf("a late abort got %v", err)
		}
		s.run("rollout accept app/", "", 0, "")
		ends(0, "")
	})
}

// If this fails, somebody who may only read or deploy can end the rollouts of others, or the rights that a
// refusal advises are not enough.
func TestEndRolloutKeepsToRights(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir, admin := t.TempDir(), wire.NewSecret()
		store := bubble.Start(t, 1, func(o *server.Options) { o.AdminSecret = func() (wire.Secret, error) { return admin, nil } })
		if err := os.WriteFile(filepath.Join(dir, "admin"), []byte(admin.Text), 0o600); err != nil {
			t.Fatal(err)
		}
		as := func(name string) *service {
			flags := []string{"--addr", store.Nodes[0].URL, "--yes", "--auth-token-file", filepath.Join(dir, name)}
			return &service{&pipeline{t: t, store: store, flags: flags}}
		}
		principal := func(name, rights string) *service {
			as("admin").run("access grant "+name+" app/ "+rights, "", 0, "")
			as("admin").run("access secret "+name+" "+filepath.Join(dir, name), "", 0, "")
			return as(name)
		}
		ci := principal("ci", "read,write,lock,rollout")
		ci.run("apply - app/", "{name: old, extra: 1}", 0, "")
		for i, rights := range []string{"read", "read,rollout", "read,admin", "read,write,lock,rollout"} {
			var baking sync.WaitGroup
			name, verb := fmt.Sprint("caller", i), []string{"abort", "accept"}[i/3]
			baking.Go(func() {
				ci.run("apply - app/ --rollout --min-consumers 0 --bake 1h", "name: "+name, []int{wire.ExitRollout, 0}[i/3], name)
			})
			time.Sleep(time.Second)
			refusal := principal(name, rights).run("rollout "+verb+" app/", "", wire.ExitServer, "this needs the rights")
			ci.run("rollout status app/", "", 0, "baking")
			advice := regexp.MustCompile(`the rights (\S+) on "(\S+)"`).FindStringSubmatch(refusal)
			as("admin").run("access grant "+name+" "+advice[2]+" "+advice[1], "", 0, "")
			as(name).run("rollout "+verb+" app/", "", 0, "")
			baking.Wait()
			ci.run("rollout status app/", "", 0, `(?s)by .* \(ci\).*(aborted|accepted) by +`+name)
		}
	})
}
