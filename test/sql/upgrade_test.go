package sql_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/test/compat/frozen"
)

// releasedGuard returns the SQL with which 0.3.0 protects the table reports.
func releasedGuard(t *testing.T) string { return guardOf(t, "6b4d896f") }

func guardOf(t *testing.T, commit string) string {
	dir := t.TempDir()
	frozen.Unpack(t, "../compat/testdata/"+commit+"/kept-pgguard.tar.zst", dir)
	script, err := os.ReadFile(filepath.Join(dir, "protect.sql"))
	check(t, err)
	return string(script)
}

// If this fails, an upgrade lets a late write pass, disturbs a holder of 0.3.0, or is undone by that release.
func TestUpgrade(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		admin := s.as("postgres").session(t, "")
		s.owner.must(releasedGuard(t))
		admin.must(releasedGuard(t))
		s.fencekv(s.place, 0, "The guard is outdated", "postgres", "status", "--exit-code")
		s.locked(s.place, 0, "UPDATE 1", "psql", "-Xc", update)
		s.owner.must(`SELECT fencekv_register($1, 100)`, daily)
		open := s.session(t, "fencekv:100")
		open.must(`BEGIN; INSERT INTO reports VALUES (2)`)

		var writers sync.WaitGroup
		defer writers.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for name, want := range map[string]string{"fencekv:99": stale, "fencekv:100": accepted} {
			writer := s.session(t, name)
			writers.Go(func() {
				for ctx.Err() == nil && !t.Failed() {
					if err := writer.run(`SELECT pg_sleep(0.002);` + update); stateOf(err) != want {
						t.Errorf("%s during the upgrade: %v, want %s", name, err, want)
					}
				}
			})
		}
		checkHas(t, s.protect("app", "reports"), "The guard for DDL is outdated")
		s.fencekv(s.as("postgres"), 0, "", "postgres", "repair")
		admin.must(releasedGuard(t))
		s.fencekv(s.place, 0, "", "postgres", "status", "--exit-code")
		stop()
		writers.Wait()
		open.must(update)
		s.owner.must(`SELECT fencekv_register($1, 101)`, daily)
		open.expect(ended, `COMMIT`)
	})
}

// If this fails, a superuser's upgrade leaves functions through which the guard's owner gets more rights.
func TestUpgradeKeepsOwner(t *testing.T) {
	t.Parallel()
	s := unprotectedStage(t, newDatabase(t))
	s.fencekv(s.place, 1, "the guard is not in this database", "postgres", "repair")
	s.owner.must(releasedGuard(t))
	s.as("postgres").session(t, "").must(fencesql.PostgreSQL.Schema())
	s.owner.must(`SELECT fencekv_fences_version()`)
	s.protect("postgres", "reports")
	if got := s.owner.read(`SELECT array_agg(DISTINCT proowner::regrole) FROM pg_proc WHERE proname LIKE 'fencekv%'`); got != "{app}" {
		t.Errorf("the functions belong to %s", got)
	}
}

// If this fails, roles with different search paths get two fences for one lock, or find no guard.
func TestOneGuard(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		admin := s.as("postgres").session(t, "")
		admin.must(`ALTER TABLE reports OWNER TO other; CREATE TABLE second (); GRANT ALL ON reports, second TO app`)
		s.fencekv(s.as("other"), 1, "Grant it CREATE on a schema", "postgres", "protect", "reports", "--lock", daily)
		admin.must(`CREATE SCHEMA other AUTHORIZATION other`)
		checkHas(t, s.protect("other", "reports"), "GRANT USAGE ON SCHEMA other TO app")
		s.fencekv(s.as("postgres"), 1, "If you trust that role", "postgres", "protect", "second", "--lock", daily)
		s.protect("postgres", "second", "reports")
		if got := admin.read(`SELECT count(*) FROM pg_class WHERE relname = 'fencekv_fences'`); got != "1" {
			t.Errorf("%s tables of fences", got)
		}
		s.owner.must(`CREATE TABLE free (); ALTER TABLE free ADD id int; DROP TABLE free`)
		admin.must(`GRANT USAGE ON SCHEMA other TO app; GRANT INSERT, UPDATE ON other.fencekv_fences TO app`)
		s.locked(s.place, 125, "no guard on its search_path", "true")
		admin.must(`ALTER DATABASE ` + s.name + ` OWNER TO other`)
		s.takeOver(daily).must(update + `; DELETE FROM second`)
	})
}

