package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/servers"
)

func init() {
	_ = mysql.SetLogger(&mysql.NopLogger{}) // it reports each ended session
	for _, pair := range os.Environ() {     // a test must never reach a database of whoever runs it
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "MYSQL_") {
			os.Unsetenv(name)
		}
	}
}

// TestMySQL has the tests that can share a server.
func TestMySQL(t *testing.T) {
	t.Parallel()
	server := startMaria(t)
	for name, test := range map[string]func(*testing.T, *maria){
		"paused holder": mariaPausedHolder, "late steps": mariaLateSteps, "lost responses": mariaLostResponses,
		"paused login": mariaPausedLogin, "kept turn": mariaKeptTurn, "hidden session": mariaHiddenSession, "dropped procedure": mariaDroppedProcedure,
		"drivers": mariaDrivers, "refusals": mariaRefusals, "status": mariaStatus, "names": mariaNames,
		"other cluster": mariaOtherCluster, "administrator": mariaAdministrator, "random pauses": mariaRandomPauses,
		"protect together": mariaProtectTogether, "rehearsal": mariaRehearsal, "option files": mariaOptionFiles,
		"other writers": mariaOtherWriters, "writing runner": mariaWritingRunner,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newMaria(t, server))
		})
	}
}

// TestMySQLAlone has the tests that concern a whole server. They use it one after the other.
func TestMySQLAlone(t *testing.T) {
	t.Parallel()
	server := startMariaWith(t, "--performance-schema=OFF") // as on many hosted servers
	t.Run("upgrade", func(t *testing.T) { mariaUpgrades(t, server) })
	t.Run("definers", func(t *testing.T) { mariaDefiners(t, newMaria(t, server)) })
	t.Run("definers after a takeover", func(t *testing.T) { mariaDefinersAfterTakeover(t, newMaria(t, server)) })
	t.Run("repair in use", func(t *testing.T) { mariaRepairInUse(t, newMaria(t, server)) })
	if realMySQL != nil {
		t.Run("hidden session", func(t *testing.T) { mariaHiddenSession(t, newMaria(t, server)) })
		t.Run("kept definer", func(t *testing.T) { mysqlKeptDefiner(t, newMaria(t, server)) })
		t.Run("partial revokes", func(t *testing.T) { mysqlPartialRevokes(t, newMaria(t, server)) })
	}
	t.Run("deadlocks", func(t *testing.T) { mariaDeadlocks(t, newMaria(t, server)) })
	t.Run("rights", func(t *testing.T) { mariaRights(t, newMaria(t, server)) })
	t.Run("Amazon RDS", func(t *testing.T) { mariaRDS(t, newMaria(t, server)) })
}

// maria is a store, and a database whose table reports is protected.
type maria struct {
	t       *testing.T
	name    string // of the database, the lock and the runner
	address string
	store   *clienttest.Server
	root    *sql.DB
	runner  *mysqlguard.Database
	waits   chan string // what the runner says that it waits for
}

const mariaStore = "00000000000000aa"

func newMaria(t *testing.T, server *servers.Server) *maria {
	m := &maria{t: t, name: fmt.Sprint("shop", databaseCount.Add(1)), address: server.Address, store: clienttest.New(t), waits: make(chan string, 100)}
	_, err := openSQL(t, "mysql", "root@tcp("+m.address+")/").Exec("CREATE DATABASE " + m.name)
	check(t, err)
	m.root = m.pool(mysqlguard.Account{User: "root"})
	m.must(`CREATE TABLE reports (id INT PRIMARY KEY, body TEXT); INSERT INTO reports VALUES (1, 'empty'); CREATE USER ` + m.name)
	m.fencekv("root", 0, m.name+".reports", "mysql", "protect", "reports", "--lock", m.name, "--runner", m.name+"@%")
	m.runner = m.connect(m.address)
	return m
}

func (m *maria) connect(address string) *mysqlguard.Database {
	db, err := mysqlguard.Connect(m.t.Context(), "mysql://"+m.name+"@"+address, os.Getenv, func(text string) { m.waits <- text })
	check(m.t, err)
	m.t.Cleanup(func() { db.Close() })
	return db
}

func (m *maria) pool(a mysqlguard.Account) *sql.DB {
	db, err := sql.Open("mysql", fmt.Sprintf("%s:%s@tcp(%s)/%s?multiStatements=true", a.User, a.Password, m.address, m.name))
	check(m.t, err)
	m.t.Cleanup(func() { db.Close() })
	return db
}

