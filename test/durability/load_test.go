//go:build linux

package durability

import (
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// load runs clients that write all the time. Each has its own lock, and repeats a write with the
// same request ID until it gets an answer.
type load struct {
	prefix  string
	workers []*worker
	nodes   atomic.Pointer[[]harness.Client] // to ask
	ended   atomic.Bool
	tasks   sync.WaitGroup
}

// worker writes 1, 2, 3, … to its key. If each write took effect once, the key's version equals its
// value.
type worker struct {
	key         string
	token       uint64
	sent, acked atomic.Uint64
	revision    atomic.Uint64 // of acked
}

// startLoad starts clients that use all nodes of c in turn.
func startLoad(t *testing.T, c *harness.Cluster, prefix string) *load {
	t.Helper()
	l := &load{prefix: prefix}
	l.use(c)
	for i := range 4 {
		w := &worker{key: fmt.Sprintf("%s/%d", prefix, i)}
		w.token = harness.Decode[wire.Granted](t, c.Leader().Acquire(t, w.key, nil, wire.Acquire{Holder: w.key, TTLMs: 3_600_000})).Token
		l.workers = append(l.workers, w)
		l.tasks.Go(func() { l.work(t, w, i) })
	}
	t.Cleanup(l.stop)
	return l
}

// use makes the clients use the current nodes of c.
func (l *load) use(c *harness.Cluster) {
	var nodes []harness.Client
	for _, n := range c.Nodes {
		nodes = append(nodes, n.Client)
	}
	l.nodes.Store(&nodes)
}

func (l *load) stop() {
	l.ended.Store(true)
	l.tasks.Wait()
}

func (l *load) work(t *testing.T, w *worker, at int) {
	for !l.ended.Load() {
		seq := w.sent.Add(1)
		var a harness.Answer
		for !l.decided(w, seq, at, &a) {
			at++
			time.Sleep(5 * time.Millisecond)
		}
		switch {
		case a.Status == 0:
			return
		case a.Status != http.StatusOK && a.Status != http.StatusCreated:
			t.Errorf("write %d of %s: %s", seq, w.key, a)
			return
		}
		written := harness.Decode[wire.Written](t, a)
		w.acked.Store(seq)
		w.revision.Store(written.Revision)
	}
}

// decided sends a write once. It returns false if the write must be sent again.
func (l *load) decided(w *worker, seq uint64, at int, a *harness.Answer) bool {
	nodes := *l.nodes.Load()
	answer, err := nodes[at%len(nodes)].Try("PUT", harness.KV(w.key), harness.Header{
		"Fence-Token": wire.FormatNumber(w.token), "Idempotency-Key": fmt.Sprintf("%s-%d", w.key, seq),
	}, fmt.Sprint(seq))
	if err == nil && answer.Status != http.StatusGone && answer.Status < 500 {
		*a = answer
		return true
	}
	return l.ended.Load()
}

// progress waits until n more writes of every client are acknowledged.
func (l *load) progress(t *testing.T, n uint64) {
	t.Helper()
	for _, w := range l.workers {
		goal := w.acked.Load() + n
		harness.Await(t, fmt.Sprintf("write %d of %s", goal, w.key), func() bool { return w.acked.Load() >= goal || t.Failed() })
	}
}

// checkWrites checks that n has every acknowledged write exactly once. The load must have ended.
func (l *load) checkWrites(t *testing.T, n *harness.Node, count *row) {
	t.Helper()
	for _, w := range l.workers {
		count.writes += int(w.acked.Load())
		e := n.Entry(t, w.key)
		if e.Version < w.acked.Load() || e.Version > w.sent.Load() {
			t.Errorf("%s has version %d after %d acknowledged of %d writes", w.key, e.Version, w.acked.Load(), w.sent.Load())
		}
		if value := string(n.Get(t, w.key).Body); value != fmt.Sprint(e.Version) {
			t.Errorf("%s is %q at version %d", w.key, value, e.Version)
		}
	}
}

// end stops the load, checks its writes on every node, and adds its tokens to the ledger. The
// ledger then takes more tokens.
func (l *load) end(t *testing.T, c *harness.Cluster, book *ledger, count *row) {
	t.Helper()
	l.stop()
	for _, n := range c.Nodes {
		l.checkWrites(t, n, count)
	}
	for _, w := range l.workers {
		book.tokens = append(book.tokens, w.token)
	}
	before := len(book.tokens)
	book.takeLocks(t, c.Leader(), 3, l.prefix)
	count.tokens += len(book.tokens) - before
}
