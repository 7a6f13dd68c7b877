package sql_test

import (
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
)

// behindForgetfulPoolers runs a test for each such pooler. The stage itself connects directly.
func behindForgetfulPoolers(t *testing.T, test func(t *testing.T, s *stage, pooled place)) {
	t.Parallel()
	for name, way := range forgetfulPoolers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			test(t, s, way(t, s.place))
		})
	}
}

// If this fails, a frozen Java program writes with its successor's token, or others get that token.
func TestJavaBehindForgetfulPooler(t *testing.T) {
	behindForgetfulPoolers(t, func(t *testing.T, s *stage, pooled place) {
		a, b := javaStart(s, javaURL(pooled)), javaStart(s, javaURL(pooled))
		a.must("fence", update)
		javaTakeOver(s, a, b)
		a.expect(update, stale)
		pooled.session(t, "web").expect(noToken, update)
		s.checkReport("report of B")

		// Nor does it borrow a name that another program has left.
		leaky := pooled.session(t, "")
		leaky.must(`SELECT set_config('application_name', 'fencekv:' || max_token, false) FROM fencekv_fences WHERE resource = $1`, daily)
		a.expect(update, stale)
		a.expect("reconnect", accepted)
		a.expect(update, stale)

		s.owner.must(`CREATE TABLE others (id int);` + pgguard.Rule{Lock: "others", PerTransaction: true}.Protect("others"))
		a.must("checkStatements", "checkOnlyInTransactions")
	})
}

// If this fails, a table with --per-transaction accepts a token that a pooler may have passed on, or refuses its holder.
func TestPerTransaction(t *testing.T) {
	behindForgetfulPoolers(t, func(t *testing.T, s *stage, pooled place) {
		s.fencekv(pooled, 8, "--per-transaction", "postgres", "status", "--exit-code")
		s.locked(pooled, 0, "fencekv_use, and protect reports", "true")
		s.fencekv(pooled, 1, "Add --per-transaction", "postgres", "protect", "reports", "--lock", daily)
		s.fencekv(s.place, 1, "exclude each other", "postgres", "protect", "reports", "--lock", daily, "--warn", "--per-transaction")
		checkHas(t, s.protect("postgres", "reports", "--per-transaction", "--shared-with", "other"), "(per transaction)")
		s.fencekv(pooled, 0, "", "postgres", "status", "--exit-code")

		s.owner.must(`CREATE TABLE others (id int);` + pgguard.Protect("others", "others"))
		s.fencekv(pooled, 0, "UPDATE 1", "lock", daily, "--postgres", "--", "fencekv", "lock", "others", "--postgres="+s.url(), "--",
			"sh", "-c", `psql -Xc "SELECT fencekv_use('$PGAPPNAME'); DELETE FROM others; $0"`, update)

		a, b := s.takeOver(daily), s.takeOver(daily)
		db := openSQL(t, "pgx", pooled.url()+"?default_query_exec_mode=exec")
		late, current := pooled.session(t, a.ApplicationName()), pooled.session(t, b.ApplicationName())
		current.must(`SET application_name = '` + b.ApplicationName() + `,'`) // as the Java client of 0.4.0 does
		current.must(b.use() + update)
		for _, statement := range []string{update, `TRUNCATE reports`} {
			late.expect(noToken, statement)
			late.expect(stale, a.use()+statement)
		}
		late.expect(noToken, `ALTER TABLE reports ADD late int`)
		current.must(b.use() + `ALTER TABLE reports ADD timely int; GRANT UPDATE ON reports TO other`)
		s.as("other").session(t, "web").must(update)
		for h, want := range map[*fencesql.Registration]string{a.Registration: stale, b.Registration: accepted} {
			if got := writeInTransaction(t, h, db); got != want {
				t.Errorf("Begin with %s: got %s, want %s", h.ApplicationName(), got, want)
			}
		}
	})
}

func writeInTransaction(t *testing.T, r *fencesql.Registration, db *sql.DB) (state string) {
	tx, err := r.Begin(t.Context(), db, &sql.TxOptions{Isolation: sql.LevelSerializable})
	check(t, err)
	defer tx.Rollback()
	if _, err = tx.Exec(update); err == nil {
		err = tx.Commit()
	}
	return stateOf(err)
}

