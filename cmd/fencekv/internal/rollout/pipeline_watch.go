package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/masking"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/rollouts"
)

const (
	pollInterval   = time.Second // at most; the first polls come faster
	logInterval    = 5 * time.Second
	checkInterval  = 5 * time.Second
	checkTimeout   = time.Minute
	namedConsumers = 5 // in a message
)

var (
	errLockLost = errors.New("this pipeline has lost its lock")
	errUntested = errors.New("the change can't be tested, because consumers fail for other reasons")
)

// watch returns the last status when the change has worked, or why it has not.
func (p *pipeline) watch(ctx context.Context) (*wire.RolloutStatus, error) {
	if err := p.watchStages(ctx); err != nil {
		return nil, err
	}
	return p.watchUntil(ctx, "rolling out", func(s *wire.RolloutStatus) (bool, error) { return p.isRolledOut(ctx, s) })
}

// watchUntil waits until works is true, and then checks and bakes. A canary that comes late gets the whole bake.
func (p *pipeline) watchUntil(ctx context.Context, task string, works func(*wire.RolloutStatus) (bool, error)) (*wire.RolloutStatus, error) {
	if p.record.Policy() == rollouts.SurvivorTrial {
		p.stage = newStageClock(p.timeout, p.bake)
		defer func() { p.stage = nil }()
	}
	s, err := p.await(ctx, task, works)
	if err == nil && p.bake == 0 {
		p.describeAudience(ctx, s)
	}
	if p.bake == 0 && p.check == "" {
		return s, err
	}
	if err == nil && p.bake > 0 && !p.needsBake(s) {
		if s, err = p.checkOnce(ctx, works); err == nil && !p.needsBake(s) {
			fmt.Fprintf(p.app.Stderr, "%s. This stage adds no instance, so it needs no bake\n", p.describeForScreen(s))
			return s, nil
		}
	}
	for baked := false; err == nil && !baked; {
		canaries := p.canaries
		s, err = p.checkAndBake(ctx, s, works)
		baked = p.canaries == canaries
	}
	return s, err
}

// checkOnce runs any --check, and returns the status after it.
func (p *pipeline) checkOnce(ctx context.Context, works func(*wire.RolloutStatus) (bool, error)) (*wire.RolloutStatus, error) {
	if p.check != "" {
		if err := p.runCheck(ctx); err != nil {
			return nil, err
		}
	}
	return p.await(ctx, "checking", works)
}

// checkAndBake begins with the status s. It ends early if there is a new canary.
func (p *pipeline) checkAndBake(ctx context.Context, s *wire.RolloutStatus, works func(*wire.RolloutStatus) (bool, error)) (*wire.RolloutStatus, error) {
	canaries := p.canaries
	if p.bake > 0 {
		p.record.Phase = wire.PhaseBaking
		_, _ = p.writeRecord(ctx) // it is only shown, and the next poll finds a lost lock
		fmt.Fprintf(p.app.Stderr, "%s, baking for %s\n", p.describeForScreen(s), p.bake)
		p.describeAudience(ctx, s)
	}
	end, nextCheck := time.Now().Add(p.bake), time.Now()
	p.unbaked = false
	p.stage.beginBake()
	var shown atomic.Pointer[time.Time]
	shown.Store(&end)
	task := "baking"
	if st := p.record.Stages; st != nil {
		task = fmt.Sprintf("baking stage %d of %d", st.Number, len(st.Sizes)+1)
	}
	defer p.app.Progress.ShowFunc(func() string {
		return fmt.Sprintf("%s: %s left", task, max(0, time.Until(*shown.Load())).Round(time.Second))
	})()
	for {
		last := !time.Now().Before(*shown.Load())
		if p.check != "" && (last || !time.Now().Before(nextCheck)) {
			if err := p.runCheck(ctx); err != nil {
				return nil, err
			}
			nextCheck = time.Now().Add(checkInterval)
		}
		s, err := p.await(ctx, "baking", works)
		isBaked := last && p.stage.isOutlasted()
		if err != nil || isBaked || p.canaries != canaries {
			return s, err
		}
		if p.stage != nil {
			if !p.stage.isOutlasted() && p.stage.hasExpired() {
				return nil, p.timedOut(errors.New(describeProgress(s)))
			}
			shown.Store(new(p.stage.bakeEnd()))
		}
		if err := pause(ctx, min(pollInterval, time.Until(*shown.Load()))); err != nil {
			return nil, err
		}
	}
}

