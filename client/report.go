package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/fencekv/fencekv/client/internal/logs"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// ReporterOptions are the options of NewReporter.
type ReporterOptions struct {
	// Prefixes are those that your program follows. The last one says where the report is stored.
	Prefixes []string
	// Name is what people see. Default: the program, its host and its process ID.
	Name string
	// OnError, if set, is called from another goroutine when the store begins to refuse the reports.
	// Default: a warning to log/slog.
	OnError func(error)
	// Stages says that your program uses only Trees that have passed a [Gate]. Call Trying whenever a Tree
	// makes a difference to it. Otherwise a rollout looks for another canary. It also says that a key under a
	// later prefix overrides the one with the same name under an earlier prefix.
	Stages bool

	// Health, if set, says whether your program works. Its checks begin after Healthy, and pause from Trying until
	// the next Healthy. They run every 5 s in another goroutine, never overlap, and fail after 3 s or with a panic.
	// New values count as healthy only once a check has passed. After that, three failures in a row are reported
	// as a refusal, until two checks in a row pass. The check only reports, and a rollout decides whether its
	// change is to blame. Call Stopping when a shutdown begins.
	Health func(context.Context) error
	// HealthyWithin is how long Health may fail after a start or new values, before that is a refusal.
	// Default: a minute.
	HealthyWithin time.Duration
	// AllowSlowStart raises HealthyWithin to twice the time that the previous values needed for their first
	// pass, up to five minutes. It is for a program that starts again with each change.
	AllowSlowStart bool
}

// Reporter tells the store whether your program works with its keys. `fencekv rollout status` shows
// that, and `fencekv apply` undoes a change that is refused. The [Report] option of Follow
// is the short way to use it.
//
// It writes in the background, to a key like that of a [Registration]. That needs the right rollout
// on the last prefix. At cluster level 2, it needs write and lock on "rollouts/" + prefix instead. Without
// them your program runs as usual, but unseen.
//
// All methods may be called from several goroutines. Call Close at the end.
type Reporter struct {
	options ReporterOptions
	key     *Registration // nil if the program can't report
	started time.Time

	mu         sync.Mutex          // guards the fields below
	said       statement           // the program's latest; zero before the first one
	check      *healthCheck        // nil without ReporterOptions.Health
	probation  probation           // takes the place of a missing check
	isMarked   bool                // a Gate without WithCanaries says that the program is a canary
	newest     wire.ConsumerReport // made of the fields above
	delayed    *time.Timer         // passes newest on to key; nil if that has it
	quiet      *backoff.ExponentialBackOff
	quietUntil time.Time
	lateUntil  time.Time // see putOff
	reasons    reasons
	stopping   bool
}

// statement is what a program says about some keys.
type statement struct {
	state  string
	about  subject
	cause  string // of a refusal, before values were hidden
	reason string // the same, afterwards
}

const (
	// reportPatience is how long Trying and Close wait for the store.
	reportPatience = 3 * time.Second
	// The time between reports that only raise the revision grows to maxQuiet while they keep coming.
	// Otherwise each write under a busy prefix would cause another one from each consumer.
	minQuiet, maxQuiet = 100 * time.Millisecond, 5 * time.Second
)

const unseenWarning = "rollouts can't see this program, so they won't notice if it refuses a change or crashes. " +
	"The cluster refuses its status report"

// NewReporter returns a Reporter. It writes nothing before the first report.
func (c *Client) NewReporter(o ReporterOptions) *Reporter {
	if o.Name == "" {
		host, _ := os.Hostname() // the name is only shown
		o.Name = fmt.Sprintf("%s@%s:%d", filepath.Base(os.Args[0]), host, os.Getpid())
	}
	o.Prefixes = slices.Clone(o.Prefixes)
	r := &Reporter{options: o, started: time.Now(), quiet: newBackoff(minQuiet, maxQuiet)}
	if len(o.Prefixes) == 0 {
		warnOfIdleCheck(o, "it has no Prefixes")
		return r
	}
	key := wire.RolloutPrefix + o.Prefixes[len(o.Prefixes)-1] + wire.ConsumerInfix + NewRequestID()
	// If the program followed its own report, each one would cause the next.
	if slices.ContainsFunc(o.Prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
		warnOfIdleCheck(o, "a prefix covers its own report under "+wire.RolloutPrefix)
		return r
	}
	if o.OnError == nil {
		o.OnError = func(err error) { logs.Warn("fencekv: "+unseenWarning, "prefixes", o.Prefixes, "error", err) }
	}
	onError := func(err error) {
		if c.needsOperator(err) {
			o.OnError(err)
		}
	}
	r.check = newHealthCheck(o)
	r.key = c.newRegistration(key, fmt.Sprintf("%.64s", oneLine(o.Name)),
		RegisterOptions{TTL: DefaultTTL, ContentType: wire.TypeJSON, OnError: onError}, reportPace)
	return r
}

