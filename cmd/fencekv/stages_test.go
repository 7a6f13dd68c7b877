package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
	"github.com/fencekv/fencekv/test/kit/sim"
)

// company has a cluster, and instances that get their keys as exec does. An instance ends seven seconds after
// it has got one of these values, and is started again:
//
//	crash   it exits with an error
//	vanish  its machine dies
//	stop    it exits as if it was healthy
type company struct {
	t       *testing.T
	store   *bubble.Cluster
	fencekv func(line, stdin string, want int, pattern string)
	running sync.WaitGroup
	secret  string // of the instances; empty without access control

	mu      sync.Mutex
	values  map[string]string // that each live instance runs with, such as "a=1 b=2"
	victims []string          // an instance for each time that one has got a bad value
}

func newCompany(t *testing.T, nodes int, changes ...func(*server.Options)) *company {
	c := &company{t: t, store: bubble.Start(t, nodes, changes...), values: map[string]string{}}
	c.fencekv = simulatedCommands(t, c.store)
	t.Cleanup(c.running.Wait)
	return c
}

// machine is the network of one process. After kill, nothing that the process does reaches the cluster.
type machine struct {
	store  *bubble.Cluster
	alive  context.Context
	kill   context.CancelFunc
	delays sim.Delays // nil for random ones
}

func (c *company) newMachine() *machine {
	m := &machine{store: c.store}
	m.alive, m.kill = context.WithCancel(context.Background())
	return m
}

func (m *machine) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if m.alive.Err() != nil {
		return nil, errors.New("the machine is dead")
	}
	conn, err := m.store.Dial(sim.WithDelays(ctx, m.delays), network, address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(m.alive, func() { conn.Close() })
	return mortalConn{conn, m.alive}, nil
}

// mortalConn sends nothing once its machine is dead, even if it is not closed yet.
type mortalConn struct {
	net.Conn
	alive context.Context
}

func (c mortalConn) Write(p []byte) (int, error) {
	if c.alive.Err() != nil {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

// start starts an instance that ignores the keys whose names begin with its own.
func (c *company) start(name string, layers ...string) {
	c.running.Go(func() {
		for c.t.Context().Err() == nil {
			c.live(name, layers)
			time.Sleep(time.Second)
		}
	})
	time.Sleep(time.Second)
}

// live runs an instance until it ends.
func (c *company) live(name string, layers follow.Layers) {
	m := c.newMachine()
	defer m.kill()
	store, err := client.New(client.Config{Endpoints: c.store.Endpoints(), Dial: m.dial, AuthToken: c.secret})
	if err != nil {
		c.t.Error(err)
		return
	}
	defer store.Close()
	app, caller, flags := &cli.App{Stderr: new(strings.Builder)}, &cli.Caller{Client: store}, &follow.ConsumerFlags{Prefix: layers}
	reporter := flags.NewReporter(app, caller, name)
	defer reporter.Close()
	ctx, cancel := context.WithCancel(c.t.Context())
	trees := flags.Follow(ctx, app, caller, &client.Tree{})
	defer func() {
		cancel()
		for range trees { // until it has ended
		}
	}()
	var newest *client.Tree
	var ends <-chan time.Time
	for values := ""; ; {
		select {
		case newest = <-trees:
		case <-ends:
			c.note(name, "")
			if strings.Contains(values, "=vanish") {
				m.kill()
			} else if strings.Contains(values, "=crash") {
				reporter.Refused(newest, errors.New("it has exited"))
			}
			return
		}
		if newest == nil {
			return
		}
		if next := describeValues(name, layers, newest); next != values {
			reporter.Trying(newest)
			if values, ends = next, nil; c.note(name, values) {
				ends = time.After(7 * time.Second)
			}
		}
		reporter.Healthy(newest)
	}
}

func describeValues(instance string, layers follow.Layers, t *client.Tree) string {
	var pairs []string
	for name, v := range layers.Values(t) {
		if !strings.HasPrefix(name, instance) {
			pairs = append(pairs, name+"="+string(v.Data))
		}
	}
	slices.Sort(pairs)
	return strings.Join(pairs, " ")
}

var badValue = regexp.MustCompile(`=(crash|vanish|stop)`)

// note records the values of an instance, and reports whether they are bad.
func (c *company) note(name, values string) (bad bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if bad = badValue.MatchString(values); bad && !badValue.MatchString(c.values[name]) {
		c.victims = append(c.victims, name)
	}
	c.values[name] = values
	return bad
}

// have checks which instances run with a value.
func (c *company) have(pair string, want ...string) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	var got []string
	for name, values := range c.values {
		if slices.Contains(strings.Fields(values), pair) {
			got = append(got, name)
		}
	}
	if slices.Sort(got); !slices.Equal(want, got) {
		c.t.Errorf("%s is in use at %q, want %q", pair, got, want)
	}
}

func (c *company) victimsAre(want ...string) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if diff := cmp.Diff(want, c.victims); diff != "" {
		c.t.Errorf("instances that got a bad value (-want +got):\n%s", diff)
	}
}

