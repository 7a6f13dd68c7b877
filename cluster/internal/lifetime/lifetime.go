// Package lifetime runs the tasks of a node and knows the calls under way. It ends both when the node stops.
package lifetime

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/fencekv/fencekv/internal/sys/coarse"
)

// Lifetime runs the goroutines of a node and tells them when to end. A node stops in three steps,
// and each has its signal: Ctx ends, Down closes, Done closes.
type Lifetime struct {
	Ctx  context.Context    // ends when the node begins to stop
	Stop context.CancelFunc // ends Ctx
	Down chan struct{}      // closed when Raft has shut down, by itself or because the node stops
	Done chan struct{}      // closed when the node has stopped

	After func(time.Duration) <-chan time.Time // time.After, unless a simulation pauses the node

	Calls *Deadlines // the writes and reads that are under way

	mu      sync.Mutex     // held to start a task
	tasks   sync.WaitGroup // all that Run started
	closing bool           // guarded by mu: AwaitTasks was called
}

// New returns the lifetime of a node that is starting.
func New() *Lifetime {
	l := &Lifetime{Down: make(chan struct{}), Done: make(chan struct{}), After: time.After, Calls: newDeadlines()}
	l.Ctx, l.Stop = context.WithCancel(context.Background())
	return l
}

// Run starts a task that the node waits for when it stops. If the node already waits, the task never
// runs, so nothing may depend on its end.
func (l *Lifetime) Run(task func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closing {
		l.tasks.Go(task)
	}
}

// AwaitTasks waits for all tasks, and lets no other begin.
func (l *Lifetime) AwaitTasks(ctx context.Context) error {
	l.mu.Lock()
	l.closing = true
	l.mu.Unlock()
	return WaitFor(ctx, func() error { l.tasks.Wait(); return nil })
}

// EndCalls waits until Raft or the node has stopped, and then withdraws all calls.
func (l *Lifetime) EndCalls() {
	select {
	case <-l.Down:
	case <-l.Done:
	}
	l.Calls.stop()
}

// Pause waits for d and reports whether the node still runs.
func (l *Lifetime) Pause(d time.Duration) bool {
	select {
	case <-l.Ctx.Done():
		return false
	case <-l.After(d):
		return true
	}
}

// PauseAbout is Pause for a regular check. It shares its wake-up with the others, see package coarse.
func (l *Lifetime) PauseAbout(d time.Duration) bool { return l.Pause(coarse.Wait(d)) }

// UntilDown runs task and reports whether it finished. It gives up when Raft shuts down, because
// Raft then never answers the calls still in its queue.
func (l *Lifetime) UntilDown(task func()) bool {
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		task()
	}()
	select {
	case <-finished:
		return true
	case <-l.Down:
		return false
	}
}

// WaitFor runs step and returns its error, or that of ctx if ctx ends first.
func WaitFor(ctx context.Context, step func() error) error {
	finished := make(chan error, 1)
	go func() { finished <- step() }()
	select {
	case err := <-finished:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ErrStopping is why calls end when the node stops.
var ErrStopping = errors.New("node is stopping")
