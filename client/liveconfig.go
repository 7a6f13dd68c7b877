package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client/internal/bind"
	"github.com/fencekv/fencekv/client/internal/logs"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// ConfigOptions are the options of FollowConfig. Its functions never run at the same time, except for Health.
type ConfigOptions[T any] struct {
	// Layers are prefixes that end in a slash. A later one overrides the earlier ones, also if it spells a key
	// differently, such as DB_HOST for db.host. You need the right read on each, and rollout on the last.
	Layers []string
	// Optional lists the layers that may be empty. Any other empty layer is an error.
	Optional []string
	// Name is what rollouts call this consumer. Default: the program, its host and its process ID.
	Name string
	// Cache is a file for the last good document, from which your program can start during an outage. Its
	// directory must exist. The file is not encrypted, and only its owner can read it. One that was written for
	// none of the client's endpoints is refused, because it may be from another cluster.
	Cache string

	// Check gets each new value before anybody else, and may complete it. An error or a panic refuses the value.
	Check func(*T) error
	// RetryCheckFor is for a Check that can fail for reasons that pass, such as a database that is away. A failed
	// Check is then repeated with a backoff, and rollouts see the refusal only after this time. The retries
	// continue until the document changes. FollowConfig waits that long too, unless it can start from the cache.
	RetryCheckFor time.Duration
	// OnChange gets each value after the first, once it is current. An error or a panic refuses it. The previous
	// document is then decoded and checked again, and OnChange gets that value, to take back what it has done. If that
	// fails too, the consumer stays refused until a call succeeds. The undo or the next change makes that call.
	OnChange func(*T) error
	// OnError gets each refusal, each [CutOffError], a key in two spellings, and trouble with
	// the cache or the reports. Default: a warning to log/slog. Warnings about unused keys always go there.
	OnError func(error)

	// Health says whether your program works, so that a rollout undoes a change that breaks it. It runs every 5 s
	// from a second after the first value on, and changes neither Current nor Err. [ReporterOptions.Health] has
	// the rules. Call [LiveConfig.Stopping] when a shutdown begins.
	Health func(context.Context) error
	// HealthyWithin is how long Health may fail after a start or a new value, before that is a refusal.
	// Default: a minute.
	HealthyWithin time.Duration
}

// LiveConfig is configuration that stays current until Close. It is one consumer, which rollouts wait for and
// admit in stages. Its methods may be called from any goroutine, and from the functions in its options.
type LiveConfig[T any] struct {
	options  ConfigOptions[T]
	reporter *Reporter
	current  atomic.Pointer[T]
	problem  atomic.Pointer[error]

	open      context.Context
	stop      context.CancelFunc
	closing   sync.Once
	callbacks sync.Mutex // held during a function of the options

	// These are owned by FollowConfig, and then by the goroutine in run.
	source  *configSource
	cache   configCache
	store   string
	heard   uint64                // the revision of the last answer
	warned  map[bind.Warning]bool // about the last document that was decoded
	good    configDocument        // of current
	torn    bool                  // the last call of OnChange has failed, so the program may have parts of two values
	refusal configRefusal         // zero if the newest answer was accepted
	retries checkRetries
	origins map[string]string // from which spans were made
	spans   bind.Spans
}

// configRefusal says why an answer is not in use.
type configRefusal struct {
	document configDocument // zero if the layers form none
	why      error
	byCheck  bool
}

// FollowConfig reads layers of configuration as one document, decodes that like [Tree.Convert], and keeps the
// result current in the background. The last good value stays in use through outages and bad changes.
//
// If the store can't be reached, or has no document that passes the check, the first value comes from the cache.
// Without one, FollowConfig returns why the store gave none. ctx limits only this start.
func FollowConfig[T any](ctx context.Context, c *Client, o ConfigOptions[T]) (*LiveConfig[T], error) {
	if err := checkLayers(o.Layers, o.Optional); err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	if o.RetryCheckFor < 0 {
		return nil, errors.New("client: RetryCheckFor is negative")
	}
	if o.HealthyWithin < 0 {
		return nil, errors.New("client: HealthyWithin is negative")
	}
	o.Layers, o.Optional = slices.Clone(o.Layers), slices.Clone(o.Optional)
	if o.OnError == nil {
		o.OnError = func(err error) {
			logs.Warn("fencekv: trouble with the configuration", "layers", o.Layers, "error", err)
		}
	}
	l := &LiveConfig[T]{options: o, cache: newConfigCache(o.Cache, o.Layers, c.cfg.Endpoints), retries: checkRetries{limit: o.RetryCheckFor}}
	l.reporter = c.NewReporter(ReporterOptions{
		Prefixes: o.Layers, Name: o.Name, Stages: true, Health: o.Health, HealthyWithin: o.HealthyWithin,
		OnError: func(err error) { l.warn(fmt.Errorf("%s: %w", unseenWarning, err)) },
	})
	if l.reporter.key == nil {
		return nil, errors.New("client: a layer covers the program's own report under " + wire.RolloutPrefix)
	}
	l.source = newConfigSource(c, o.Layers, o.Optional, l.reporter.key.Key())
	l.open, l.stop = context.WithCancel(context.Background())
	if err := l.start(ctx); err != nil {
		l.stop()
		l.reporter.leave(false)
		return nil, err
	}
	go l.run()
	return l, nil
}