// needsOperator reports whether reports will fail until an operator changes something. A refused
// credential is often replaced soon, unlike a missing one.
func (c *Client) needsOperator(err error) bool {
	if CodeOf(err) == wire.CodeUnauthenticated {
		return c.login == nil && c.AuthToken() == ""
	}
	return isRefusal(err) && CodeOf(err) != wire.CodeLockHeld
}

// Trying says that your program is about to use t. It waits up to three seconds for the store, so that
// a crash counts against these keys. After a refusal of t it does nothing.
func (r *Reporter) Trying(t *Tree) { r.trying(subject{Tree: t}) }

func (r *Reporter) trying(t subject) {
	if r.set(wire.ConsumerTrying, t, "") {
		ctx, cancel := context.WithTimeout(context.Background(), reportPatience)
		defer cancel()
		r.key.flush(ctx)
	}
}

// Healthy says that your program works with t. If it tries t as a canary and has no health check, the store hears
// that a second later. So keys that end the program at once reach no other instance. Healthy doesn't wait.
func (r *Reporter) Healthy(t *Tree) { r.set(wire.ConsumerHealthy, subject{Tree: t}, "") }

// Refused says that your program does not work with t, and why. In the report, the values of t and of
// earlier reports are replaced by the names of their keys, because they may be secret. If these are its first
// keys, and stages hold a change back from them, read again, because your program may now try that change.
func (r *Reporter) Refused(t *Tree, why error) {
	r.set(wire.ConsumerRefused, subject{Tree: t}, fmt.Sprint(why))
	r.awaitRefusalOfHeld()
}

// awaitRefusalOfHeld reports whether the program refuses its first keys, which lack a change. It then waits a moment
// until the store knows that, because the next read may get the change.
func (r *Reporter) awaitRefusalOfHeld() bool {
	r.mu.Lock()
	last := r.newest
	r.mu.Unlock()
	if last.State != wire.ConsumerRefused || last.Running != 0 || len(last.Held) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), reportPatience)
	defer cancel()
	r.key.flush(ctx)
	return true
}

// Stopping says that somebody has asked your program to exit. If it is still trying its keys at Close, that then
// doesn't count against them. It also ends the health checks, so that a drain is not taken for sickness.
func (r *Reporter) Stopping() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopping = true
	r.stopHealth()
}

// Close removes the report, and waits up to three seconds for that. If your program is not healthy then, a
// rollout counts it as failed, except after Stopping. The health check plays no part in that. A canary that has only
// just accepted its keys passes only if they are its first, as in a short job. It counts as failed if Close is
// deferred and runs during a panic.
func (r *Reporter) Close() {
	if r.key == nil {
		return
	}
	r.mu.Lock()
	r.stopDelay()
	r.stopHealth()
	panics := isPanicking()
	r.closeProbation(!panics)
	state := r.said.state
	if panics && r.check == nil { // a canary that has not passed is still trying
		state = r.newest.State
	}
	orderly := state == wire.ConsumerHealthy || r.stopping && state == wire.ConsumerTrying
	if orderly {
		r.reportFailedChecks()
	}
	isAwaited := r.newest.Sick || r.newest.FailedChecks > 0 || r.probation.hasBegun
	r.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), r.closeTimeout())
	defer cancel()
	r.key.leaving.Store(true)
	var farewell func(context.Context, uint64)
	if orderly {
		farewell = r.sayStopped
	}
	if !orderly || isAwaited {
		r.key.flush(ctx) // the last report must show how the program has ended
	}
	_ = r.key.remove(ctx, farewell) // if this fails, the key ends with its TTL
}

// closeTimeout returns how long the end of the report may keep the program waiting. If the last put has failed, the
// store is likely to be away, but it may have returned during the backoff.
func (r *Reporter) closeTimeout() time.Duration {
	if r.key.isCutOff() {
		return minContact
	}
	return reportPatience
}

// sayStopped deletes the report with a reason that tells rollouts not to miss the program. Below cluster
// level 3 that needs the token. From then on, the token is stale if somebody has locked a prefix above.
func (r *Reporter) sayStopped(ctx context.Context, token uint64) {
	c, key := r.key.client, r.key.Key()
	if _, err := c.Delete(ctx, key, Fence(token), Reason(wire.ConsumerStopped)); isRefusal(err) {
		_, _ = c.Delete(ctx, key, Reason(wire.ConsumerStopped)) // the release follows in any case
	}
}

// set makes a report the newest one, and returns true, unless it says nothing new.
func (r *Reporter) set(state string, t subject, cause string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.setLocked(state, t, cause)
}

// repeat says that t has the same keys as the last Tree, and so the same result.
func (r *Reporter) repeat(t *Tree) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.said.state != "" {
		r.setLocked(r.said.state, subject{Tree: t}, r.said.cause)
	}
}

// The callers of the methods below hold r.mu.

