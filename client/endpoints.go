package client

import (
	"errors"
	"slices"
	"sync"
	"time"
)

// avoidFaultyFor is how long the client avoids a leader whose address has failed. Meanwhile the other
// nodes forward the calls, which costs little. Trying the address again can cost seconds, and some
// clients can never reach it, for example because only the nodes can resolve its name.
const avoidFaultyFor = 5 * time.Minute

var errOtherStore = errors.New("the node belongs to another cluster than the one that this client uses")

// target is where a try goes. A name with several addresses has one target for each.
type target struct {
	url     string
	address int // index into the addresses of the name, see dialer
}

// health is what the client knows about a target.
type health struct {
	confirmed bool      // it has answered for the client's store, and has not failed since
	served    bool      // it has done so at some time, and the store was not found to live on without it
	failed    time.Time // zero if it is confirmed
}

// endpoints chooses the target of each try. It keeps the client with one store: the first that serves
// it, until that is replaced.
type endpoints struct {
	urls   []string
	trusts func(leader string) (url string) // empty if calls must not go there

	mu sync.Mutex // guards the fields below

	addresses map[string]int // how many each URL has; missing until its name is resolved
	listed    []target       // those of urls
	current   target         // the listed one to use for calls that don't go to the leader
	leader    target         // zero if it is not known
	// kept is the only target for following until keptUntil, see way_crowd.go.
	kept      target
	keptUntil time.Time
	// left says when calls have moved on from the targets that have served none since.
	left map[target]time.Time
	// named is the leader in the last answer, and trusted is its URL if calls may go there.
	named, trusted string
	health         map[target]health
	store          string // empty until a node that names its store has served the client
	// missing has the targets that were asked in vain since the store last answered, with the store
	// that they named instead, if any.
	missing map[target]string
}

func newEndpoints(urls []string, trusts func(string) string) *endpoints {
	e := &endpoints{
		urls: urls, trusts: trusts, current: target{url: urls[0]},
		addresses: map[string]int{}, health: map[target]health{}, missing: map[target]string{}, left: map[target]time.Time{},
	}
	e.listed = e.targetsOf(urls...)
	return e
}

// setAddresses notes how many addresses the name in url has.
func (e *endpoints) setAddresses(url string, count int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.addresses[url] = count
	e.listed = e.targetsOf(e.urls...)
	if !slices.Contains(e.listed, e.current) {
		e.current.address = 0
	}
}

// all returns the listed targets. The caller must not change them.
func (e *endpoints) all() []target {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.listed
}

// mayHaveSeveral reports whether there are several targets, or a name that is not resolved yet.
func (e *endpoints) mayHaveSeveral() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.listed) > 1 || e.addresses[e.urls[0]] == 0
}

// targetsOf needs e.mu.
func (e *endpoints) targetsOf(urls ...string) (all []target) {
	for _, url := range urls {
		for address := range max(e.addresses[url], 1) {
			all = append(all, target{url, address})
		}
	}
	return all
}

// next returns where to send a try, but none of tried. It also reports whether more targets may be left.
func (e *endpoints) next(r routing, tried []target) (next target, more bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if r.only == "" && len(tried) == 0 && !e.keeps(r) { // the usual case, without allocations
		if next = e.current; e.leaderFirst(r) {
			next = e.leader
		}
		return next, len(e.listed) > 1 || e.leader != (target{}) && e.leader != e.current || e.addresses[next.url] == 0
	}
	left := e.untried(r, tried)
	if len(left) == 0 { // a name has just lost an address
		return tried[0], false
	}
	return left[0], len(left) > 1
}

// isLast reports whether every target but t was tried.
func (e *endpoints) isLast(r routing, tried []target, t target) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.untried(r, append(slices.Clip(tried), t))) == 0
}

// untried returns the targets that are left, the best one first. It needs e.mu.
func (e *endpoints) untried(r routing, tried []target) []target {
	var all []target
	if r.only != "" {
		all = e.targetsOf(r.only)
		slices.SortStableFunc(all, func(a, b target) int { return e.health[a].failed.Compare(e.health[b].failed) })
	} else if e.keeps(r) {
		all = []target{e.kept}
	} else {
		i := slices.Index(e.listed, e.current)
		all = slices.Concat(e.listed[i:], e.listed[:i])
		if e.leaderFirst(r) {
			all = slices.Insert(slices.DeleteFunc(all, func(t target) bool { return t == e.leader }), 0, e.leader)
		} else if e.leader != (target{}) && !slices.Contains(all, e.leader) {
			all = append(all, e.leader)
		}
	}
	return slices.DeleteFunc(all, func(t target) bool { return slices.Contains(tried, t) })
}

// leaderFirst reports whether a call begins at the leader. One that is not listed gets reads only while the
// listed targets fail. It needs e.mu.
func (e *endpoints) leaderFirst(r routing) bool {
	switch {
	case e.leader == (target{}):
		return false
	case r.prefer == anyLeader:
		return true
	case e.isListed(e.leader):
		return r.prefer == listedLeader
	}
	left, fails := e.left[e.current]
	return fails && time.Since(left) < avoidFaultyFor
}

