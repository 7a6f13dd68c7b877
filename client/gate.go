package client

import (
	"context"
	"errors"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Stages makes Follow take part in the stages of `fencekv apply`. Until your program is admitted to
// such a change, its Trees have the previous values of those keys. Pass [Report] too. Otherwise rollouts
// don't see your program, and admit it with their last stage.
func Stages() FollowOption { return func(f *follower) { f.staged = true } }

// Gate keeps a change from your program until a rollout in stages admits it. The [Stages] option of Follow
// is the short way to use it. Its methods may be called from several goroutines.
type Gate struct {
	client *Client
	query  url.Values // what all its requests have
	marks  bool       // see WithCanaries

	reporter *Reporter // hears whether the program is a canary; nil if there is none, or if the Trees say so
}

// NewGate returns the gate of a program that reads the keys under prefixes. r needs
// [ReporterOptions.Stages]. If it is nil, the program is admitted with the last stage.
func (c *Client) NewGate(prefixes []string, r *Reporter) *Gate {
	g := &Gate{client: c, query: url.Values{"prefix": {strings.Join(prefixes, wire.LayerSeparator)}}}
	if r != nil && r.key != nil {
		g.query.Set("consumer", r.key.Key())
		g.reporter = r
	}
	return g
}

// WithCanaries returns a gate for a program that saves its keys for a later start. That gate sets [Tree.Canary],
// and its Follow yields the last Tree again when the program is no canary any more.
func (g *Gate) WithCanaries() *Gate { return &Gate{client: g.client, query: g.query, marks: true} }

var errOutdated = errors.New("the keys have changed each time before the store could say whether they may be used")

// Read returns the keys of read as your program may use them. It calls read again if they are outdated.
func (g *Gate) Read(ctx context.Context, read func(context.Context) (*Tree, error)) (t *Tree, err error) {
	ctx = traffic.With(ctx, traffic.Prompt)
	for range treeTries {
		if t, err = read(ctx); err == nil {
			t, err = g.askFirst(ctx, t)
		}
		if !errors.Is(err, errOutdated) {
			break
		}
	}
	return t, err
}

// askFirst waits out the seconds after a restore, in which the store can't tell a starting program from a running one.
func (g *Gate) askFirst(ctx context.Context, t *Tree) (*Tree, error) {
	for {
		usable, err := g.ask(ctx, t, nil, false)
		p, _ := errors.AsType[*Problem](err)
		if p == nil || p.Code != wire.CodeCompacted || p.RemainingMs == 0 {
			return usable, err
		}
		select {
		case <-time.After(time.Duration(p.RemainingMs) * time.Millisecond):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// admissionWait is the length of a long poll. Proxies take a longer silence for a failure of the node.
const admissionWait = 25 * time.Second

// ask returns what the program may use of t. With its last result in known, it first waits a while for news.
// runs says that the program has keys already, which it can keep after a restore.
func (g *Gate) ask(ctx context.Context, t, known *Tree, runs bool) (*Tree, error) {
	op := Call{Method: http.MethodGet, Path: wire.RouteAdmission, Query: maps.Clone(g.query), store: t.StoreID}
	op.Query.Set("revision", wire.FormatNumber(t.Revision))
	if runs {
		op.Query.Set("canary", "false")
	}
	if known != nil {
		var texts []string
		for _, revision := range known.Held {
			texts = append(texts, wire.FormatNumber(revision))
		}
		op.Wait = admissionWait
		op.Query.Set("held", strings.Join(texts, ","))
		op.Query.Set("wait", admissionWait.String())
		if known.Canary {
			op.Query.Set("canary", "true")
		}
	}
	a, err := send[wire.Admission](ctx, g.client, op)
	switch {
	case err != nil:
		return nil, err
	case a.Outdated:
		return nil, errOutdated
	}
	if g.reporter != nil && ctx.Err() == nil { // a poll that was dropped is about older keys
		g.reporter.markCanary(a.Canary)
	}
	usable := &Tree{Revision: a.Revision, StoreID: t.StoreID, Keys: t.Keys, Canary: a.Canary && g.marks}
	if len(a.Held) > 0 {
		usable.Held, usable.Keys = a.Held, maps.Clone(t.Keys)
	}
	for _, k := range a.Keys {
		if k.Deleted {
			delete(usable.Keys, k.Key)
		} else if err := usable.set(k.Key, k.ValueMeta, k.Value); err != nil {
			return nil, err
		}
	}
	return usable, nil
}

// Follow yields the Trees of follow as your program may use them, and yields the last one again when the
// program is admitted to more of it. follow must behave like [Client.Follow] with [AllowEmpty]. Its errors are
// passed on. While the store can't say what the program may use, Follow yields a [CutOffError].
func (g *Gate) Follow(ctx context.Context, follow func(context.Context) iter.Seq2[*Tree, error]) iter.Seq2[*Tree, error] {
	return func(yield func(*Tree, error) bool) {
		p := &passage{gate: g, yield: yield, pause: newBackoff(100*time.Millisecond, 5*time.Second)}
		defer p.background.Wait()
		ctx, cancel := context.WithCancel(traffic.With(ctx, traffic.Patient))
		defer cancel()
		followed, handled := make(chan treeOrError), make(chan struct{})
		stopped := make(chan struct{})
		defer close(stopped)
		p.background.Go(func() {
			defer close(followed)
			for t, err := range follow(ctx) {
				select {
				case followed <- treeOrError{t, err}:
				case <-stopped:
					return
				}
				select { // meanwhile follow collects the next changes
				case <-handled:
				case <-stopped:
					return
				}
			}
		})
		p.run(ctx, followed, handled)
	}
}

type treeOrError struct {
	tree *Tree
	err  error
}

// passage is the state of one call of Gate.Follow. Methods that return a bool say whether the caller wants more.
type passage struct {
	gate       *Gate
	yield      func(*Tree, error) bool
	background sync.WaitGroup

	newest *Tree // as it was read; nil before the first of each store
	shown  *Tree // what the caller got last; nil before the first of each store
	owed   bool  // the caller must get the next result, even if it holds the same changes back
	runs   bool  // the caller has got a Tree, from any store

	polled  chan treeOrError // nil unless a long poll is open
	endPoll context.CancelFunc
	retry   <-chan time.Time // nil unless the last request has failed

	pause        *backoff.ExponentialBackOff // before a retry
	cutOff       cutOffReports
	failingSince time.Time
}

func (p *passage) run(ctx context.Context, followed <-chan treeOrError, handled chan<- struct{}) {
	calls, cancel := withoutDeadline(ctx)
	defer cancel()
	for more := true; more; {
		select {
		case next, open := <-followed:
			if more = open && p.receive(calls, next); more {
				handled <- struct{}{}
			}
		case <-p.retry:
			more = p.ask(calls)
		case result := <-p.polled:
			more = p.finishPoll(calls, result)
		}
	}
}

// receive handles a result of follow.
func (p *passage) receive(ctx context.Context, next treeOrError) bool {
	if next.err == nil {
		p.newest, p.owed = next.tree, true
		return p.ask(ctx)
	}
	if _, replaced := errors.AsType[*ReplacedError](next.err); replaced {
		p.stopWaiting()
		p.newest, p.shown = nil, nil
	}
	return p.yield(nil, next.err)
}

// ask shows what the caller may use of the newest keys, or says why it can't. Newer keys don't interrupt it,
// or a busy prefix would never be shown.
func (p *passage) ask(ctx context.Context) bool {
	p.stopWaiting()
	began := time.Now()
	t, err := p.gate.ask(ctx, p.newest, nil, p.runs)
	switch {
	case err == nil:
		return p.show(ctx, t)
	case errors.Is(err, errOutdated) || ctx.Err() != nil: // follow has more to say
		return true
	}
	p.retry, p.owed = time.After(p.pause.NextBackOff()), true
	if p.cutOff.isZero() {
		p.failingSince = began
	}
	return !p.cutOff.isDue() || p.yield(nil, &CutOffError{Since: p.failingSince, Err: err})
}

// finishPoll leaves it to ask to report a failure, because a refused poll doesn't mean that the keys are old.
func (p *passage) finishPoll(ctx context.Context, result treeOrError) bool {
	p.stopWaiting()
	if result.err != nil {
		p.retry = time.After(p.pause.NextBackOff())
		return true
	}
	p.pause.Reset()
	return p.show(ctx, result.tree)
}

// show yields t if it is news, and waits for the end of the stages that concern it.
func (p *passage) show(ctx context.Context, t *Tree) bool {
	p.runs = true
	if p.shown != nil && t.Revision < p.shown.Revision { // callers would take it for another store
		t = &Tree{Revision: p.shown.Revision, StoreID: t.StoreID, Keys: t.Keys, Held: t.Held, Canary: t.Canary}
	}
	if p.owed || !slices.Equal(t.Held, p.shown.Held) || t.Canary != p.shown.Canary {
		if p.shown, p.owed, p.cutOff = t, false, (cutOffReports{}); !p.yield(t, nil) {
			return false
		}
	}
	if len(t.Held) == 0 && !t.Canary {
		p.pause.Reset()
		return true
	}
	polled, newest := make(chan treeOrError, 1), p.newest
	ctx, p.endPoll = context.WithCancel(ctx)
	p.polled = polled
	p.background.Go(func() {
		t, err := p.gate.ask(ctx, newest, t, true)
		polled <- treeOrError{t, err}
	})
	return true
}

func (p *passage) stopWaiting() {
	if p.polled != nil {
		p.endPoll()
	}
	p.polled, p.retry = nil, nil
}

// runStaged is run for a follower that takes part in stages. A second follower reads the keys, and this
// one shows them after the gate. r may be nil.
func (f *follower) runStaged(ctx context.Context, r *Reporter) error {
	reader := &follower{allowEmpty: true, grace: f.grace, watch: f.watch}
	f.grace = nil
	return f.showAdmitted(ctx, r, func(ctx context.Context) iter.Seq2[*Tree, error] {
		return func(yield func(*Tree, error) bool) {
			reader.yield = yield
			_ = reader.run(ctx) // it ends only with ctx, or if the gate wants no more
		}
	})
}

func (f *follower) showAdmitted(ctx context.Context, r *Reporter, follow func(context.Context) iter.Seq2[*Tree, error]) error {
	for t, err := range f.watch.client.NewGate([]string{f.watch.prefix}, r).Follow(ctx, follow) {
		if err != nil {
			f.tree = nil // so that the next one is shown in any case
			if !f.yield(nil, err) {
				return errStopped
			}
			continue
		}
		if err := f.show(ctx, t); err != nil {
			return err
		}
		if r != nil {
			r.repeat(t)
		}
	}
	return ctx.Err()
}
