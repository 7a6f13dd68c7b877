package cluster

import (
	"context"
	"sync"
	"time"
)

// lifetime runs the goroutines of a node and tells them when to end. A node stops in three steps,
// and each has its signal: ctx ends, down closes, done closes.
type lifetime struct {
	ctx  context.Context    // ends when the node begins to stop
	stop context.CancelFunc // ends ctx
	down chan struct{}      // closed when Raft has shut down, by itself or because the node stops
	done chan struct{}      // closed when the node has stopped

	tasks sync.WaitGroup // all that run started
	calls *deadlines     // the writes and reads that are under way
}

func newLifetime() *lifetime {
	l := &lifetime{down: make(chan struct{}), done: make(chan struct{}), calls: newDeadlines()}
	l.ctx, l.stop = context.WithCancel(context.Background())
	return l
}

// run starts a task that the node waits for when it stops.
func (l *lifetime) run(task func()) {
	l.tasks.Add(1)
	go func() {
		defer l.tasks.Done()
		task()
	}()
}

// endCalls waits until Raft or the node has stopped, and then withdraws all calls.
func (l *lifetime) endCalls() {
	select {
	case <-l.down:
	case <-l.done:
	}
	l.calls.stop()
}

// pause waits for d and reports whether the node still runs.
func (l *lifetime) pause(d time.Duration) bool {
	select {
	case <-l.ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// untilDown runs task and reports whether it finished. It gives up when Raft shuts down, because
// Raft then never answers the calls still in its queue.
func (l *lifetime) untilDown(task func()) bool {
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		task()
	}()
	select {
	case <-finished:
		return true
	case <-l.down:
		return false
	}
}

// waitFor runs step and returns its error, or that of ctx if ctx ends first.
func waitFor(ctx context.Context, step func() error) error {
	finished := make(chan error, 1)
	go func() { finished <- step() }()
	select {
	case err := <-finished:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
