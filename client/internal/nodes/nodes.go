// Package nodes decides which node gets a call, when to leave it, and when to pause. It sends nothing itself.
//
// For each try, a client asks its [Chooser] for the next [Target]. It then says how the try has ended:
//
//   - a node has responded: [Chooser.CheckStore] and [Chooser.Confirm], and [Chooser.Learn] if it has served the call
//   - later tries should go elsewhere: [Chooser.SwitchFrom], and [Chooser.MarkFaulty] if the target is silent or wrong
//
// From that, the Chooser knows the leader and the store that the client belongs to. Its [Backoff] slows down the
// tries that follow configuration, which package traffic calls patient, while nodes don't respond or don't serve.
//
// Two rules choose nodes for a special moment. Before its first lock, a client takes a census of the stores at its
// targets. And when a whole fleet leaves a dead node, each client of that crowd waits at the next one. All methods may
// be called from several goroutines.
package nodes

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/traffic"
)

// avoidFaultyFor is how long the client avoids a leader whose address has failed. Meanwhile the other
// nodes forward the calls, which costs little. Trying the address again can cost seconds, and some
// clients can never reach it, for example because only the nodes can resolve its name.
const avoidFaultyFor = 5 * time.Minute

// Target is where a try goes. A name with several addresses has one target for each.
type Target struct {
	URL     string
	Address int // index into the addresses of the name
}

// Routing says where the tries of a call go. The zero value prefers the leader.
type Routing struct {
	Only    string // if it is not empty, all tries go to the addresses of this URL
	Prefer  Preference
	Traffic traffic.Kind
	Renewal bool // tells Config.Connect which connection to open
}

// Preference says how much a call needs the leader.
type Preference int

const (
	AnyLeader    Preference = iota // other nodes would only forward the call
	ListedLeader                   // any node serves the call, but asks the leader whether it is current
	SameNode                       // the call doesn't need the leader, or is not worth a connection to it
)

// Config is what a Chooser needs from its client. All fields are required.
type Config struct {
	URLs []string // of the listed nodes
	// Trusts returns the URL of a leader that a node has named. It is empty if calls must not go there.
	Trusts func(leader string) (url string)
	// IsConnected reports whether a call to an unlisted leader needs no new connection.
	IsConnected func(leader Target) bool
	// Connect opens that connection for calls like r. It runs in the background, one call at a time.
	Connect func(ctx context.Context, leader Target, r Routing) error
}

// Chooser chooses the target of each try of one client.
type Chooser struct {
	Backoff *Backoff

	cfg        Config
	connecting soleTask               // runs cfg.Connect
	census     atomic.Pointer[Census] // nil before the first lock
	counting   chan struct{}          // holds a value while a call updates census

	mu sync.Mutex // guards the fields below

	addresses map[string]int // how many each URL has; missing until its name is resolved
	listed    []Target       // those of cfg.URLs
	current   Target         // the listed one to use for calls that don't go to the leader
	leader    Target         // zero if it is not known
	// kept is the only target for following until keptUntil, see crowd.go.
	kept      Target
	keptUntil time.Time
	// left says when calls have moved on from the targets that have served none since.
	left map[Target]time.Time
	// named is the leader in the last answer, and trusted is its URL if calls may go there.
	named, trusted string
	health         map[Target]health
	store          string // empty until a node that names its store has served the client
	// missing has the targets that were asked in vain since the store last answered, with the store
	// that they named instead, if any.
	missing map[Target]string
}

// New returns a Chooser that begins at the first URL.
func New(cfg Config) *Chooser {
	c := &Chooser{
		cfg: cfg, current: Target{URL: cfg.URLs[0]}, counting: make(chan struct{}, 1),
		addresses: map[string]int{}, health: map[Target]health{}, missing: map[Target]string{}, left: map[Target]time.Time{},
	}
	c.listed, c.Backoff = c.targetsOf(cfg.URLs...), newBackoff(c)
	return c
}

// SetAddresses notes how many addresses the name in url has.
func (c *Chooser) SetAddresses(url string, count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addresses[url] = count
	c.listed = c.targetsOf(c.cfg.URLs...)
	if !slices.Contains(c.listed, c.current) {
		c.current.Address = 0
	}
}

// All returns the listed targets. The caller must not change them.
func (c *Chooser) All() []Target {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.listed
}

// mayHaveSeveral reports whether there are several targets, or a name that is not resolved yet.
func (c *Chooser) mayHaveSeveral() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.listed) > 1 || c.addresses[c.cfg.URLs[0]] == 0
}

// targetsOf needs c.mu.
func (c *Chooser) targetsOf(urls ...string) (all []Target) {
	for _, url := range urls {
		for address := range max(c.addresses[url], 1) {
			all = append(all, Target{url, address})
		}
	}
	return all
}

