package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/follow"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	checkTimeout  = time.Minute
	checkInterval = 5 * time.Second // during a bake
)

// outcome is how the watch of a rollout has ended. Without a failure, somebody has ended the rollout itself.
type outcome struct {
	failure steering.Failure
	undoes  bool
	status  *wire.RolloutStatus // the last one; may be nil if the run was interrupted or has stalled
	err     error               // why it was interrupted, or why there is no status
}

func (o *outcome) isBlocked() bool { return o.status != nil && o.status.Blocked }

// watch follows the rollout until it ends or fails.
func (p *pipeline) watch(ctx context.Context) (o outcome) {
	defer p.narrator.showProgress()()
	var checkedAt time.Time
	// The leader has the timeout. This limit is for one that can't write.
	silence := p.bake + p.timeout + 2*rollouts.SuccessorWait
	o.status, o.err = p.poll(ctx, silence, namedConsumers, func(s *wire.RolloutStatus) (isOver bool, err error) {
		switch r := s.Rollout; {
		case r == nil, r.Token != p.record.Token:
			return false, errLockLost
		case r.Phase == wire.PhaseStuck:
			return false, errLockLost
		case !trees.IsUnderWay(r):
			return true, nil
		case r.Recorded != p.recorded: // the status must not be older than the record, so it is read again
			return false, p.refreshRecord(ctx)
		case p.record.Verdict != nil:
			return true, nil
		}
		p.narrator.tell(ctx, s)
		isCheckDue := p.narrator.isBaking(s) && time.Since(checkedAt) >= checkInterval
		if p.record.Question == "" && !isCheckDue {
			return false, nil
		}
		err, checkedAt = p.runCheck(ctx), time.Now()
		if err == nil && p.record.Question != "" {
			checked, _ := p.readStatus(ctx, namedConsumers) // a check can take long. Only messages depend on it
			p.narrator.tellOfEnd(ctx, cmp.Or(checked, s))
			p.confirm(ctx)
		}
		return false, err
	})
	switch stalled, isStalled := errors.AsType[*stall](o.err); {
	case isStalled && o.isBlocked():
		o.failure, o.err = steering.Blocked, nil
	case isStalled:
		o.failure, o.undoes, o.err = steering.Stalled, !p.resumes(), stalled.last
	case o.err != nil:
		o.failure, o.undoes = steering.Interrupted, !p.resumes()
	case trees.IsUnderWay(o.status.Rollout):
		o.failure, o.undoes = steering.Failure(p.record.Verdict.Failure), p.record.Verdict.Undoes
	}
	return o
}

// stall ends a poll that has seen no progress.
type stall struct{ last error } // why the last status could not be read; may be nil

func (*stall) Error() string { return "no progress" }

// poll passes each status to look, until that returns true or an error, or nothing has changed for some time. It returns
// the last status, which is nil if no node has answered.
func (p *pipeline) poll(ctx context.Context, timeout time.Duration, limit int, look func(*wire.RolloutStatus) (bool, error)) (*wire.RolloutStatus, error) {
	type progress struct {
		counts   wire.ConsumerCounts
		recorded uint64
	}
	const quickest, slowest = time.Second / 50, time.Second
	var seen progress
	advancedAt, interval := time.Now(), quickest
	for {
		s, readErr := p.readStatus(ctx, limit)
		if readErr == nil {
			if isOver, err := look(s); isOver || err != nil {
				return s, err
			}
			if now := (progress{s.Counts, p.recorded}); now != seen {
				seen, advancedAt, interval = now, time.Now(), quickest
			}
		} else {
			p.narrator.showWait(nil)
		}
		if time.Since(advancedAt) > timeout {
			return s, &stall{readErr}
		}
		if err := pause(ctx, interval); err != nil {
			return nil, err
		}
		interval = min(interval*2, slowest)
	}
}

// keepWorst leaves only the consumers that messages name.
func keepWorst(s *wire.RolloutStatus) {
	s.Consumers = s.Consumers[:min(len(s.Consumers), namedConsumers)]
}

func withStages(q url.Values) { q.Set("stages", "true") }

// readStatus masks the reasons of consumers again, because those may not know the earlier values.
func (p *pipeline) readStatus(ctx context.Context, limit int) (*wire.RolloutStatus, error) {
	s, err := trees.ReadRollout(ctx, p.client, p.prefix, limit, withStages)
	if err != nil {
		return nil, err
	}
	steering.HideReasons(&s, func(text string) string { return p.backup.mask(ctx).Hide(text) })
	return &s, nil
}

// runCheck runs --check, if there is one. If that fails, it prints the end of its output, which stays out of the store.
func (p *pipeline) runCheck(ctx context.Context) error {
	if p.check == "" {
		return nil
	}
	limited, cancel := context.WithTimeoutCause(ctx, checkTimeout, fmt.Errorf("the command was stopped after %s", checkTimeout))
	defer cancel()
	output, err := follow.Check(p.check).Run(limited, proc.Local, cli.WithoutCredential(p.app.Environ))
	switch {
	case ctx.Err() != nil:
		return whyEnded(ctx)
	case err == nil:
		return nil
	}
	for line := range strings.Lines(output.End(p.backup.mask(ctx))) {
		fmt.Fprintln(p.app.Stderr, "--check:", term.Printable(strings.TrimSpace(line)))
	}
	return fmt.Errorf("--check: %w", err)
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