// If this fails, the guard of 0.4.0 stops today's clients, or its upgrade stops a holder or is undone by that release.
func TestUpgradeFromVersion2(t *testing.T) {
	t.Parallel()
	drivers["psycopg2"].skipIfMissing(t)
	s := unprotectedStage(t, newDatabase(t))
	admin, pooled := s.as("postgres").session(t, ""), forgetfulPoolers["own name"](t, s.place)
	s.owner.must(`CREATE TABLE warned (); CREATE TABLE shared ()`)
	admin.must(guardOf(t, "145e8b72"))
	admin.must(`GRANT ALL ON fencekv_fences, fencekv_holders TO app`)

	s.locked(pooled, 0, "A pooler passes", "sh", "-c", `psql -Xc "SELECT fencekv_use('$PGAPPNAME'); $0"`, update)
	output, err := s.command(pooled, "PYTHONPATH=../../clients/python/src", python, "-B", "testdata/take_over.py").CombinedOutput()
	checkHas(t, fmt.Sprint(err, " ", string(output)), "<nil> the guard of 'reports/daily' has a gap: A pooler mixes up names")
	a, b := javaStart(s, javaURL(pooled), "GAPS="), javaStart(s, javaURL(pooled))
	a.must("gaps", "fence", update)
	javaTakeOver(s, a, b)
	a.expect(update, stale)

	b.must("begin", update)
	s.fencekv(s.as("postgres"), 0, "", "postgres", "repair")
	b.must(update, "commit")
	admin.must(`DO $$ BEGIN ASSERT fencekv_guard_version() > 2; END $$`)
	admin.must(guardOf(t, "145e8b72"))
	admin.must(`SELECT fencekv_gaps('', false)`)
	b.must(update, "commit")
	a.expect(update, stale)
	if status := s.fencekv(s.place, 0, "", "postgres", "status"); strings.Contains(status, "outdated") {
		t.Errorf("after the upgrade:\n%s", status)
	}
}

// If this fails, a new release makes monitoring fail and each job warn, or hides a rule that the old
// guard ignores. It is not parallel, because it replaces the default logger.
func TestAgeIsNoGap(t *testing.T) {
	drivers["psycopg2"].skipIfMissing(t)
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	s := unprotectedStage(t, newDatabase(t))
	s.owner.must(guardOf(t, "145e8b72"))
	warnings := func() map[string]string {
		log.Reset()
		s.takeOver(daily)
		ofLock := s.locked(s.place, 0, "", "true")
		ofPython, err := s.command(s.place, "PYTHONPATH=../../clients/python/src", python, "-B", "testdata/take_over.py").CombinedOutput()
		check(t, err)
		return map[string]string{"Go": log.String(), "lock": ofLock, "Python": string(ofPython)}
	}

	for holder, said := range warnings() {
		if said != "" {
			t.Errorf("%s says: %s", holder, said)
		}
	}
	javaStart(s, javaURL(s.place), "GAPS=").must("gaps")
	s.fencekv(s.place, 0, "The guard is outdated", "postgres", "status", "--exit-code")

	// This is what protect does for a role that may not upgrade the guard.
	s.owner.must(`SELECT fencekv_protect_with('reports', ARRAY[$1, 'per-transaction'])`, daily)
	const ignored = "The guard is outdated, and ignores --per-transaction"
	for _, said := range warnings() {
		checkHas(t, said, ignored)
	}
	javaStart(s, javaURL(s.place), "GAPS="+ignored+". Run fencekv postgres repair.").must("gaps")
	s.fencekv(s.place, 8, ignored, "postgres", "status", "--exit-code")
	s.fencekv(s.place, 0, "", "postgres", "repair")
	s.fencekv(s.place, 0, "", "postgres", "status", "--exit-code")
}

// If this fails, the status says that DDL is covered on a table that the event triggers of 0.3.0 don't see.
func TestOldGuardForDDL(t *testing.T) {
	t.Parallel()
	s := unprotectedStage(t, newDatabase(t))
	s.owner.must(releasedGuard(t))
	s.as("postgres").session(t, "").must(releasedGuard(t))
	s.protect("app", "reports")
	s.fencekv(s.place, 0, "The guard for DDL is outdated", "postgres", "status", "--exit-code")
	s.protect("app", "reports", "--shared-with", "other")
	s.owner.must(`ALTER TABLE reports ADD unnoticed int`)
	s.fencekv(s.place, 8, "overlooks reports", "postgres", "status", "--exit-code")
}