func (e *endpoints) isListed(t target) bool { return slices.Contains(e.urls, t.url) }

func (e *endpoints) currentListed() target {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.current
}

// switchFrom makes later tries use another target. It does nothing if another call has already switched,
// or if the try had no token.
func (e *endpoints) switchFrom(failed target, why error) {
	if errors.Is(why, errLoginToken) {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.leader == failed {
		e.leader = target{}
	}
	if e.current == failed {
		e.left[failed] = time.Now()
		e.current = e.listed[(slices.Index(e.listed, failed)+1)%len(e.listed)]
	}
}

// overtake makes later tries use fast, if they would go to slow.
func (e *endpoints) overtake(slow, fast target) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.leader == slow {
		e.leader = target{}
	}
	if e.leader == (target{}) && slices.Contains(e.listed, fast) {
		e.current = fast
	}
}

// replaceCurrent makes the calls that stay at a listed target use to, if they would go to from.
func (e *endpoints) replaceCurrent(from, to target) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.current == from && slices.Contains(e.listed, to) {
		e.current = to
	}
}

// followable returns all targets that following may use.
func (e *endpoints) followable() []target {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.untried(routing{prefer: sameNode}, nil)
}

// markFaulty notes that t is silent, or can't serve this client.
func (e *endpoints) markFaulty(t target) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.health[t] = health{served: e.health[t].served, failed: time.Now()}
	if _, known := e.missing[t]; !known {
		e.missing[t] = ""
	}
}

// isDoubtful reports whether t has yet to show that it is a node of the client's store, although
// there is another target to use.
func (e *endpoints) isDoubtful(t target) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !e.health[t].confirmed && (len(e.listed) > 1 || t != e.current || e.addresses[t.url] == 0)
}

// hasServed reports whether t has answered for the client's store, even if it has failed since.
func (e *endpoints) hasServed(t target) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.health[t].served
}

// ownStore returns the ID of the store that the client uses. It is empty if that is not known.
func (e *endpoints) ownStore() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.store
}

// checkStore returns an error if the node at t belongs to another store, unless that one has replaced
// the client's.
func (e *endpoints) checkStore(t target, store string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !differentStores(e.store, store) {
		return nil
	}
	e.missing[t] = store
	if !e.isReplacedBy(store) {
		return &tryError{err: errOtherStore}
	}
	e.moveToLocked(store)
	return nil
}

// moveTo makes store the client's, and reports whether that is a change.
func (e *endpoints) moveTo(store string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	moves := store != "" && store != e.store
	if moves {
		e.moveToLocked(store)
	}
	return moves
}

func (e *endpoints) moveToLocked(store string) {
	e.store, e.leader = store, target{}
	clear(e.health)
	clear(e.missing)
}

// isReplacedBy reports whether the client's store is gone from all listed targets, and the other store
// has taken its place: at most of them, or at one that has served the client. A stray node in the list
// does neither, so an outage doesn't send the client there. It needs e.mu.
func (e *endpoints) isReplacedBy(store string) bool {
	votes, tookOver := 0, false
	for _, t := range e.listed {
		named, asked := e.missing[t]
		if !asked {
			return false
		}
		if named == store {
			votes++
			tookOver = tookOver || e.health[t].served
		}
	}
	return tookOver || 2*votes > len(e.listed)
}

// confirm notes that a node has answered at t, and has passed checkStore.
func (e *endpoints) confirm(t target, store string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.confirmLocked(t, store)
}

func (e *endpoints) confirmLocked(t target, store string) {
	if store != e.store {
		return
	}
	if !e.health[t].confirmed {
		e.health[t] = health{confirmed: true, served: true}
	}
	for other, named := range e.missing {
		if named != "" && other != t {
			e.health[other] = health{failed: time.Now()}
		}
		delete(e.missing, other)
	}
}

// learn notes that the node at t has served a call. The next write goes directly to the leader that it
// has named, if any.
func (e *endpoints) learn(t target, store, leader string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if differentStores(e.store, store) {
		return // another call has just found the client's store
	}
	if e.store == "" && store != "" {
		e.store = store
		clear(e.health)
	}
	e.confirmLocked(t, e.store)
	delete(e.left, t)
	if e.isKeptLocked(t) && slices.Contains(e.listed, t) { // see way_crowd.go
		e.current = t
	}
	if leader != e.named {
		e.named, e.trusted = leader, e.trusts(leader)
	}
	if e.trusted == t.url {
		e.leader = t
	} else if e.trusted != "" && e.trusted != e.leader.url {
		for address := range max(e.addresses[e.trusted], 1) {
			to := target{e.trusted, address}
			if failed := e.health[to].failed; failed.IsZero() || time.Since(failed) > avoidFaultyFor {
				e.leader = to
				return
			}
		}
	}
}
