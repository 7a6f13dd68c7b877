package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
)

// How long a program runs with a value, or with a defect, before it fails.
const (
	never   = time.Duration(0)
	atStart = 300 * time.Millisecond
	late    = 7 * time.Second
)

const (
	trialTime   = 2 * time.Second // --healthy-after
	restartTime = 2 * time.Second // that a supervisor waits
	briefOutage = 3 * time.Second // of a database
)

// fleetService is a program with its way to get values.
type fleetService struct {
	name       string
	kind       string // exec, render, Follow or FollowConfig
	passwords  bool   // it has a layer that the person on call may not read
	overrides  bool   // it has its own limit
	cached     bool
	supervised bool // an instance that fails is started again
	renamed    bool // each process has another name, as without --name
	parallel   int  // --max-parallel

	checksDatabase bool // the check of FollowConfig needs one, and is retried

	checked   bool          // it has a health check
	hangs     bool          // that gets no response if it fails
	flakiness int           // the percentage of checks that fail by accident
	startup   time.Duration // for which a program doesn't work after it has got its values
	rotated   time.Time     // since then its database accepts only the new password; may be zero

	layers    []string
	instances []*instance
}

// isFollower reports whether the program gets its values from the Go client.
func (s *fleetService) isFollower() bool { return strings.HasPrefix(s.kind, "Follow") }

// instance is a place in a service, across restarts.
type instance struct {
	w       *world
	service *fleetService
	name    string
	retired bool // somebody has stopped it for good

	defect   time.Duration // its program fails after this time, whatever the values
	lives    []*life
	programs []*program
	current  *program // nil while none runs
	failures []fleetFailure

	unwell trouble // its machine is broken, so its program runs but doesn't work
	blip   bool    // its next health check fails by accident
	checks int     // how many health checks have begun
}

// fleetFailure is one refusal, crash or death.
type fleetFailure struct {
	at     time.Time
	cause  *fleetChange  // nil if the instance has its own reasons
	defect time.Duration // that is to blame; never for an accident
	silent bool          // nobody could report it
}

// How a life ends.
const (
	stopped = "is stopped"
	exited  = "exits"
	killed  = "dies without a word"
)

// life is one process of a consumer, and the proc.Host of that.
type life struct {
	*instance
	*machine
	started, ended time.Time
	ending         string // empty while it runs
	signals        chan proc.Signal
	cancel         context.CancelFunc
	pause          *pause
	stopping       func() // tells FollowConfig of a shutdown; nil for other kinds
}

// program is one start or reload of the user's program. It is a proc.Process.
type program struct {
	life        *life
	values      settings
	from, until time.Time
	code        int
	over        chan struct{}
	draining    period

	failedChecks []time.Time // that have failed although it worked
}

func (l *life) run(ctx context.Context, name string) {
	s, w := l.service, l.w
	line := fmt.Sprintf("%s --watch --wait 200ms:5s --name %s --max-parallel %d --prefix %s", s.kind, name, s.parallel, strings.Join(s.layers, " --prefix "))
	if s.cached {
		line += " --cache " + l.file(".cache")
	}
	if s.checked {
		line += " --health " + healthCommand
	}
	app := &cli.App{Dial: l.dial, Host: l, Random: l.random}
	switch s.kind {
	case "exec":
		w.execute(ctx, s.name, app, io.Discard, fmt.Sprintf("%s --healthy-after %s -- %s", line, trialTime, s.name))
	case "render":
		w.execute(ctx, s.name, app, io.Discard, fmt.Sprintf("%s --exec reload %s:%s", line, l.writeTemplate(), l.file(".conf")))
	default:
		l.follow(ctx, name)
	}
	l.kill()
	w.locked(func() { l.end(exited) })
}

func (i *instance) file(extension string) string { return filepath.Join(i.w.dir, i.name+extension) }

func (l *life) writeTemplate() string {
	var text []byte
	for _, name := range settingNames {
		text = fmt.Appendf(text, "%s={{keyOrDefault %[1]q \"\"}}\n", name)
	}
	if err := os.WriteFile(l.file(".tmpl"), text, 0o600); err != nil {
		l.w.t.Error(err)
	}
	return l.file(".tmpl")
}

