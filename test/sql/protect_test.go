package sql_test

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
	"github.com/fencekv/fencekv/test/kit/harness"
)

// If this fails, some kind of write gets past the guard, or its error names the wrong reason.
func TestRefusals(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.owner.must(`CREATE VIEW shown AS SELECT * FROM reports;
		CREATE TABLE authors (id int PRIMARY KEY); INSERT INTO authors VALUES (1);
		ALTER TABLE reports ADD author int DEFAULT 1 REFERENCES authors ON DELETE CASCADE;
		CREATE FUNCTION change() RETURNS void SECURITY DEFINER LANGUAGE sql AS $$` + update + `$$;
		CREATE TABLE days (day int) PARTITION BY LIST (day);
		CREATE TABLE day1 PARTITION OF days FOR VALUES IN (1) PARTITION BY LIST (day);
		CREATE TABLE day1a PARTITION OF day1 DEFAULT;
		CREATE TABLE old_reports () INHERITS (reports);
		GRANT ALL ON ALL TABLES IN SCHEMA public TO other; REVOKE ALL ON fencekv_fences FROM other`)
	s.owner.must(pgguard.Protect(daily, "reports", "days"))
	checkAll := func(name, want string) {
		t.Helper()
		writer := s.as("other").session(t, name)
		writer.must(`CREATE TEMP TABLE fencekv_fences AS SELECT text 'reports/daily' AS resource, 1000 AS max_token, 0 AS retired_token`)
		writer.must(`SELECT * FROM reports FOR UPDATE`)
		for _, statement := range []string{
			update, `INSERT INTO reports VALUES (2)`, `DELETE FROM reports`, `TRUNCATE reports`, `TRUNCATE authors CASCADE`,
			`INSERT INTO reports VALUES (1) ON CONFLICT (id) DO UPDATE SET body = 'x'`,
			`MERGE INTO reports USING authors ON true WHEN MATCHED THEN DELETE`,
			`WITH gone AS (DELETE FROM reports RETURNING 1) SELECT * FROM gone`,
			`UPDATE shown SET body = 'x'`, `DELETE FROM authors`, `SELECT change()`,
			`INSERT INTO days VALUES (1)`, `INSERT INTO day1a VALUES (1)`, `INSERT INTO old_reports VALUES (3)`,
		} {
			writer.expect(want, "BEGIN; "+statement)
			writer.must("ROLLBACK")
		}
		_, err := writer.PgConn().CopyFrom(t.Context(), strings.NewReader("1\n"), `COPY days FROM STDIN`)
		if stateOf(err) != want {
			t.Errorf("COPY as %q: %v, want %s", name, err, want)
		}
	}
	checkAll("", noToken)
	checkAll("fencekv:1", unregistered)
	a := s.takeOver(daily)
	for name, want := range map[string]string{
		a.ApplicationName(): accepted, a.ApplicationName() + ",job": accepted, a.ApplicationName() + " - 10.0.0.7:5000": accepted,
		"psql": noToken, "fencekv:": noToken, a.ApplicationName() + "x": noToken,
		a.ApplicationName() + "0": unregistered, "fencekv:1000": unregistered, "fencekv:" + strings.Repeat("9", 50): unregistered,
	} {
		checkAll(name, want)
	}
	b := s.takeOver(daily)
	checkAll(a.ApplicationName(), stale)
	check(t, a.Retire(t.Context())) // too late to have an effect
	checkAll(b.ApplicationName(), accepted)
	check(t, b.Retire(t.Context()))
	checkAll(b.ApplicationName(), retired)

	_, err := fencesql.Register(t.Context(), s.store, a.lease, s.db)
	checkStale(t, err, a.lease, b.lease)
	if _, err := fencesql.Register(t.Context(), s.store, b.lease, s.db); stateOf(err) != retired {
		t.Errorf("a retired token is registered again: %v", err)
	}
	s.checkReport("empty")
}

// If this fails, a paused worker blocks its successor, or commits after the successor has started.
func TestPausedInTransaction(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.owner.must(`CREATE TABLE others (id int);` + pgguard.Protect("others", "others"))
	bystander := s.takeOver("others")
	bystander.must(`BEGIN; INSERT INTO others VALUES (1)`)
	for _, first := range []string{update, `SELECT * FROM reports FOR UPDATE`, `LOCK TABLE reports`} {
		a := s.takeOver(daily)
		a.must("BEGIN; " + first)
		b := s.takeOver(daily)
		b.must(`UPDATE reports SET body = 'report of B'`)
		a.expect(ended, `COMMIT`)
		s.checkReport("report of B")
	}
	bystander.must(`COMMIT`)

	// Other tables are none of the next holder's business.
	s.owner.must(`CREATE TABLE free (id int)`)
	elsewhere := s.takeOver(daily)
	elsewhere.must(`BEGIN; INSERT INTO free VALUES (1)`)
	s.takeOver(daily)
	elsewhere.must(`COMMIT`)

	// A token that is retired must not commit afterwards either.
	c := s.takeOver(daily)
	c.must("BEGIN; " + update)
	check(t, c.Retire(t.Context()))
	c.expect(ended, `COMMIT`)
	s.checkReport("report of B")
}

