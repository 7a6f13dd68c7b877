package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/fencekv/fencekv/cluster"
	"github.com/fencekv/fencekv/cluster/watch"
	"github.com/fencekv/fencekv/fsm"
)

// treeKeys are only written by transactions, which give all of them the same value.
var treeKeys = []string{"tree/x", "tree/y", "tree/z"}

// treeWriter writes or deletes the treeKeys in transactions.
func (w *simWorld) treeWriter(rng *rand.Rand, end time.Time) {
	for n := 0; time.Now().Before(end); n++ {
		id := fmt.Sprint("tree-", n)
		w.send(rng, id, func(string) fsm.Op {
			op := &fsm.Txn{Resource: "tree/"}
			for _, key := range treeKeys {
				if n%7 == 6 {
					op.Ops = append(op.Ops, &fsm.Delete{Key: key})
				} else {
					op.Ops = append(op.Ops, &fsm.Put{Key: key, Value: []byte(id)})
				}
			}
			return op
		})
		time.Sleep(time.Duration(rng.IntN(400)) * time.Millisecond)
	}
}

// follower watches all changes, on one node after the other.
type follower struct {
	w      *simWorld
	last   uint64 // it has all changes up to this revision
	values map[string]*fsm.Value

	watches, events, compacted int
}

// reports has the changes at each revision, as the first follower got them. All others must get the
// same.
type reports struct {
	mu         sync.Mutex
	byRevision map[uint64]string
}

// follow watches one node after the other until end.
func (f *follower) follow(rng *rand.Rand, c *reports, end time.Time) {
	for time.Now().Before(end) {
		if node := f.w.net.node(pick(rng, f.w.net.names)); node != nil {
			f.watch(node, c, time.Duration(rng.IntN(3_000))*time.Millisecond)
		}
		time.Sleep(time.Duration(rng.IntN(500)) * time.Millisecond)
	}
}

// watch watches a node for some time, or until the watch ends.
func (f *follower) watch(node *cluster.Node, c *reports, length time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	state, err := node.Read(ctx)
	cancel()
	if err != nil || state.Revision() < f.last {
		return
	}
	reader, err := node.Watch(context.Background(), "", f.last)
	if errors.Is(err, watch.ErrCompacted) {
		f.compacted++
		f.last, f.values = state.Revision(), valuesOf(state)
		reader, err = node.Watch(context.Background(), "", f.last)
	}
	if err != nil {
		return // the keys have changed so often that the changes are compacted again
	}
	defer reader.Close()
	f.watches++
	for limit := time.After(length); ; {
		select {
		case <-reader.Ready():
			events, upTo, err := reader.NewEvents()
			if err != nil {
				return
			}
			// The HTTP API checks the rights of a watch now. If the state were older than the
			// changes, it would send some from after a revocation.
			if state, _ := node.Stale(); state.Revision() < upTo {
				f.w.t.Errorf("got changes up to revision %d before the state had them, at %d", upTo, state.Revision())
			}
			for _, e := range events {
				f.apply(e, c)
			}
			f.last = upTo
		case <-node.Done():
			return
		case <-limit:
			return
		}
	}
}

func (f *follower) apply(e *watch.Event, c *reports) {
	if e.Revision <= f.last {
		f.w.t.Errorf("got revision %d after %d", e.Revision, f.last)
	}
	f.last = e.Revision
	f.events++
	text := ""
	for _, change := range e.Changes {
		v := change.Value
		if was := f.values[change.Key]; v.Version != 1 && (was == nil || v.Version != was.Version+1) {
			f.w.t.Errorf("got version %d of %s at revision %d after %+v", v.Version, change.Key, v.Revision, was)
		}
		f.values[change.Key] = v
		text += fmt.Sprintf("%s %d %q %t\n", change.Key, v.Version, v.Data, v.Deleted)
	}
	for _, key := range treeKeys {
		if a, b := f.values[treeKeys[0]], f.values[key]; a != nil && (b == nil || string(a.Data) != string(b.Data)) {
			f.w.t.Errorf("got half a transaction at revision %d: %+v and %+v", e.Revision, a, b)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if known, ok := c.byRevision[e.Revision]; ok && known != text {
		f.w.t.Errorf("followers got different changes at revision %d: %q and %q", e.Revision, known, text)
	}
	c.byRevision[e.Revision] = text
}

func valuesOf(state *fsm.State) map[string]*fsm.Value {
	values := map[string]*fsm.Value{}
	for e := range state.Entries("", "") {
		values[e.Key] = e.Now
	}
	return values
}

// checkFollowers lets every follower catch up once nobody writes any more. The changes it got must
// add up to the state of the store.
func (w *simWorld) checkFollowers(followers []*follower, c *reports) {
	least := leastToProve()
	for i, f := range followers {
		node := w.net.node(w.net.names[i%3])
		state, _ := node.Stale()
		f.watch(node, c, time.Second)
		if f.events < 4*least || f.watches < least {
			w.t.Errorf("a follower watched %d times and got %d revisions, too few to prove anything", f.watches, f.events)
		}
		w.t.Logf("follower: %d watches, %d revisions, %d times compacted", f.watches, f.events, f.compacted)
		same := func(a, b *fsm.Value) bool {
			return a.Revision == b.Revision && string(a.Data) == string(b.Data) && a.Deleted == b.Deleted
		}
		if !maps.EqualFunc(f.values, valuesOf(state), same) {
			w.t.Errorf("the changes that a follower got don't add up to the state of the store")
		}
	}
}
