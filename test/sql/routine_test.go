package sql_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
)

const somebodyWaits = `EXISTS (SELECT FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE NOT granted AND datname = current_database())`

// If this fails, a frozen holder blocks a later one for ever, or somebody else's session is ended.
func TestOlderHoldersGiveWay(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.owner.must(`CREATE TABLE free ()`)
		s.protect("app", "reports")
		a := s.takeOver(daily)
		elsewhere := takeLock(t, s.store, "protects/another/database")
		a.must(`BEGIN; SELECT * FROM reports`)
		s.takeOver(daily)
		s.locked(s.place, 0, "", "psql", "-Xc", `TRUNCATE reports; INSERT INTO reports VALUES (1)`)
		a.expect(ended, `COMMIT`)

		b := s.takeOver(daily)
		for _, c := range []struct{ name, late, current string }{
			{a.ApplicationName(), `SELECT * FROM reports FOR UPDATE`, update},
			{a.ApplicationName(), `LOCK free`, `TABLE free`},
			{"job", a.use() + `LOCK reports`, update},
		} {
			late := s.session(t, c.name)
			late.must(`BEGIN;` + c.late)
			b.must(c.current)
			late.expect(ended, `COMMIT`)
		}

		reader := s.session(t, nameOf(elsewhere.Token()))
		reader.must(`BEGIN; TABLE reports`)
		truncated := b.start(`TRUNCATE reports`)
		s.owner.await(somebodyWaits)
		s.owner.must(`SELECT fencekv_unblock($1, $2)`, daily, b.lease.Token())
		reader.must(`COMMIT`)
		checkGot(t, "B", truncated, accepted)
	})
}

// If this fails, one run against the wrong database locks its cluster out, or a copy can't be used.
func TestFenceKnowsItsCluster(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		drivers["psycopg2"].skipIfMissing(t)
		s.protect("app", "reports")
		younger := *s
		younger.server = clienttest.New(t)
		younger.store = younger.server.Client()
		for range 10 {
			takeLock(t, younger.store, daily)
		}
		a := s.takeOver(daily)
		a.must(`BEGIN;` + update)
		younger.locked(s.place, 125, "wrong_cluster", "true")
		output, _ := younger.command(s.place, holdInPython...).CombinedOutput()
		checkHas(t, string(output), "wrong_cluster")
		a.must(update)

		younger.fencekv(s.place, 1, "nothing was changed", "postgres", "adopt", "mistyped")
		younger.fencekv(s.place, 0, "nobody", "postgres", "adopt", daily)
		a.expect(ended, `COMMIT`)
		b := younger.takeOver(daily)
		b.must(update)
		s.locked(s.place, 125, "fencekv postgres adopt", "true")
		s.fencekv(s.place, 0, "nobody", "postgres", "adopt", daily)
		b.expect(unregistered, update)
		b.must(`BEGIN; TABLE reports`) // its token is above the fence now
		s.takeOver(daily).must(`SET lock_timeout = '1min'; TRUNCATE reports`)
		b.expect(ended, `COMMIT`)
	})
}

var holdInPython = []string{"PYTHONPATH=../../clients/python/src", python, "-B", "testdata/hold.py"}