// If this fails, a transaction that began before the takeover doesn't see the new fence.
func TestOldSnapshot(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	for _, level := range []string{"REPEATABLE READ", "SERIALIZABLE"} {
		for _, end := range []func(holder){func(holder) { s.takeOver(daily) }, func(a holder) { check(t, a.Retire(t.Context())) }} {
			a := s.takeOver(daily)
			a.must(`BEGIN ISOLATION LEVEL ` + level + `; ` + update + `; COMMIT`)
			a.must(`BEGIN ISOLATION LEVEL ` + level + `; SELECT * FROM reports`)
			end(a)
			a.expect("40001", update)
			a.must(`ROLLBACK`)
		}
	}
}

// If this fails, a write that races with a takeover commits after the new holder has started.
func TestTakeoversUnderLoad(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.owner.must(`CREATE TABLE log (token bigint);` + pgguard.Protect(daily, "log"))
	var writers sync.WaitGroup
	defer writers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	atTakeover := map[int]string{}
	for token := 1; token <= 10; token++ {
		s.owner.must(`SELECT fencekv_register($1, $2)`, daily, token) // Register takes long enough to hide a late row
		atTakeover[token-1] = s.owner.read(`SELECT count(*) FROM log WHERE token = $1`, token-1)
		var written atomic.Int64
		for range 3 {
			writer := s.session(t, fmt.Sprint("fencekv:", token))
			writers.Go(func() {
				for ctx.Err() == nil && writer.run(`INSERT INTO log SELECT $1::bigint FROM pg_sleep(0.05)`, token) == nil {
					written.Add(1)
				}
			})
		}
		harness.Await(t, "writes", func() bool { return written.Load() >= 3 })
	}
	stop()
	writers.Wait()
	for token, want := range atTakeover {
		if got := s.owner.read(`SELECT count(*) FROM log WHERE token = $1`, token); got != want {
			t.Errorf("token %d had %s rows when the next holder started, and has %s now", token, want, got)
		}
	}
}

// If this fails, programs that call Guard can't share a lock and its tables with unmodified ones.
func TestTogetherWithGuard(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	guarded := withPgx(t, s.url())
	write := func(refusal error, exec execer) error { return errors.Join(refusal, exec(update)) }

	a := s.takeOver(daily)
	a.must("BEGIN; " + update)
	b := takeLock(t, s.store, daily)
	check(t, guarded.guarded(t.Context(), b, write))
	a.expect(ended, `COMMIT`)
	s.session(t, a.ApplicationName()).expect(stale, update)

	// The token of a guard ends with its transaction.
	s.owner.must(`BEGIN`)
	s.owner.must(raise, daily, b.Token())
	s.owner.must(update + `; COMMIT`)
	s.owner.expect(noToken, update)

	c := s.takeOver(daily)
	err := guarded.guarded(t.Context(), b, write)
	checkStale(t, err, b, c.lease)
	if stateOf(err) != stale {
		t.Errorf("a write after the guard's refusal: %v", err)
	}

	// A late worker is paused between the refusal and its rollback.
	late := s.session(t, "")
	late.must(`BEGIN`)
	late.must(raise, daily, b.Token())
	c.must(update)
	late.expect(ended, `ROLLBACK`)
}

// If this fails, a connection of a pool keeps the token, or the transactions of a holder wait for each other.
func TestBegin(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	a := s.takeOver(daily)
	a.must(`BEGIN; INSERT INTO reports VALUES (2)`)
	s.db.SetMaxOpenConns(1)
	tx, err := a.Begin(t.Context(), s.db, nil)
	check(t, err)
	_, err = tx.Exec(update)
	check(t, errors.Join(err, tx.Commit()))
	if _, err := s.db.Exec(update); stateOf(err) != noToken {
		t.Errorf("a write after the transaction: %v", err)
	}
	_, err = fencesql.Register(t.Context(), s.store, a.lease, s.db) // a resend must not disturb the work
	check(t, err)
	a.must(`COMMIT`)
}

