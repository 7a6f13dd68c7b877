package login

import (
	"context"
	"crypto/sha256"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fencekv/fencekv/fsm"
)

const (
	fetchPause = time.Minute     // at least, between two fetches from one issuer
	maxKeyAge  = 5 * time.Minute // after that, a login fetches again, so that a withdrawn key stops working
	briefWait  = time.Second     // of a login that the known keys can decide, for a fetch
)

// keyring keeps the fetched keys in the store current. Only logins make it fetch.
type keyring struct {
	node     Node
	log      hclog.Logger
	now      func() time.Time
	failures *prometheus.CounterVec

	mu      sync.Mutex
	fetches map[fetchKey]*fetch // the last one of each issuer
}

// fetchKey includes the settings, so that an administrator who corrects them need not wait.
type fetchKey struct {
	name string
	sum  [32]byte
}

type fetch struct {
	began  time.Time
	done   chan struct{} // closed when failed and keys are set
	failed bool
	keys   string // in the store, unless it has failed
}

func newKeyring(node Node, log hclog.Logger, now func() time.Time) *keyring {
	return &keyring{
		node: node, log: log, now: now, fetches: make(map[fetchKey]*fetch),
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

// refresh fetches the keys of those issuers for which it is time. lacking says that the known keys
// don't fit a token. It reports whether the store may have other keys than issuers now.
func (k *keyring) refresh(ctx context.Context, issuers []*fsm.Issuer, lacking bool) (changed bool) {
	if !lacking {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, briefWait)
		defer cancel()
	}
	for _, i := range issuers {
		if i.Keys != "" {
			continue
		}
		f := k.latestFetch(i, lacking)
		select {
		case <-f.done:
		case <-ctx.Done():
		}
		changed = changed || f.isDone() && !f.failed && f.keys != i.Fetched
	}
	return changed
}

// latestFetch returns the last fetch from an issuer, which it may have just begun.
func (k *keyring) latestFetch(i *fsm.Issuer, lacking bool) *fetch {
	key, now := fetchKey{i.Name, i.Sum()}, k.now()
	k.mu.Lock()
	defer k.mu.Unlock()
	if f := k.fetches[key]; f != nil {
		age := now.Sub(f.began)
		if !f.isDone() || age < fetchPause || age < maxKeyAge && !lacking && !f.failed {
			return f
		}
	}
	for key, f := range k.fetches {
		if now.Sub(f.began) > maxKeyAge { // its issuer may be gone
			delete(k.fetches, key)
		}
	}
	f := &fetch{began: now, done: make(chan struct{})}
	k.fetches[key] = f
	go k.run(f, i)
	return f
}

// run fetches and stores keys. It doesn't depend on any one caller's context.
func (k *keyring) run(f *fetch, i *fsm.Issuer) {
	defer close(f.done)
	keys, err := fetchKeys(context.Background(), i)
	if err == nil && keys != i.Fetched {
		op := &fsm.KeepKeys{Issuer: i.Name, Sum: i.Sum(), Before: sha256.Sum256([]byte(i.Fetched)), Keys: keys}
		_, err = k.node.Propose(context.Background(), proposeTimeout, fsm.NewCommand(fsm.Request{}, op))
	}
	if f.keys, f.failed = keys, err != nil; f.failed {
		k.failures.WithLabelValues(i.Name).Inc()
		k.log.Warn("can't get the keys of an issuer, so the last good ones stay in use", "issuer", i.Name, "error", err)
	}
}

func (f *fetch) isDone() bool {
	select {
	case <-f.done:
		return true
	default:
		return false
	}
}
