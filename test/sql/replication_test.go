package sql_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// TestReplication needs its own server, because it stops all commits for a while.
func TestReplication(t *testing.T) {
	t.Parallel()
	drivers["psycopg2"].skipIfMissing(t)
	primary := startServer(t, servers.PostgreSQL)
	t.Cleanup(primary.Stop)
	primary.Stop()
	primary.Args = append(primary.Args, "--wal_level=logical")
	check(t, primary.Start())
	check(t, prepareServer(primary))
	s := unprotectedStage(t, newDatabaseAt(t, primary.Address))
	checkSubscriber(t, s)
	checkStandby(t, s)
}

// If this fails, protect doesn't say what a subscriber needs, or its advice is not enough.
func checkSubscriber(t *testing.T, s *stage) {
	subscriber := newDatabase(t).as("postgres").session(t, "")
	s.as("postgres").session(t, "").must(`CREATE PUBLICATION everything FOR ALL TABLES`)
	subscriber.must(`CREATE TABLE reports (id int PRIMARY KEY, body text)`)
	subscriber.must(`CREATE SUBSCRIPTION copy CONNECTION '` + s.as("postgres").url() + `' PUBLICATION everything`)
	advice := regexp.MustCompile(`CREATE TABLE .*`).FindString(s.protect("postgres", "reports"))
	s.as("postgres").session(t, "").must(`SET session_replication_role = replica;` + update)
	subscriber.await(`EXISTS (SELECT FROM reports WHERE body = 'changed')`) // protect itself has stopped nothing
	subscriber.must(advice)
	for name, way := range ways {
		s.locked(way(t, s.place), 0, "", "psql", "-Xc", `UPDATE reports SET body = '`+name+`'`)
		subscriber.await(`EXISTS (SELECT FROM reports WHERE body = '` + name + `')`)
	}
	subscriber.must(`DROP SUBSCRIPTION copy`)
}

// If this fails, a holder starts although a failover would bring its predecessor back.
func checkStandby(t *testing.T, s *stage) {
	a := s.takeOver(daily)
	check(t, a.lease.Release(t.Context()))
	standby := startServer(t, func(dir string) (*servers.Server, error) { return servers.Standby(dir, s.address) })
	t.Cleanup(standby.Stop)
	admin := s.as("postgres").session(t, "")
	admin.must(`ALTER SYSTEM SET synchronous_standby_names = '*'`)
	admin.must(`SELECT pg_reload_conf()`)
	admin.await(`EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')`)
	admin.must(`CHECKPOINT`) // the checkpointer is what makes commits wait
	standby.Stop()

	const cancel = `SELECT count(pg_cancel_backend(pid)) > 0 FROM pg_stat_activity WHERE wait_event = 'SyncRep'`
	checkRefused := func(p place, want string, line ...string) {
		cmd, done := s.command(p, line...), make(chan string, 1)
		go func() {
			output, _ := cmd.CombinedOutput()
			done <- string(output)
		}()
		harness.Await(t, "the refusal", func() bool { admin.must(cancel); return len(done) > 0 })
		if output := <-done; strings.Contains(output, "RUNS") || !strings.Contains(output, want) {
			t.Errorf("%q prints:\n%s", line, output)
		}
	}
	for _, way := range ways {
		checkRefused(way(t, s.place), "no synchronous standby", "fencekv", "lock", daily, "--postgres", "--ttl=1h", "--timeout=90s", "--", "echo", "RUNS")
	}
	checkRefused(s.place, "unconfirmed commit", holdInPython...)

	lease, registered := takeLock(t, s.store, daily), make(chan error, 1)
	register := func() {
		_, err := fencesql.Register(t.Context(), s.store, lease, s.db)
		registered <- err
	}
	go register()
	harness.Await(t, "the refusal", func() bool { admin.must(cancel); return len(registered) > 0 })
	if <-registered == nil {
		t.Fatal("Register succeeds although each wait was cancelled")
	}
	go register()
	admin.await(cancel)
	admin.await(`EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')`)
	check(t, standby.Start())
	check(t, <-registered)
	_, err := fencesql.Register(t.Context(), s.store, lease, openSQL(t, "pgx", s.as("postgres").url())) // it sees how far standbys are
	check(t, err)

	promoted := s.at(standby.Address)
	openSQL(t, "pgx", promoted.url())
	s.tool(promoted, "pg_dump")
	s.fencekv(promoted, 0, "", "postgres", "status", "--exit-code")
	promoted.as("postgres").session(t, "").must(`SELECT pg_promote()`)
	promoted.session(t, a.ApplicationName()).expect(stale, update)
	promoted.session(t, nameOf(lease.Token())).must(update)
	s.locked(promoted, 0, "", "psql", "-Xc", update)
}