// session connects, and runs statements.
func (m *maria) session(a mysqlguard.Account, statements string) *sql.Conn {
	m.t.Helper()
	conn, err := m.pool(a).Conn(m.t.Context())
	check(m.t, err)
	_, err = conn.ExecContext(m.t.Context(), statements)
	check(m.t, err)
	return conn
}

func (m *maria) must(statements string) {
	m.t.Helper()
	_, err := m.root.Exec(statements)
	check(m.t, err)
}

func (m *maria) read(query string) (value string) {
	m.t.Helper()
	check(m.t, m.root.QueryRow("SELECT COALESCE(("+query+"), '')").Scan(&value))
	return value
}

func (m *maria) expect(want, query string) {
	m.t.Helper()
	if got := m.read(query); got != want {
		m.t.Errorf("%s: got %q, want %q", query, got, want)
	}
}

func (m *maria) await(want, query string) {
	m.t.Helper()
	harness.Await(m.t, query, func() bool { return m.read(query) == want })
}

// accounts returns the query for the number of the lock's accounts.
func (m *maria) accounts() string {
	return `SELECT COUNT(*) FROM mysql.user WHERE user LIKE '` + mysqlguard.Role(m.name) + `\_%'`
}

func (m *maria) holder(token uint64) mysqlguard.Holder {
	return mysqlguard.Holder{Lock: m.name, StoreID: mariaStore, Token: token}
}

func (m *maria) tryRegister(token uint64) (mysqlguard.Account, error) {
	ctx, cancel := context.WithTimeout(m.t.Context(), patience)
	defer cancel()
	return m.runner.Register(ctx, m.holder(token), patience)
}

func (m *maria) register(token uint64) mysqlguard.Account {
	m.t.Helper()
	account, err := m.tryRegister(token)
	check(m.t, err)
	return account
}

func (m *maria) refuses(state string, token uint64) {
	m.t.Helper()
	_, err := m.tryRegister(token)
	if refusal, ok := errors.AsType[*mysql.MySQLError](err); !ok || string(refusal.SQLState[:]) != state {
		m.t.Fatalf("token %d: got %v, want %s", token, err, state)
	}
}

// command returns a command whose variables name the store, the database and an account.
func (m *maria) command(user string, line ...string) *exec.Cmd {
	host, port, _ := net.SplitHostPort(m.address)
	cmd := (&stage{t: m.t, server: m.store}).command(place{}, line...)
	cmd.Env = append(cmd.Env, "MYSQL_HOST="+host, "MYSQL_TCP_PORT="+port, "MYSQL_USER="+user, "MYSQL_DATABASE="+m.name)
	return cmd
}

// fencekv runs a command of fencekv, checks its exit code and a part of its output, and returns the output.
func (m *maria) fencekv(user string, code int, part string, args ...string) string {
	m.t.Helper()
	cmd := m.command(user, append([]string{"fencekv", "--timeout=" + patience.String()}, args...)...)
	output, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(strings.Join(strings.Fields(string(output)), " "), part) {
		m.t.Fatalf("fencekv %q: %v, want the exit code %d and %q\n%s", args, cmd.ProcessState, code, part, output)
	}
	return string(output)
}

// mariaClient is the unmodified client, with the account of the environment.
var mariaClient = mariaProgram + ` --no-defaults --default-character-set=utf8mb4 -u "$MYSQL_USER" "$MYSQL_DATABASE"`

// job runs SQL under a lock, as the runner.
func (m *maria) job(lock string, code int, part, statements string) string {
	m.t.Helper()
	return m.fencekv(m.name, code, part, "lock", lock, "--ttl=1h", "--mysql", "--", "sh", "-c", mariaClient+` -e "$0"`, statements)
}

// fails runs statements as root, and checks a part of their error.
func (m *maria) fails(part, statements string) {
	m.t.Helper()
	_, err := m.root.Exec(statements)
	checkHas(m.t, fmt.Sprint(err), part)
}

// restartMaria kills a server, and starts it with further flags.
func restartMaria(t *testing.T, server *servers.Server, flags ...string) {
	server.Kill()
	server.Args = append(server.Args, flags...)
	check(t, server.Start())
	openSQL(t, "mysql", "root@tcp("+server.Address+")/")
}
