package sql_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
)

// If this fails, a refusal behind a leaking PgBouncer comes after a change, or has no way through.
func TestLeakIsRefused(t *testing.T) {
	t.Parallel()
	s := unprotectedStage(t, newDatabase(t))
	leaking := s.pooled()
	protect := []string{"postgres", "protect", "reports", "--lock", daily}
	s.fencekv(leaking, 1, "--per-transaction", protect...)
	if s.owner.read(`to_regclass('fencekv_fences') IS NULL`) != "true" {
		t.Error("the refused protect has installed the guard")
	}
	s.fencekv(leaking, 0, "", append(protect, "--print")...)

	s.protect("app", "reports")
	running := s.takeOver(daily)
	if output := s.locked(leaking, 125, "could change reports", "echo", "RUNS"); strings.Contains(output, "RUNS") {
		t.Errorf("the command has started:\n%s", output)
	}
	running.must(update) // the fence has not moved

	s.owner.must(`CREATE TABLE others (id int);` + pgguard.Protect("others", "others")) // of another lock
	const withUse = `psql -Xc "SELECT fencekv_use('$PGAPPNAME'); $0"`
	for _, flag := range []string{"--warn", "--shared-with=public", "--per-transaction"} {
		s.fencekv(leaking, 0, "", append(protect, flag)...)
		if output := s.locked(leaking, 0, "UPDATE 1", "sh", "-c", withUse, update); strings.Contains(output, addHost) {
			t.Errorf("with %s, a job prints:\n%s", flag, output)
		}
	}
	s.fencekv(s.place, 0, "", "postgres", "unprotect", "others")
	s.fencekv(leaking, 0, "", "postgres", "status", "--exit-code")

	// A name stays among the clients of one role.
	s.protect("app", "reports", "--shared-with=app")
	s.locked(leaking, 0, "UPDATE 1", "psql", "-Xc", update)
	s.protect("app", "reports", "--shared-with=other")
	s.locked(leaking, 125, addHost, "true")
}

// If this fails, a job that is safe, or whose way can't be checked, is refused.
func TestNoLeakIsNotRefused(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	single := s.name + "_single"
	s.as("postgres").session(t, "").must(`CREATE ROLE ` + single + ` LOGIN IN ROLE app CONNECTION LIMIT 1`)
	for _, p := range []place{
		s.behindPooler(t, "pool_mode = session"),
		s.behindPooler(t, addHost, alwaysReset, "server_round_robin = 1", "min_pool_size = 3"),
		s.as(single),
	} {
		s.fencekv(p, 0, "", "postgres", "protect", "reports", "--lock", daily)
		s.owner.await(`SELECT count(*) = 0 FROM pg_stat_activity WHERE usename = '` + single + `'`)
		s.locked(p, 0, "", "true")
	}
}

// If this fails, other clients hide the leak of a pool, or make a safe one look as if it leaked.
func TestLeakInBusyPool(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	for want, settings := range map[pgguard.Leak][]string{pgguard.ProvenLeak: nil, pgguard.NoLeak: {addHost, alwaysReset}} {
		p := s.behindPooler(t, append(settings, "server_round_robin = 1")...)
		// The pool then has idle sessions, which it hands out in turn.
		var opening sync.WaitGroup
		var clients []session
		for range 12 {
			client := p.session(t, "web")
			client.must("BEGIN")
			clients = append(clients, client)
		}
		for _, client := range clients {
			opening.Go(func() { client.must("COMMIT") })
		}
		opening.Wait()
		db, err := pgguard.Connect(t.Context(), p.url(), nil)
		check(t, err)
		if got, err := db.FindLeak(t.Context()); got != want || err != nil {
			t.Errorf("with %q: got %v, %v, want %v", settings, got, err, want)
		}
		db.Close()
	}
}