// If this fails, a late worker can drop or rewrite a table, or write to a new partition.
func TestDDL(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.owner.must(`CREATE SCHEMA history; CREATE TABLE history.days (day int) PARTITION BY LIST (day)`)
	s.fencekv(s.place, 0, "DDL and later partitions are not covered", "postgres", "protect", "history.days", "--lock", daily)
	s.owner.must(`CREATE TABLE day1 PARTITION OF history.days FOR VALUES IN (1); INSERT INTO day1 VALUES (1)`)
	s.fencekv(s.place, 0, "day1 is a part of history.days, but is not protected", "postgres", "status")
	s.owner.must(`ALTER TABLE reports DISABLE TRIGGER fencekv_guard`)
	s.fencekv(s.place, 0, "The trigger of reports is disabled", "postgres", "status")

	for range 2 {
		output := s.fencekv(s.as("postgres"), 0, "partitions are covered.\n", "postgres", "protect", "reports", "history.days", "--lock", daily)
		if !strings.HasSuffix(output, "covered.\n") {
			t.Errorf("gaps are left:\n%s", output)
		}
	}
	s.owner.must(`CREATE TABLE day2 PARTITION OF history.days FOR VALUES IN (2); CREATE TABLE day3 (day int)`)
	a, b := s.takeOver(daily), s.takeOver(daily)
	for _, statement := range []string{
		update, `INSERT INTO day1 VALUES (1)`, `INSERT INTO day2 VALUES (2)`,
		`ALTER TABLE reports DROP body`, `ALTER TABLE reports RENAME TO old`, `ALTER TABLE reports RENAME body TO text`,
		`ALTER TABLE reports ALTER body TYPE text USING 'late'`, `ALTER TABLE reports DISABLE TRIGGER fencekv_guard`,
		`ALTER TABLE history.days DETACH PARTITION day1`, `ALTER TABLE history.days ATTACH PARTITION day3 FOR VALUES IN (3)`,
		`DROP TABLE reports`, `DROP TABLE day2`, `DROP SCHEMA history CASCADE`, `DO $$ BEGIN DROP TABLE reports; END $$`,
	} {
		s.owner.expect(noToken, statement)
		a.expect(stale, statement)
		b.must("BEGIN; " + statement + "; ROLLBACK")
	}
	b.must(`ALTER TABLE history.days ATTACH PARTITION day3 FOR VALUES IN (3)`)
	a.expect(stale, `INSERT INTO day3 VALUES (3)`)
	a.expect(notProtected, `DROP SCHEMA public CASCADE`)

	s.owner.must(`CREATE TABLE free (id int); ALTER TABLE free ADD body text; DROP TABLE free; CREATE INDEX ON reports (body)`)
	s.as("other").session(t, "").must(`CREATE TEMP TABLE free (id int); ALTER TABLE free ADD body text; DROP TABLE free`)
	s.fencekv(s.place, 0, "No table is protected", "postgres", "unprotect", "reports", "history.days")
	s.owner.must(update + `; INSERT INTO day3 VALUES (3); DROP SCHEMA public CASCADE; CREATE TABLE history.free (); DROP TABLE history.free`)
}

// If this fails, a guard that has lost its table lets writes pass, or gives an error that explains nothing.
func TestDroppedGuard(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	a := s.takeOver(daily)
	a.must(update)
	s.owner.must(`DROP TABLE fencekv_fences`)
	a.expect(notProtected, update)
	check(t, a.lease.Release(t.Context()))
	s.fencekv(s.place, 0, "Nobody can change reports", "postgres", "status")
	s.fencekv(s.place, 125, "run fencekv postgres protect", "lock", daily, "--postgres", "--", "true")
	s.fencekv(s.place, 0, "nobody", "postgres", "protect", "reports", "--lock", daily)
	a.expect(unregistered, update)
	s.takeOver(daily).must(update)

	s.owner.must(`DROP SCHEMA public CASCADE`)
	s.fencekv(s.place, 125, "run fencekv postgres protect", "lock", "another", "--postgres", "--", "true")
	s.fencekv(s.place, 1, "the guard is not in this database", "postgres", "unprotect", "reports")
}

