package consumers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/httpapi/server"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

const (
	testDrain = 20 * time.Second // longer than the lease of a turn
	startTime = 3 * time.Second  // until a program listens
	tick      = 100 * time.Millisecond

	// The load balancer takes longer to add an instance than to remove one.
	removeAfter, addAfter = 4 * time.Second, 15 * time.Second
)

// balancedFleet runs exec in simulated time, with made-up programs behind a made-up load balancer.
type balancedFleet struct {
	*testing.T
	store     *bubble.Cluster
	client    *client.Client
	locks     int64 // that the principal of all instances may hold; 0 without access control
	instances []*balancedInstance
	startTime time.Duration // until a program listens
	check     follow.Check
	outage    atomic.Bool  // of a database that --check and --health need
	crashes   atomic.Int64 // at a start

	dropping time.Duration // for which requests went to a program that didn't listen
	mostOut  int           // instances that got no requests at the same time
}

// balancedInstance is the proc.Host of one exec.
type balancedInstance struct {
	proc.Host
	fleet   *balancedFleet
	cache   string
	log     syncBuffer
	exec    *executor
	signals chan proc.Signal
	running sync.WaitGroup
	program atomic.Pointer[fakeProgram]
	starts  atomic.Int64
	missing atomic.Bool
	dislike atomic.Pointer[string] // a mode that fails --health only here
	broken  atomic.Bool            // each mode but the first crashes here

	isUsed bool      // by the load balancer
	agreed time.Time // when the endpoint last agreed with isUsed
}

func withFleet(t *testing.T, size, parallel int, test func(*balancedFleet)) {
	runFleet(t, &balancedFleet{startTime: startTime, check: "check"}, size, parallel, test)
}

// withSlowFleet has programs that start in 40 s, and only --health.
func withSlowFleet(t *testing.T, size int, test func(*balancedFleet)) {
	runFleet(t, &balancedFleet{startTime: 40 * time.Second}, size, 1, test)
}

func runFleet(t *testing.T, f *balancedFleet, size, parallel int, test func(*balancedFleet)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f.T = t
		f.startStore()
		f.put("old")
		for n := range size {
			i := &balancedInstance{fleet: f, cache: filepath.Join(t.TempDir(), "cache")}
			f.instances = append(f.instances, i)
			i.start(parallel, n%parallel)
			defer i.stop()
		}
		f.pass(f.startTime + testDrain)
		f.mostOut, f.dropping = 0, 0
		test(f)
	})
}

func (f *balancedFleet) startStore() {
	admin := wire.NewSecret()
	f.store = bubble.Start(f.T, 1, func(o *server.Options) {
		o.Node.RTT = 30 * time.Millisecond
		if f.locks > 0 {
			o.AdminSecret = func() (wire.Secret, error) { return admin, nil }
		}
	})
	f.client = f.store.Client()
	if f.locks == 0 {
		return
	}
	f.client = f.store.Connect(client.Config{AuthToken: admin.Text, PlainHTTP: true})
	me, err := f.client.Whoami(f.Context())
	if err == nil {
		me.Limits.Locks = f.locks
		_, err = f.client.ChangeAccess(f.Context(), wire.AccessChange{Principals: []wire.Principal{me.Principal}})
	}
	if err != nil {
		f.Fatal(err)
	}
}

func (f *balancedFleet) put(mode string, options ...client.WriteOption) {
	if _, err := f.client.Put(f.Context(), "app/mode", []byte(mode), options...); err != nil {
		f.Fatal(err)
	}
}

// accept gives the writes so far to all instances, so that only their turns decide.
func (f *balancedFleet) accept() {
	if _, err := f.client.Put(f.Context(), "rollouts/app/"+wire.AcceptedSuffix, []byte(wire.FormatNumber(wire.MaxNumber))); err != nil {
		f.Fatal(err)
	}
}

// reportOther writes the report of a further instance.
func (f *balancedFleet) reportOther(report string) {
	if _, err := f.store.Client().Put(f.Context(), "rollouts/app/"+wire.ConsumerInfix+"other", []byte(report)); err != nil {
		f.Fatal(err)
	}
}

// fillReportQuota makes the store refuse new reports.
func (f *balancedFleet) fillReportQuota() {
	c := f.store.Client()
	for n := range 17 { // the smallest quota is 4 MiB
		if _, err := c.Put(f.Context(), fmt.Sprint("rollouts/app/filler", n), make([]byte, 250<<10)); err != nil {
			f.Fatal(err)
		}
	}
	if _, err := c.SetPolicy(f.Context(), "app/", client.PolicyChange{MaxKeys: new(int64(1))}); err != nil {
		f.Fatal(err)
	}
}

// pass plays the load balancer for a while.
func (f *balancedFleet) pass(d time.Duration) {
	for range d / tick {
		time.Sleep(tick)
		synctest.Wait()
		out := 0
		for _, i := range f.instances {
			i.probe()
			if !i.isUsed {
				out++
			} else if !i.program.Load().listens() {
				f.dropping += tick
			}
		}
		f.mostOut = max(f.mostOut, out)
	}
}

// await returns the first instance that meets a condition.
func (f *balancedFleet) await(met func(*balancedInstance) bool) *balancedInstance {
	f.Helper()
	for range 2 * patience / tick {
		if n := slices.IndexFunc(f.instances, met); n >= 0 {
			return f.instances[n]
		}
		f.pass(tick)
	}
	f.Fatal("no instance has met the condition")
	return nil
}

// beginDrain makes a change, and returns the instance that the load balancer removes for it.
func (f *balancedFleet) beginDrain(mode string) *balancedInstance {
	f.put(mode)
	return f.await(func(i *balancedInstance) bool { return !i.isUsed })
}

