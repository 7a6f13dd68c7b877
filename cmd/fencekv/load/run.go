// Package load offers load to a cluster and measures what it answers.
package load

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Options say what a run does, to which keys and how fast.
type Options struct {
	Loop
	Work      string // Put, Get or Lock
	ValueSize int    // bytes
	Plain     bool   // writes without a token
	Stale     bool   // reads of the node's own state
	Keep      bool   // leave the keys for the next run

	Config      client.Config
	To          string // ToLeader, ToFollowers or ToAll
	Connections int    // Go clients for each node, which the callers share
}

// Kinds of work.
const (
	Put  = "put"
	Get  = "get"
	Lock = "lock"
)

// Where requests go.
const (
	ToLeader    = "leader"
	ToFollowers = "followers"
	ToAll       = "all"
)

// Run offers the load and reports what came of it. If it cannot delete its keys
// afterwards, it returns both a report and an error.
func Run(ctx context.Context, o Options) (*Report, error) {
	control, err := client.New(o.Config)
	if err != nil {
		return nil, err
	}
	b := &bench{Options: o, control: control}
	defer b.close()
	nodes, err := targets(ctx, control, o.To)
	if err != nil {
		return nil, err
	}
	if err := b.connect(nodes); err != nil {
		return nil, err
	}
	fill, err := b.missesKeys(ctx)
	if err != nil {
		return nil, err
	}
	finish := func() error { return nil }
	if o.Work == Put || fill {
		ttl := min(o.Warmup+o.Duration+time.Minute, fsm.MaxTTLMs*time.Millisecond)
		if finish, err = b.claimKeys(ctx, ttl); err != nil {
			return nil, err
		}
	}
	if fill {
		filling := Loop{Clients: 64, Duration: time.Hour, Count: o.Keys, Prefix: o.Prefix, Keys: o.Keys, Sequential: true}
		err = filling.Run(ctx, b.put).Err()
	}
	if err != nil {
		return nil, errors.Join(err, finish())
	}
	name, operate := b.operation()
	began := time.Now()
	report := o.Run(ctx, operate)
	report.Throttled = throttledSince(ctx, control, nodes, began)
	report.Work, report.Nodes, report.ValueSize = name, nodes, o.ValueSize
	if err = ctx.Err(); err != nil {
		report = nil
	}
	return report, errors.Join(err, finish())
}

// throttledSince returns how one of the nodes has throttled the client's principal, or nil.
func throttledSince(ctx context.Context, c *client.Client, nodes []string, began time.Time) *wire.Throttled {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // the report must not wait for a node that is down
	defer cancel()
	for _, node := range nodes {
		var me wire.Caller
		a, err := c.Do(ctx, client.Call{Method: http.MethodGet, Path: wire.RouteWhoami, Endpoint: node})
		if err == nil && json.Unmarshal(a.Body, &me) == nil && me.Throttled != nil && me.Throttled.AgoMs <= time.Since(began).Milliseconds() {
			return me.Throttled
		}
	}
	return nil
}

// targets asks the cluster for its members and returns those to send to. A
// cluster that has just been formed may not have their addresses on record yet.
func targets(ctx context.Context, c *client.Client, to string) ([]string, error) {
	for deadline := time.Now().Add(5 * time.Second); ; {
		nodes, more, err := askTargets(ctx, c, to)
		if err == nil && more && time.Now().Before(deadline) && pause(ctx, 20*time.Millisecond) {
			continue
		}
		if err == nil && len(nodes) == 0 {
			err = fmt.Errorf("the cluster has no node for --to %s", to)
		}
		return nodes, err
	}
}

// askTargets returns the nodes to send to that are on record; more if there are
// others that are not.
func askTargets(ctx context.Context, c *client.Client, to string) (nodes []string, more bool, err error) {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return nil, false, err
	}
	for _, m := range cluster.Members {
		if m.Replica || to == ToLeader && !m.Leader || to == ToFollowers && m.Leader {
			continue
		}
		if m.HTTPAddress == "" {
			more = true
			continue
		}
		base, err := wire.ParseEndpoint(m.HTTPAddress)
		if err != nil {
			return nil, false, fmt.Errorf("address of %s: %w", m.Name, err)
		}
		if err := c.CheckPrivate(base); err != nil && c.AuthToken() != "" {
			return nil, false, err
		}
		nodes = append(nodes, base.String())
	}
	return nodes, more, nil
}
