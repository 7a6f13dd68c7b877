package canaries

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// testStore is a store without access control, which remembers all its changes.
type testStore struct {
	t       testing.TB
	s       *fsm.State
	now     time.Time
	changes []fsm.Change
}

var testEpoch = time.UnixMilli(1_800_000_000_000)

func newTestStore(t testing.TB) *testStore {
	w := &testStore{t: t, s: fsm.New(), now: testEpoch}
	w.apply(&fsm.Raise{Level: fsm.KnownLevel()})
	w.apply(&fsm.FoundCluster{ClusterID: "test"})
	return w
}

func (w *testStore) newID() string { return fmt.Sprint("id-", w.s.Index()) }

func (w *testStore) apply(op fsm.Op) fsm.Decision {
	w.t.Helper()
	d := w.try(fsm.Request{}, op)
	if d.Outcome == fsm.OutcomeRefused {
		w.t.Fatalf("the store refuses %s of %s: %s", d.Op, d.Resource, d.Code)
	}
	return d
}

func (w *testStore) try(r fsm.Request, op fsm.Op) fsm.Decision {
	r.ID = w.newID()
	c := fsm.NewCommand(r, op)
	c.Stamp = fsm.Stamp{Term: 1, ClockMs: w.now.Sub(testEpoch).Milliseconds(), WallMs: w.now.UnixMilli()}
	b := w.s.Begin()
	d := b.Apply(fsm.Position{Index: w.s.Index() + 1, Term: 1}, c)
	w.s, w.changes = b.State(), append(w.changes, b.Changes()...)
	return d
}

func (w *testStore) put(key string) uint64 {
	return w.apply(&fsm.Put{Key: key, Value: []byte(w.newID())}).Revision
}

func (w *testStore) recent(after, upTo uint64) (iter.Seq[fsm.Change], bool) {
	countUpTo := func(revision uint64) int {
		return sort.Search(len(w.changes), func(n int) bool { return w.changes[n].Value.Revision > revision })
	}
	return slices.Values(w.changes[countUpTo(after):countUpTo(upTo)]), true
}

func (w *testStore) store(updates []Update) {
	for batch := range slices.Chunk(updates, 100) {
		w.apply(Command(w.s.Level(), "", batch).Op)
	}
}

// settle lets a keeper store records until it is content.
func (w *testStore) settle(k *Keeper) {
	for updates := k.Plan(w.s, w.now); len(updates) > 0; updates = k.Plan(w.s, w.now) {
		for _, u := range updates {
			if d := w.try(fsm.Request{}, Command(w.s.Level(), "", []Update{u}).Op); d.Outcome == fsm.OutcomeRefused {
				k.Refused(u, errors.New(string(d.Code)), w.now)
			}
		}
	}
}

// testConsumer is one process of a service.
type testConsumer struct {
	wire.ConsumerReport
	service Service
	key     string
	lease   fsm.Decision
}

// start returns a consumer that is healthy with the newest keys.
func (w *testStore) start(layers ...string) *testConsumer {
	c := &testConsumer{service: newService("", layers)}
	c.key = c.service.reports() + w.newID()
	c.ConsumerReport = wire.ConsumerReport{
		Name: c.key, Prefixes: layers, Stages: true, HasCheck: true, State: wire.ConsumerHealthy, Revision: w.s.Revision(), Running: w.s.Revision(),
	}
	c.lease = w.apply(&fsm.Acquire{Resource: c.key, Holder: "test", LeaseID: w.newID(), TTLMs: time.Hour.Milliseconds(), Put: c.report(), Replace: true})
	return c
}

func (c *testConsumer) report() *fsm.Put {
	value, _ := json.Marshal(c.ConsumerReport)
	return &fsm.Put{Key: c.key, Value: value, ContentType: wire.TypeJSON}
}

func (w *testStore) verdict(x *Index, s *fsm.State, c *testConsumer) Verdict {
	return x.Verdict(s, c.service, Caller{Key: c.key, Life: Runs, Now: w.now})
}

// report says that a consumer is in some state with the keys that it gets now.
func (w *testStore) report(x *Index, c *testConsumer, state string) {
	c.State, c.Revision, c.Held = state, w.s.Revision(), nil
	if hold := w.verdict(x, w.s, c).Hold; hold != nil {
		c.Held = hold.Held
	}
	if state == wire.ConsumerHealthy {
		c.Running, c.RunningHeld = c.Revision, c.Held
	}
	put := c.report()
	put.Token = c.lease.Token
	w.apply(put)
}

func (w *testStore) stop(c *testConsumer) {
	w.apply(&fsm.Release{Resource: c.key, LeaseID: c.lease.LeaseID})
}