// next is Next without regard to connections.
func (c *Chooser) next(r Routing, tried []Target) (next Target, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Only == "" && len(tried) == 0 && !c.keeps(r) { // the usual case, without allocations
		if next = c.current; c.leaderFirst(r) {
			next = c.leader
		}
		return next, len(c.listed) > 1 || c.leader != (Target{}) && c.leader != c.current || c.addresses[next.URL] == 0
	}
	left := c.untried(r, tried)
	if len(left) == 0 { // a name has just lost an address
		return tried[0], false
	}
	return left[0], len(left) > 1
}

// IsLast reports whether every target but t was tried.
func (c *Chooser) IsLast(r Routing, tried []Target, t Target) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.untried(r, append(slices.Clip(tried), t))) == 0
}

// untried returns the targets that are left, the best one first. It needs c.mu.
func (c *Chooser) untried(r Routing, tried []Target) []Target {
	var all []Target
	if r.Only != "" {
		all = c.targetsOf(r.Only)
		slices.SortStableFunc(all, func(a, b Target) int { return c.health[a].failed.Compare(c.health[b].failed) })
	} else if c.keeps(r) {
		all = []Target{c.kept}
	} else {
		i := slices.Index(c.listed, c.current)
		all = slices.Concat(c.listed[i:], c.listed[:i])
		if c.leaderFirst(r) {
			all = slices.Insert(slices.DeleteFunc(all, func(t Target) bool { return t == c.leader }), 0, c.leader)
		} else if c.leader != (Target{}) && !slices.Contains(all, c.leader) {
			all = append(all, c.leader)
		}
	}
	return slices.DeleteFunc(all, func(t Target) bool { return slices.Contains(tried, t) })
}

// leaderFirst reports whether a call begins at the leader. One that is not listed gets reads only while the
// listed targets fail. It needs c.mu.
func (c *Chooser) leaderFirst(r Routing) bool {
	switch {
	case c.leader == (Target{}):
		return false
	case r.Prefer == AnyLeader:
		return true
	case c.IsListed(c.leader):
		return r.Prefer == ListedLeader
	}
	left, fails := c.left[c.current]
	return fails && time.Since(left) < avoidFaultyFor
}

// IsListed reports whether t is an address of one of Config.URLs.
func (c *Chooser) IsListed(t Target) bool { return slices.Contains(c.cfg.URLs, t.URL) }

// Current returns the listed target for the calls that don't go to the leader.
func (c *Chooser) Current() Target {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current
}

// SwitchFrom makes later tries use another target. It does nothing if another call has already switched,
// or if the try has failed because the login token could not be read.
func (c *Chooser) SwitchFrom(failed Target, why error) {
	if errors.Is(why, fault.ErrLoginToken) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader == failed {
		c.leader = Target{}
	}
	if c.current == failed {
		c.left[failed] = time.Now()
		c.current = c.after(failed)
	}
}

// After returns the listed target that takes the place of t if that fails.
func (c *Chooser) After(t Target) Target {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.after(t)
}

// after needs c.mu.
func (c *Chooser) after(t Target) Target {
	return c.listed[(slices.Index(c.listed, t)+1)%len(c.listed)]
}

// MoveOn makes later calls of that kind go to fast, if they would go to slow.
func (c *Chooser) MoveOn(kind traffic.Kind, slow, fast Target) {
	if kind == traffic.Patient {
		c.replaceCurrent(slow, fast)
	} else {
		c.overtake(slow, fast)
	}
}

// overtake makes later tries use fast, if they would go to slow.
func (c *Chooser) overtake(slow, fast Target) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader == slow {
		c.leader = Target{}
	}
	if c.leader == (Target{}) && slices.Contains(c.listed, fast) {
		c.current = fast
	}
}

// replaceCurrent makes the calls that stay at a listed target use to, if they would go to from.
func (c *Chooser) replaceCurrent(from, to Target) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == from && slices.Contains(c.listed, to) {
		c.current = to
	}
}

// followable returns all targets that following may use.
func (c *Chooser) followable() []Target {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.untried(Routing{Prefer: SameNode}, nil)
}

// Learn notes that the node at t has served a call. The next write goes directly to the leader that it
// has named, if any.
func (c *Chooser) Learn(t Target, store, leader string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if DifferentStores(c.store, store) {
		return // another call has just found the client's store
	}
	if c.store == "" && store != "" {
		c.store = store
		clear(c.health)
	}
	c.confirmLocked(t, c.store)
	delete(c.left, t)
	if c.isKeptLocked(t) && slices.Contains(c.listed, t) { // see crowd.go
		c.current = t
	}
	if leader != c.named {
		c.named, c.trusted = leader, c.cfg.Trusts(leader)
	}
	if c.trusted == t.URL {
		c.leader = t
	} else if c.trusted != "" && c.trusted != c.leader.URL {
		for address := range max(c.addresses[c.trusted], 1) {
			to := Target{c.trusted, address}
			if failed := c.health[to].failed; failed.IsZero() || time.Since(failed) > avoidFaultyFor {
				c.leader = to
				return
			}
		}
	}
}
