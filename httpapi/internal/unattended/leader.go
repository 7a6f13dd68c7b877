// Package unattended continues the rollouts of apply --unattended whose pipeline is gone.
//
// The leader searches the store for such orphans, and runs package steering for each, as the pipeline did. It keeps
// nothing that another leader would need. Three rules make that safe:
//
//  1. It acts as the principal that has stored the record, so the log refuses what that one couldn't do.
//  2. Each write depends on the record's revision, and on the tree that it has last read. So everybody else wins,
//     and so does a newer leader, whose first step is to write the record.
//  3. It holds the lock of the prefix only for a write, and gives way to anybody who has just had it.
package unattended

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/store"
)

const searchInterval = 2 * time.Second

// Leader continues rollouts while its node leads.
type Leader struct {
	Node interface {
		IsLeader() bool
		Read(ctx context.Context) (*fsm.State, error)
		Stale() (*fsm.State, time.Duration)
	}
	Name      string // of the node
	Now       func() time.Time
	Submitter *store.Submitter
	Log       hclog.Logger

	// These two do what the routes of rollouts do.
	CompleteQuery func(ctx context.Context, state *fsm.State, who fsm.Who, q rollouts.Query) rollouts.Query
	PlanAbort     func(state *fsm.State, prefix string, r *rollouts.Live) ([]history.KeyChange, error)

	// The other fields are owned by the goroutine of Run.
	waiting map[rolloutID]*orphan
	running map[rolloutID]bool
	ended   chan *orphan

	runs atomic.Int64 // how many there are now
}

type rolloutID struct {
	prefix string
	token  uint64
}

// orphan is what the leader remembers of a rollout between two runs. A run owns it until it ends.
type orphan struct {
	rolloutID
	turn    turn
	refused uint64 // revision of the record with which the store has refused a run
}

// Run returns when ctx has ended, and all runs have released their locks.
func (l *Leader) Run(ctx context.Context) {
	l.running, l.ended = map[rolloutID]bool{}, make(chan *orphan)
	l.waiting = map[rolloutID]*orphan{}
	ticker := time.NewTicker(searchInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			for range len(l.running) {
				<-l.ended
			}
			return
		case o := <-l.ended:
			delete(l.running, o.rolloutID)
			l.waiting[o.rolloutID] = o
		case <-ticker.C:
			l.search(ctx)
		}
	}
}

// search starts a run for each orphan whose turn has come. Runs check everything again, so an old state will do.
func (l *Leader) search(ctx context.Context) {
	known := l.waiting
	l.waiting = map[rolloutID]*orphan{}
	if !l.Node.IsLeader() {
		return
	}
	state, _ := l.Node.Stale()
	for prefix, r := range rollouts.Entrusted(state) {
		id := rolloutID{prefix, r.Token}
		if l.running[id] || !r.IsOrphan(state, prefix, l.Now()) {
			continue
		}
		o := known[id]
		if o == nil {
			o = &orphan{rolloutID: id, turn: newTurn(prefix, r.Token)}
		}
		o.turn.observe(state)
		if !o.turn.hasCome() || o.refused == r.Value.Revision {
			l.waiting[id] = o
			continue
		}
		l.running[id] = true
		run := newRun(l, o, state, r)
		go func() {
			run.perform(ctx)
			l.ended <- o
		}()
	}
}

// stretch lengthens a run's pause as the number of runs grows, so that all together read only about 16 statuses a
// second. The pause stays short enough to renew the lease.
func (l *Leader) stretch(pause time.Duration) time.Duration {
	const unhurried = 16
	return min(pause*time.Duration(1+l.runs.Load()/unhurried), renewInterval)
}
