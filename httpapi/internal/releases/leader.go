// Package releases stores the records of canaries while its node leads.
//
// Package canaries decides what they say. Each write depends on the revision of the old record, so a leader that was
// replaced changes nothing.
package releases

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/configuration/canaries"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/schema"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/coarse"
	"github.com/fencekv/fencekv/internal/trouble"
)

const (
	// roleInterval is how often a node looks whether it has become the leader, or has ceased to be.
	roleInterval = 200 * time.Millisecond
	// After a round, the leader pauses for a multiple of the time that it took to decide. So the reports of a large
	// fleet share few rounds, and a single write waits for none.
	pausePerWork = 9
	maxPause     = 200 * time.Millisecond
)

// Node is the part of a node that this package uses.
type Node interface {
	IsLeader() bool
	Read(ctx context.Context) (*fsm.State, error)
	Stale() (*fsm.State, time.Duration)
	Watch(ctx context.Context, prefix string, after uint64) (*watch.Watcher, error)
	Recent(after, upTo uint64) ([]*watch.Event, bool)
	Propose(ctx context.Context, patience time.Duration, c *fsm.Command) (fsm.Decision, error)
}

// NewIndex returns the index of a node.
func NewIndex(node Node, schemas *schema.Checker) *canaries.Index {
	return &canaries.Index{
		Recent: func(after, upTo uint64) (iter.Seq[fsm.Change], bool) {
			events, known := node.Recent(after, upTo)
			return func(yield func(fsm.Change) bool) {
				for _, e := range events {
					for _, change := range e.Changes {
						if !yield(change) {
							return
						}
					}
				}
			}, known
		},
		Fits: func(s *fsm.State, changes []history.KeyChange) bool {
			ops, _ := history.Ops(changes)
			return schemas.KeepsTrees(context.Background(), s, &fsm.Txn{Ops: ops})
		},
	}
}

// Leader keeps the records while its node leads.
type Leader struct {
	Node     Node
	Index    *canaries.Index
	Now      func() time.Time
	Troubles *trouble.Set
	Log      hclog.Logger
}

// Run returns when ctx has ended.
func (l *Leader) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-nextLook():
			if l.Node.IsLeader() {
				l.lead(ctx)
			} else {
				l.Troubles.End(trouble.Canaries, "") // the leader reports that
			}
		}
	}
}

func nextLook() <-chan time.Time { return time.After(coarse.Wait(roleInterval)) }

// lead returns when the node has ceased to lead, or must begin anew.
func (l *Leader) lead(ctx context.Context) {
	s, err := l.Node.Read(ctx) // the time limits of a trial must not run out on reports that are yet to be applied
	if err != nil {
		return
	}
	keeper, signal := &canaries.Keeper{Index: l.Index, Since: l.Now()}, &signal{node: l.Node}
	defer signal.close()
	for {
		began := time.Now()
		updates := keeper.Plan(s, l.Now())
		watchErr := signal.watch(ctx, append(keeper.Folders(), wire.RolloutPrefix), s.Revision())
		pause := time.After(min(pausePerWork*time.Since(began), maxPause))
		l.store(ctx, s.Level(), keeper, updates)
		l.reportProblem(keeper)
		if watchErr != nil || !l.awaitWork(ctx, signal, keeper.DueAt()) {
			return
		}
		<-pause
		signal.clear()
		s, _ = l.Node.Stale()
	}
}

// awaitWork returns false if the node must stop leading. dueAt may be zero.
func (l *Leader) awaitWork(ctx context.Context, signal *signal, dueAt time.Time) bool {
	for l.Node.IsLeader() {
		select {
		case <-ctx.Done():
			return false
		case <-signal.ready():
			return true
		case <-nextLook():
			if !dueAt.IsZero() && !l.Now().Before(dueAt) {
				return true
			}
		}
	}
	return false
}

func (l *Leader) reportProblem(keeper *canaries.Keeper) {
	service, count, why := keeper.Problem()
	if why == nil {
		l.Troubles.End(trouble.Canaries, "")
		return
	}
	l.Troubles.Report(l.Log, trouble.Canaries, "", "services", count, "layers", service.Layers(), "error", why)
}

// signal says that a key under some prefixes has changed. The index learns which one.
type signal struct {
	node     Node
	prefixes []string
	watchers []*watch.Watcher
}

// watch follows some prefixes from a revision on. There must be at least one.
func (g *signal) watch(ctx context.Context, prefixes []string, after uint64) error {
	if slices.Equal(prefixes, g.prefixes) {
		return nil
	}
	g.close()
	for _, prefix := range prefixes {
		w, err := g.node.Watch(ctx, prefix, after)
		if err != nil {
			return err
		}
		if len(g.watchers) > 0 {
			w.ShareReady(g.watchers[0])
		}
		g.watchers = append(g.watchers, w)
	}
	g.prefixes = prefixes
	return nil
}

func (g *signal) ready() <-chan struct{} { return g.watchers[0].Ready() }

// clear drops the events so far. After a restore or too many of them, the next watch begins anew.
func (g *signal) clear() {
	for _, w := range g.watchers {
		if _, _, err := w.NewEvents(); err != nil {
			g.prefixes = nil
		}
	}
}

func (g *signal) close() {
	for _, w := range g.watchers {
		w.Close()
	}
	g.prefixes, g.watchers = nil, nil
}