// isRolledOut reports whether all consumers work with the change. It returns an error if one does not.
func (p *pipeline) isRolledOut(ctx context.Context, s *wire.RolloutStatus) (bool, error) {
	if err := p.findFailure(s); err != nil {
		return false, err
	}
	n := s.Counts
	switch {
	case !p.arePlacesFilled(ctx, s) || n.Trying+n.Waiting > n.Untouched:
		return false, nil
	case int(n.Healthy) < p.consumers && n.Refused > 0 && s.Blocked:
		return false, untestedIn(s)
	}
	return int(n.Healthy) >= p.consumers, nil
}

// findFailure returns why the rollout can't continue, or nil.
func (p *pipeline) findFailure(s *wire.RolloutStatus) error {
	switch {
	case p.isEnded(s):
		return errEnded
	case !trees.IsUnderWay(s.Rollout) || s.Rollout.Token != p.record.Token:
		return errLockLost
	}
	return failureOf(s)
}

// awaitOldValues waits until the consumers have gone back, and says whether they did.
func (p *pipeline) awaitOldValues(ctx context.Context) {
	s, err := p.await(ctx, "rolling back", func(s *wire.RolloutStatus) (bool, error) { return s.Counts.Trying+s.Counts.Waiting == 0, nil })
	if err == nil && s.State == wire.RolloutRefused {
		err = fmt.Errorf("%w\n%s", refusalOf(s), trees.AdviseRefusal(ctx, p.client, s))
	}
	if err != nil {
		p.printFailure("not all consumers are known to work with the old values", err)
		return
	}
	fmt.Fprintf(p.app.Stderr, "rolled back: %s\n", trees.DescribeCounts(s.Counts))
}

// await polls the status and shows it, until reached returns true or an error. The timeout starts again
// whenever more consumers are healthy, because a large fleet takes its turns for hours, and when a trial is repeated.
// If the stage has a clock, that decides instead.
func (p *pipeline) await(ctx context.Context, task string, reached func(*wire.RolloutStatus) (bool, error)) (*wire.RolloutStatus, error) {
	var label atomic.Pointer[string]
	label.Store(&task)
	defer p.app.Progress.ShowFunc(func() string { return *label.Load() })()
	healthy, advancedAt := int64(0), time.Now()
	trial, timeout := uint64(0), p.timeout
	logged, loggedAt := "", time.Now()
	for interval := pollInterval / 20; ; interval = min(interval*3/2, pollInterval) {
		s, err := p.readStatus(ctx)
		if ctx.Err() != nil {
			return nil, whyEnded(ctx)
		}
		if err == nil {
			p.hideSecrets(ctx, &s)
			p.latest = &s
			done, failure := reached(&s)
			if failure != nil {
				return &s, failure
			}
			if p.noteSurvivors(ctx, &s) && done {
				return &s, nil
			}
			if s.Counts.Healthy > healthy || p.trialBegan(&s) > trial {
				healthy, trial, advancedAt = s.Counts.Healthy, p.trialBegan(&s), time.Now()
			}
			if countUnfilled(&s) > 0 {
				timeout = p.timeout + rollouts.SuccessorWait
			}
			label.Store(new(task + p.nameCanaries(&s) + ": " + p.describeForScreen(&s)))
			err = fmt.Errorf("%s%s", describeProgress(&s), namesOf(&s, wire.ConsumerTrying, wire.ConsumerWaiting))
			if s.Blocked {
				err = fmt.Errorf("%w\n%w", err, errUntested)
			}
		} else {
			label.Store(new(task + ": " + cli.WaitingForCluster))
		}
		expired := time.Since(advancedAt) > timeout
		if p.stage != nil {
			expired = p.stage.hasExpired()
		}
		if expired {
			return nil, p.timedOut(err)
		}
		// A log has no progress line.
		if now := *label.Load(); p.app.Progress == nil && now != logged && time.Since(loggedAt) > logInterval {
			logged, loggedAt = now, time.Now()
			fmt.Fprintln(p.app.Stderr, now)
		}
		if err := pause(ctx, interval); err != nil {
			return nil, err
		}
	}
}

