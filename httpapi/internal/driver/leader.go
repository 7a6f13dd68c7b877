// Package driver steers all rollouts while its node leads.
//
// It runs package steering for each record that asks for it, whether the job lives or not. It keeps nothing that
// another leader would need. Three rules make that safe:
//
//  1. It acts as the principal that has stored the record, so the log refuses what that one couldn't do.
//  2. Each write depends on the record's revision. So an abort, an accept and the next job win.
//  3. It writes keys of the tree only to undo the change of a job that is gone, and takes their lock for that.
package driver

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// searchInterval is how often the leader looks for rollouts that nobody steers. It notices a new record at once.
const searchInterval = 2 * time.Second

// Leader steers rollouts while its node leads.
type Leader struct {
	Node interface {
		IsLeader() bool
		Read(ctx context.Context) (*fsm.State, error)
		Stale() (*fsm.State, time.Duration)
		Watch(ctx context.Context, prefix string, after uint64) (*watch.Watcher, error)
	}
	Name      string           // of the node
	Now       func() time.Time // on which the nodes agree
	Submitter *store.Submitter
	Log       hclog.Logger

	// These two do what the routes of rollouts do.
	CompleteQuery func(ctx context.Context, state *fsm.State, who fsm.Who, q rollouts.Query) rollouts.Query
	PlanAbort     func(state *fsm.State, prefix string, r *rollouts.Live) ([]history.KeyChange, error)

	// These are owned by the goroutine of Run.
	running map[rolloutID]bool
	refused map[string]uint64 // by prefix, the revision of a record with which the store has refused a run
	ended   chan *run
	watcher *watch.Watcher // nil unless the node leads

	runs atomic.Int64 // how many there are now
}

// rolloutID has the revision of the change, because jobs under one lock of their caller share a token.
type rolloutID struct {
	prefix   string
	token    uint64
	revision uint64
}

func idOf(prefix string, live *rollouts.Live) rolloutID {
	return rolloutID{prefix, live.Token, live.Revision}
}

// Run returns when ctx has ended, and all runs have released their locks.
func (l *Leader) Run(ctx context.Context) {
	l.running, l.refused, l.ended = map[rolloutID]bool{}, map[string]uint64{}, make(chan *run)
	ticker := time.NewTicker(searchInterval)
	defer ticker.Stop()
	defer l.stopWatching()
	for {
		var written <-chan struct{}
		if l.watcher != nil {
			written = l.watcher.Ready()
		}
		select {
		case <-ctx.Done():
			for range len(l.running) {
				<-l.ended
			}
			return
		case r := <-l.ended:
			delete(l.running, r.rolloutID)
			if r.isRefused {
				l.refused[r.prefix] = r.recorded
			}
		case <-written:
			l.startWritten(ctx)
		case <-ticker.C:
			l.search(ctx)
		}
	}
}

// search starts a run for each rollout that needs one.
func (l *Leader) search(ctx context.Context) {
	if !l.Node.IsLeader() {
		l.stopWatching()
		return
	}
	state, _ := l.Node.Stale()
	if l.watcher == nil {
		l.watcher, _ = l.Node.Watch(ctx, wire.RolloutPrefix, state.Revision()) // or the next search tries again
	}
	for prefix := range rollouts.Entrusted(state) {
		l.start(ctx, state, prefix)
	}
}

// startWritten is search for the records that have just been written.
func (l *Leader) startWritten(ctx context.Context) {
	events, _, err := l.watcher.NewEvents()
	if err != nil {
		l.stopWatching()
	}
	for _, event := range events {
		for _, change := range event.Changes {
			if prefix, isRecord := rollouts.PrefixOfRecord(change.Key); isRecord {
				delete(l.refused, prefix)
				state, _ := l.Node.Stale()
				l.start(ctx, state, prefix)
			}
		}
	}
}

func (l *Leader) stopWatching() {
	if l.watcher != nil {
		l.watcher.Close()
		l.watcher = nil
	}
}

// start begins a run, unless the rollout has one or needs none. A run checks everything again, so an old state will do.
func (l *Leader) start(ctx context.Context, state *fsm.State, prefix string) {
	live := rollouts.Read(state, prefix)
	if live.Settings(state, prefix, l.Now()) == nil {
		return
	}
	id := idOf(prefix, live)
	if l.running[id] || l.refused[prefix] == live.Value.Revision {
		return
	}
	l.running[id] = true
	r := &run{rolloutID: id, leader: l, log: l.Log.With("prefix", prefix, "revision", live.Revision)}
	go func() {
		r.perform(ctx)
		l.ended <- r
	}()
}

// stretch lengthens a run's pause as the number of runs grows, so that all together read only about 16 statuses a
// second. The pause stays short enough to renew the lease.
func (l *Leader) stretch(pause time.Duration) time.Duration {
	const unhurried = 16
	return min(pause*time.Duration(1+l.runs.Load()/unhurried), renewInterval)
}
