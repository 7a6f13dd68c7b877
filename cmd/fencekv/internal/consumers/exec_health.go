package consumers

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
)

// healthCheck finds out in the background whether a command works. The zero value does nothing.
type healthCheck struct {
	result chan error // receives nil when the command is healthy, or the reason why it is not
	cancel context.CancelFunc
}

// checkHealth begins to check the command that was started with env. It fails with the cause of ctx
// if that ends first. It doesn't notice when the command ends.
func (x *executor) checkHealth(ctx context.Context, env []string) healthCheck {
	return inBackground(ctx, func(ctx context.Context) error { return x.awaitHealth(ctx, env) })
}

func inBackground(ctx context.Context, check func(context.Context) error) healthCheck {
	ctx, cancel := context.WithCancel(ctx)
	h := healthCheck{make(chan error, 1), cancel}
	go func() {
		defer close(h.result)
		h.result <- check(ctx)
	}()
	return h
}

// stop ends the check. It discards a result that has not been read.
func (h *healthCheck) stop() {
	if h.cancel != nil {
		h.cancel()
		for range h.result { // until it is closed
		}
	}
	*h = healthCheck{}
}

// awaitHealth returns nil when the time of --healthy-after has passed, and then --check succeeds.
func (x *executor) awaitHealth(ctx context.Context, env []string) error {
	select {
	case <-time.After(x.cfg.healthyAfter):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if x.cfg.check == "" {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, x.cfg.checkTimeout)
	defer cancel()
	failure, said := errors.New("it did not exit"), &masking.Output{}
	if x.cfg.check.IsURL() {
		failure = errors.New("no response")
	}
	for limited.Err() == nil {
		output, err := x.cfg.check.Run(limited, x.app.Host, env)
		if err == nil {
			return nil
		}
		if limited.Err() == nil { // otherwise it was killed, which says nothing
			if proc.LacksProgram(err) && !proc.LacksProgram(failure) {
				cli.Notef(x.app, "fencekv: warning: --check can't run its program, and has %s to succeed: %v\n",
					x.cfg.checkTimeout, x.secrets.ForLog(x.withOutput(ctx, err, output)))
			}
			failure, said = err, output
		}
		select {
		case <-time.After(time.Second):
		case <-limited.Done():
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return fmt.Errorf("--check did not succeed within %s: %w", x.cfg.checkTimeout, x.withOutput(ctx, failure, said))
}

func (x *executor) withOutput(ctx context.Context, failure error, output *masking.Output) error {
	return masking.WithOutput(failure, output.End(x.secrets.Mask(ctx)))
}

// findCheckFlaw returns why --check can never succeed, or nil.
func (x *executor) findCheckFlaw() error {
	switch {
	case x.cfg.check == "":
		return nil
	case x.cfg.checkTimeout <= 0:
		return fmt.Errorf("--check-timeout %s leaves it no time", x.cfg.checkTimeout)
	}
	return x.cfg.check.FindFlaw(x.app.Host)
}

// refuseFlawedCheck returns an error if --check would end the command for good. With saved values the command keeps
// running, so that is only a warning.
func (r *rollout) refuseFlawedCheck() error {
	const advice = "Give --check a URL such as http://localhost:8080/healthz, or a command that works here"
	switch {
	case r.checkFlaw == nil:
		r.cfg.check.WarnIfItCannotFail(r.app, "--check")
	case r.worked == nil:
		return fmt.Errorf("the command was not started, because --check can never succeed: %w\n%s", r.checkFlaw, advice)
	default:
		cli.Notef(r.app, "fencekv: warning: the command will go back to its saved values after each change, because --check can never succeed: %v\n%s.\n", r.checkFlaw, advice)
	}
	return nil
}

// isFaultOfCheck reports whether a trial has failed without saying anything about the values.
func (r *rollout) isFaultOfCheck(reason error) bool {
	return r.failure != nil && (r.checkFlaw != nil || proc.LacksProgram(reason))
}