// Current returns the newest good value, also after Close. It never waits. All callers share the value, so don't
// change it.
func (l *LiveConfig[T]) Current() *T { return l.current.Load() }

// Err returns why Current may be out of date: a [CutOffError], or why the newest document is refused. Alert if
// that lasts.
func (l *LiveConfig[T]) Err() error {
	if err := l.problem.Load(); err != nil {
		return *err
	}
	return nil
}

// Stopping ends the health checks, so that a drain is not taken for sickness. Call it when a shutdown begins, and
// Close at its end. Updates continue until then.
func (l *LiveConfig[T]) Stopping() { l.reporter.Stopping() }

// Close stops the updates, and waits up to three seconds to remove the report. It doesn't wait for a function of
// the options. Rollouts take Close for an orderly exit, unless it is deferred and runs during a panic.
func (l *LiveConfig[T]) Close() {
	l.stop()
	l.closing.Do(func() { l.reporter.leave(!isPanicking()) })
}

func (l *LiveConfig[T]) start(ctx context.Context) error {
	if err := l.cache.findFlaw(); err != nil {
		l.warn(err)
	}
	for {
		answer, err := l.source.read(traffic.With(ctx, traffic.Prompt))
		switch {
		case errors.Is(ctx.Err(), context.Canceled):
			return ctx.Err()
		case CodeOf(err) == wire.CodeInvalidRequest:
			return err
		case err == nil:
			l.receive(cmp.Or(answer, l.retries.answer))
			err = l.refusal.why
		}
		if err == nil {
			return nil
		}
		if l.useCache() {
			l.problem.Store(&err)
			l.warn(fmt.Errorf("started from the cache %s, because the cluster gave no usable values: %w", l.options.Cache, err))
			return nil
		}
		retried := l.retries.sleep(ctx)
		if errors.Is(ctx.Err(), context.Canceled) {
			return ctx.Err()
		}
		if !retried {
			l.reportFirstFailure()
			if l.tryOpenChange(ctx) {
				return nil
			}
			return err
		}
	}
}

// tryOpenChange asks once more after a refusal at the start, and reports whether the program has values now. New code
// may need a key that stages hold back.
func (l *LiveConfig[T]) tryOpenChange(ctx context.Context) bool {
	if !l.reporter.awaitRefusalOfHeld() {
		return false
	}
	if answer, _ := l.source.read(traffic.With(ctx, traffic.Prompt)); answer != nil { // the refusal is the better error
		l.receive(answer)
	}
	return l.Current() != nil
}

func (l *LiveConfig[T]) useCache() bool {
	saved, err := l.cache.read()
	if saved != nil && !l.isRefused(*saved) {
		l.reporter.hide(saved.JSON)
		err = l.use(*saved).why
	}
	if err != nil {
		l.warn(fmt.Errorf("the cache %s is not used: %w", l.options.Cache, err))
	}
	return l.Current() != nil
}

func (l *LiveConfig[T]) run() {
	for ctx := traffic.With(l.open, traffic.Patient); ; {
		answer, err := l.source.next(ctx, l.retries.wait())
		switch {
		case l.open.Err() != nil:
			return
		case err != nil:
			known, wasCutOff := errors.AsType[*CutOffError](l.Err())
			l.problem.Store(&err)
			if !wasCutOff || CodeOf(known) != CodeOf(err) {
				l.warn(err)
			}
		case answer != nil:
			l.receive(answer)
		case l.retries.isDue():
			l.receive(l.retries.answer)
		default:
			l.problem.Store(new(l.refusal.why))
		}
	}
}

