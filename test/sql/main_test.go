package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// patience is how long a test waits for something that must happen.
const patience = harness.Patience

// What all tests share. The first test that needs a part makes it.
var (
	sharedDir      string
	sharedPostgres *servers.Server
	databaseCount  atomic.Int64
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "with-pgx" {
		writeWithPgx()
		return
	}
	for _, pair := range os.Environ() { // a test must never reach a database or a cluster of whoever runs it
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "PG") || strings.HasPrefix(name, "FENCEKV_") && name != "FENCEKV_BINARY" {
			os.Unsetenv(name)
		}
	}
	chosen, err := counterparts.Choice("postgresql")
	if err != nil {
		panic(err)
	}
	if chosen != nil { // for the commands that run under a lock
		os.Setenv("PATH", chosen.Bin+":"+os.Getenv("PATH"))
	}
	if sharedDir, err = os.MkdirTemp("", "fencesql"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(sharedDir)
	os.Setenv("FENCEKV_CONTEXT_FILE", filepath.Join(sharedDir, "contexts.yaml"))
	m.Run()
	if sharedPostgres != nil {
		sharedPostgres.Stop()
	}
}

// postgresOnce starts the server. Its roles app and other have no special rights.
var postgresOnce = sync.OnceValue(func() (err error) {
	if sharedPostgres, err = servers.PostgreSQL(sharedDir); err != nil {
		return err
	}
	return prepareServer(sharedPostgres)
})

func prepareServer(server *servers.Server) error {
	ctx, url := context.Background(), "postgres://postgres@"+server.Address+"/postgres"
	conn, err := pgx.Connect(ctx, url)
	for end := time.Now().Add(patience); err != nil && time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		conn, err = pgx.Connect(ctx, url)
	}
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for _, statement := range []string{
		`CREATE ROLE app LOGIN`, `CREATE ROLE other LOGIN`, `CREATE ROLE rotated LOGIN IN ROLE app`, `ALTER ROLE rotated SET role = app`,
		`ALTER SYSTEM SET fsync = off`, `SELECT pg_reload_conf()`,
	} {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// binaryOnce builds fencekv unless FENCEKV_BINARY names it, and returns its directory.
var binaryOnce = sync.OnceValues(func() (string, error) {
	if given := os.Getenv("FENCEKV_BINARY"); filepath.Base(given) == "fencekv" {
		return filepath.Dir(given), nil
	}
	dir := filepath.Join(sharedDir, "bin")
	if output, err := exec.Command("go", "build", "-C", "../..", "-trimpath", "-o", dir+"/", "./cmd/fencekv").CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, output)
	}
	return dir, nil
})

// place says how to reach a PostgreSQL database.
type place struct{ user, address, name string }

func (p place) url() string { return "postgres://" + p.user + "@" + p.address + "/" + p.name }

func (p place) variables() []string {
	host, port, _ := net.SplitHostPort(p.address)
	return []string{"PGUSER=" + p.user, "PGHOST=" + host, "PGPORT=" + port, "PGDATABASE=" + p.name}
}

func (p place) as(user string) place    { p.user = user; return p }
func (p place) at(address string) place { p.address = address; return p }

// newDatabase makes an empty database that belongs to the role app.
func newDatabase(t testing.TB) place {
	t.Helper()
	skipIfMissing(t, postgresOnce())
	return newDatabaseAt(t, sharedPostgres.Address)
}

func newDatabaseAt(t testing.TB, address string) place {
	t.Helper()
	p := place{"app", address, fmt.Sprintf("test%d", databaseCount.Add(1))}
	admin := place{"postgres", p.address, "postgres"}.session(t, "")
	defer admin.Close(t.Context())
	counterparts.Chosen(t, "postgresql").Met(t, admin.read(`version()`))
	admin.must(`CREATE DATABASE ` + p.name + ` OWNER app`)
	return p
}

func skipIfMissing(t testing.TB, err error) {
	t.Helper()
	if missing, ok := errors.AsType[*servers.MissingError](err); ok {
		t.Skip(missing)
	}
	check(t, err)
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The results of a statement.
const (
	accepted     = "00000"
	noToken      = "FK428"
	stale        = "FK409"
	retired      = "FK410"
	unregistered = "FK422"
	notProtected = "FK404"
	ended        = "the session was ended"
)

func stateOf(err error) string {
	refusal, answered := errors.AsType[*pgconn.PgError](err)
	switch {
	case err == nil:
		return accepted
	case errors.Is(err, context.DeadlineExceeded):
		return "no response"
	case !answered || refusal.Code == "57P01" || refusal.Code == "08P01": // the second is PgBouncer's
		return ended
	}
	return refusal.Code
}

// session is one connection.
type session struct {
	*pgx.Conn
	t testing.TB
}

// session connects with an application name, which may be empty.
func (p place) session(t testing.TB, name string) session {
	t.Helper()
	config, err := pgx.ParseConfig(p.url() + "?default_query_exec_mode=exec")
	check(t, err)
	if name != "" {
		config.RuntimeParams["application_name"] = name
	}
	conn, err := pgx.ConnectConfig(t.Context(), config)
	check(t, err)
	t.Cleanup(func() { conn.PgConn().Conn().Close() })
	return session{conn, t}
}

func (s session) run(statement string, args ...any) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, err := s.Exec(ctx, statement, args...)
	return err
}

func (s session) expect(want, statement string, args ...any) {
	s.t.Helper()
	if err := s.run(statement, args...); stateOf(err) != want {
		s.t.Fatalf("%.200s: got %s (%v), want %s", statement, stateOf(err), err, want)
	}
}

func (s session) must(statement string, args ...any) {
	s.t.Helper()
	s.expect(accepted, statement, args...)
}