// If this fails, a name can run as SQL, or protects something else than it says.
func TestNamesStayText(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.owner.must(`ALTER DATABASE ` + s.name + ` SET standard_conforming_strings = off`)
	for i, name := range []string{`x'); DROP TABLE reports; --`, `a\'b\`, `$guard$ $$ %s %I :x ?`, `"Grüße" 𝄞`, `Mixed Case`, `a.b.c.d`, `a.b`, `-`, `2024`} {
		table, lock := pgx.Identifier{name}.Sanitize(), "locks/"+name
		s.owner.must(`CREATE TABLE ` + table + ` (id int)`)
		if i%2 == 0 {
			s.fencekv(s.place, 0, lock, "postgres", "protect", name, "--lock", lock)
		} else {
			psql := s.command(s.place, "psql", "-X", "-v", "ON_ERROR_STOP=1")
			psql.Stdin = strings.NewReader(s.fencekv(s.at("127.0.0.1:0"), 0, "", "postgres", "protect", table, "--lock", lock, "--print"))
			if output, err := psql.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, output)
			}
		}
		insert := `INSERT INTO ` + table + ` VALUES (1)`
		s.owner.expect(noToken, insert)
		s.takeOver(lock).must(insert)
		s.owner.must(s.fencekv(s.place, 0, "", "postgres", "unprotect", name, "--print"))
		s.owner.must(insert)
	}
	s.checkReport("empty")
}

// If this fails, protect leaves a table half protected, or hides why it can't work.
func TestProtectRefuses(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.owner.must(`CREATE TABLE free (id int); CREATE VIEW shown AS SELECT 1;
		CREATE TABLE days (day int) PARTITION BY LIST (day); CREATE TABLE day1 PARTITION OF days DEFAULT`)
	for table, want := range map[string]string{
		"missing": "has no table missing", "shown": "shown can't be protected", "fencekv_fences": "can't be protected",
		"day1": "day1 can also be changed through days", "reports": `the lock "reports/daily" already protects reports`,
		"": "is not the name of a table", "postgres://app:secret@host/db": "a URL is not a table",
	} {
		s.fencekv(s.place, 1, want, "postgres", "protect", "free", table, "--lock", "another")
	}
	s.fencekv(s.place, 1, "needs the name of the lock", "postgres", "protect", "free")
	s.fencekv(s.place, 1, `--lock ""`, "postgres", "protect", "free", "--lock", "")
	s.fencekv(s.place, 1, "--url is empty", "postgres", "status", "--url", "")
	s.fencekv(s.place, 1, `does not expect "postgres://…"`, "postgres", "status", s.as("app:secret").url())
	s.fencekv(s.as("other"), 1, "nothing was changed", "postgres", "protect", "free", "--lock", "another")
	s.owner.must(`INSERT INTO free VALUES (1)`)
	s.fencekv(s.place, 0, `{"tables":[{"table":"reports","lock":"reports/daily","token":0,"retired":false,"guardSchema":"public"}],"coversDDL":false,"leaksNames":false,"gaps":[]}`,
		"postgres", "status", "-o", "json")
}

// BenchmarkGuard measures what the guard adds to a transaction that changes one row. It takes turns
// between two tables, so that other load hits both, and reads the processor time of the server's process.
func BenchmarkGuard(b *testing.B) {
	for _, c := range []struct {
		name, settings string
		rule           pgguard.Rule
	}{
		{name: "holder", settings: "application_name=TOKEN"},
		{name: "repeatable read", settings: "application_name=TOKEN&default_transaction_isolation=repeatable%20read"},
		{name: "setting", settings: "fencekv.token=TOKEN"},
		{"holder of a shared table", "application_name=TOKEN", pgguard.Rule{SharedWith: []string{"other", "app"}}},
		{"no token in a shared table", "application_name=web", pgguard.Rule{SharedWith: []string{"app"}}},
	} {
		c.rule.Lock = daily
		b.Run(c.name, func(b *testing.B) { benchmarkGuard(b, c.rule, c.settings) })
	}
}

func benchmarkGuard(b *testing.B, rule pgguard.Rule, settings string) {
	s := newStage(b)
	s.owner.must(rule.Protect("reports") + `CREATE TABLE plain (LIKE reports INCLUDING ALL); INSERT INTO plain TABLE reports`)
	settings = strings.Replace(settings, "TOKEN", url.QueryEscape(s.takeOver(daily).ApplicationName()), 1)
	conn, err := pgx.Connect(b.Context(), s.url()+"?synchronous_commit=off&"+settings)
	check(b, err)
	defer conn.Close(b.Context())
	const batch = 50
	spent := map[string][]float64{}
	for b.Loop() {
		for _, table := range []string{"plain", "reports"} {
			before := processorMicroseconds(b, conn.PgConn().PID())
			for range batch {
				_, err := conn.Exec(b.Context(), `UPDATE `+table+` SET body = $1 WHERE id = 1`, "changed")
				check(b, err)
			}
			spent[table] = append(spent[table], (processorMicroseconds(b, conn.PgConn().PID())-before)/batch)
		}
	}
	b.ReportMetric(0, "ns/op")
	plain, guarded := slices.Sorted(slices.Values(spent["plain"])), slices.Sorted(slices.Values(spent["reports"]))
	b.ReportMetric(plain[0], "µs/best-plain")
	b.ReportMetric(guarded[0]-plain[0], "µs/best-added")
	b.ReportMetric(plain[b.N/2], "µs/median-plain")
	b.ReportMetric(guarded[b.N/2]-plain[b.N/2], "µs/median-added")
}

func processorMicroseconds(b *testing.B, pid uint32) float64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/schedstat", pid))
	if err != nil {
		b.Skip(err)
	}
	var nanoseconds float64
	_, err = fmt.Sscan(string(text), &nanoseconds)
	check(b, err)
	return nanoseconds / 1000
}
