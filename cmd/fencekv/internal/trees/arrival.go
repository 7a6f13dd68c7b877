package trees

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/proc"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/configuration/advice"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	// urgentTimeout is how long --now waits for the next consumer. Instances of exec take turns, so the whole may
	// take longer.
	urgentTimeout = time.Minute
	// firstLookTimeout limits the delay for a typed write of which nothing is known yet.
	firstLookTimeout = 2 * time.Second

	firstPollInterval = 100 * time.Millisecond
	maxPollInterval   = time.Second
)

// AwaitConsumers gives a command the flag --now, and makes it wait for the consumers of its write if it has that flag,
// or if a person has typed it. The command must call f.SetStored.
func AwaitConsumers(a *cli.App, cmd *cobra.Command, f *cli.WriteFlags) {
	cmd.Flags().BoolVar(&f.Now, "now", false, "give this write to all consumers at once, without a canary, and wait until they have it; needs the rollout right")
	write := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		isTyped := cli.IsTyped(a) // before a login can run a command
		if err := write(cmd, args); err != nil || f.Stored == nil {
			return err
		}
		w := &arrival{app: a, StoredWrite: f.Stored}
		switch {
		case f.Now:
			return w.awaitUrgent(cmd.Context())
		case isTyped:
			w.awaitTyped(cmd.Context())
		}
		return nil
	}
}

// arrival follows a stored write to its consumers.
type arrival struct {
	*cli.StoredWrite
	app  *cli.App
	last *wire.WriteProgress // nil until a node has responded
	told string              // the last summary that was printed
}

var errStalled = errors.New("no further consumer has taken the write")

// awaitUrgent fails unless all consumers get the write.
func (w *arrival) awaitUrgent(ctx context.Context) error {
	if !w.Now {
		why := "node " + term.Printable(w.Node) + " is too old for --now"
		if w.Replayed {
			why = "its first try was not urgent"
		}
		return cli.ExitWith(w.app, wire.ExitRollout, fmt.Errorf("the write is stored, but may wait for a canary, because %s\n%s", why, w.adviseStatus()))
	}
	err := w.poll(ctx, urgentTimeout, wire.WriteArrived, wire.WriteUnwatched)
	if err == nil {
		cli.NoteCauses(w.app, []string{term.Printable(w.last.Summary)})
		return nil
	}
	code, why := wire.ExitRollout, "it is not known which consumers have the write: "+err.Error()
	switch {
	case ctx.Err() != nil:
		why = "the wait for its consumers was interrupted"
		if proc.CtrlC() {
			code = proc.ExitInterrupted // which also ends a script
		}
	case errors.Is(err, errStalled):
		why = "no further consumer has taken it for a minute"
	}
	return cli.ExitWith(w.app, code, fmt.Errorf("the write is stored, but %s\n%s%s", why, w.describeLacking(), w.adviseStatus()))
}

// awaitTyped only informs, so it never fails.
func (w *arrival) awaitTyped(ctx context.Context) {
	if !w.isWatched(ctx) {
		return
	}
	err := w.poll(ctx, rollouts.MaxLag, wire.WriteArrived, wire.WriteUnwatched, wire.WriteRefused, wire.WriteBlocked)
	switch {
	case err != nil:
		cli.Notef(w.app, "%sStopped waiting. The write is stored.\n%s%s\n", term.Mark(ctx.Err() != nil, "\n"), w.describeLacking(), w.adviseStatus())
	case w.last.State == wire.WriteRefused:
		cli.Notef(w.app, "%s\nThe write is stored, but the other consumers keep their values.\n%s%s%s\n", term.Printable(w.last.Summary),
			term.Mark(w.last.Canaries[0].State == wire.ConsumerLost, advice.AfterLostCanary+"\n"), w.adviseNow(), RenderAdvice(w.Caller, advice.Released(w.last.Canaries)))
	case w.last.State == wire.WriteBlocked:
		wayOut := w.adviseStatus()
		if len(w.last.Canaries) > 0 {
			wayOut = RenderAdvice(w.Caller, advice.Released(w.last.Canaries))
		}
		cli.Notef(w.app, "The write is stored, but does not reach all consumers.\n%s%s%s\n", w.describeLacking(), w.adviseNow(), wayOut)
	default:
		cli.Notef(w.app, "%s\n", term.Printable(w.last.Summary))
	}
}