// job is a pipeline on a machine of its own.
type job struct {
	*machine
	t    *testing.T
	done chan struct{}
	out  strings.Builder
	code int

	interrupt context.CancelFunc
}

func (c *company) launch(line, stdin string) *job {
	ctx, interrupt := context.WithCancel(c.t.Context())
	j := &job{machine: c.newMachine(), t: c.t, done: make(chan struct{}), interrupt: interrupt}
	args := append(strings.Fields(line), "--yes", "--addr", strings.Join(c.store.Endpoints(), ","))
	c.running.Go(func() {
		defer close(j.done)
		defer j.kill()
		j.code = execute(ctx, &cli.App{Stdin: strings.NewReader(stdin), Stdout: &j.out, Stderr: &j.out, Dial: j.dial}, args)
	})
	return j
}

func (j *job) ends(want int, pattern string) {
	j.t.Helper()
	if <-j.done; j.code != want || !regexp.MustCompile(pattern).MatchString(j.out.String()) {
		j.t.Errorf("the pipeline exited with %d, want %d and %q in:\n%s", j.code, want, pattern, &j.out)
	}
}

// inCompany runs a test with the instances w1 to w4 of app/.
func inCompany(t *testing.T, test func(*company)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t, 1)
		c.fencekv("apply - app/", "{a: old, extra: 1}", 0, "")
		for i := range 4 {
			c.start(fmt.Sprint("w", i+1), "app/")
		}
		test(c)
	})
}

// inStages has only stages. It gives no second trial, and leaves a stuck rollout to the test.
const inStages = "apply - app/ --rollout --stages 1,50% --bake 1m --repeat-trial=false --unattended=false"

// If this fails, a consumer gets a change before its stage, or only a part of it.
func TestStagesAdmitInOrder(t *testing.T) {
	inCompany(t, func(c *company) {
		c.fencekv("policy set app/ --retention 30d", "", 0, "")
		j := c.launch(inStages+" --prune", "{a: new, added: 2}")
		time.Sleep(30 * time.Second)
		c.start("w5", "app/")
		c.have("a=new", "w1")
		c.have("added=2", "w1")
		c.have("extra=1", "w2", "w3", "w4", "w5")
		c.fencekv("get app/a", "", 0, "^new")
		c.fencekv("rollout status app/", "", 0, `(?s)1 of 5 consumers healthy, 4 waiting.*stage 1 of 3: 1 of the consumers`)
		time.Sleep(time.Minute)
		c.have("a=new", "w1", "w2", "w3")
		time.Sleep(time.Minute)
		c.have("a=new", "w1", "w2", "w3", "w4", "w5")
		j.ends(0, `(?s)1 of 1 consumer in this stage healthy, 3 in later stages, baking.*stage 2 of 3: 50%.*stage 3 of 3: all.*rolled out: 5 of 5`)
	})
}

// If this fails, a value that ends its canary goes on to the next instance, or to the canary's replacement.
func TestEndOfCanaryFailsItsStage(t *testing.T) {
	for value, why := range map[string]string{"crash": "it has exited", "vanish": "w1 .* died with the new values", "stop": "had the change have stopped"} {
		t.Run(value, func(t *testing.T) {
			inCompany(t, func(c *company) {
				c.launch(inStages, "a: "+value).ends(wire.ExitRollout, "(?s)"+why+".*the old values are back")
				time.Sleep(time.Minute)
				c.victimsAre("w1")
				c.have("a=old", "w1", "w2", "w3", "w4")
			})
		})
	}
}

// If this fails, a canary that doesn't use the change vouches for it.
func TestCanaryUsesTheChange(t *testing.T) {
	inCompany(t, func(c *company) {
		c.launch(inStages, "w1-only: crash").ends(wire.ExitRollout, "it has exited")
		c.victimsAre("w2")

		c.fencekv("apply - shared/", "{a: default, b: 1}", 0, "")
		c.fencekv("apply - api/", "c: 1", 0, "")
		c.start("overrides", "shared/", "app/")
		c.start("api1", "shared/", "api/")
		c.start("api2", "shared/", "api/")
		c.launch("apply - shared/ --rollout --stages 1 --bake 1m", "a: crash").ends(wire.ExitRollout, "1 of 1 consumer in this stage healthy, 1 in later stages")
		c.victimsAre("w2", "api1")
	})
}