func (l *life) follow(ctx context.Context, name string) {
	cfg := client.Config{Endpoints: l.store.Endpoints(), Dial: l.dial}
	l.w.locked(func() { cfg.AuthToken = l.w.secrets[l.service.name] })
	c, err := client.New(cfg)
	if err != nil {
		l.w.t.Error(err)
		return
	}
	defer c.Close()
	if l.service.kind == "FollowConfig" {
		l.followConfig(ctx, c, name)
		return
	}
	use := func(t *client.Tree) error {
		values := settings{}
		for name, v := range follow.Layers(l.service.layers).Values(t) {
			values[name] = string(v.Data)
		}
		return l.reload(values)
	}
	options := []client.FollowOption{client.Stages(), client.Report(use)}
	if l.service.checked {
		options = append(options, client.Health(l.checkHealth, 0))
	}
	for range c.Follow(ctx, l.service.layers[0], options...) {
	}
}

func (l *life) followConfig(ctx context.Context, c *client.Client, name string) {
	o := client.ConfigOptions[settings]{
		Layers: l.service.layers, Name: name, Check: func(values *settings) error { return l.reload(*values) }, OnError: func(error) {},
	}
	if l.service.cached {
		o.Cache = l.file(".cache")
	}
	if l.service.checksDatabase {
		o.Check, o.RetryCheckFor = l.checkDatabase, 3*briefOutage
	}
	if l.service.checked {
		o.Health = l.checkHealth
	}
	if config, err := client.FollowConfig(ctx, c, o); err == nil {
		l.w.locked(func() { l.stopping = config.Stopping })
		<-ctx.Done()
		config.Close()
	}
}

func (l *life) checkDatabase(values *settings) error {
	var away bool
	l.w.locked(func() { away = time.Now().Before(l.w.databaseBack) })
	if away {
		return errors.New("the database is away")
	}
	return l.reload(*values)
}

// reload gives values to a program that keeps the old ones if it refuses them.
func (l *life) reload(values settings) error {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	p := l.newProgram(values)
	after, cause := p.fate()
	switch {
	case l.ending != "":
		return errors.New("it has ended")
	case after == atStart || after == late && l.service.kind == "render": // render doesn't see later crashes
		p.fail(cause, false)
		return errors.New("it refuses the values")
	}
	if l.current != nil {
		p.draining = l.current.draining
	}
	l.current.exit(0)
	p.run()
	return nil
}

func parseSettings(pairs []string) settings {
	values := settings{}
	for _, pair := range pairs {
		if name, value, _ := strings.Cut(pair, "="); value != "" && slices.Contains(settingNames, name) {
			values[name] = value
		}
	}
	return values
}

func (l *life) LookPath(name string) (string, error)       { return name, nil }
func (l *life) CatchSignals() (<-chan proc.Signal, func()) { return l.signals, func() {} }
func (l *life) CatchHangups() (<-chan os.Signal, func())   { return nil, func() {} }
func (l *life) CheckScript(string) error                   { return nil }
func (l *life) OutliveReaders()                            {}

// Run is --health, or the --exec of render.
func (l *life) Run(ctx context.Context, c proc.Command) error {
	if slices.Contains(c.Argv, healthCommand) {
		return l.checkHealth(ctx)
	}
	text, err := os.ReadFile(l.file(".conf"))
	if err != nil {
		return err
	}
	return l.reload(parseSettings(strings.Fields(string(text))))
}

func (l *life) Start(c proc.Command) (proc.Process, error) {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	p := l.newProgram(parseSettings(c.Env))
	if l.ending == "" {
		p.run()
	}
	return p, nil
}

func (p *program) WhenEnded() <-chan struct{} { return p.over }
func (p *program) WhenGone() <-chan struct{}  { return p.over }
func (p *program) ExitCode() int              { return p.code }
func (p *program) End(time.Duration)          { p.life.w.locked(func() { p.exit(proc.ExitTerminated) }) }
func (p *program) Dismiss()                   {}
func (p *program) Close()                     {}

// Signal ends the program, unless it drains.
func (p *program) Signal(proc.Signal) {
	p.life.w.locked(func() {
		if !p.draining.contains(time.Now()) || p.life.ending != "" {
			p.exit(proc.ExitTerminated)
		}
	})
}

func (p *program) Over() bool {
	select {
	case <-p.over:
		return true
	default:
		return false
	}
}

// The callers of the methods below hold w.mu.

func (i *instance) last() *life { return i.lives[len(i.lives)-1] }

func (i *instance) isUp() bool { return len(i.lives) > 0 && i.last().ending == "" }

