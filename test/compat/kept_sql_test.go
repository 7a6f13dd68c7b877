//go:build unix

package compat

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
)

func writeFenceSQL(d *desk) {
	program := newDesk(d.t, "")
	program.write("main.go", `package main
import "os"
import "github.com/fencekv/fencekv/client/fencesql"
func main() { os.Stdout.WriteString(fencesql.PostgreSQL.Schema()) }`)
	d.write("schema.sql", d.release.runGo(d.t, d.release.Source(d.t), "run", program.path("main.go")))
}

// useFenceSQL guards transactions with the release's table, and again after this build's schema has run.
func useFenceSQL(d *desk) {
	db, _ := newPostgres(d.t)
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
	db, url := newPostgres(d.t)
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

// writeRules protects a table in each way. The role must exist, and a predefined one needs no setup.
func writeRules(d *desk) {
	var script strings.Builder
	for _, rule := range [][]string{{"reports"}, {"warned", "--warn"}, {"shared", "--shared-with", "pg_write_all_data"}} {
		script.WriteString(d.fencekv(append([]string{"postgres", "protect", "--lock", guardedLock, "--print"}, rule...)...))
	}
	d.write("protect.sql", script.String())
}

func useRules(d *desk) {
	db, url := newPostgres(d.t)
	check(d.t, db.Run(d.t.Context(), "CREATE TABLE reports (body text); CREATE TABLE warned (); CREATE TABLE shared ()"))
	d.run(needTool(d.t, "psql"), url, "-X", "-v", "ON_ERROR_STOP=1", "-f", "protect.sql")
	upgradeGuard(guard{
		desk: d, command: "postgres", admin: url, runner: url, upgrade: []string{"repair"},
		jdbc:   "jdbc:postgresql://" + strings.TrimPrefix(url, "postgres://postgres@") + "?user=postgres",
		client: "psql " + url + " -Xc", identity: "PGAPPNAME=$PGAPPNAME", refusal: "stale_owner",
	})
	d.run("psql", url, "-Xc", "DELETE FROM warned; SET ROLE pg_write_all_data; DELETE FROM shared")
	d.refused("token_required", "psql", url, "-Xc", "SET ROLE pg_write_all_data; DELETE FROM reports")
	d.run("psql", url, "-Xc", "SELECT fencekv_override('"+guardedLock+"', 'wrong totals'); DELETE FROM reports")
}

func writePerTransaction(d *desk) {
	d.write("protect.sql", d.fencekv(append(protectReports, "--per-transaction", "--print")...))
}

// usePerTransaction needs the table to ignore the names of sessions, also after the guard's upgrade.
func usePerTransaction(d *desk) {
	db, url := newPostgres(d.t)
	check(d.t, db.Run(d.t.Context(), "CREATE TABLE reports (body text)"))
	check(d.t, db.Run(d.t.Context(), d.read("protect.sql")))
	d.start()
	locked := func(sql string) []string {
		return []string{"lock", guardedLock, "--postgres=" + url, "--", "sh", "-c", needTool(d.t, "psql") + " " + url + ` -Xc "` + sql + `"`}
	}
	work := func() {
		d.fencekv(locked("SELECT fencekv_use('$PGAPPNAME'); DELETE FROM reports")...)
		d.refused("token_required", d.binary, locked("DELETE FROM reports")...)
	}
	work()
	d.fencekv("postgres", "repair", "--url", url)
	work()
}

var protectInMySQL = []string{"protect", "shop.reports", "--lock", guardedLock, "--runner", "jobs@%"}

func writeMySQLGuard(d *desk) {
	d.write("protect.sql", d.fencekv(slices.Concat([]string{"mysql"}, protectInMySQL, []string{"--print"})...))
}

// useMySQLGuard also grants the holders' role a right, by the name that the manual shows.
func useMySQLGuard(d *desk) {
	address := startMariaDB(d.t)
	host, port, _ := strings.Cut(address, ":")
	client := "mariadb --no-defaults -h " + host + " -P " + port
	d.env = append(d.env, "MYSQL_PWD=")
	d.write("setup.sql", "CREATE DATABASE shop; CREATE TABLE shop.reports (body TEXT); CREATE TABLE shop.other (n INT);\n"+
		"CREATE USER jobs IDENTIFIED BY 'secret'; GRANT SELECT ON shop.* TO jobs;\n"+
		d.read("protect.sql")+"\nGRANT SELECT ON shop.other TO fencekv_0aa37d396834;\n")
	d.run("sh", "-c", client+" -u root <setup.sql")
	g := guard{
		desk: d, command: "mysql", admin: "mysql://root@" + address, runner: "mysql://jobs:secret@" + address, upgrade: protectInMySQL,
		jdbc:   "jdbc:mariadb://" + address + "/shop?user=jobs&password=secret",
		client: client + ` -u "$MYSQL_USER" shop -e`, identity: "MYSQL_USER=$MYSQL_USER MYSQL_PWD=$MYSQL_PWD", refusal: "Access denied",
	}
	upgradeGuard(g)
	d.run("sh", "-c", client+" -u root <protect.sql")
	if status := g.administer(thisBuild(), "status"); strings.Contains(status, "outdated") {
		d.t.Errorf("the stored SQL has downgraded the guard:\n%s", status)
	}
	d.fencekv(g.locked(g.client + " 'SELECT * FROM other'")...)
}
