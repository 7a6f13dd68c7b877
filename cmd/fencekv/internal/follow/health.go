package follow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
)

// maxLoggedCauses is more than one, because the first failure often says only that the program is still starting.
const maxLoggedCauses = 3

// healthFlags are --health and its setting.
type healthFlags struct {
	target Check // empty without a check
	within time.Duration
	check  func(context.Context) error // from PrepareHealthCheck; nil without a check

	withinFlag      *pflag.Flag
	allowsSlowStart bool // the user has set no time

	failures atomic.Int64 // of the check, since its last pass
	passes   atomic.Bool  // the last check of this process has passed

	awaitedSince atomic.Pointer[time.Time] // the start of this process; nil once it has passed
	lastStart    atomic.Int64              // the time that the last process needed for its first pass
}

func (h *healthFlags) define(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar((*string)(&h.target), "health", "", "with --watch, check this `URL` or command every 5s, and tell rollouts if it keeps failing")
	cli.Protects(flags, "health", "rollouts would miss a program that runs but doesn't work")
	flags.DurationVar(&h.within, "healthy-within", time.Minute, "time that --health has for its first pass after a start or a change; unless you set it, an instance that was slow gets twice its last time, up to 5m")
	h.withinFlag = flags.Lookup("healthy-within")
}

func (h *healthFlags) complete(watch bool) error {
	h.target = Check(h.target.trimmed())
	h.allowsSlowStart = !h.withinFlag.Changed
	switch {
	case h.within <= time.Second:
		return fmt.Errorf("--healthy-within %s must be more than 1s, which is when the first check begins", h.within)
	case h.target == "":
		return nil
	case !watch:
		return errors.New("--health needs --watch")
	case !h.target.IsURL():
		return proc.Supported()
	}
	if _, ok := h.target.parseURL(); !ok {
		return errors.New("--health is not a valid URL\nGive one such as http://localhost:8080/healthz, or a command")
	}
	return nil
}

// HasHealthCheck reports whether the consumer has --health.
func (f *ConsumerFlags) HasHealthCheck() bool { return f.health.target != "" }

// KeepsFailingHealth reports whether the last three runs of --health have failed.
func (f *ConsumerFlags) KeepsFailingHealth() bool { return f.health.failures.Load() >= 3 }

// PassesHealth reports whether the last run of --health has passed.
func (f *ConsumerFlags) PassesHealth() bool { return f.health.passes.Load() }

// ForgetHealthResults resets KeepsFailingHealth and PassesHealth for a new process, whose checks may begin much later.
func (f *ConsumerFlags) ForgetHealthResults() {
	f.health.failures.Store(0)
	f.health.passes.Store(false)
	f.health.awaitedSince.Store(new(time.Now()))
}

// StartTimes returns when a process that has yet to pass --health began, and how long the last one needed for that.
func (f *ConsumerFlags) StartTimes() (began time.Time, lastTook time.Duration) {
	began = time.Now()
	if since := f.health.awaitedSince.Load(); since != nil {
		began = *since
	}
	return began, time.Duration(f.health.lastStart.Load())
}

func (h *healthFlags) notePass() {
	h.failures.Store(0)
	h.passes.Store(true)
	if since := h.awaitedSince.Swap(nil); since != nil {
		h.lastStart.Store(int64(time.Since(*since)))
	}
}

// AwaitHealthPass runs --health with the variables of env until this process has passed it, here or in a check of
// the reporter. It fails only if ctx ends.
func (f *ConsumerFlags) AwaitHealthPass(ctx context.Context, a *cli.App, env []string) error {
	const timeout = 3 * time.Second // as for the reporter's checks
	began := time.Now()
	for f.health.awaitedSince.Load() != nil {
		limited, cancel := context.WithTimeout(ctx, timeout)
		_, err := f.health.target.Run(limited, a.Host, env)
		cancel()
		if err == nil {
			f.health.notePass()
			return nil
		}
		pause := time.Second
		if time.Since(began) > f.reporter.HealthyWithin() { // no other instance waits for the result any more
			pause = 5 * time.Second
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// PrepareHealthCheck makes the check of --health for NewReporter. The check logs when its result changes. If it is a
// command, it gets the variables of env, which is called from another goroutine, and its output is shown without values.
func (f *ConsumerFlags) PrepareHealthCheck(a *cli.App, secrets *masking.Values, env func() []string) {
	if !f.HasHealthCheck() {
		return
	}
	h := &f.health
	h.warnOfFlaws(a)
	var logged []string // the causes since the last pass; calls never overlap
	h.check = func(ctx context.Context) error {
		err := h.probe(ctx, a, env(), secrets)
		if errors.Is(ctx.Err(), context.Canceled) { // a change or a shutdown has begun
			return err
		}
		if err == nil {
			h.notePass()
		} else {
			h.passes.Store(false)
			h.failures.Add(1)
		}
		switch {
		case err == nil && logged != nil:
			cli.Notef(a, "fencekv: --health passes\n")
			logged = nil
		case err != nil && len(logged) < maxLoggedCauses:
			if cause := secrets.ForLog(err).Error(); !slices.Contains(logged, cause) {
				cli.Notef(a, "fencekv: --health fails: %s\n", cause)
				logged = append(logged, cause)
			}
		}
		return err
	}
}

// warnOfFlaws refuses nothing, because the check only reports. It must not keep a service from starting.
func (h *healthFlags) warnOfFlaws(a *cli.App) {
	if flaw := h.target.FindFlaw(a.Host); flaw != nil {
		cli.Notef(a, "fencekv: warning: --health can never pass, so this instance will count as sick: %v\n", flaw)
		return
	}
	h.target.WarnIfItCannotFail(a, "--health")
}

func (h *healthFlags) probe(ctx context.Context, a *cli.App, env []string, secrets *masking.Values) error {
	output, err := h.target.Run(ctx, a.Host, env)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return errNoResult
	case output.IsEmpty(): // masking would cost each sick instance a call to the store
		return err
	}
	return masking.WithOutput(err, output.End(secrets.Mask(ctx)))
}