// If this fails, protecting a table stops all deletes in one that it refers to, or a cascade gets past the guard.
func TestCascades(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.owner.must(createDays + `CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users SELECT generate_series(1, 4);
			ALTER TABLE reports ADD author int DEFAULT 1 REFERENCES users ON DELETE SET NULL;
			ALTER TABLE days ADD FOREIGN KEY (day) REFERENCES users ON DELETE CASCADE ON UPDATE CASCADE`)
		s.protect("postgres", "reports", "days", "--warn")
		checkHas(t, s.protect("postgres", "reports", "days"), "A change of users needs the lock")
		s.owner.must(`CREATE TABLE rest PARTITION OF days DEFAULT`)
		a := s.takeOver(daily)
		a.must(`INSERT INTO days VALUES (2)`)
		s.owner.must(`DELETE FROM users WHERE id = 3; UPDATE users SET id = 5 WHERE id = 4`)
		for _, statement := range []string{`DELETE FROM users WHERE id = 1`, `DELETE FROM users WHERE id = 2`, `UPDATE users SET id = 6 WHERE id = 2`} {
			s.owner.expect(noToken, statement)
			a.must(`BEGIN;` + statement + `; ROLLBACK`)
		}
		a.must(`ALTER TABLE days DETACH PARTITION day1; ALTER TABLE day1 OWNER TO app; ALTER TABLE days ATTACH PARTITION day1 FOR VALUES IN (1)`)
		file := filepath.Join(t.TempDir(), "dump")
		s.tool(s.at(sharedPostgres.Address), "pg_dump", "-Fc", "-t", "day*", "-t", "rest", "-f", file)
		a.must(`DROP TABLE days`)
		s.locked(s.place, 0, "", "pg_restore", "-1", "-d", s.name, file)
		s.owner.expect(noToken, `DELETE FROM users WHERE id = 2`)
		s.owner.must(pgguard.Unprotect("reports", "days") + `DELETE FROM users`)
	})
}

// If this fails, protect breaks backups, restores or monitoring.
func TestDumpAndRestore(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.owner.must(`GRANT SELECT ON reports TO other`)
		s.protect("postgres", "reports")
		s.takeOver(daily).must(update)
		s.fencekv(s.as("other"), 0, "that token", "postgres", "status", "--exit-code")
		file := filepath.Join(t.TempDir(), "dump")
		s.tool(s.as("other"), "pg_dump", "-Fc", "-f", file)

		for role, option := range map[string]string{"app": "--no-owner", "postgres": "--disable-triggers"} {
			s.takeOver(daily).must(`TRUNCATE reports`)
			s.locked(s.as(role), 0, "", "pg_restore", "--data-only", option, "-1", "-d", s.name, file)
			s.checkReport("changed")
		}

		staging := unprotectedStage(t, newDatabase(t))
		for range 2 { // the second one replaces a guard
			s.tool(staging.as("postgres"), "pg_restore", "--clean", "--if-exists", "-1", "-d", staging.name, file)
		}
		staging.fencekv(staging.place, 0, "partitions are covered", "postgres", "status", "--exit-code")
		staging.locked(staging.place, 125, "wrong_cluster", "true")

		s.tool(s.place, "pg_dump", "-Fc", "-t", "reports", "-f", file)
		s.locked(s.place, 0, "", "pg_restore", "--clean", "-1", "-d", s.name, file)
		s.owner.expect(noToken, update)
	})
}

// If this fails, pg_partman can't add partitions, or its way of doing so lets rows in.
func TestPartman(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		admin := s.as("postgres").session(t, "")
		if admin.read(`SELECT count(*) FROM pg_available_extensions WHERE name = 'pg_partman'`) == "0" {
			t.Skip("pg_partman is not installed")
		}
		s.owner.must(`CREATE TABLE events (id int PRIMARY KEY) PARTITION BY RANGE (id)`)
		admin.must(`CREATE EXTENSION pg_partman; SELECT create_parent('public.events', 'id', 'native', '10');
			UPDATE part_config SET inherit_privileges = true; INSERT INTO events VALUES (35)`)
		checkHas(t, s.protect("postgres", "events"), "pg_partman needs the lock to drop")
		admin.must(`SELECT run_maintenance()`)
		admin.expect(noToken, `INSERT INTO events_p70 VALUES (70)`)
		admin.expect(noToken, `CREATE TABLE filled (LIKE events); INSERT INTO filled VALUES (500);
			ALTER TABLE events ATTACH PARTITION filled FOR VALUES FROM (500) TO (510)`)
		admin.must(`UPDATE part_config SET retention = '10', retention_keep_table = false, automatic_maintenance = 'off'; SELECT run_maintenance()`)
		s.locked(s.as("postgres"), 0, "", "psql", "-Xc", `SELECT run_maintenance('public.events')`)
		admin.expect("42P01", `TABLE events_p0`)
	})
}

