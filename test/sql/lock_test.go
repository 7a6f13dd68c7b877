package sql_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/page"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, one of several databases doesn't get the token, keeps it, or is not reported.
func TestLockWithTwoDatabases(t *testing.T) {
	t.Parallel()
	s, second := newStage(t), newStage(t)
	output := s.fencekv(s.place, 7, "", "lock", daily, "--ttl=1h", "--postgres", "--postgres="+second.url(), "--",
		"sh", "-ec", `psql -Xqc "$1"; psql -Xqc "$1" "$2"; printf %s "$PGAPPNAME"; exit 7`, "sh", update, second.url())
	var lock wire.LockDetail
	check(t, json.Unmarshal([]byte(s.fencekv(s.place, 0, "", "locks", "show", daily, "-o", "json")), &lock))
	if len(lock.Points) != 2 || lock.Held {
		t.Fatalf("got %+v, want a free lock with two points", lock)
	}
	for i, each := range []*stage{s, second} {
		each.checkReport("changed")
		each.session(t, output).expect(retired, update)
		if name := fmt.Sprint("fencekv:", lock.Points[i].Token); name != output {
			t.Errorf("the point has %s, the command had %s", name, output)
		}
	}
}

// If this fails, a command under two locks can change the tables of only one.
func TestNestedLocks(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.owner.must(`CREATE TABLE others (id int);` + pgguard.Protect("others", "others"))
	output, err := s.command(s.place, "PGAPPNAME="+strings.Repeat("long", 20),
		"fencekv", "lock", daily, "--postgres", "--ttl=1h", "--timeout=90s", "--", "fencekv", "lock", "others", "--postgres", "--ttl=1h", "--timeout=90s", "--",
		"psql", "-Xc", update+`; INSERT INTO others VALUES (1)`).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	s.checkReport("changed")

	// Three tokens of a real cluster fit only in the short form.
	s.owner.must(`SELECT fencekv_register('others', 17371219599203)`)
	s.tool(s.place, "PGAPPNAME=fencekv:17371219599201,fencekv:17371219599202,fencekv:17371219599203",
		"fencekv", "lock", daily, "--postgres", "--ttl=1h", "--timeout=90s", "--", "psql", "-Xc", update+`; INSERT INTO others VALUES (1)`)

	output, _ = s.command(s.place, "PGAPPNAME="+strings.Repeat("fencekv:17371219599201,", 4),
		"fencekv", "lock", daily, "--postgres", "--ttl=1h", "--timeout=90s", "--", "true").CombinedOutput()
	if !strings.Contains(string(output), "too many locks") {
		t.Errorf("with more tokens than PostgreSQL keeps:\n%s", output)
	}
}

// If this fails, a command starts although no database guards it, or a failure leaves the lock held.
func TestLockRefuses(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	refuses := func(p place, want string, args ...string) {
		t.Helper()
		output := s.fencekv(p, 125, want, append(append([]string{"lock", "--wait=0", "--ttl=1h"}, args...), "--", "echo", "RUNS")...)
		if strings.Contains(output, "RUNS") || strings.Contains(output, "secret") {
			t.Errorf("%q prints:\n%s", args, output)
		}
	}
	withPassword := s.as("app:secret")
	refuses(s.place, `the lock "reports/dayly" protects no table`, "reports/dayly", "--postgres")
	refuses(s.place, "is empty", daily, "--postgres=")
	refuses(s.place, "needs an equals sign", daily, "--postgres", withPassword.url())
	refuses(s.place, "needs an equals sign", daily, "--postgres", "host=h password=secret")
	refuses(s.place, "must begin with postgres://", daily, "--postgres=postgresql+psycopg2://app:secret@h/db?sslmode=require")
	refuses(s.place, "are not valid", daily, "--postgres="+withPassword.at("127.0.0.1:port").url())
	refuses(s.place, "libpq's setting sslcrl", daily, "--postgres="+s.url()+"?sslcrl=list")
	s.fencekv(s.place, 0, daily, "postgres", "status", "--url", s.url()+"?keepalives=1&keepalives_idle=5&gssencmode=disable")
	refuses(s.place, "does not exist", daily, "--postgres="+withPassword.url()+"missing")
	refuses(s.place, "run fencekv postgres protect", daily, "--postgres", "--postgres="+newDatabase(t).url())
	refuses(s.as("other"), "needs SELECT, INSERT and UPDATE", daily, "--postgres")
	s.fencekv(s.place, 0, "nobody", "postgres", "status")
	s.owner.must(raise, daily, int64(wire.MaxNumber))
	refuses(s.place, "is stale", daily, "--postgres")
	s.fencekv(s.place, 0, "", "lock", daily, "--wait=0", "--ttl=1h", "--", "true")
}

// If this fails, a holder that may not end an older transaction starts in spite of it, or doesn't say
// what it waits for.
func TestOlderHolderOfAnotherRole(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.owner.must(`GRANT SELECT, INSERT, UPDATE ON fencekv_fences TO other`)
	a := s.takeOver(daily)
	a.must("BEGIN; " + update)
	warned := make(chan string, 1000)
	db, err := pgguard.Connect(t.Context(), s.as("other").url(), func(warning string) { warned <- warning })
	check(t, err)
	defer db.Close()
	b, registered := takeLock(t, s.store, daily), make(chan error, 1)
	go func() {
		_, err := fencesql.Register(t.Context(), s.store, b, db.DB)
		registered <- err
	}()
	select {
	case err := <-registered:
		t.Fatalf("B did not wait: %v", err)
	case warning := <-warned:
		if !strings.Contains(warning, "pg_signal_backend") {
			t.Errorf("the warning is %q", warning)
		}
	}
	a.must(`COMMIT`)
	check(t, <-registered)
	a.expect(stale, update)
}

