// Package ways decides whether a connection to a node is opened, kept or retired. A handshake costs a node more than
// many calls, so a connection that is only slow is replaced from a budget. client/DESIGN.md has the states and the
// rules that all clients share.
//
// A [Way] is the connection that a client uses for one target, together with the one that may replace it. The budget
// is a small stock of replacements that refills slowly. One that proves quick is refunded.
//
// A client has one [Set], with a [Pair] of ways to each target: one for the renewals of locks, which are urgent, and
// one that all other calls share. A try gets a link from [Way.Connect], or goes over plain HTTP with [Way.Send].
// These rules are special to Go:
//
//   - Over HTTP, a way replaces a whole pool, because net/http lets nobody choose a connection. It can't do that for
//     a transport that hides its http.Transport. If that comes from [NewTransport], pings end a dead HTTP/2
//     connection within a minute.
//   - Only urgent requests take a second for silence. For others a try must time out, and ordinary requests leave
//     half of the budget to locks.
//   - A retired connection closes after its last call, so a slow write is not put in doubt. A poll or a watch on a
//     dead connection moves after about 30 s.
//   - An Upgrade earns no refund, because a node that can serve no call may still accept links.
//   - An attempt to open a link is replaced after about 5 s, and the next one gets twice the time. Replacements of
//     links leave the budget's last connection for another target.
//   - If the Upgrade is late, calls use plain HTTP, for one connection of the budget. After a slow handshake they
//     wait longer, because no proxy is to blame.
//   - A client that reports keeps a standby link to the next target, see [Set.KeepStandby].
//   - New credentials and certificates get a new link.
package ways

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/internal/sys/lookup"
)

// Config is what a Set needs from its client.
type Config struct {
	Nodes      *nodes.Chooser // learns the addresses of names, and how handshakes end
	URLs       []string       // of the listed nodes
	TryTimeout time.Duration

	Transport http.RoundTripper // for plain HTTP
	Borrowed  bool              // it belongs to the program, so its connections are used until they go silent
	// Resolver makes each address of a name a target. It needs a Transport from NewTransport, and may be nil.
	Resolver *lookup.Resolver

	LinkTransport http.RoundTripper // from NewTransport; nil if all calls use plain HTTP
	// NewUpgrade returns the request for a link, with the credential.
	NewUpgrade func(ctx context.Context, url, token string) (*http.Request, error)
}

// OpenTimeout returns how long a link may take to open before another attempt may do better.
func (cfg *Config) OpenTimeout() time.Duration { return cfg.TryTimeout + upgradeTimeout }

// Set has a client's ways, and what they share. Its methods and theirs may be called from several goroutines.
type Set struct {
	Config // must not change after the first call

	dialer *dialer // nil without a Resolver
	dials  dialTurns

	mu            sync.Mutex // guards the fields below; is locked before a link
	to            map[nodes.Target]Pair
	budget        connectionBudget
	patientBudget connectionBudget
	allowance     connectionBudget // for lossy targets
	standby       standby
}

// New returns a Set without connections.
func New(cfg Config) *Set {
	all := &Set{
		Config: cfg, to: map[nodes.Target]Pair{},
		budget: connectionBudget{size: budgetSize}, patientBudget: connectionBudget{size: patientBudgetSize},
		allowance: connectionBudget{size: QuickCopies},
	}
	if cfg.Resolver != nil {
		all.dialer = newDialer(&all.Config)
	}
	for _, url := range cfg.URLs {
		if cfg.Resolver == nil || !hasName(url) {
			cfg.Nodes.SetAddresses(url, 1)
		}
	}
	return all
}

// At returns the ways to t.
func (all *Set) At(t nodes.Target) Pair {
	all.mu.Lock()
	defer all.mu.Unlock()
	pair, known := all.to[t]
	if !known {
		losses := new(lossiness)
		urgent := &openRequests{paid: map[*httpRequest]bool{}}
		pair.Shared = &Way{all: all, Target: t, losses: losses, urgent: urgent, pool: newHTTPPool()}
		pair.Shared.pool.borrowed = all.Borrowed
		pair.Reserved = &Way{all: all, Target: t, losses: losses, urgent: urgent, pool: newHTTPPool()}
		all.to[t] = pair
	}
	return pair
}

// each yields all ways. It needs all.mu.
func (all *Set) each(yield func(*Way) bool) {
	for _, pair := range all.to {
		if !yield(pair.Shared) || !yield(pair.Reserved) {
			return
		}
	}
}

// Close closes each connection as soon as it has no calls. Later calls open new ones.
func (all *Set) Close() {
	var pools []*httpPool
	all.mu.Lock()
	for w := range all.each {
		w.link.retire()
		w.nextLink.retire()
		w.link, w.nextLink, w.overHTTP = nil, nil, false
		w.pool.endLingering()
		w.dropNextPool()
		pools = append(pools, w.pool)
	}
	all.mu.Unlock()
	for _, p := range pools {
		p.closeIdle()
	}
	(&http.Client{Transport: all.Transport}).CloseIdleConnections()
}
