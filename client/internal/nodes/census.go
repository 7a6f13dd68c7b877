package nodes

import (
	"context"
	"errors"
	"time"
)

const (
	censusLimit  = 2 * time.Second // for silent endpoints
	recountAfter = time.Minute     // if only one node has responded
)

// ErrSplit is the result of a census in which two stores have the same number of nodes.
var ErrSplit = errors.New("the endpoints belong to different clusters, and none has the most nodes\n" +
	"Run fencekv status, and list the nodes of one cluster only. After a recovery, stop the old cluster's nodes")

// Census is the result of asking all endpoints for their store. It never changes.
type Census struct {
	store string // that most nodes have named
	nodes int    // how many
	tied  bool   // another store has as many
	at    time.Time
}

// allows reports whether the client may take locks from store without asking again. c may be nil.
func (c *Census) allows(store string) bool {
	return c != nil && !c.tied && c.store == store && (c.nodes > 1 || time.Since(c.at) < recountAfter)
}

// Vote is a node and its store. A node with several addresses has one vote. It is zero if no node has responded.
type Vote struct{ Store, Node string }

// Voters are the targets of a census, as the client reaches them.
type Voters struct {
	Ask   func(context.Context, Target) Vote
	Moved func() // is called if the census has changed the client's store
}

// NeedsCensus reports whether the client must call TakeCensus before it takes a lock.
func (c *Chooser) NeedsCensus() (last *Census, needed bool) {
	last = c.census.Load()
	return last, !last.allows(c.Store()) && c.mayHaveSeveral()
}

// TakeCensus moves the client to the store that most listed nodes belong to, unless another call has replaced last
// by now. It uses at most half of the time until deadline, and fails if no store has the most nodes.
func (c *Chooser) TakeCensus(ctx context.Context, last *Census, deadline time.Time, voters Voters) error {
	select {
	case c.counting <- struct{}{}:
		defer func() { <-c.counting }()
	case <-ctx.Done():
		return ctx.Err()
	}
	result := c.census.Load()
	if result == last {
		result = c.countNodes(ctx, min(censusLimit, time.Until(deadline)/2), voters)
		if err := ctx.Err(); err != nil {
			return err
		}
		if !result.tied && c.moveTo(result.store) {
			voters.Moved()
		}
		c.census.Store(result)
	}
	if result.tied {
		return ErrSplit
	}
	return nil
}

// countNodes asks all endpoints at once, until most of them agree or the time is up.
func (c *Chooser) countNodes(ctx context.Context, limit time.Duration, voters Voters) *Census {
	result, targets := &Census{store: c.Store(), at: time.Now()}, c.All()
	if result.store != "" {
		result.nodes = 1 // a node of it has served the client, even if it is silent now
	}
	if len(targets) == 1 {
		return result
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	votes := make(chan Vote, len(targets))
	for _, t := range targets {
		go func() { votes <- voters.Ask(ctx, t) }()
	}
	seen, nodes, addresses := map[Vote]bool{}, map[string]int{}, map[string]int{}
	for left := len(targets); left > 0 && (result.nodes < 2 || 2*addresses[result.store] <= len(targets)); left-- {
		v := <-votes
		addresses[v.Store]++
		if v.Store == "" || seen[v] {
			continue
		}
		seen[v] = true
		nodes[v.Store]++
		if nodes[v.Store] > result.nodes {
			result.store, result.nodes, result.tied = v.Store, nodes[v.Store], false
		} else if nodes[v.Store] == result.nodes && v.Store != result.store {
			result.tied = true
		}
	}
	return result
}