// start starts the consumer unless it runs. A status is matched with lives by their starts, so no two are the same.
func (i *instance) start() {
	switch {
	case i.retired || i.isUp():
		return
	case i.w.lifeOf(time.Now().UnixMilli()) != nil:
		i.startAfter(time.Millisecond)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	l := &life{instance: i, machine: i.w.machineOf(i.name), started: time.Now(), signals: make(chan proc.Signal, 1), cancel: cancel}
	l.pause = &pause{Delays: l.delays}
	l.delays = l.pause
	i.lives = append(i.lives, l)
	name := i.name
	if i.service.renamed {
		name += fmt.Sprint("-", len(i.lives))
	}
	i.w.running.Go(func() { l.run(ctx, name) })
}

func (i *instance) startAfter(d time.Duration) { time.AfterFunc(d, func() { i.w.locked(i.start) }) }

func (w *world) lifeOf(startedMs int64) *life {
	for _, i := range w.instances("") {
		for _, l := range i.lives {
			if l.started.UnixMilli() == startedMs {
				return l
			}
		}
	}
	return nil
}

func (l *life) end(how string) {
	if l.ending != "" {
		return
	}
	l.ending, l.ended = how, time.Now()
	l.w.tell("  %s %s", l.name, how)
	if how == killed {
		l.kill()
	}
	l.cancel()
	l.signals <- proc.Signal{Number: syscall.SIGTERM}
	if l.service.isFollower() { // exec ends its program itself, and that of render keeps running
		l.current.exit(0)
	}
	if l.service.supervised || how == stopped {
		l.startAfter(restartTime)
	}
}

func (l *life) newProgram(values settings) *program {
	p := &program{life: l, values: values, from: time.Now(), over: make(chan struct{})}
	if l.ending == "" {
		l.programs = append(l.programs, p)
		l.w.tell("  %s gets %s", l.name, values)
		l.w.noteLoad(p)
		if l.w.expectsRules() {
			l.w.checkReach(p)
		}
	}
	return p
}

// fate returns when the program fails, and because of which change.
func (p *program) fate() (after time.Duration, cause *fleetChange) {
	after = p.life.defect
	for _, name := range settingNames {
		if c := p.life.w.changeOf(p.values[name]); c.harmsInstance(p.life.instance) && !c.sickens && (after == never || c.failsAfter < after) {
			after, cause = c.failsAfter, c
		}
	}
	return after, cause
}

func (p *program) run() {
	p.life.current = p
	if after, cause := p.fate(); after != never {
		time.AfterFunc(after, func() { p.life.w.locked(func() { p.crash(cause) }) })
	}
}

// crash ends a program that may be nil. A follower is part of its program, and can't report that.
func (p *program) crash(cause *fleetChange) {
	if p == nil || p.Over() {
		return
	}
	if cause != nil && cause.stops {
		p.life.end(stopped)
		return
	}
	silent := p.life.service.isFollower()
	p.fail(cause, silent)
	if silent {
		p.life.end(killed)
	}
}

func (p *program) fail(cause *fleetChange, silent bool) {
	l, why := p.life, "for its own reasons"
	f := fleetFailure{time.Now(), cause, l.defect, silent}
	if cause != nil {
		why, f.defect = "because of "+cause.value, never
	}
	l.w.tell("  %s fails %s", l.name, why)
	l.failures = append(l.failures, f)
	p.exit(1)
}

func (p *program) exit(code int) {
	if p == nil || p.Over() {
		return
	}
	p.code, p.until = code, time.Now()
	close(p.over)
	if p.life.current == p {
		p.life.current = nil
	}
}

// hasWorked reports whether the program has passed its trial.
func (p *program) hasWorked() bool {
	if p.life.service.kind != "exec" {
		return p.code == 0 || p.until.After(p.from)
	}
	return time.Since(p.from) >= trialTime && (!p.Over() || p.until.Sub(p.from) >= trialTime)
}

func (p *program) hasFailedTrialByAccident() bool {
	return !p.hasWorked() && slices.ContainsFunc(p.life.failures, func(f fleetFailure) bool { return f.cause == nil && f.at.Equal(p.until) })
}

// staysUp reports whether the consumer has run for a while, and its program is not going to crash.
func (i *instance) staysUp() bool {
	if i.current != nil {
		if after, _ := i.current.fate(); after != never {
			return false
		}
	}
	proof := late + time.Second
	if len(i.lives) > i.service.loopLength() { // a crash loop is over only after this time
		proof = 30*time.Second + delivery
	}
	return i.isUp() && time.Since(i.last().started) > proof
}