func (r *Reporter) setLocked(state string, t subject, cause string) bool {
	if r.key == nil {
		return false
	}
	r.tellHealth(state)
	last := r.newest
	sameKeys := last.Revision == t.Revision && slices.Equal(last.Held, t.Held)
	repeated := r.said.state == state && r.said.cause == cause
	retried := state == wire.ConsumerTrying && r.said.state == wire.ConsumerRefused // a rollout must not miss the refusal
	if sameKeys && (repeated || retried) {
		return false
	}
	onlyRevision := repeated && state == wire.ConsumerHealthy
	r.tellProbation(state, t.Canary || r.isMarked)
	t.Tree = &Tree{Revision: t.Revision, Held: t.Held, Keys: t.Keys} // the caller may reuse its Tree
	r.said = statement{state, t, cause, r.reasons.shown(cause, t, state == wire.ConsumerHealthy)}
	r.compose()
	if onlyRevision && r.newest.State == last.State {
		r.sendWhenQuiet()
	} else {
		r.send()
	}
	return true
}

// compose makes the newest report of what the program says, and of its health check.
func (r *Reporter) compose() {
	last, t := r.newest, r.said.about
	state, sick := r.check.combine(r.said.state)
	if state == wire.ConsumerHealthy && r.probation.lasts() {
		state = wire.ConsumerTrying
	}
	r.newest = wire.ConsumerReport{
		Name: r.options.Name, Prefixes: r.options.Prefixes, State: state, StartedMs: r.started.UnixMilli(),
		Revision: t.Revision, Running: last.Running, Reason: r.said.reason, Failed: firstFailure(last.Failed, state, t.Revision),
		Stages: r.options.Stages, Held: t.Held, RunningHeld: last.RunningHeld, Tried: last.Tried,
		HasCheck: r.check != nil, Sick: sick,
	}
	if sick {
		r.newest.Reason = sickPrefix + r.reasons.shown(r.check.failure, t, true)
	}
	if r.check != nil && r.said.state == wire.ConsumerHealthy {
		r.newest.CheckFailure = r.reasons.shown(r.check.warning, t, true)
	}
	if state == wire.ConsumerHealthy {
		r.newest.Running, r.newest.RunningHeld = t.Revision, t.Held
		r.probation.cancel()
	}
	// Only the program knows whether keys make a difference to it. Sickness must not make it a canary.
	if r.options.Stages && r.said.state != wire.ConsumerHealthy {
		r.newest.Tried = &wire.Tried{Revision: t.Revision, Held: t.Held}
	} else if r.options.Stages && last.Tried == nil {
		r.newest.Tried = &wire.Tried{}
	}
}

// firstFailure returns wire.ConsumerReport.Failed after a report. A program that goes back to older keys has
// not got over its failure.
func firstFailure(failed uint64, state string, revision uint64) uint64 {
	switch {
	case state == wire.ConsumerHealthy && revision >= failed:
		return 0
	case state == wire.ConsumerRefused && (failed == 0 || revision < failed):
		return revision
	}
	return failed
}

func (r *Reporter) sendWhenQuiet() {
	r.stopDelay()
	if wait := max(time.Until(r.quietUntil), time.Until(r.lateUntil)); wait > 0 {
		r.delayed = time.AfterFunc(wait, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			if r.delayed != nil {
				r.sendWhenQuiet()
			}
		})
		return
	}
	if time.Since(r.quietUntil) > maxQuiet {
		r.quiet.Reset()
	}
	r.quietUntil = time.Now().Add(r.quiet.NextBackOff())
	r.send()
}

func (r *Reporter) send() {
	r.stopDelay()
	value, _ := json.Marshal(r.newest) // it has only texts and numbers
	r.key.update(value, r.newest.State != wire.ConsumerHealthy)
}

func (r *Reporter) stopDelay() {
	if r.delayed != nil {
		r.delayed.Stop()
		r.delayed = nil
	}
}

// Report makes Follow call use with each Tree, and tell the store the result, see [Reporter]. If use
// returns an error, Follow yields that instead of the Tree, and `fencekv apply` undoes the change.
func Report(use func(*Tree) error) FollowOption { return func(f *follower) { f.use = use } }

// reportTo makes the follower pass each Tree to use before the caller gets it.
func (f *follower) reportTo(r *Reporter) {
	yield, use := f.yield, f.use
	if use == nil { // it has only a health check
		use = func(*Tree) error { return nil }
	}
	var last *treeMarks
	f.yield = func(t *Tree, err error) bool {
		if _, empty := errors.AsType[*NoKeysError](err); empty {
			r.Refused(f.tree, err)
		}
		if err != nil {
			return yield(nil, err)
		}
		marks := marksOf(t)
		if !marks.differsOnlyInJobs(last) { // the record of apply --run must not restart the health check
			r.Trying(t)
		}
		last = marks
		if err := use(t); err != nil {
			r.Refused(t, err)
			return yield(nil, fmt.Errorf("refused the keys of revision %d: %w", t.Revision, err))
		}
		r.Healthy(t)
		return yield(t, nil)
	}
}