// receive tries the document of an answer unless that is in use, and reports the result in any case.
func (l *LiveConfig[T]) receive(a *configAnswer) {
	if a.Store != l.store {
		l.store = a.Store
		l.reporter.forgetRevisions()
		l.retries.first = nil
	}
	document := configDocument{a.Digest, a.Document, a.Origins}
	tree := subject{&Tree{Revision: a.Revision, Held: a.Held, Canary: a.Canary}, &document}
	before := l.refusal
	isNew := !l.bindsAlike(document, before.document)
	isOnlyHeldBack := !isNew && l.retries.answer == nil && len(a.Held) > 0 && slices.Max(a.Held) > l.heard
	l.heard = a.Revision
	// Without the report about the last document, a crash with this one would count against that.
	owesReport := l.reporter.putOff(time.Duration(a.ReportAfterMs) * time.Millisecond)
	switch {
	case a.verdict != nil:
		l.refusal = configRefusal{why: a.verdict}
	case l.isCurrent(document) && !l.torn:
		l.good = document
		l.refusal = configRefusal{}
	case isOnlyHeldBack: // the write may be the undo, which must not bring the refused values once more
	default:
		if a.SkipTrying && !a.Canary && !owesReport {
			l.reporter.endQuiet()
		} else if isNew { // a rollout must not miss the refusal
			l.reporter.trying(tree)
		}
		l.refusal = l.use(document)
	}
	if l.open.Err() != nil {
		return
	}
	l.problem.Store(new(l.refusal.why))
	l.retries.answer = nil
	if l.refusal.byCheck && l.retries.limit > 0 {
		l.retries.schedule(a, failedCheck{tree, l.refusal.why}, isNew)
	}
	if why := l.refusal.why; why != nil {
		l.reportRefusal(tree, why)
		repeated := before.document.Digest == l.refusal.document.Digest && fmt.Sprint(before.why) == why.Error()
		if !repeated && l.Current() != nil {
			l.warn(fmt.Errorf("refused the configuration of revision %d: %w", a.Revision, why))
		}
		return
	}
	l.retries.first = nil
	if !a.Canary { // a process that starts from the cache has not been admitted
		if err := l.cache.write(document); err != nil {
			l.warn(fmt.Errorf("can't write the cache %s, so a start during an outage won't have these values: %w", l.options.Cache, err))
		}
	}
	l.reporter.set(wire.ConsumerHealthy, tree, "")
}

func (l *LiveConfig[T]) reportRefusal(tree subject, why error) {
	if l.retries.delaysRefusal() {
		l.reporter.trying(tree)
		return
	}
	l.reportFirstFailure()
	l.reporter.set(wire.ConsumerRefused, tree, fmt.Sprint(why))
}

// reportFirstFailure keeps rollouts from blaming a change that has arrived during the retries.
func (l *LiveConfig[T]) reportFirstFailure() {
	if first := l.retries.first; first != nil {
		l.retries.first = nil
		l.reporter.set(wire.ConsumerRefused, first.tree, fmt.Sprint(first.why))
	}
}

// use makes a document current, unless the program refuses it.
func (l *LiveConfig[T]) use(d configDocument) configRefusal {
	value := new(T)
	if err := l.bind(d, value); err != nil {
		return configRefusal{document: d, why: err}
	}
	if err := l.call(l.options.Check, value); err != nil {
		return configRefusal{document: d, why: err, byCheck: true}
	}
	if err := l.open.Err(); err != nil {
		return configRefusal{document: d, why: err}
	}
	if previous := l.current.Swap(value); previous != nil {
		if err := l.call(l.options.OnChange, value); err != nil {
			return configRefusal{document: d, why: l.goBack(d, previous, err)}
		}
	}
	l.good, l.torn = d, false
	return configRefusal{}
}

// goBack returns to the previous value after OnChange has failed, and returns the reason for the refusal.
func (l *LiveConfig[T]) goBack(refused configDocument, previous *T, why error) error {
	l.current.Store(previous)
	l.torn = true
	if l.isCurrent(refused) { // OnChange has just failed with these very values
		return why
	}
	// The program may have changed its value, for example to clear a password. But a check can fail for a while, and
	// OnChange must go back even then.
	if fresh := new(T); l.call(l.decodeGood, fresh) == nil && l.call(l.options.Check, fresh) == nil {
		l.current.Store(fresh)
	}
	if err := l.call(l.options.OnChange, l.Current()); err != nil {
		return fmt.Errorf("%w (OnChange fails with the previous values too: %w)", why, err)
	}
	l.torn = false
	return why
}

func (l *LiveConfig[T]) isCurrent(d configDocument) bool {
	return d.equals(l.good) && l.bindsAlike(d, l.good)
}

// call runs the program's code. A value that makes it panic must not end every instance at once.
func (l *LiveConfig[T]) call(f func(*T) error, value *T) (err error) {
	l.callbacks.Lock()
	defer l.callbacks.Unlock()
	if f == nil || l.open.Err() != nil {
		return l.open.Err()
	}
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v", cause)
		}
	}()
	return f(value)
}

func (l *LiveConfig[T]) warn(err error) {
	l.callbacks.Lock()
	defer l.callbacks.Unlock()
	if l.open.Err() == nil {
		l.options.OnError(err)
	}
}

func checkLayers(layers, optional []string) error {
	if len(layers) == 0 {
		return errors.New("no Layers")
	}
	for i, layer := range layers {
		if !strings.HasSuffix(layer, "/") {
			return fmt.Errorf("the layer %q must end in a slash", layer)
		}
		if slices.Contains(layers[:i], layer) {
			return fmt.Errorf("the layer %q is listed twice", layer)
		}
	}
	for _, layer := range optional {
		if !slices.Contains(layers, layer) {
			return fmt.Errorf("%q is in Optional, but not in Layers", layer)
		}
	}
	return nil
}

// isPanicking reports whether this goroutine is running deferred calls after a panic. recover would end the panic.
func isPanicking() bool {
	callers := make([]uintptr, 64)
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers)])
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		if frame.Function == "runtime.gopanic" {
			return true
		}
	}
	return false
}
