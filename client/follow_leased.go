package client

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fencekv/fencekv/client/internal/nodes"
)

// KeepLeased is for a Follow of keys that expire, such as a list of live servers. A restore, a new
// cluster or an outage can remove those keys although the servers run. With this option, such keys stay
// in the Tree and have [TreeKey.Missing] set. They stay until they are back, but at most for ten seconds
// after contact has returned. All other changes arrive at once.
//
// An outage counts from three seconds on. To notice it, Follow reads one key every 1.5 seconds while the
// Tree has keys that expire.
//
// last is the Tree that your program has used so far, for example one that it has saved, or nil.
func KeepLeased(last *Tree) FollowOption {
	return func(f *follower) {
		f.grace = &grace{client: f.watch.client}
		if last != nil {
			f.grace.start = &Tree{Revision: last.Revision, StoreID: last.StoreID, Keys: maps.Clone(last.Keys)}
			maps.DeleteFunc(f.grace.start.Keys, func(key string, _ TreeKey) bool { return !strings.HasPrefix(key, f.watch.prefix) })
			f.configured = f.grace.start.isConfigured()
		}
	}
}

const (
	// graceTime is how long keys may be missing after a break.
	graceTime = 10 * time.Second
	// aftermath is how long after a break an expiry is still blamed on it. By then, a key with the usual
	// TTL of five seconds was renewed or has expired.
	aftermath = 6 * time.Second

	// A registration renews as often as probeInterval, and survives an outage of maxProbeGap.
	probeInterval, maxProbeGap = 1500 * time.Millisecond, 3 * time.Second
)

var errContactLost = errors.New("the cluster has not responded for a while")

// grace decides which keys KeepLeased keeps. A break is a restore, another store or a loss of contact.
// It ends with a read of all keys, because a watch would replay each expiry before the key's return.
//
// Only the goroutine of Follow uses it. A nil grace keeps nothing.
type grace struct {
	client *Client
	start  *Tree  // of KeepLeased; nil after the first read
	probe  *probe // nil while no key expires

	returned time.Time // when the latest break ended
	before   uint64    // keys up to this revision were not written since that break began
}

// afterRead adds the keys of last to t that must stay. t was just read, and last may be nil.
func (g *grace) afterRead(ctx context.Context, last, t *Tree) {
	if g == nil {
		return
	}
	broke := g.contactLost()
	g.stop() // the read has shown contact
	if g.start != nil {
		last, g.start = g.start, nil
		broke = last.hasKey(func(_ string, k TreeKey) bool { return k.Missing })
	}
	if last == nil {
		return
	}
	gone := func(key string, k TreeKey) bool {
		_, exists := t.Keys[key]
		return k.Leased && !exists
	}
	switch {
	case nodes.DifferentStores(last.StoreID, t.StoreID) || t.Revision < last.Revision:
		g.returned, g.before, broke = time.Now(), 0, true
	case broke || last.hasKey(gone) && g.restoredBetween(ctx, last, t):
		g.returned, g.before, broke = time.Now(), last.Revision, true
	}
	for key, k := range last.Keys {
		if gone(key, k) && (broke || k.Missing && time.Since(g.returned) < graceTime || g.expiredInAftermath(k)) {
			k.Missing = true
			t.Keys[key] = k
		}
	}
}

// restoredBetween reports whether a backup may have been restored between two trees of one store.
// Revisions continue at the floor of tokens that a restore sets.
func (g *grace) restoredBetween(ctx context.Context, last, t *Tree) bool {
	ctx, cancel := context.WithTimeout(ctx, maxProbeGap)
	defer cancel()
	for ctx.Err() == nil {
		status, err := g.client.Status(ctx)
		if err != nil {
			break
		}
		if status.Revision >= t.Revision {
			return last.Revision+1 < status.Floor
		}
		waitFor(ctx, 100*time.Millisecond) // this node is behind
	}
	return true
}

// keeps reports whether the key k stays although a watch has brought its deletion. If k was missing
// already, it has come back and left again.
func (g *grace) keeps(k TreeKey, deletion WatchedKey) bool {
	return g != nil && k.Leased && !k.Missing && deletion.Expired && (g.contactLost() || g.expiredInAftermath(k))
}

func (g *grace) expiredInAftermath(k TreeKey) bool {
	return !k.Missing && k.Revision <= g.before && time.Since(g.returned) < aftermath
}

// end returns a channel that fires when the missing keys of t must go. It is nil if there are none.
func (g *grace) end(t *Tree) <-chan time.Time {
	if g == nil || !t.hasKey(func(_ string, k TreeKey) bool { return k.Missing }) {
		return nil
	}
	return time.After(time.Until(g.returned.Add(graceTime)))
}

// withoutMissing returns a copy of t without the keys that the store lacks.
func (t *Tree) withoutMissing() *Tree {
	next := &Tree{Revision: t.Revision, StoreID: t.StoreID, Keys: maps.Clone(t.Keys)}
	maps.DeleteFunc(next.Keys, func(_ string, k TreeKey) bool { return k.Missing })
	return next
}

// probeFor makes sure that a probe runs if, and only if, t has keys that expire.
func (g *grace) probeFor(ctx context.Context, t *Tree) {
	if g == nil || g.contactLost() {
		return
	}
	for key, k := range t.Keys {
		if k.Leased {
			if g.probe == nil {
				g.probe = startProbe(ctx, g.client, key)
			}
			return
		}
	}
	g.stop()
}

func (g *grace) stop() {
	if g != nil && g.probe != nil {
		g.probe.cancel()
		<-g.probe.ended
		g.probe = nil
	}
}

// contactLost reports whether there was an outage since all keys were read.
func (g *grace) contactLost() bool { return g != nil && g.probe != nil && g.probe.failed() }

// lost returns a channel that is closed when contactLost becomes true.
func (g *grace) lost() <-chan struct{} {
	if g == nil || g.probe == nil {
		return nil
	}
	return g.probe.ended
}

// probe reads a key again and again, and ends when the cluster doesn't respond in time. A watch can't
// show a short outage, because it is silent for ten seconds at the best of times.
type probe struct {
	heard  atomic.Pointer[time.Time]
	cancel context.CancelFunc
	ended  chan struct{}
}

func startProbe(ctx context.Context, c *Client, key string) *probe {
	ctx, cancel := context.WithCancel(ctx)
	p := &probe{cancel: cancel, ended: make(chan struct{})}
	p.heard.Store(new(time.Now()))
	go func() {
		defer close(p.ended)
		timeout := time.AfterFunc(maxProbeGap, cancel)
		defer timeout.Stop()
		for waitFor(ctx, probeInterval); ctx.Err() == nil; waitFor(ctx, probeInterval) {
			_, err := c.Get(ctx, key)
			if _, none := errors.AsType[*NotFoundError](err); err != nil && !none || p.failed() {
				return
			}
			p.heard.Store(new(time.Now()))
			timeout.Reset(maxProbeGap)
		}
	}()
	return p
}

// failed looks at the clock as well, because changes can overtake the timeout after a pause of the process.
func (p *probe) failed() bool {
	select {
	case <-p.ended:
		return true
	default:
		return time.Since(*p.heard.Load()) > maxProbeGap
	}
}
