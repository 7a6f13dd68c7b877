package sql_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/fencekv/fencekv/test/kit/harness"
)

var (
	seed      = flag.Uint64("seed", 1, "seed of TestRandomHolders; it repeats the choices, but not their timing")
	takeovers = flag.Int("takeovers", 10, "number of holders in TestRandomHolders")
)

// If this fails, some mix of pauses, resets and DDL lets a row commit after the next holder has started,
// loses a row, or keeps a holder from working.
func TestRandomHolders(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.owner.must(`CREATE SEQUENCE places; CREATE TABLE log (place bigint DEFAULT nextval('places'), token bigint)`)
		s.protect("postgres", "log")
		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var run randomRun
		atTakeover := map[uint64]string{}
		const older = `SELECT count(*) FROM log WHERE token < $1`
		for round := range *takeovers {
			h := s.takeOver(daily)
			run.newest.Store(h.lease.Token())
			atTakeover[h.lease.Token()] = h.read(older, h.lease.Token())
			h.must(`INSERT INTO log (token) VALUES ($1)`, h.lease.Token())
			h.Close(ctx)
			var ready sync.WaitGroup
			for i := range 3 {
				w := randomWorker{s.session(t, h.ApplicationName()), &run, h, rand.New(rand.NewPCG(*seed, uint64(3*round+i)))}
				ready.Add(1)
				running.Go(func() { w.work(ctx, sync.OnceFunc(ready.Done)) })
			}
			ready.Wait()
			run.mayFreeze.Store(h.lease.Token())
			steps := run.steps.Load()
			harness.Await(t, "more steps", func() bool { return run.steps.Load() > steps || s.owner.read(somebodyWaits) == "true" || t.Failed() })
		}
		stop()
		running.Wait()
		for token, want := range atTakeover {
			if got := s.owner.read(older, token); got != want {
				t.Errorf("older holders had %s rows when token %d started, and have %s now", want, token, got)
			}
		}
		if late := s.owner.read(`ARRAY(SELECT r FROM (SELECT *, max(token) OVER (ORDER BY place) FROM log) r WHERE token < max)`); late != "{}" {
			t.Errorf("rows after those of a newer token: %s", late)
		}
		if run.refused.Load() == 0 {
			t.Error("no late write was tried")
		}
	})
}

// randomRun is what the workers share.
type randomRun struct {
	newest, mayFreeze atomic.Uint64 // tokens
	steps, refused    atomic.Int64
}

// randomWorker is one connection of a holder, which ignores that it has lost the lock.
type randomWorker struct {
	session
	shared *randomRun
	holder holder
	random *rand.Rand
}

// work runs random transactions until the third successor has started. It calls ready after a few.
func (w randomWorker) work(ctx context.Context, ready func()) {
	defer ready()
	defer w.Close(context.Background())
	token := w.holder.lease.Token()
	insert := fmt.Sprintf(`INSERT INTO log (token) VALUES (%d)`, token)
	for step := 0; ctx.Err() == nil && w.shared.newest.Load() < token+3 && !w.IsClosed(); step++ {
		if step == 3 {
			ready()
		}
		w.try(`SELECT pg_sleep(0.03)`)
		w.try(`SELECT 1`, `SELECT 1`, `RESET ALL`, `DISCARD ALL`, `SET application_name = '`+nameOf(token)+`'`)
		if w.random.IntN(5) == 0 {
			w.try(`ALTER TABLE log DISABLE TRIGGER USER`, `LOCK log; CREATE TABLE fresh (LIKE log INCLUDING ALL);
				INSERT INTO fresh TABLE log; DROP TABLE log; ALTER TABLE fresh RENAME TO log`)
		}
		// A session that has lost its token can't be told from a stranger's, so it would block for ever.
		shows := w.random.IntN(2) == 0
		w.try(`BEGIN`, `BEGIN ISOLATION LEVEL REPEATABLE READ`, `BEGIN ISOLATION LEVEL SERIALIZABLE`)
		if shows {
			w.try(w.holder.use())
		}
		w.try(insert, insert, `SELECT 1`, `TABLE log`, `SELECT FROM log LIMIT 1 FOR UPDATE`)
		w.shared.steps.Add(1)
		if w.random.IntN(2) == 0 && shows && w.shared.mayFreeze.Load() >= token {
			w.freeze(ctx)
		}
		w.try(insert)
		w.try(`COMMIT`, `COMMIT`, `COMMIT`, `ROLLBACK`)
	}
}

// freeze pauses until the next holder has started.
func (w randomWorker) freeze(ctx context.Context) {
	for newest := w.shared.newest.Load(); ctx.Err() == nil && newest == w.shared.newest.Load() && !w.IsClosed(); {
		if w.run(`SELECT pg_sleep(0.05)`) != nil {
			return
		}
		w.shared.steps.Add(1)
	}
}

// try runs one of the statements.
func (w randomWorker) try(statements ...string) {
	statement := statements[w.random.IntN(len(statements))]
	err := w.run(statement)
	if state := stateOf(err); state == stale {
		w.shared.refused.Add(1)
	} else if !slices.Contains([]string{accepted, ended, noToken, "40001", "40P01", "25P02"}, state) {
		w.t.Errorf("%s: %v", statement, err)
	}
}