func (s session) read(query string, args ...any) (value string) {
	s.t.Helper()
	check(s.t, s.QueryRow(s.t.Context(), "SELECT ("+query+")::text", args...).Scan(&value))
	return value
}

// start runs a statement in the background. The channel gets its state.
func (s session) start(statement string, args ...any) <-chan string {
	state := make(chan string, 1)
	go func() { state <- stateOf(s.run(statement, args...)) }()
	return state
}

const (
	daily  = "reports/daily"
	update = `UPDATE reports SET body = 'changed'`
)

// stage is a store, and a database in which the lock daily protects the table reports.
type stage struct {
	place
	t      testing.TB
	server *clienttest.Server
	store  *client.Client
	db     *sql.DB
	owner  session // has no token
}

func newStage(t testing.TB) *stage {
	t.Helper()
	s := unprotectedStage(t, newDatabase(t))
	s.owner.must(pgguard.Protect(daily, "reports"))
	return s
}

func unprotectedStage(t testing.TB, p place) *stage {
	t.Helper()
	s := &stage{place: p, t: t, server: clienttest.New(t)}
	s.store, s.db, s.owner = s.server.Client(), openSQL(t, "pgx", s.url()+"?default_query_exec_mode=exec"), s.session(t, "")
	s.owner.must(`CREATE TABLE reports (id int PRIMARY KEY, body text); INSERT INTO reports VALUES (1, 'empty')`)
	return s
}

// ways lead to a database directly, and through a PgBouncer that is set up as the manual says.
var ways = map[string]func(testing.TB, place) place{
	"direct":    func(_ testing.TB, p place) place { return p },
	"PgBouncer": func(t testing.TB, p place) place { return p.behindPooler(t, addHost, alwaysReset) },
}

// bothWays runs a test for each of the ways. Its table reports is not protected yet.
func bothWays(t *testing.T, test func(*testing.T, *stage)) {
	t.Parallel()
	for name, way := range ways {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, unprotectedStage(t, way(t, newDatabase(t))))
		})
	}
}

// protect gives tables to the lock daily, and returns the output. The role postgres adds the guard for DDL.
func (s *stage) protect(role string, args ...string) string {
	s.t.Helper()
	return s.fencekv(s.as(role), 0, daily, append([]string{"postgres", "protect", "--lock", daily}, args...)...)
}

// locked takes the lock daily from whoever holds it, and runs a command under it.
func (s *stage) locked(p place, code int, part string, line ...string) string {
	s.t.Helper()
	check(s.t, takeLock(s.t, s.store, daily).Release(s.t.Context()))
	return s.fencekv(p, code, part, append([]string{"lock", daily, "--postgres", "--ttl=1h", "--"}, line...)...)
}

// tool runs a program that must succeed.
func (s *stage) tool(p place, line ...string) {
	s.t.Helper()
	if output, err := s.command(p, line...).CombinedOutput(); err != nil {
		s.t.Fatalf("%q: %v\n%s", line, err, output)
	}
}

// await waits until a condition in SQL is true.
func (s session) await(condition string) {
	s.t.Helper()
	harness.Await(s.t, condition, func() bool { return s.read(condition) == "true" })
}

func checkHas(t testing.TB, text, part string) {
	t.Helper()
	if !strings.Contains(text, part) {
		t.Errorf("%q is not in:\n%.3000s", part, text)
	}
}

// holder has registered its token, and has a session that shows it.
type holder struct {
	*fencesql.Registration
	session
	lease *client.Lease
}

// takeOver takes the lock from whoever holds it.
func (s *stage) takeOver(lock string) holder {
	s.t.Helper()
	lease := takeLock(s.t, s.store, lock)
	registration, err := fencesql.Register(s.t.Context(), s.store, lease, s.db)
	check(s.t, err)
	return holder{registration, s.session(s.t, registration.ApplicationName()), lease}
}

func (s *stage) checkReport(want string) {
	s.t.Helper()
	if got := s.owner.read(`SELECT body FROM reports`); got != want {
		s.t.Errorf("the report is %q, want %q", got, want)
	}
}

// awaitWaiters waits until so many sessions wait for their turn.
func (s *stage) awaitWaiters(count int) {
	s.t.Helper()
	harness.Await(s.t, "the queue", func() bool {
		return s.owner.read(`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'`) == fmt.Sprint(count)
	})
}

// pooled returns the way to the database through a new PgBouncer. It has one connection to the server,
// which all clients share.
func (s *stage) pooled(settings ...string) place {
	return s.behindPooler(s.t, append(settings, "default_pool_size = 1")...)
}

func (p place) behindPooler(t testing.TB, settings ...string) place {
	return p.at(start(t, func(dir string) (*servers.Server, error) {
		return servers.PgBouncer(dir, p.address, []string{"app", "other", "rotated", "postgres"}, settings...)
	}))
}

// command returns a command with fencekv in its PATH. Its variables name the store and the database p.
func (s *stage) command(p place, line ...string) *exec.Cmd {
	s.t.Helper()
	dir, err := binaryOnce()
	check(s.t, err)
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*patience)
	s.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "env", line...) // env looks in the new PATH
	cmd.WaitDelay = patience
	cmd.Env = slices.Concat(os.Environ(), p.variables(), []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "FENCEKV_ADDR=" + s.server.URL})
	return cmd
}

// fencekv runs a command of fencekv, checks its exit code and a part of its output, and returns the output.
func (s *stage) fencekv(p place, code int, part string, args ...string) string {
	s.t.Helper()
	cmd := s.command(p, append([]string{"fencekv", "--timeout=" + patience.String()}, args...)...)
	output, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(output), part) {
		s.t.Fatalf("fencekv %q: %v, want the exit code %d and %q\n%s", args, cmd.ProcessState, code, part, output)
	}
	return string(output)
}
