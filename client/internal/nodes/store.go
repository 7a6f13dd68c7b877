package nodes

import (
	"errors"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
)

// This file keeps the client with one store: the first that serves it, until that is replaced.

// ErrOtherStore is the fault of a target at which another store responds.
var ErrOtherStore = errors.New("the node belongs to another cluster than the one that this client uses")

// health is what the client knows about a target.
type health struct {
	confirmed bool      // it has answered for the client's store, and has not failed since
	served    bool      // it has done so at some time, and the store was not found to live on without it
	failed    time.Time // zero if it is confirmed
}

// Store returns the ID of the store that the client uses. It is empty if that is not known.
func (c *Chooser) Store() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.store
}

// MarkFaulty notes that t is silent, or can't serve this client.
func (c *Chooser) MarkFaulty(t Target) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.health[t] = health{served: c.health[t].served, failed: time.Now()}
	if _, known := c.missing[t]; !known {
		c.missing[t] = ""
	}
}

// IsDoubtful reports whether t has yet to show that it is a node of the client's store, although
// there is another target to use.
func (c *Chooser) IsDoubtful(t Target) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.health[t].confirmed && (len(c.listed) > 1 || t != c.current || c.addresses[t.URL] == 0)
}

// HasServed reports whether t has answered for the client's store, even if it has failed since.
func (c *Chooser) HasServed(t Target) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.health[t].served
}

// CheckStore returns an error if the node at t belongs to another store, unless that one has replaced
// the client's.
func (c *Chooser) CheckStore(t Target, store string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !DifferentStores(c.store, store) {
		return nil
	}
	c.missing[t] = store
	if !c.isReplacedBy(store) {
		return &fault.Error{Err: ErrOtherStore}
	}
	c.moveToLocked(store)
	return nil
}

// moveTo makes store the client's, and reports whether that is a change.
func (c *Chooser) moveTo(store string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	moves := store != "" && store != c.store
	if moves {
		c.moveToLocked(store)
	}
	return moves
}

func (c *Chooser) moveToLocked(store string) {
	c.store, c.leader = store, Target{}
	clear(c.health)
	clear(c.missing)
}

// isReplacedBy reports whether the client's store is gone from all listed targets, and the other store
// has taken its place: at most of them, or at one that has served the client. A stray node in the list
// does neither, so an outage doesn't send the client there. It needs c.mu.
func (c *Chooser) isReplacedBy(store string) bool {
	votes, tookOver := 0, false
	for _, t := range c.listed {
		named, asked := c.missing[t]
		if !asked {
			return false
		}
		if named == store {
			votes++
			tookOver = tookOver || c.health[t].served
		}
	}
	return tookOver || 2*votes > len(c.listed)
}

// Confirm notes that a node has answered at t, and has passed CheckStore.
func (c *Chooser) Confirm(t Target, store string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.confirmLocked(t, store)
}

func (c *Chooser) confirmLocked(t Target, store string) {
	if store != c.store {
		return
	}
	if !c.health[t].confirmed {
		c.health[t] = health{confirmed: true, served: true}
	}
	for other, named := range c.missing {
		if named != "" && other != t {
			c.health[other] = health{failed: time.Now()}
		}
		delete(c.missing, other)
	}
}

// DifferentStores reports whether two store IDs are known and differ.
func DifferentStores(a, b string) bool { return a != b && a != "" && b != "" }