// If this fails, a lost response keeps the holder from starting, or from retiring its token.
func TestLostResponses(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	network := proxy.NewTCP(t, s.address)
	lease := takeLock(t, s.store, daily)
	db := openSQL(t, "pgx", s.at(network.Address()).url()+"?default_query_exec_mode=exec")
	// loseResponse holds a step up in the database, to lose exactly its response.
	loseResponse := func(column string, step func() error) {
		t.Helper()
		s.owner.must(`SELECT pg_advisory_lock(fencekv_key($1))`, daily)
		done := make(chan error)
		go func() { done <- step() }()
		s.awaitWaiters(1)
		network.Hold(proxy.Answers)
		heldAt := time.Now()
		s.owner.must(`SELECT pg_advisory_unlock_all()`)
		harness.Await(t, "the step's effect", func() bool {
			// On a busy machine, the try may have timed out before it got its turn.
			return s.owner.read(`SELECT count(*) FROM fencekv_fences WHERE `+column+` = $1`, lease.Token()) == "1" || time.Since(heldAt) > 5*time.Second
		})
		network.Reset()
		network.Heal()
		check(t, <-done)
	}
	var registration *fencesql.Registration
	s.server.LoseAnswers(1)
	loseResponse("max_token", func() (err error) {
		registration, err = fencesql.Register(t.Context(), s.store, lease, db)
		return err
	})
	writer := s.session(t, registration.ApplicationName())
	writer.must(update)
	loseResponse("retired_token", func() error { return registration.Retire(t.Context()) })
	writer.expect(retired, update)
}

// If this fails, the demo doesn't show the refusal, or leaves something behind.
func TestDemo(t *testing.T) {
	t.Parallel()
	for _, named := range []bool{true, false} {
		t.Run(fmt.Sprint("named database: ", named), func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			s.as("postgres").session(t, "").must(pgguard.CoverDDL())
			temporary, err := os.MkdirTemp("", "demo") // t.TempDir is closed to other users
			check(t, err)
			defer os.RemoveAll(temporary)
			check(t, os.Chmod(temporary, 0o755))
			cmd := s.command(s.place, "TMPDIR="+temporary, "fencekv", "demo", "postgres", "--timeout="+patience.String())
			if !named {
				cmd.Env = append(cmd.Env, "PGHOST=", "PGDATABASE=")
			}
			output, err := cmd.CombinedOutput()
			for _, want := range []string{"FK428: token_required", "SIGSTOP to psql", "FK409: stale_owner", "B's report is safe", "cleans up"} {
				if err != nil || !strings.Contains(string(output), want) || strings.Contains(string(output), "temporary") == named {
					t.Fatalf("%v, want %q\n%s", err, want, output)
				}
			}
			files, err := os.ReadDir(temporary)
			if schemas := s.owner.read(`SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'fencekv_demo%'`); schemas != "0" || len(files) > 0 || err != nil {
				t.Errorf("it has left %s schemas and the files %v: %v", schemas, files, err)
			}
			s.checkReport("empty")
		})
	}
}

// If this fails, the commands of docs/develop/postgres.md don't work, or print something else.
func TestPostgresPage(t *testing.T) {
	t.Parallel()
	s, empty := newStage(t), newDatabase(t)
	text, err := os.ReadFile("../../docs/develop/postgres.md")
	check(t, err)
	blocks, compared := page.Blocks(string(text)), 0
	for i, block := range blocks {
		var cmd []string
		switch block.Language {
		case "sh":
			cmd = []string{"sh", "-ec", strings.ReplaceAll(block.Text, "# fails", "&& exit 1 || true")}
		case "python":
			drivers["psycopg2"].skipIfMissing(t)
			cmd = []string{"PYTHONPATH=../../clients/python/src", python, "-Bc", block.Text}
		default:
			continue
		}
		output, err := s.command(empty, cmd...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", block.Text, err, output)
		}
		if i+1 < len(blocks) && blocks[i+1].Language == "" {
			shown, _, _ := strings.Cut(blocks[i+1].Text, "…")
			if compared++; !strings.Contains(string(output), shown) {
				t.Errorf("the page shows\n%s\nand its commands print\n%s", shown, output)
			}
		}
	}
	if compared == 0 {
		t.Error("found no output on the page")
	}
}

// If this fails, a run of --once-per is not fenced, or a skipped one needs the database or moves its fence.
func TestOncePerWithDatabase(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	run := func(part string, flags ...string) string {
		t.Helper()
		return s.fencekv(s.place, 0, part, slices.Concat([]string{"lock", daily, "--once-per=7d", "--ttl=1h", "--postgres"}, flags,
			[]string{"--", "psql", "-Xqc", `UPDATE reports SET body = current_setting('application_name')`})...)
	}
	const fence = `SELECT (max_token, retired_token, xmin) FROM fencekv_fences WHERE resource = $1`
	run("")
	first, before := s.owner.read(`SELECT body FROM reports`), s.owner.read(fence, daily)
	s.session(t, first).expect(retired, update)

	run("skipped")
	admin := place{"postgres", s.address, "postgres"}.session(t, "")
	admin.must(`ALTER DATABASE ` + s.name + ` ALLOW_CONNECTIONS false`)
	if output := run("skipped"); strings.Count(output, "\n") != 1 {
		t.Errorf("while the database is down, a skipped run prints:\n%s", output)
	}
	admin.must(`ALTER DATABASE ` + s.name + ` ALLOW_CONNECTIONS true`)
	if after := s.owner.read(fence, daily); after != before {
		t.Errorf("skipped runs have changed the fence from %s to %s", before, after)
	}
	s.checkReport(first)

	run("", "--force-run")
	s.session(t, first).expect(stale, update)
}