// If this fails, the death of a pipeline releases its change, or the way out undoes somebody's later work.
func TestStagesOutlastTheirPipeline(t *testing.T) {
	abandon := func(c *company) {
		j := c.launch(inStages, "{a: new, b: new}")
		time.Sleep(10 * time.Second)
		j.kill()
		time.Sleep(15 * time.Minute)
		c.fencekv("apply - app/ --rollout=false", "{b: hotfix, extra: 2}", 0, "")
		c.start("w5", "app/")
		time.Sleep(5 * time.Second) // a canary tries the hotfix first
		c.have("a=new", "w1")
		c.have("b=hotfix", "w1", "w2", "w3", "w4", "w5")
		c.fencekv("rollout status app/", "", wire.ExitRollout, "fencekv rollout abort app/ --revision")
	}
	t.Run("abort", func(t *testing.T) {
		inCompany(t, func(c *company) {
			abandon(c)
			for _, prefix := range []string{"app/", "app/below/"} {
				c.fencekv("apply - "+prefix+" --rollout --take-over=false", "c: 1", wire.ExitUsage, "the rollout of app/ has stages left")
			}
			c.fencekv("rollout abort app/", "", 0, "")
			c.fencekv("diff - app/ --prune --exit-code", "{a: old, b: hotfix, extra: 2}", 0, "")
			time.Sleep(10 * time.Second)
			c.have("a=old", "w1", "w2", "w3", "w4", "w5")
			c.fencekv("rollout status app/", "", 0, "5 of 5 consumers healthy")
		})
	})
	t.Run("accept", func(t *testing.T) {
		inCompany(t, func(c *company) {
			abandon(c)
			c.fencekv("rollout accept app/", "", 0, "")
			time.Sleep(time.Second)
			c.have("a=new", "w1", "w2", "w3", "w4", "w5")
		})
	})
	t.Run("again", func(t *testing.T) {
		inCompany(t, func(c *company) {
			abandon(c)
			j := c.launch(inStages, "a: new")
			time.Sleep(30 * time.Second)
			c.have("a=new", "w1")
			j.ends(0, "(?s)stage 1 of 3.*rolled out: 5 of 5")
		})
	})
}

// If this fails, a pipeline that has lost its lock opens the next stage, or a second run leaves the bad value.
func TestReplacedPipelineOpensNoStage(t *testing.T) {
	inCompany(t, func(c *company) {
		j := c.launch(inStages, "a: crash")
		time.Sleep(3 * time.Second)
		c.fencekv("locks revoke app/", "", 0, "")
		<-j.done
		time.Sleep(time.Minute)
		c.victimsAre("w1")
		c.launch(inStages, "a: crash").ends(wire.ExitRollout, "(?s)died with the new values.*the old values are back")
		time.Sleep(time.Minute)
		c.have("a=old", "w1", "w2", "w3", "w4")
	})
}

// If this fails, stages promise what they can't keep.
func TestStagesAreRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t, 1)
		c.fencekv("apply - app/", "a: old", 0, "")
		for _, sizes := range []string{"0", "1,100%", "x", "1,,2", "-1"} {
			c.fencekv("apply - app/ --rollout --stages="+sizes, "a: new", wire.ExitUsage, "is neither a number")
		}
		trees := c.store.Client().Follow(t.Context(), "app/", client.Report(func(*client.Tree) error { return nil }))
		c.running.Go(func() { trees(func(*client.Tree, error) bool { return true }) })
		time.Sleep(time.Second)
		c.fencekv(inStages, "a: new", wire.ExitUsage, "(?s)would take the change at once.*Nothing was changed")
		c.fencekv("get app/a", "", 0, "^old")
	})
}

// If this fails, consumers that wait for their stage have no values to run with.
func TestStagesNeedHistory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCompany(t, 1, func(o *server.Options) { o.Node.Settings.History = new(int64(0)) })
		c.fencekv("apply - app/", "{a: old, extra: 1}", 0, "")
		c.start("w1", "app/")
		c.start("w2", "app/")
		c.fencekv(inStages, "a: new", wire.ExitUsage, "(?s)keeps no previous values.*Nothing was changed")
		c.fencekv("policy set app/ --retention 1h", "", 0, "")
		j := c.launch(inStages+" --prune", "a: new")
		time.Sleep(10 * time.Second)
		c.start("w3", "app/")
		c.have("a=old", "w2", "w3")
		c.have("extra=1", "w2", "w3")

		// If the values are lost all the same, the pipeline still has them.
		c.fencekv("policy set app/ --retention 1s", "", 0, "")
		j.ends(wire.ExitRollout, "(?s)has not kept the previous values.*the old values are back")
		c.have("a=old", "w1", "w2", "w3")
	})
}