// runCheck runs --check. If that fails, it prints the end of its output, which stays out of the store.
func (p *pipeline) runCheck(ctx context.Context) error {
	limited, cancel := context.WithTimeoutCause(ctx, checkTimeout, fmt.Errorf("it was stopped after %s", checkTimeout))
	defer cancel()
	var output masking.Output
	c := proc.Shell(p.check)
	c.Env, c.Stdout, c.Stderr, c.Background = cli.WithoutCredential(p.app.Environ), &output, &output, true
	err := proc.Run(limited, c)
	switch {
	case ctx.Err() != nil:
		return whyEnded(ctx)
	case err == nil:
		return nil
	}
	for line := range strings.Lines(output.End(p.mask(ctx))) {
		fmt.Fprintln(p.app.Stderr, "--check:", term.Printable(strings.TrimSpace(line)))
	}
	return fmt.Errorf("--check: %w", err)
}

// hideSecrets masks the reasons of consumers again, because those may not know the earlier values.
func (p *pipeline) hideSecrets(ctx context.Context, s *wire.RolloutStatus) {
	for i, c := range s.Consumers {
		if c.Reason != "" {
			s.Consumers[i].Reason = p.mask(ctx).Hide(c.Reason)
		}
	}
}

// mask hides the secrets from before and after the change.
func (p *pipeline) mask(ctx context.Context) *masking.Mask {
	if p.secrets != nil {
		return p.secrets
	}
	written := &client.Tree{Keys: map[string]client.TreeKey{}}
	for _, c := range p.changes {
		written.Keys[p.prefix+c.Key] = client.TreeKey{Value: c.Want.Data}
	}
	values := masking.New(p.client.Client)
	values.Add(p.before)
	values.Add(written)
	p.secrets = values.Mask(context.WithoutCancel(ctx))
	return p.secrets
}

// pause waits for d. It returns an error if ctx ends first.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return whyEnded(ctx)
	}
}

// whyEnded says why the context of a pipeline has ended.
func whyEnded(ctx context.Context) error {
	if _, lost := errors.AsType[*client.LeaseLostError](context.Cause(ctx)); lost {
		return errLockLost
	}
	return context.Cause(ctx)
}

// refusalOf says which consumers don't work with the keys, and why, one on each line.
func refusalOf(s *wire.RolloutStatus) error {
	var lines []string
	for _, c := range s.Consumers {
		why := term.Mark(c.Reason != "", ": "+c.Reason)
		switch {
		case c.Unrelated && trees.CountBlamed(s.Counts) > 0:
		case c.Crashes > 1:
			lines = append(lines, fmt.Sprintf("%s has crashed %d times%s", c.Name, c.Crashes, why))
		case c.Sick && (c.State == wire.ConsumerRefused || c.State == wire.ConsumerLost):
			lines = append(lines, c.Name+" "+reasonOf(&c))
		case c.State == wire.ConsumerRefused:
			lines = append(lines, c.Name+" refused the values"+why)
		case c.State == wire.ConsumerLost:
			lines = append(lines, c.Name+" died with the new values"+why)
		}
	}
	if more := trees.CountBlamed(s.Counts) - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return errors.New(strings.Join(lines, "\n"))
}

// untestedIn returns errUntested, with a line for each consumer that fails its health check.
func untestedIn(s *wire.RolloutStatus) error {
	err := errUntested
	for _, c := range s.Consumers {
		if c.Sick {
			err = fmt.Errorf("%w\n%s %s", err, c.Name, reasonOf(&c))
		}
	}
	return err
}

// namesOf returns the first consumers in some states, in parentheses after a space.
func namesOf(s *wire.RolloutStatus, states ...string) string {
	var names []string
	for _, c := range s.Consumers {
		if slices.Contains(states, c.State) {
			names = append(names, term.Printable(c.Name))
		}
	}
	return term.Mark(names != nil, " ("+strings.Join(names, ", ")+")")
}
