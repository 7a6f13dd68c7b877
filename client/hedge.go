package client

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/fencekv/fencekv/client/internal/fault"
	"github.com/fencekv/fencekv/client/internal/links"
	"github.com/fencekv/fencekv/client/internal/nodes"
	"github.com/fencekv/fencekv/client/internal/traffic"
	"github.com/fencekv/fencekv/client/internal/ways"
)

// This file has the rule for a renewal that gets no prompt response. Its node may be frozen, or forward to
// a frozen leader, or just be slow. So the try stays under way, and the client sends copies:
//
//  1. After each hedgeAfter, one more node gets a copy.
//  2. A node whose copy has failed gets the next one after a short pause.
//  3. A node that stays silent for repeatAfter gets another one, over a new connection if the budget has one.
//  4. At a lossy target, the first copies follow each other quickly, see ways.Pair.IsLossy.
//
// The first copy that the store decides on counts, and later calls go to its node. test/clients/contract
// holds every client to this.

func (l *Lease) hedgeAfter() time.Duration {
	if l.traffic == traffic.Patient {
		return reportHedgeAfter
	}
	return min(max(l.ttl/20, 100*time.Millisecond), time.Second)
}

// repeatAfter returns when node gets its next copy, if the renewal has had so many tries.
func (l *Lease) repeatAfter(node nodes.Target, tries int) time.Duration {
	if l.traffic == traffic.Patient { // when all others have had a copy
		return reportHedgeAfter * time.Duration(len(l.client.nodes.All()))
	}
	usual := max(l.ttl/6, 250*time.Millisecond)
	if tries <= ways.QuickCopies && l.client.ways.At(node).IsLossy() {
		return min(usual, ways.QuickCopyAfter)
	}
	return usual
}

// renewalCopy is one try of a hedged renewal.
type renewalCopy struct {
	node nodes.Target
	sent time.Time
}

// hedge waits for first, a renewal that went to node at sent, and sends copies meanwhile. It returns when the
// store has decided on one, or when all have failed. The others continue, and so find out which nodes are faulty.
//
// conn is the link of first, or nil. While that answers earlier renewals, its node is only busy, and copies would
// add to the load.
func (l *Lease) hedge(ctx context.Context, node nodes.Target, conn *links.Conn, sent time.Time, first func() error) error {
	type ending struct {
		*renewalCopy
		err error
	}
	ended, over := make(chan ending), make(chan struct{})
	defer close(over)
	var open []*renewalCopy // the oldest is first
	tries := 0
	due := map[nodes.Target]time.Time{} // when the nodes that have had a copy get the next one
	start := func(node nodes.Target, sent time.Time, try func() error) {
		own := &renewalCopy{node, sent}
		open = append(open, own)
		tries++
		due[node] = sent.Add(l.repeatAfter(node, tries))
		go func() {
			select {
			case ended <- ending{own, try()}:
			case <-over:
			}
		}()
	}
	start(node, sent, first)
	widenAt, pause := sent.Add(l.hedgeAfter()), l.newBackoff()
	var busyUntil time.Time
	excused := false // a pause of this process has delayed the copies once
	for {
		tried := slices.Collect(maps.Keys(due))
		next := slices.MinFunc(tried, func(a, b nodes.Target) int { return due[a].Compare(due[b]) })
		at := due[next]
		if fresh, _ := l.client.nodes.Next(l.copyRouting(), tried); due[fresh].IsZero() && !at.Before(widenAt) {
			next, at = fresh, widenAt
		}
		if at.Before(busyUntil) {
			at = busyUntil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case e := <-ended:
			if e.err == nil && e.node != node {
				l.client.nodes.MoveOn(l.traffic, node, e.node)
			}
			index := slices.Index(open, e.renewalCopy)
			if e.err == nil && l.traffic == traffic.Urgent {
				overtook := slices.ContainsFunc(open[:index], func(c *renewalCopy) bool { return c.node == e.node })
				l.client.ways.At(e.node).NoteRenewal(e.sent, overtook)
			}
			open = slices.Delete(open, index, index+1)
			if e.err == nil || leaseEnded(e.err) || len(open) == 0 {
				return e.err
			}
			again := time.Now().Add(nextPause(pause, e.err))
			hasNewer := slices.ContainsFunc(open[index:], func(c *renewalCopy) bool { return c.node == e.node })
			if hasNewer && CodeOf(e.err) == "" { // the timeouts of old copies must not keep putting the next one off
				again = earlier(again, due[e.node])
			}
			due[e.node] = again
		case <-time.After(time.Until(at)):
			now := time.Now()
			if !excused && fault.Overslept(at) { // the response may be waiting to be read
				excused, busyUntil = true, now.Add(l.hedgeAfter())
				continue
			}
			if busyUntil = conn.AdvancedTo(sent).Add(l.hedgeAfter()); now.Before(busyUntil) {
				continue
			}
			if busyUntil = now.Add(l.patienceWith(node, sent, tries)); now.Before(busyUntil) {
				continue
			}
			if due[next].IsZero() {
				widenAt = now.Add(l.hedgeAfter())
			}
			start(next, now, func() error {
				l.wayTo(next).ReplaceIfSilent(ctx, l.traffic)
				return l.renewAtNode(ctx, next)
			})
		}
	}
}

// wayTo returns the way whose link takes the renewals to endpoint.
func (l *Lease) wayTo(endpoint nodes.Target) *ways.Way {
	if l.traffic == traffic.Patient {
		return l.client.ways.At(endpoint).Shared
	}
	return l.client.ways.At(endpoint).ForRenewal(l.client.AuthToken())
}