// If this fails, a change that also deletes a key breaks all instances at once, unless somebody has set a retention.
func TestDeleteHasStages(t *testing.T) {
	inCompany(t, func(c *company) {
		j := c.launch("apply - app/ --prune", "a: crash")
		time.Sleep(3 * time.Second)
		c.start("w5", "app/")
		c.have("extra=1", "w2", "w3", "w4", "w5")
		j.ends(wire.ExitRollout, "the old values are back")
		c.victimsAre("w1")
		time.Sleep(time.Minute)
		c.have("extra=1", "w1", "w2", "w3", "w4", "w5")
		c.launch(inStages+" --prune", "a: new").ends(0, "rolled out: 5 of 5")
		c.have("extra=1")
	})
}

// If this fails, a store that needs the space of deleted keys spreads a delete, or loses the key although it is undone.
func TestStagesWithForgottenDelete(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const maxSize = 4 << 20 // deleted keys get an eighth
		c := newCompany(t, 1, func(o *server.Options) { o.Node.Settings.MaxSize = new(int64(maxSize)) })
		c.fencekv("apply - app/", "{a: old, extra: 1}", 0, "")
		c.start("w1", "app/")
		c.start("w2", "app/")
		j := c.launch("apply - app/ --prune", "a: new")
		time.Sleep(10 * time.Second)
		c.have("extra=1", "w2")
		for i := range 4 {
			c.fencekv(fmt.Sprintf("put other/%d -", i), strings.Repeat("x", maxSize/32), 0, "")
			c.fencekv(fmt.Sprintf("delete other/%d", i), "", 0, "")
		}
		j.ends(wire.ExitRollout, "(?s)has not kept the previous values.*the old values are back")
		c.have("a=old", "w1", "w2")
		c.have("extra=1", "w1", "w2")
	})
}

// If this fails, stages for shared defaults need rights on each service, or each service needs more rights
// on the defaults than to read them.
func TestStagesWithNarrowRights(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir, admin := t.TempDir(), wire.NewSecret()
		c := newCompany(t, 1, func(o *server.Options) { o.AdminSecret = func() (wire.Secret, error) { return admin, nil } })
		if err := os.WriteFile(filepath.Join(dir, "admin"), []byte(admin.Text), 0o600); err != nil {
			t.Fatal(err)
		}
		as := func(name string) string { return " --auth-token-file " + filepath.Join(dir, name) }
		for _, line := range []string{
			"apply - defaults/", "apply - web/", "access grant ci defaults/ read,write,lock,rollout",
			"access grant web defaults/ read", "access grant web web/ read,rollout",
			"access secret ci " + filepath.Join(dir, "ci"), "access secret web " + filepath.Join(dir, "web"),
		} {
			c.fencekv(line+as("admin"), "a: old", 0, "")
		}
		secret, err := os.ReadFile(filepath.Join(dir, "web"))
		if err != nil {
			t.Fatal(err)
		}
		c.secret = strings.TrimSpace(string(secret))
		c.start("w1", "defaults/", "web/")
		c.start("w2", "defaults/", "web/")
		rollOut := "apply - defaults/ --rollout --stages 1 --bake 30s" + as("ci")
		c.launch(rollOut, "b: crash").ends(wire.ExitRollout, "the old values are back")
		c.launch(rollOut, "b: good").ends(0, "rolled out: 2 of 2")
		c.victimsAre("w1")
		c.have("b=good", "w1", "w2")
	})
}

// If this fails, a Go program gets a change before its stage, or is called for one that it doesn't get.
func TestFollowTakesPartInStages(t *testing.T) {
	inCompany(t, func(c *company) {
		var seen []string
		ctx, stop := context.WithCancel(c.t.Context())
		trees := c.store.Client().Follow(ctx, "app/", client.Stages(), client.KeepLeased(nil), client.Report(func(t *client.Tree) error {
			seen = append(seen, string(t.Keys["app/a"].Value))
			return nil
		}))
		var last error
		var following sync.WaitGroup
		following.Go(func() {
			for _, last = range trees {
			}
		})
		time.Sleep(time.Second)
		c.launch(inStages, "a: crash").ends(wire.ExitRollout, "4 in later stages")
		c.launch(inStages, "a: new").ends(0, "rolled out: 5 of 5")
		stop()
		following.Wait()
		if diff := cmp.Diff([]string{"old", "old", "new"}, seen); diff != "" || !errors.Is(last, context.Canceled) {
			c.t.Errorf("Follow ended with %v, after these values (-want +got):\n%s", last, diff)
		}
	})
}
