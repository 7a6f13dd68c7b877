//go:build linux

package compat

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/internal/pgguard"
	"github.com/fencekv/fencekv/test/harness"
	"github.com/fencekv/fencekv/test/servers"
)

func writeFenceSQL(d *desk) {
	program := newDesk(d.t, "")
	program.write("main.go", `package main
import "os"
import "github.com/fencekv/fencekv/client/fencesql"
func main() { os.Stdout.WriteString(fencesql.PostgreSQL.Schema()) }`)
	d.write("schema.sql", run(d.t, d.source, "go", "run", program.path("main.go")))
}

// useFenceSQL guards transactions with the release's table, and again after this build's schema has run.
func useFenceSQL(d *desk) {
	db, _ := startPostgres(d.t)
	check(d.t, db.Run(d.t.Context(), d.read("schema.sql")))
	wantGuard(d.t, db, 7, 0)
	wantGuard(d.t, db, 6, 7)
	check(d.t, db.Run(d.t.Context(), fencesql.PostgreSQL.Schema()))
	wantGuard(d.t, db, 6, 7)
	wantGuard(d.t, db, 8, 0)
	wantGuard(d.t, db, 7, 8)
}

// wantGuard guards a transaction with a token. It must be refused because of the token newer, unless that is 0.
func wantGuard(t *testing.T, db *pgguard.Database, token, newer uint64) {
	t.Helper()
	tx, err := db.BeginTx(t.Context(), nil)
	check(t, err)
	var got uint64
	err = fencesql.PostgreSQL.GuardToken(t.Context(), tx, "reports/daily", token)
	if stale, ok := errors.AsType[*fencesql.StaleTokenError](err); ok {
		got, err = stale.MaxToken, nil
	}
	check(t, errors.Join(err, tx.Commit()))
	if got != newer {
		t.Errorf("with token %d, the guard reports the newer token %d, want %d", token, got, newer)
	}
}

var protectReports = []string{"postgres", "protect", "reports", "--lock", "reports/daily"}

func writeGuard(d *desk) { d.write("protect.sql", d.fencekv(append(protectReports, "--print")...)) }

// useGuard works with a table that the release has protected, and again after this build has done so.
func useGuard(d *desk) {
	db, url := startPostgres(d.t)
	check(d.t, db.Run(d.t.Context(), "CREATE TABLE reports (body text)"))
	check(d.t, db.Run(d.t.Context(), d.read("protect.sql")))
	d.start()
	psql := needTool(d.t, "psql")
	const insert = "INSERT INTO reports VALUES ('done')"
	work := func() {
		d.refused("token_required", psql, url, "-c", insert)
		d.refused("token_required", psql, url, "-c", "DROP TABLE reports")
		lock := []string{"lock", "reports/daily", "--postgres=" + url, "--"}
		old := strings.TrimSpace(d.fencekv(append(lock, "printenv", "PGAPPNAME")...))
		d.refused("token_retired", "env", "PGAPPNAME="+old, psql, url, "-c", insert)
		d.same("the holder's write", d.fencekv(append(lock, psql, url, "-c", insert)...), "INSERT 0 1\n")
		d.refused("stale_owner", "env", "PGAPPNAME="+old, psql, url, "-c", insert)
		if status := d.fencekv("postgres", "status", "--url", url); !strings.Contains(status, "reports/daily") {
			d.t.Errorf("the status lacks the table:\n%s", status)
		}
	}
	work()
	d.fencekv("postgres", "unprotect", "reports", "--url", url)
	check(d.t, db.Run(d.t.Context(), insert))
	d.fencekv(append(protectReports, "--url", url)...)
	work()
}

// startPostgres starts a server, and returns a superuser's connection and its URL.
func startPostgres(t *testing.T) (db *pgguard.Database, url string) {
	if !*useHistory {
		t.Skip("needs PostgreSQL: run make suite NAME=compat")
	}
	data, err := os.MkdirTemp("", "postgres") // not t.TempDir, which the server's user can't enter
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(data) })
	server, err := servers.PostgreSQL(data)
	check(t, err)
	t.Cleanup(func() { server.Stop() })
	url = "postgres://postgres@" + server.Address + "/postgres"
	harness.Await(t, "PostgreSQL", func() bool {
		db, err = pgguard.Connect(t.Context(), url, nil)
		return err == nil
	})
	t.Cleanup(func() { db.Close() })
	return db, url
}