// expect checks that all instances are ready with a mode, and how often programs were restarted.
func (f *balancedFleet) expect(mode string, restarts int64) {
	f.Helper()
	var got int64
	for n, i := range f.instances {
		got += i.starts.Load() - 1
		if has := i.program.Load().mode; has != mode || !i.isReady() {
			f.Errorf("instance %d has %q, ready: %t; want %q, true", n, has, i.isReady(), mode)
		}
	}
	if got != restarts {
		f.Errorf("%d restarts, want %d", got, restarts)
	}
}

// expectSmooth is expect after all turns. No request may have been lost, and only one instance out at a time.
func (f *balancedFleet) expectSmooth(mode string, restarts int64) {
	f.Helper()
	f.pass(4 * time.Minute)
	f.expect(mode, restarts)
	f.expectNoLoss()
}

func (f *balancedFleet) expectNoLoss() {
	f.Helper()
	if f.dropping > 0 || f.mostOut > 1 {
		f.Errorf("requests were dropped for %s, and %d instances were out at once", f.dropping, f.mostOut)
	}
}

func (i *balancedInstance) start(parallel, lock int) {
	cfg := &execConfig{
		argv: []string{"web"}, pristine: true, check: i.fleet.check, checkTimeout: time.Minute, killAfter: 10 * time.Second,
		readyAddress: "unused", drainTime: testDrain,
	}
	if cfg.check == "" {
		cfg.healthyAfter, cfg.readyByHealth = 10*time.Second, true
	}
	cmd := &cobra.Command{}
	cfg.Define(cmd)
	flags := []string{"--prefix=app/", "--watch", "--wait=500ms", "--health=health", "--cache", i.cache, fmt.Sprint("--max-parallel=", parallel)}
	if err := errors.Join(cmd.ParseFlags(flags), cfg.Complete()); err != nil {
		i.fleet.Fatal(err)
	}
	c := i.fleet.client
	app := &cli.App{Host: i, Stderr: io.MultiWriter(i.fleet.Output(), &i.log), Random: func(int) int { return lock }}
	i.exec, i.signals = &executor{app: app, cfg: cfg, path: "web", secrets: masking.New(c)}, make(chan proc.Signal, 2)
	i.running.Go(func() {
		if _, err := i.exec.rollOut(i.fleet.Context(), &cli.Caller{Client: c}); err != nil {
			i.fleet.Error(err)
		}
	})
}

func (i *balancedInstance) stop() {
	i.signals <- proc.Signal{Number: syscall.SIGTERM}
	i.running.Wait()
}

func (i *balancedInstance) isReady() bool { return i.exec.ready.passes.Load() }

func (i *balancedInstance) probe() {
	delay := addAfter
	if i.isUsed {
		delay = removeAfter
	}
	if i.isReady() == i.isUsed || time.Since(i.agreed) >= delay {
		i.isUsed, i.agreed = i.isReady(), time.Now()
	}
}

func (i *balancedInstance) CheckScript(string) error { return nil }

func (i *balancedInstance) CatchSignals() (<-chan proc.Signal, func()) { return i.signals, func() {} }

func (i *balancedInstance) LookPath(name string) (string, error) {
	if i.missing.Load() {
		return "", errors.New("no such file")
	}
	return name, nil
}

// Run is --check or --health.
func (i *balancedInstance) Run(_ context.Context, c proc.Command) error {
	p := i.program.Load()
	isBad := p.mode == "sick"
	if mode := i.dislike.Load(); mode != nil {
		isBad = p.mode == *mode
	}
	isSick := isBad && slices.Contains(c.Argv, "health")
	if isSick || !p.listens() || i.fleet.outage.Load() {
		return errors.New("it doesn't work")
	}
	return nil
}

func (i *balancedInstance) Start(c proc.Command) (proc.Process, error) {
	p := &fakeProgram{listensAt: time.Now().Add(i.fleet.startTime)}
	p.life, p.exit = context.WithCancel(context.Background())
	for _, variable := range c.Env {
		if mode, ok := strings.CutPrefix(variable, "MODE="); ok {
			p.mode = mode
		}
	}
	isUnlucky := i.broken.Load() && p.mode != "old"
	switch {
	case p.mode == "crash", isUnlucky:
		i.fleet.crashes.Add(1)
		time.AfterFunc(time.Second, p.exit)
	case p.mode == "late-crash":
		time.AfterFunc(i.fleet.startTime-time.Second, p.exit)
	}
	i.program.Store(p)
	i.starts.Add(1)
	return p, nil
}

// fakeProgram is a proc.Process.
type fakeProgram struct {
	mode      string
	listensAt time.Time
	life      context.Context
	exit      func()
}

func (p *fakeProgram) listens() bool { return !p.Over() && !time.Now().Before(p.listensAt) }

func (p *fakeProgram) WhenEnded() <-chan struct{} { return p.life.Done() }
func (p *fakeProgram) WhenGone() <-chan struct{}  { return p.life.Done() }
func (p *fakeProgram) Over() bool                 { return p.life.Err() != nil }
func (p *fakeProgram) ExitCode() int              { return 1 }
func (p *fakeProgram) End(time.Duration)          { p.exit() }
func (p *fakeProgram) Dismiss()                   {}
func (p *fakeProgram) Close()                     {}

// Signal lets the program finish its requests after SIGTERM. It survives other signals.
func (p *fakeProgram) Signal(s proc.Signal) {
	if s.Number == syscall.SIGTERM {
		time.AfterFunc(2*startTime, p.exit)
	}
}

// syncBuffer collects a log.
type syncBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *syncBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(line)
}

func (b *syncBuffer) count(text string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), text)
}
