package sql_test

import (
	"fmt"
	"testing"
)

const (
	createDays = `CREATE TABLE days (day int) PARTITION BY LIST (day); CREATE TABLE day1 PARTITION OF days FOR VALUES IN (1);`
	swap       = `CREATE TABLE fresh AS TABLE reports; ALTER TABLE reports RENAME TO old; ALTER TABLE fresh RENAME TO reports; DROP TABLE old`
	rebuild    = `DROP TABLE reports; CREATE TABLE reports AS SELECT 1 AS id, text 'empty' AS body`
	disable    = `ALTER TABLE reports DISABLE TRIGGER USER`
	drop       = `DROP TRIGGER fencekv_guard ON reports`
	attach     = `CREATE TABLE parent (LIKE reports) PARTITION BY LIST (id); ALTER TABLE parent ATTACH PARTITION reports DEFAULT`
)

// If this fails, a holder starts without a word although a tool has taken the guard off its table.
func TestRepairAtStart(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.protect("app", "reports")
		for _, damage := range []string{disable, drop, swap} {
			a := s.takeOver(daily)
			a.must(damage)
			s.fencekv(s.place, 8, "", "postgres", "status", "--exit-code")
			a.must(`BEGIN;` + update)
			output := s.locked(s.place, 1, "stale_owner", "env", "PGAPPNAME="+a.ApplicationName(), "psql", "-Xc", update)
			checkHas(t, output, "reports is protected again")
			a.expect(ended, `COMMIT`)
		}
		s.locked(s.place, 0, "", "psql", "-Xc", rebuild)
		s.owner.expect(noToken, update)

		s.owner.must(disable + `; GRANT ALL ON fencekv_fences TO other; ALTER TABLE fencekv_fences DISABLE TRIGGER USER`)
		s.locked(s.as("other"), 125, "Run fencekv postgres repair as its owner", "true")
		s.fencekv(s.place, 0, "", "postgres", "repair")
		s.fencekv(s.place, 0, "", "postgres", "status", "--exit-code")
		s.owner.must(attach)
		s.locked(s.place, 0, "reports can be changed without its lock through parent", "true")
	})
}

// If this fails, the guard for DDL can be switched off without the lock, or vanishes with a replaced table.
func TestGuardStaysOn(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.protect("app", "reports")
		s.protect("postgres", "reports")
		a, b := s.takeOver(daily), s.takeOver(daily)
		b.must(`CREATE DOMAIN mood AS text; ALTER TABLE reports ADD mood mood`)
		for _, statement := range []string{
			disable, drop, swap, rebuild, `ALTER TRIGGER fencekv_guard ON reports RENAME TO x`,
			`DROP FUNCTION fencekv_guard CASCADE`, `DROP DOMAIN mood CASCADE`, `DO $$ BEGIN COMMIT; DROP TABLE reports; END $$`,
		} {
			a.expect(stale, statement)
		}
		a.expect(notProtected, attach)
		a.expect(notProtected, `DROP OWNED BY app`)
		for _, statement := range []string{disable, swap, rebuild, `ALTER TABLE reports ENABLE REPLICA TRIGGER fencekv_guard`} {
			b.must(statement)
			a.expect(stale, update)
		}

		for _, statement := range []string{`ALTER TABLE reports RENAME TO old`, `DROP TABLE reports`} {
			a.must(`BEGIN ISOLATION LEVEL REPEATABLE READ; CREATE TABLE free (); ALTER TABLE free ADD id int`)
			b.must(swap)
			a.expect("40001", statement) // its snapshot lacks the new table's trigger
			a.must(`ROLLBACK`)
		}

		b.must(`DROP TABLE reports`) // and dies
		s.takeOver(daily)
		b.expect(stale, `SELECT 1 AS id INTO reports`)
		s.fencekv(s.place, 0, "public.reports is gone", "postgres", "status")
		s.fencekv(s.as("other"), 1, "must be owner", "postgres", "unprotect", "public.reports")
		s.fencekv(s.place, 0, "", "postgres", "unprotect", "public.reports")
		s.owner.must(`CREATE TABLE reports (body text);` + update)
	})
}

// If this fails, a late DETACH is refused but hides the partition's rows.
func TestDetachConcurrently(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.owner.must(createDays + `INSERT INTO days VALUES (1);
			CREATE TABLE "free"" --" (day int) PARTITION BY LIST (day); CREATE TABLE free1 PARTITION OF "free"" --" FOR VALUES IN (1)`)
		s.protect("postgres", "days")
		a, b := s.takeOver(daily), s.takeOver(daily)
		for _, name := range []string{`days`, `if exists only public . "days"`, "-- it's\nDAYS", `/* /* */ free */ days`, `/* /* */ ' */ days`, `U&"d\0061ys"`} {
			a.expect(stale, fmt.Sprintf(`alter table %s detach partition day1 concurrently; -- '`, name))
			if a.read(`SELECT count(*) FROM days`) != "1" {
				t.Fatalf("with the name %s, the partition is gone", name)
			}
		}
		a.must(`/* job */ ALTER TABLE public."free"" --" DETACH PARTITION free1 CONCURRENTLY`)
		a.must(`ALTER TABLE free1 ADD note text DEFAULT 'detach partition concurrently'`)
		b.must(`ALTER TABLE days DETACH PARTITION day1 CONCURRENTLY`)
	})
}

// If this fails, DDL on other tables gets slower with each protected partition.
func TestDDLIgnoresOtherTables(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.owner.must(createDays + `DO $$ BEGIN FOR i IN 2..400 LOOP
		EXECUTE format('CREATE TABLE day%s PARTITION OF days FOR VALUES IN (%1$s)', i); END LOOP; END $$`)
	s.protect("postgres", "days")
	s.as("postgres").session(t, "").must(`ANALYZE pg_trigger, pg_inherits`)
	user := s.session(t, "")
	user.must(`BEGIN; CREATE TEMP TABLE scratch (); CREATE TABLE free (); ALTER TABLE free ADD id int; DROP TABLE scratch, free`)
	if got := user.read(`SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_sys_tables WHERE relname = 'pg_trigger'`); len(got) > 2 {
		t.Errorf("it has read %s triggers, want fewer than 100", got)
	}
}
