package consumers

import (
	"context"
	"errors"
	"fmt"
	"time"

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
	ctx, cancel := context.WithCancel(ctx)
	h := healthCheck{make(chan error, 1), cancel}
	go func() {
		defer close(h.result)
		h.result <- x.awaitHealth(ctx, env)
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
	for limited.Err() == nil {
		output, err := x.runCheck(limited, env)
		if err == nil {
			return nil
		}
		if limited.Err() == nil { // otherwise it was killed, which says nothing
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
	if end := said.End(x.secrets.Mask(ctx)); end != "" {
		failure = fmt.Errorf("%w: %s", failure, end)
	}
	return fmt.Errorf("--check did not succeed within %s: %w", x.cfg.checkTimeout, failure)
}

// runCheck runs --check with sh.
func (x *executor) runCheck(ctx context.Context, env []string) (*masking.Output, error) {
	output := &masking.Output{}
	c := proc.Shell(x.cfg.check)
	c.Env, c.Stdout, c.Stderr, c.Background = env, output, output, true
	return output, x.app.Host.Run(ctx, c)
}
