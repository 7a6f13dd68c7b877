package sql_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/jvm"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// javaClasses has the client, the libraries that its users have, and testdata/java.
func javaClasses(t testing.TB) jvm.ClassPath {
	all := jvm.Client(t, "postgresql", "mariadb-java-client", "HikariCP", "slf4j-api", "slf4j-nop", "quartz2",
		"spring3-jdbc", "spring3-transaction", "spring3-beans", "spring3-core", "spring3-context", "spring3-aop",
		"spring3-expression", "aopalliance", "commons-logging").Compile(t, "testdata/java")
	if connectorJ != nil {
		all = append(all, connectorJ.Jars...)
	}
	return all
}

// javaURL needs no named statements, which PgBouncer 1.18 would lose.
func javaURL(p place) string {
	return "jdbc:postgresql://" + p.address + "/" + p.name + "?prepareThreshold=0&user=" + p.user
}

// javaWorker is a JVM that runs Worker.java.
type javaWorker struct {
	*os.Process
	t      testing.TB
	input  io.Writer
	states chan string
}

func javaStart(s *stage, url string, variables ...string) javaWorker {
	return javaRun(s, "Worker", url, variables...)
}

func javaRun(s *stage, class, url string, variables ...string) javaWorker {
	cmd := s.command(s.place, slices.Concat(variables, []string{"JDBC_URL=" + url}, javaClasses(s.t).Command(class).Args)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	input, err := cmd.StdinPipe()
	check(s.t, err)
	output, err := cmd.StdoutPipe()
	check(s.t, err)
	check(s.t, cmd.Start())
	s.t.Cleanup(func() {
		if err := cmd.Wait(); s.t.Failed() {
			s.t.Logf("java: %v, after\n%s", err, stderr.String()[max(0, stderr.Len()-5000):])
		}
	})
	w := javaWorker{cmd.Process, s.t, input, make(chan string, 1)}
	go func() {
		defer close(w.states)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			w.states <- lines.Text()
		}
	}()
	return w
}

// expect runs a line, whose state must begin with one of the given texts.
func (w javaWorker) expect(line string, states ...string) {
	w.t.Helper()
	fmt.Fprintln(w.input, line)
	if got := <-w.states; !slices.ContainsFunc(states, func(state string) bool { return strings.HasPrefix(got, state) }) {
		w.t.Fatalf("%s: got %q, want one of %q", line, got, states)
	}
}

func (w javaWorker) must(lines ...string) {
	w.t.Helper()
	for _, line := range lines {
		w.expect(line, accepted)
	}
}

// javaEnded has the states of a session that the database has ended.
var javaEnded = []string{"08", "57P01", "70100"}

// javaTakeOver freezes a while b takes its lock and writes.
func javaTakeOver(s *stage, a, b javaWorker) {
	s.t.Helper()
	check(s.t, a.Signal(syscall.SIGSTOP))
	_, err := s.store.Revoke(s.t.Context(), daily)
	check(s.t, err)
	b.must("fence", `UPDATE reports SET body = 'report of B'`)
	check(s.t, a.Signal(syscall.SIGCONT))
}

// javaExpire freezes a inside a transaction until its lease has expired and b has written.
func javaExpire(s *stage, a, b javaWorker) {
	s.t.Helper()
	a.must("fence briefly", "begin", update)
	check(s.t, a.Signal(syscall.SIGSTOP))
	b.must("fence", `UPDATE reports SET body = 'after the expiry'`)
	check(s.t, a.Signal(syscall.SIGCONT))
	a.expect("borrow", "FK410")
	a.expect("commit", javaEnded...)
	a.expect("release", "LeaseLostException")
	b.must(`UPDATE reports SET body = body`, "release") // the late release has not retired its token
}

// If this fails, a Java program can't write under its lease, can write after it, or leaves its token in a pool.
func TestJavaOnPostgres(t *testing.T) {
	bothWays(t, func(t *testing.T, s *stage) {
		a, b := javaStart(s, javaURL(s.place)), javaStart(s, javaURL(s.place))
		a.must("checkRefusals") // without a guard
		s.owner.must(`CREATE TABLE others (id int); CREATE TABLE drafts (id int);` + pgguard.Protect(daily, "reports"))
		s.owner.must(pgguard.Protect("others", "others"))
		a.must("checkRefusals", "checkSpring", "checkRollback", "checkWaysToClose", "checkNested")
		a.must("checkCallersTransaction", "checkSpringProxy", "checkRepeatedFence", "checkStatements", "checkOutsideTransactions")
		a.must("checkPartialBatch", "checkNoSecondConnection")
		if s.address == sharedPostgres.Address { // PgBouncer can't listen
			a.must("checkNotifications")
		}
		nested := javaStart(s, javaURL(s.place), "PGAPPNAME=fencekv:17371219599201,fencekv:17371219599201,job")
		nested.must("checkNested")
		for _, retiring := range []string{"checkLeftOpen", "checkUnknownOutcome"} {
			a.must(retiring)
			checkHas(t, s.owner.read(`SELECT max_token = retired_token FROM fencekv_fences WHERE resource = $1`, daily), "true")
		}
		s.fencekv(s.place, 0, "postgres:"+s.name+":", "locks", "show", daily)

		javaExpire(s, a, b)
		s.checkReport("after the expiry")

		a.must("fence", "begin", update)
		javaTakeOver(s, a, b)
		a.expect("commit", javaEnded...)
		s.checkReport("report of B")
		b.must("release")

		a.must("fence", update)
		javaTakeOver(s, a, b)
		a.expect(update, stale)
		s.session(t, "").expect(noToken, update)
		s.checkReport("report of B")

		// The guard lets a late holder lock rows, so its successor has to end it.
		a.must("begin", `SELECT * FROM reports FOR UPDATE`)
		b.must(update)
		a.expect("commit", javaEnded...)
	})
}

// If this fails, a Java program starts its work although the database won't refuse its predecessor, or
// a connection that can't drop its token is used again. It has its own server, because it stops all commits.
func TestJavaOnFailingPostgres(t *testing.T) {
	t.Parallel()
	server := startServer(t, servers.PostgreSQL)
	t.Cleanup(server.Stop)
	check(t, prepareServer(server))
	s := unprotectedStage(t, newDatabaseAt(t, server.Address))
	s.owner.must(pgguard.Protect(daily, "reports"))
	w, admin := javaStart(s, javaURL(s.place)), s.as("postgres").session(t, "")

	admin.must(`CREATE ROLE limited ROLE app; REVOKE ALL ON FUNCTION set_config FROM public; GRANT ALL ON FUNCTION set_config TO app`)
	w.must("checkFailedCleanUp")

	const flipCluster = `UPDATE fencekv_fences SET retired_token = ~retired_token WHERE max_token = 0`
	s.owner.must(flipCluster)
	w.expect("fence", "FK421")
	w.must("release")
	s.owner.must(flipCluster)

	admin.must(`ALTER SYSTEM SET synchronous_standby_names = '*'`)
	admin.must(`SELECT pg_reload_conf()`)
	admin.await(`current_setting('synchronous_standby_names') = '*'`)
	admin.must(`CHECKPOINT`) // the checkpointer is what makes commits wait
	fmt.Fprintln(w.input, "fence")
	harness.Await(t, "the refusal", func() bool {
		admin.must(`SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'`)
		return len(w.states) > 0
	})
	checkHas(t, <-w.states, "40003")
}
