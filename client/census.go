package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/httpapi/wire/link"
	"github.com/fencekv/fencekv/internal/calltrace"
)

const (
	censusLimit  = 2 * time.Second // for silent endpoints
	recountAfter = time.Minute     // if only one node has responded
)

var errSplit = errors.New("the endpoints belong to different clusters, and none has the most nodes\n" +
	"Run fencekv status, and list the nodes of one cluster only. After a recovery, stop the old cluster's nodes")

// census is the result of asking all endpoints for their store. It never changes.
type census struct {
	store string // that most nodes have named
	nodes int    // how many
	tied  bool   // another store has as many
	at    time.Time
}

// allows reports whether the client may take locks from store without asking again. c may be nil.
func (c *census) allows(store string) bool {
	return c != nil && !c.tied && c.store == store && (c.nodes > 1 || time.Since(c.at) < recountAfter)
}

func (op *Call) needsCensus(ctx context.Context) bool {
	if op.Endpoint != "" || op.Path == wire.RouteStatus || op.Path == wire.RouteLogin { // a census needs those
		return false
	}
	acquires := op.compact != nil && op.compact.Op == link.Acquire || strings.HasPrefix(op.Path, wire.RouteAcquire)
	return calltrace.WantsCensus(ctx) || acquires && !op.traffic.follows() // a report belongs to the store that is followed
}

// chooseCluster moves the client to the cluster that most of its endpoints belong to, before op takes a lock.
func (c *Client) chooseCluster(ctx context.Context, op *Call) error {
	last := c.census.Load()
	if last.allows(c.endpoints.ownStore()) || !c.endpoints.mayHaveSeveral() {
		return nil
	}
	if _, err := c.newRequestBase(ctx, op); err != nil { // waits for a node, and resolves its name
		return err
	}
	err := c.updateCensus(ctx, op, last)
	if err == nil && c.census.Load().tied {
		err = errSplit
	}
	if err != nil {
		return op.finalError(c.nextEndpoint().url, &tryError{err: err}, true, op.resent)
	}
	return nil
}

// updateCensus replaces last, unless another call does so first.
func (c *Client) updateCensus(ctx context.Context, op *Call, last *census) error {
	select {
	case c.counting <- struct{}{}:
		defer func() { <-c.counting }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if c.census.Load() != last {
		return nil
	}
	end, _ := ctx.Deadline()
	result := c.countNodes(ctx, min(censusLimit, time.Until(earlier(op.deadline, end))/2))
	if err := ctx.Err(); err != nil {
		return err
	}
	if !result.tied && c.endpoints.moveTo(result.store) {
		c.mu.Lock()
		c.seen.known = false
		c.mu.Unlock()
	}
	c.census.Store(result)
	return nil
}

// vote is a node and its store. A node with several addresses has one vote.
type vote struct{ store, node string }

// countNodes asks all endpoints at once, until most of them agree or the time is up.
func (c *Client) countNodes(ctx context.Context, limit time.Duration) *census {
	result, targets := &census{store: c.endpoints.ownStore(), at: time.Now()}, c.endpoints.all()
	if result.store != "" {
		result.nodes = 1 // a node of it has served the client, even if it is silent now
	}
	if len(targets) == 1 {
		return result
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	votes := make(chan vote, len(targets))
	for _, t := range targets {
		go func() { votes <- c.askStore(ctx, t) }()
	}
	seen, nodes, addresses := map[vote]bool{}, map[string]int{}, map[string]int{}
	for left := len(targets); left > 0 && (result.nodes < 2 || 2*addresses[result.store] <= len(targets)); left-- {
		v := <-votes
		addresses[v.store]++
		if v.store == "" || seen[v] {
			continue
		}
		seen[v] = true
		nodes[v.store]++
		if nodes[v.store] > result.nodes {
			result.store, result.nodes, result.tied = v.store, nodes[v.store], false
		} else if nodes[v.store] == result.nodes && v.store != result.store {
			result.tied = true
		}
	}
	return result
}

// askStore sends no secret, because everybody gets the status. A node that refuses even that can grant
// no lock, and has no vote.
func (c *Client) askStore(ctx context.Context, t target) vote {
	if conn := c.ways.at(t).shared.currentLink(c.AuthToken()); conn != nil && conn.store != "" { // that saves a handshake
		return vote{conn.store, conn.nodeName()}
	}
	response, err := c.sendHTTP(ctx, &Call{Method: http.MethodGet, Path: wire.RouteStatus}, t, "")
	if err != nil {
		return vote{}
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, 1<<20) // so that the connection can be used again
	if response.StatusCode != http.StatusOK {
		return vote{}
	}
	return vote{response.Header.Get(wire.HeaderStore), response.Header.Get(wire.HeaderNode)}
}