// If this fails, writers with a snapshot share a row lock, and use up MultiXact members.
func TestWritersLockNoFence(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.protect("app", "reports")
		a := s.takeOver(daily)
		for range 2 { // the second time, the probe has left its ID in the row
			a.must(`BEGIN ISOLATION LEVEL REPEATABLE READ;` + update)
			s.owner.must(`SELECT FROM fencekv_fences FOR UPDATE NOWAIT`)
			a.must(`COMMIT`)
		}
		a.must(`BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1`)
		s.takeOver(daily)
		a.expect("40001", update)
	})
}

// If this fails, rotated credentials or a new owner stop the holders.
func TestChangedRoles(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.protect("app", "reports")
		paused := s.as("rotated").session(t, s.takeOver(daily).ApplicationName())
		paused.must(`BEGIN;` + update)
		s.locked(s.as("rotated"), 0, "", "true")
		paused.expect(ended, `COMMIT`)

		s.as("postgres").session(t, "").must(`ALTER TABLE reports OWNER TO other;
			ALTER TABLE fencekv_fences OWNER TO other; ALTER TABLE fencekv_holders OWNER TO other`)
		s.locked(s.as("other"), 0, "may no longer update", "psql", "-Xc", update)
		s.protect("other", "reports")
		s.fencekv(s.place, 0, "", "postgres", "status", "--exit-code")
	})
}

// If this fails, all readers queue behind a change of the guard that waits for one long reader.
func TestReadersDoNotQueue(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.owner.must(createDays + `ALTER TABLE days ADD FOREIGN KEY (day) REFERENCES reports ON DELETE CASCADE`)
		long := s.session(t, "")
		long.must(`BEGIN; TABLE reports; TABLE days`)
		s.owner.must(pgguard.Rule{Lock: daily, Warn: true}.Protect("reports", "days"))
		s.owner.must(pgguard.Protect(daily, "reports", "days"))
		s.owner.expect(noToken, `DELETE FROM day1`)
		if got := s.owner.read(`SELECT array_agg(cardinality(rule)) FROM fencekv_triggers() WHERE relation = 'day1'::regclass`); got != "{1,1}" {
			t.Errorf("the triggers of the partition have %s arguments", got)
		}

		cmd := s.command(s.place, "fencekv", "postgres", "unprotect", "reports", "--timeout=1h")
		check(t, cmd.Start())
		s.owner.await(somebodyWaits)
		s.checkReport("empty")
		long.must(`COMMIT`)
		check(t, cmd.Wait())
	})
}

// If this fails, a transaction alters a table by a rule that has been replaced.
func TestRuleNewerThanSnapshot(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.protect("postgres", "reports", "--warn")
	const begin, alter = `BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1;`, `ALTER TABLE reports DROP body;`
	s.owner.must(begin + alter + `ROLLBACK`)
	s.owner.must(begin)
	s.protect("app", "reports")
	s.owner.expect("40001", alter)
}

// If this fails, looking for older holders takes a program's only connection away.
func TestPoolOfOne(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.db.SetMaxOpenConns(1)
	a := s.takeOver(daily)
	s.owner.await(`EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'SELECT public.fencekv_unblock%')`)
	tx, err := a.Registration.Begin(t.Context(), s.db, nil)
	check(t, err)
	_, err = tx.ExecContext(t.Context(), update)
	check(t, err)
	check(t, tx.Commit())
	check(t, a.Retire(t.Context()))
}

// If this fails, nobody can write while the cluster is down, or somebody can without a trace.
func TestOverride(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.protect("postgres", "reports")
		const override = `SELECT fencekv_override($1, $2)`
		s.owner.expect("22023", override, daily, " ")
		s.owner.expect(notProtected, override, "mistyped", "why")
		s.as("other").session(t, "").expect("42501", override, daily, "why")
		s.owner.must(override, daily, "first")
		s.owner.expect(noToken, update)
		s.owner.must(`BEGIN`)
		s.owner.must(override, daily, s.name)
		s.owner.must(update + `; ALTER TABLE reports ADD note text; COMMIT`)
		trace := `UTC by app: "` + s.name + `"`
		s.fencekv(s.place, 0, trace, "postgres", "status")
		checkHas(t, serverLog(t), trace)
	})
}

func serverLog(t *testing.T) string {
	log, err := os.ReadFile(sharedPostgres.Log)
	check(t, err)
	return string(log)
}