// If this fails, a library leaves its token in a pooler, or keeps quiet about a gap that the command line names.
// It is not parallel, because it replaces the default logger.
func TestLibrariesNameGaps(t *testing.T) {
	drivers["psycopg2"].skipIfMissing(t)
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	const warns = "others refuses nothing, because it was protected with --warn. To end that, protect it again."
	all := maps.Clone(ways)
	maps.Copy(all, forgetfulPoolers)
	for name, way := range all {
		s := newStage(t)
		s.owner.must(`CREATE TABLE others (id int);` + pgguard.Rule{Lock: daily, Warn: true}.Protect("others"))
		p := way(t, s.place)
		log.Reset()
		db := openSQL(t, "pgx", p.url()+"?default_query_exec_mode=exec")
		var holders []*fencesql.Registration
		var lease *client.Lease
		for range 2 {
			lease = takeLock(t, s.store, daily)
			r, err := fencesql.Register(t.Context(), s.store, lease, db)
			check(t, err)
			holders = append(holders, r)
		}
		if current, late := writeInTransaction(t, holders[1], db), writeInTransaction(t, holders[0], db); current != accepted || late != stale {
			t.Errorf("%s: Go's holder gets %s, and the one before %s", name, current, late)
		}
		p.session(t, "web").expect(noToken, update)
		byName := accepted
		if forgetfulPoolers[name] != nil {
			byName = noToken
		}
		p.session(t, holders[1].ApplicationName()).expect(byName, update)
		check(t, lease.Release(t.Context()))

		output, err := s.command(p, "PYTHONPATH=../../clients/python/src", python, "-B", "testdata/take_over.py", byName).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", name, err, output)
		}
		for library, said := range map[string]string{"Go": log.String(), "Python": string(output)} {
			if !strings.Contains(said, warns) || strings.Contains(said, "--per-transaction") != (forgetfulPoolers[name] != nil) {
				t.Errorf("%s, %s says:\n%s", name, library, said)
			}
		}
		if name == "direct" {
			javaStart(s, javaURL(p), "GAPS="+warns).must("gaps")
		}
	}
}

// If this fails, a command under fencekv lock writes with its successor's token, or others get that token.
// Only programs that call fencekv_use can write at all.
func TestDriversBehindForgetfulPooler(t *testing.T) {
	t.Parallel()
	for name, d := range drivers {
		t.Run(name, func(t *testing.T) {
			d.skipIfMissing(t)
			behindForgetfulPoolers(t, func(t *testing.T, s *stage, pooled place) {
				writeAsA := d.start(t, s, pooled)
				writeAsA("draft of A")
				_, err := s.store.Revoke(t.Context(), daily)
				check(t, err)

				writeAsB := d.start(t, s, pooled)
				wantOfB, wantOfA, report := noToken, noToken, "empty"
				if name == "asyncpg" {
					wantOfB, wantOfA, report = accepted, stale, "report of B"
				}
				if got := writeAsB("report of B"); got != wantOfB {
					t.Errorf("the holder's write: got %q, want %s", got, wantOfB)
				}
				if got := writeAsA("report of A"); got != wantOfA {
					t.Errorf("the late write: got %q, want %s", got, wantOfA)
				}
				pooled.session(t, "web").expect(noToken, update)
				s.checkReport(report)
			})
		})
	}
}

// If this fails, a pooler before one database lets a late command write to a shared table in another.
func TestSharedTableBesideForgetfulPooler(t *testing.T) {
	t.Parallel()
	for _, released := range []bool{false, true} {
		s, second := unprotectedStage(t, newDatabase(t)), newStage(t)
		if released {
			s.owner.must(strings.ReplaceAll(guardOf(t, "145e8b72"), `ARRAY['reports/daily']`, `ARRAY['reports/daily', 'refuse', 'other']`))
		} else {
			s.protect("app", "reports", "--shared-with", "other")
		}
		s.owner.must(`GRANT UPDATE ON reports TO other`)
		args := []string{"fencekv", "--timeout=90s", "lock", daily, "--ttl=1h", "--postgres", "--postgres=" + forgetfulPoolers["own name"](t, second.place).url(), "--", "printenv", "PGAPPNAME"}
		output, err := s.command(s.place, args...).Output()
		check(t, err)
		name := strings.TrimSpace(string(output))
		successor := s.takeOver(daily)
		s.as("other").session(t, "web").must(update)
		late := s.as("other").session(t, name)
		late.expect(noToken, update)
		late.expect(stale, `SELECT fencekv_use('`+name+`');`+update)
		if !released {
			refusal, _ := errors.AsType[*pgconn.PgError](late.run(update))
			checkHas(t, refusal.Hint, "A pooler passes this name on")
			// PostgreSQL would cut off the end, which marks the holder.
			check(t, successor.lease.Release(t.Context()))
			output, _ = s.command(s.place, append([]string{"PGAPPNAME=fencekv:1" + strings.Repeat("+17371219599201", 4)}, args...)...).CombinedOutput()
			checkHas(t, string(output), "too many locks")
		}
	}
}

// If this fails, Java can't use COPY on a table with --per-transaction, or inside a command behind a pooler.
func TestJavaPerTransaction(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		s.owner.must(`CREATE TABLE others (id int);` + pgguard.Rule{Lock: "others", PerTransaction: true}.Protect("others"))
		s.owner.must(pgguard.Protect(daily, "reports"))
		outer := fmt.Sprintf("PGAPPNAME=%d,fencekv:use", s.takeOver(daily).lease.Token())
		javaStart(s, javaURL(s.place), outer).must("checkCopyInTransactions", "checkOuterToken")
	})
}
