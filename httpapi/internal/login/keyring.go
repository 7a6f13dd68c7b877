package login

import (
	"context"
	"crypto/sha256"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/trouble"
)

const (
	fetchPause   = 2 * time.Second // at least, between two fetches from one issuer. A client's try lasts longer
	failurePause = time.Minute     // the same after a fetch that has failed
	maxWaiting   = 64              // logins that wait for new keys. Strangers can send those
	maxKeyAge    = 5 * time.Minute // after that, a login fetches again, so that a withdrawn key stops working
	briefWait    = time.Second     // of a login that the known keys can decide, for a fetch
)

// keyring keeps the fetched keys in the store current. Only logins make it fetch.
type keyring struct {
	node     Node
	log      hclog.Logger
	troubles *trouble.Set
	now      func() time.Time
	sleep    func(time.Duration)
	failures *prometheus.CounterVec
	waiting  atomic.Int32 // calls of awaitNew

	mu      sync.Mutex
	fetches map[fetchKey]*fetch // the last one of each issuer
}

// fetchKey includes the settings, so that an administrator who corrects them need not wait.
type fetchKey struct {
	name string
	sum  [32]byte
}

type fetch struct {
	begins time.Time     // may be ahead, because of fetchPause
	done   chan struct{} // closed when failed and keys are set
	failed bool
	keys   string // in the store, unless it has failed
}

func newKeyring(node Node, log hclog.Logger, troubles *trouble.Set, now func() time.Time) *keyring {
	return &keyring{
		node: node, log: log, troubles: troubles, now: now, sleep: time.Sleep, fetches: make(map[fetchKey]*fetch),
		failures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "fencekv_issuer_fetch_failures_total", Help: "Failures to get the keys of an issuer. The last good keys stay in use.",
		}, []string{"issuer"}),
	}
}

// Describe implements prometheus.Collector.
func (k *keyring) Describe(to chan<- *prometheus.Desc) { k.failures.Describe(to) }

// Collect implements prometheus.Collector. It shows each issuer before its first fetch, because Prometheus
// sees no increase in the first value of a counter.
func (k *keyring) Collect(to chan<- prometheus.Metric) {
	for i := range k.node.Access().Issuers() {
		if i.Keys == "" {
			to <- k.failures.WithLabelValues(i.Name)
		}
	}
}

// refresh fetches the keys of those issuers for which it is time, but waits only briefly. It reports
// whether the store may have other keys than issuers now.
func (k *keyring) refresh(ctx context.Context, issuers []*fsm.Issuer) (changed bool) {
	ctx, cancel := context.WithTimeout(ctx, briefWait)
	defer cancel()
	for i, f := range k.fetchesAfter(k.now().Add(-maxKeyAge), issuers) {
		// One that has yet to begin is for another token, which must not delay this one.
		if !f.begins.After(k.now()) && f.succeeds(ctx) && f.keys != i.Fetched {
			changed = true
		}
	}
	return changed
}

// awaitNew is refresh for a token that no known key fits. Only a fetch that begins after its arrival
// can prove it wrong. current reports whether each issuer has had one.
func (k *keyring) awaitNew(ctx context.Context, issuers []*fsm.Issuer) (changed, current bool) {
	fetches := k.fetchesAfter(k.now(), issuers)
	defer k.waiting.Add(-1)
	if k.waiting.Add(1) > maxWaiting {
		return false, len(fetches) == 0
	}
	current = true
	for i, f := range fetches {
		if !f.succeeds(ctx) {
			current = false
		} else if f.keys != i.Fetched {
			changed = true
		}
	}
	return changed, current
}

// fetchesAfter returns a fetch for each issuer without given keys. It begins after since, or has
// failed lately.
func (k *keyring) fetchesAfter(since time.Time, issuers []*fsm.Issuer) map[*fsm.Issuer]*fetch {
	fetches := make(map[*fsm.Issuer]*fetch)
	for _, i := range issuers {
		if i.Keys == "" {
			fetches[i] = k.fetchAfter(since, i)
		}
	}
	return fetches
}

func (k *keyring) fetchAfter(since time.Time, i *fsm.Issuer) *fetch {
	key, now := fetchKey{i.Name, i.Sum()}, k.now()
	k.mu.Lock()
	defer k.mu.Unlock()
	var pause time.Duration
	if last := k.fetches[key]; last != nil {
		age, failed := now.Sub(last.begins), last.isDone() && last.failed
		if failed && age < failurePause || !failed && last.begins.After(since) {
			return last
		}
		pause = max(0, fetchPause-age)
	}
	for key, f := range k.fetches {
		if now.Sub(f.begins) > maxKeyAge { // its issuer may be gone
			delete(k.fetches, key)
		}
	}
	f := &fetch{begins: now.Add(pause), done: make(chan struct{})}
	k.fetches[key] = f
	go k.run(f, i, pause)
	return f
}

// run fetches and stores keys. It doesn't depend on any one caller's context.
func (k *keyring) run(f *fetch, i *fsm.Issuer, pause time.Duration) {
	defer close(f.done)
	k.sleep(pause)
	if current := k.node.Access().Issuer(i.Name); current != nil && current.Sum() == i.Sum() {
		i = current // another fetch may have stored keys meanwhile
	}
	keys, err := fetchKeys(context.Background(), i)
	if err == nil && keys != i.Fetched {
		op := &fsm.KeepKeys{Issuer: i.Name, Sum: i.Sum(), Before: sha256.Sum256([]byte(i.Fetched)), Keys: keys}
		_, err = k.node.Propose(context.Background(), proposeTimeout, fsm.NewCommand(fsm.Request{}, op))
	}
	if f.keys, f.failed = keys, err != nil; f.failed {
		k.failures.WithLabelValues(i.Name).Inc()
		k.troubles.Report(k.log, trouble.Issuer, i.Name, "issuer", i.Name, "error", err)
	} else {
		k.troubles.End(trouble.Issuer, i.Name)
	}
}

// succeeds waits for f. It returns false if ctx ends first.
func (f *fetch) succeeds(ctx context.Context) bool {
	select {
	case <-f.done:
	case <-ctx.Done():
	}
	return f.isDone() && !f.failed
}

func (f *fetch) isDone() bool {
	select {
	case <-f.done:
		return true
	default:
		return false
	}
}