// If this fails, a job runs on a table that has lost its trigger, or is refused although it can restore it.
func TestOpenTableIsRefused(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	const replace = `DROP TABLE reports; CREATE TABLE reports (body text)`
	s.owner.must(`GRANT ALL ON fencekv_fences TO other;` + replace)
	s.locked(s.as("other"), 125, "reports would accept late writes", "true")
	s.owner.must(`GRANT TRIGGER ON reports TO other`)
	s.locked(s.as("other"), 0, "protected again", "true")
	s.owner.expect(noToken, update)

	s.protect("app", "reports", "--warn")
	s.owner.must(replace)
	s.locked(s.as("other"), 0, "has lost its trigger", "true")

	s.protect("app", "reports")
	s.owner.must(replace)
	s.locked(s.as("other"), 125, "as a superuser", "true")
	s.fencekv(s.as("postgres"), 0, "", "postgres", "repair")
	s.owner.must(`BEGIN; SELECT fencekv_override('` + daily + `', 'migration');` + replace + `; COMMIT`)
	s.locked(s.as("other"), 0, "", "true")
	s.owner.expect(noToken, update)
}

// checkOpenTables changes the table reports in several ways. Each time, it has a client register with the role
// other, and compares that with the command. The role needs its rights on the fences first.
func (s *stage) checkOpenTables(register func(refused bool)) {
	const replace = `DROP TABLE reports; CREATE TABLE reports (body text)`
	const fence = `SELECT coalesce(max(max_token), 0) FROM fencekv_fences WHERE resource = '` + daily + `'`
	for _, c := range []struct {
		change  string
		refused bool
	}{
		{`SELECT`, false},
		{`ALTER TABLE reports DISABLE TRIGGER USER; GRANT TRIGGER ON reports TO other`, true},
		{replace, true},
		{`GRANT TRIGGER ON reports TO other`, false},
		{pgguard.Rule{Lock: daily, Warn: true}.Protect("reports") + replace, false},
		{pgguard.Protect("others", "reports") + replace + `; CREATE TABLE notes ();` + pgguard.Protect(daily, "notes"), false},
	} {
		s.owner.must(c.change)
		before := s.owner.read(fence)
		register(c.refused)
		if registered := s.owner.read(fence) != before; registered == c.refused {
			s.t.Errorf("after %.80q, a token was registered: %t", c.change, registered)
		}
		if c.refused {
			s.locked(s.as("other"), 125, acceptsLateWrites, "true")
		} else {
			s.locked(s.as("other"), 0, "", "true")
		}
	}
}

const acceptsLateWrites = "reports would accept late writes"

// If this fails, Java starts a job on a table that accepts late writes, or refuses one that the command starts.
func TestJavaRefusesOpenTable(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.owner.must(`GRANT ALL ON fencekv_fences TO other`)
	w := javaStart(s, javaURL(s.as("other")))
	s.checkOpenTables(func(refused bool) {
		if refused {
			w.expect("checkNewPool", "FK412")
		} else {
			w.expect("checkNewPool", accepted)
		}
	})
}

// If this fails, Go starts a job on a table that accepts late writes, or refuses one that the command starts.
func TestGoRefusesOpenTable(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.owner.must(`GRANT ALL ON fencekv_fences TO other`)
	pool := openSQL(t, "pgx", s.as("other").url())
	pool.SetMaxOpenConns(1)
	s.checkOpenTables(func(refused bool) {
		lease := takeLock(t, s.store, daily)
		registration, err := fencesql.Register(t.Context(), s.store, lease, pool)
		if refused {
			checkHas(t, fmt.Sprint(err), acceptsLateWrites)
		} else {
			check(t, err)
			check(t, registration.Retire(t.Context()))
		}
		check(t, lease.Release(t.Context()))
	})
}

// If this fails, Python starts a job on a table that accepts late writes, or refuses one that the command starts.
func TestPythonRefusesOpenTable(t *testing.T) {
	t.Parallel()
	drivers["psycopg2"].skipIfMissing(t)
	s := newStage(t)
	s.owner.must(`GRANT ALL ON fencekv_fences TO other`)
	s.checkOpenTables(func(refused bool) {
		output, _ := s.command(s.as("other"), "PYTHONPATH=../../clients/python/src", python, "-B", "testdata/hold.py").CombinedOutput()
		if refused {
			checkHas(t, string(output), "Error: "+acceptsLateWrites)
		} else {
			checkHas(t, string(output), "RUNS")
		}
	})
}
