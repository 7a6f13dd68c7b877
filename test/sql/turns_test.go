package sql_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
)

// raise is the guard that docs/develop/databases.md gives to other languages.
const raise = `INSERT INTO fencekv_fences AS f (resource, max_token) VALUES ($1, $2)
	ON CONFLICT (resource) DO UPDATE SET max_token = greatest(f.max_token, excluded.max_token)`

// guard begins a guarded transaction in the background.
func (s session) guard(lock string, token int) <-chan string {
	s.must(`BEGIN`)
	return s.start(raise, lock, token)
}

func checkGot(t testing.TB, who string, state <-chan string, want string) {
	t.Helper()
	if got := <-state; got != want {
		t.Fatalf("%s: got %s, want %s", who, got, want)
	}
}

// withFences returns a database that has only what fencesql creates.
func withFences(t testing.TB) *stage {
	s := &stage{place: newDatabase(t), t: t}
	s.owner = s.session(t, "")
	s.owner.must(fencesql.PostgreSQL.Schema())
	return s
}

// If this fails, a worker that is paused in a guarded transaction blocks its successor.
func TestGuardEndsOlderHolders(t *testing.T) {
	t.Parallel()
	s := withFences(t)
	a, queued, bystander, b := s.session(t, ""), s.session(t, ""), s.session(t, ""), s.session(t, "")
	checkGot(t, "another lock", bystander.guard("other", 1), accepted)
	checkGot(t, "A", a.guard(daily, 2), accepted)
	second := queued.guard(daily, 2)
	s.awaitWaiters(1)
	checkGot(t, "B", b.guard(daily, 3), accepted)
	b.must(`COMMIT`)
	a.expect(ended, `COMMIT`)
	<-second // it was ended too, unless B got ahead of it
	bystander.must(`COMMIT`)
}

// If this fails, a late worker or a second connection ends the holder's transaction, or the caller's
// lock_timeout has no effect.
func TestGuardSparesOthers(t *testing.T) {
	t.Parallel()
	s := withFences(t)
	b := s.session(t, "")
	checkGot(t, "B", b.guard(daily, 5), accepted)
	for _, token := range []int{4, 5} {
		other := s.session(t, "")
		other.must(`SET lock_timeout = '700ms'`)
		checkGot(t, "the other one", other.guard(daily, token), "55P03")
	}
	patient := s.session(t, "")
	patient.must(`SET lock_timeout = '1h'`)
	waiting := patient.guard(daily, 5)
	s.awaitWaiters(1)
	b.must(`COMMIT`)
	checkGot(t, "the patient one", waiting, accepted)
	if got := patient.read(`current_setting('lock_timeout')`); got != "1h" {
		t.Errorf("the guard has left lock_timeout at %s", got)
	}
}

// If this fails, workers that guard two locks in different orders wait for ever.
func TestGuardFindsDeadlocks(t *testing.T) {
	t.Parallel()
	s := withFences(t)
	x, y := s.session(t, ""), s.session(t, "")
	checkGot(t, "x", x.guard("a", 1), accepted)
	checkGot(t, "y", y.guard("b", 2), accepted)
	first, second := x.start(raise, "b", 2), y.start(raise, "a", 1)
	if got := []string{<-first, <-second}; !slices.Contains(got, "40P01") {
		t.Errorf("got %q, want a deadlock", got)
	}
}

// If this fails, a program that runs Schema at each start fails or hangs with the table of an earlier release.
func TestSchemaOnOldTable(t *testing.T) {
	t.Parallel()
	p := newDatabase(t)
	owner, old := p.session(t, ""), p.session(t, "")
	owner.must(`CREATE TABLE fencekv_fences (resource text PRIMARY KEY, max_token bigint NOT NULL);
		INSERT INTO fencekv_fences VALUES ('reports/daily', 7); GRANT CREATE ON SCHEMA public TO other`)
	p.as("other").session(t, "").must(fencesql.PostgreSQL.Schema())
	checkGot(t, "the old worker", old.guard(daily, 7), accepted)
	owner.must(fencesql.PostgreSQL.Schema())
	old.must(`COMMIT`)

	var starts sync.WaitGroup
	for range 3 {
		worker := p.session(t, "")
		starts.Go(func() {
			if err := worker.run(fencesql.PostgreSQL.Schema()); err != nil {
				t.Error(err)
			}
		})
	}
	starts.Wait()
	checkGot(t, "A", old.guard(daily, 7), accepted)
	checkGot(t, "B", owner.guard(daily, 8), accepted)
	old.expect(ended, `COMMIT`)
}

// If this fails, a holder ends the transactions of another tenant, whose lock has the same name.
func TestSchemasAreApart(t *testing.T) {
	t.Parallel()
	s := withFences(t)
	tenant := s.session(t, "")
	tenant.must(`CREATE SCHEMA tenant; SET search_path = tenant`)
	tenant.must(fencesql.PostgreSQL.Schema())
	checkGot(t, "the tenant", tenant.guard(daily, 1), accepted)
	checkGot(t, "the other schema", s.owner.guard(daily, 2), accepted)
	tenant.must(`COMMIT`)
}

// If this fails, a database whose functions aren't public, or a renamed schema, stops all workers.
func TestGuardInUnusualDatabase(t *testing.T) {
	t.Parallel()
	p := newDatabase(t)
	owner, worker := p.session(t, ""), p.as("other").session(t, "fencekv:2")
	owner.must(`ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC; CREATE SCHEMA old; SET search_path = old;
		CREATE TABLE reports (body text);` + pgguard.Protect(daily, "reports") + `
		GRANT USAGE ON SCHEMA old TO other; GRANT ALL ON reports, fencekv_fences TO other;
		ALTER SCHEMA old RENAME TO shop; SET search_path = shop`)
	worker.must(strings.Replace(raise, "fencekv_fences", "shop.fencekv_fences", 1), daily, 1)
	if path := worker.read(`current_setting('search_path')`); path != `"$user", public` {
		t.Errorf("the guard has left the search_path at %s", path)
	}
	owner.must(pgguard.Protect(daily, "reports"))
	worker.must(`SET search_path = shop; SELECT fencekv_register('` + daily + `', 2)`)
	worker.must(update)
	worker.must(`SELECT fencekv_retire($1, 2)`, daily)
}

// BenchmarkTakeover measures how long a paused transaction holds up the next holder.
func BenchmarkTakeover(b *testing.B) {
	s := withFences(b)
	var token int
	var longest time.Duration
	for b.Loop() {
		next := s.session(b, "")
		token++
		began := time.Now()
		checkGot(b, "the next holder", next.guard(daily, token), accepted)
		longest = max(longest, time.Since(began))
	}
	b.ReportMetric(longest.Seconds(), "s/longest")
}