// isWatched reports whether the write has consumers that the caller may see. It asks for the caller's rights first,
// because a refused read would be in the audit log.
func (w *arrival) isWatched(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, firstLookTimeout)
	defer cancel()
	shows := func(g wire.Grant) bool {
		covers := g.Prefix == "" || fsm.Covers(g.Prefix, w.Name)
		return covers && (slices.Contains(g.Rights, "read") || slices.Contains(g.Rights, "rollout"))
	}
	me, err := w.Caller.Whoami(ctx)
	if err != nil || me.AccessControl && !slices.ContainsFunc(me.Grants, shows) {
		return false
	}
	w.last, err = w.Caller.WriteProgress(ctx, w.Name, w.Revision)
	return err == nil && w.last.State != wire.WriteUnwatched
}

// poll returns nil once the write is in one of some states. It outlasts outages, and gives up if no further consumer
// takes the write, or passes with it, within a timeout.
func (w *arrival) poll(ctx context.Context, timeout time.Duration, final ...string) error {
	var label atomic.Pointer[string]
	label.Store(new("waiting for the consumers"))
	defer w.app.Progress.ShowFunc(func() string { return *label.Load() })()

	var furthest int64
	var err error
	deadline := time.Now().Add(timeout)
	for interval := firstPollInterval; ; interval = min(interval*3/2, maxPollInterval) {
		if w.last != nil && err == nil {
			if slices.Contains(final, w.last.State) {
				return nil
			}
			// A consumer that starts slowly takes up to three steps: it tries the write, runs it, and passes its check.
			if steps := w.last.Trying + 3*w.last.Have - w.last.Failing; steps > furthest {
				furthest, deadline = steps, time.Now().Add(timeout)
			}
			label.Store(new(w.last.Summary + " Ctrl-C ends only the waiting."))
			w.tellFailure()
		}
		if time.Now().After(deadline) {
			return cmp.Or(err, errStalled)
		}
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		var p *wire.WriteProgress
		if p, err = w.Caller.WriteProgress(ctx, w.Name, w.Revision); err == nil {
			w.last = p
		} else if IsLasting(err) {
			return err
		} else {
			label.Store(new(cli.WaitingForCluster))
		}
	}
}

// tellFailure prints a failed check of a canary, because the progress line is too short for that and doesn't stay.
func (w *arrival) tellFailure() {
	isFailing := slices.ContainsFunc(w.last.Canaries, func(c wire.Canary) bool { return c.Failing })
	if isFailing && w.last.Summary != w.told {
		w.told = w.last.Summary
		cli.Notef(w.app, "%s\n", term.Printable(w.told))
	}
}

// describeLacking returns lines about the consumers that lack the write, or "" if they are unknown.
func (w *arrival) describeLacking() string {
	p := w.last
	if p == nil || len(p.Lacking) == 0 {
		return ""
	}
	more := p.Consumers - p.Have - int64(len(p.Lacking))
	return fmt.Sprintf("%s\nThe write has not reached %s%s.\n",
		term.Printable(p.Summary), term.Printable(strings.Join(p.Lacking, ", ")), term.Mark(more > 0, fmt.Sprintf(" and %d more", more)))
}

func (w *arrival) adviseStatus() string {
	folder := w.Name[:strings.LastIndex(w.Name, "/")+1]
	if folder == "" {
		return "To see the consumers: " + w.Caller.Advise("fencekv rollout status")
	}
	return "To see the consumers: " + StatusCommand(w.Caller, folder)
}

// adviseNow returns lines that say how to give the write to all. They must not be the last, which people copy in a
// hurry. Only a put can be repeated for that, and no write passes a restore.
func (w *arrival) adviseNow() string {
	switch {
	case slices.ContainsFunc(w.last.Canaries, func(c wire.Canary) bool { return c.Restored }):
		return "No write reaches the other consumers until the canary passes with the restored keys.\n"
	case w.Urgently != "":
		return "If the value is right, give it to all consumers at once: " + w.Urgently + "\n"
	}
	lines := "With --now, a write goes to all consumers at once, without a canary.\n"
	if w.last.State == wire.WriteRefused {
		lines = RenderAdvice(w.Caller, advice.Accepting(w.last.Canaries)) + "\n" + lines
	}
	return lines
}

// IsLasting reports whether another try of a read would get the same refusal.
func IsLasting(err error) bool {
	refusal, ok := errors.AsType[*wire.Problem](err)
	return ok && refusal.Status < http.StatusTooManyRequests
}
