package sql_test

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
	"github.com/fencekv/fencekv/test/kit/proxy"
)

// If this fails, a paused holder blocks its successor, or changes the table after it.
func mariaPausedHolder(t *testing.T, m *maria) {
	m.must("GRANT ALL ON " + m.name + ".* TO " + mysqlguard.Role(m.name)) // a session keeps these rights
	for i, before := range []string{"DO 0", "BEGIN; SELECT * FROM reports", "BEGIN; " + update, "LOCK TABLES reports WRITE", "XA START 'a'; " + update} {
		a := m.register(uint64(2*i + 1))
		paused := m.session(a, before)
		b := m.register(uint64(2*i + 2))
		m.session(b, "SET lock_wait_timeout = 30; TRUNCATE reports; INSERT INTO reports VALUES (1, 'newer')")
		for _, late := range []string{"COMMIT", update, "TRUNCATE reports", "DROP TABLE reports"} {
			_, inSession := paused.ExecContext(t.Context(), late)
			if _, afterLogin := m.pool(a).Exec(late); inSession == nil || afterLogin == nil {
				t.Fatalf("after %q, %s gives %v in the old session, and %v in a new one", before, late, inSession, afterLogin)
			}
		}
		m.expect("newer", "SELECT body FROM reports")
		m.expect("1", m.accounts())
	}
	digits := "(SELECT 0" + strings.Repeat(" UNION ALL SELECT 0", 49) + ")"
	unread, err := m.pool(m.register(100)).Query("SELECT REPEAT(body, 10000) FROM reports, " + digits + " a, " + digits + " b, " + digits + " c FOR UPDATE")
	check(t, err)
	defer unread.Close()
	m.session(m.register(101), update)
}

// If this fails, a wrapper that wakes up late creates an account, or drops a newer one.
func mariaLateSteps(t *testing.T, m *maria) {
	m.register(1)
	current := m.session(m.register(3), "BEGIN; "+update)
	m.refuses(stale, 1)
	m.refuses(stale, 2)
	check(t, m.runner.Retire(t.Context(), m.holder(2), patience))
	check(t, m.runner.Retire(t.Context(), mysqlguard.Holder{Lock: m.name, StoreID: "bb", Token: 3}, patience))
	checkHas(t, fmt.Sprint(m.runner.Run(t.Context(), mysqlguard.Adopt(m.name, mariaStore, 2))), "stale_owner")
	m.expect("1", m.accounts())
	m.register(3) // a request that was delayed until after its retry
	_, err := current.ExecContext(t.Context(), "COMMIT")
	check(t, err)

	for _, token := range []uint64{3, 3, 4} { // the last one overtakes its registration
		check(t, m.runner.Retire(t.Context(), m.holder(token), patience))
		m.refuses(retired, token)
		m.expect("0", m.accounts())
	}
	m.register(5)
	m.must("UPDATE fencekv.fences SET last_account = last_account + 99 WHERE lock_name = '" + m.name + "'")
	m.refuses("FK429", 5)
	m.register(6)
}

// If this fails, a lost response keeps a holder from starting, or leaves an account behind.
func mariaLostResponses(t *testing.T, m *maria) {
	network := proxy.NewTCP(t, m.address)
	m.runner = m.connect(network.Address())
	m.runner.SetMaxIdleConns(1) // so that the step's response is the first that gets lost
	lose := func(accounts string, step func() error) {
		check(t, m.runner.Ping())
		network.Hold(proxy.Answers)
		done := make(chan error, 1)
		go func() { done <- step() }()
		m.await(accounts, m.accounts())
		m.await("1", "IS_FREE_LOCK('"+mysqlguard.Role(m.name)+"')") // nothing waits for the caller
		network.Reset()
		network.Heal()
		check(t, <-done)
	}
	var account mysqlguard.Account
	lose("1", func() (err error) { account, err = m.tryRegister(1); return err })
	m.session(account, update)
	lose("0", func() error { return m.runner.Retire(t.Context(), m.holder(1), patience) })
}

// mariaPausingConn calls pause before each write.
type mariaPausingConn struct {
	net.Conn
	pause func()
}

func (c mariaPausingConn) Write(data []byte) (int, error) {
	c.pause()
	return c.Conn.Write(data)
}

// If this fails, a holder that is paused while it logs in is overlooked.
func mariaPausedLogin(t *testing.T, m *maria) {
	m.must("GRANT ALL ON " + m.name + ".* TO " + mysqlguard.Role(m.name))
	for packet := range either[uint64](2, 4) { // caching_sha2_password asks for a key, and sends the password
		a, config, sent := m.register(2*packet+1), mysql.NewConfig(), uint64(0)
		config.User, config.Passwd, config.Net, config.Addr, config.DBName = a.User, a.Password, "tcp", m.address, m.name
		config.DialFunc = func(_ context.Context, network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			return mariaPausingConn{conn, func() {
				if sent++; sent == packet+1 {
					m.register(2*packet + 2)
				}
			}}, err
		}
		connector, err := mysql.NewConnector(config)
		check(t, err)
		db := sql.OpenDB(connector)
		if _, err := db.Exec(update); err == nil {
			t.Errorf("paused before packet %d, the holder writes", packet)
		}
		db.Close()
	}
}

// If this fails, a wrapper that is paused after a cancelled call blocks all successors.
func mariaKeptTurn(t *testing.T, m *maria) {
	keepTurn := "DO GET_LOCK('" + mysqlguard.Role(m.name) + "', 60)"
	m.must("GRANT SELECT ON reports TO " + m.name)
	m.session(mysqlguard.Account{User: m.name}, keepTurn)
	m.session(m.register(1), update)

	m.session(mysqlguard.Account{User: "root"}, keepTurn)
	registered := make(chan error, 1)
	go func() {
		_, err := m.tryRegister(2)
		registered <- err
	}()
	for {
		select {
		case err := <-registered:
			check(t, err)
			return
		case reason := <-m.waits: // in MySQL, no runner can end a session of root
			if kill := regexp.MustCompile(`KILL \d+`).FindString(reason); kill != "" && realMySQL != nil {
				m.must(kill)
			}
		}
	}
}

const mariaTrigger = "TRIGGER audit AFTER UPDATE ON reports FOR EACH ROW"

// hide leaves the holder of token 1 inside a stored program, where the server shows it as the definer.
func (m *maria) hide(program, statement string) (old *sql.Conn, leave func()) {
	m.must(fmt.Sprintf(`CREATE USER %[1]s_owner; GRANT TRIGGER, EXECUTE ON %[1]s.* TO %[1]s_owner, %[3]s;
		CREATE DEFINER = %[1]s_owner %[2]s DO GET_LOCK(DATABASE(), 600)`, m.name, program, mysqlguard.Role(m.name)))
	if realMySQL != nil {
		m.must("GRANT SYSTEM_USER ON *.* TO " + m.name + "_owner") // like root
	}
	return m.hideAs(m.name+"_owner", statement)
}

// hideAs is hide for a program that exists already.
func (m *maria) hideAs(definer, statement string) (old *sql.Conn, leave func()) {
	gate := m.session(mysqlguard.Account{User: "root"}, "DO GET_LOCK(DATABASE(), 0)")
	old, left := m.session(m.register(1), "BEGIN"), make(chan struct{})
	go func() {
		defer close(left)
		_, _ = old.ExecContext(m.t.Context(), statement)
	}()
	m.await("1", "SELECT COUNT(*) FROM information_schema.processlist WHERE user = '"+definer+"'")
	return old, func() {
		_, err := gate.ExecContext(m.t.Context(), "DO RELEASE_ALL_LOCKS()")
		check(m.t, err)
		<-left
	}
}

// If this fails, a holder survives inside a trigger, and commits late. KILL USER overlooks it.
func mariaHiddenSession(t *testing.T, m *maria) {
	go func() { _, _ = m.root.ExecContext(t.Context(), "DO SLEEP(600)") }() // of no definer, so nobody waits for it
	old, leave := m.hide(mariaTrigger, update)
	check(t, m.runner.Retire(t.Context(), m.holder(1), patience))
	m.checkSuccessorWaits(old, leave)
}

// If this fails, a holder survives inside a procedure that a migration has dropped meanwhile.
func mariaDroppedProcedure(_ *testing.T, m *maria) {
	old, leave := m.hide("PROCEDURE build()", update+"; CALL build()")
	if realMySQL != nil { // which keeps a procedure while it runs
		m.fails("Lock wait timeout", "SET lock_wait_timeout = 1; DROP PROCEDURE build")
	} else {
		m.must("DROP PROCEDURE build; DROP USER " + m.name + "_owner")
	}
	m.checkSuccessorWaits(old, leave)
}

func (m *maria) checkSuccessorWaits(old *sql.Conn, leave func()) {
	registered := make(chan error, 1)
	go func() { _, err := m.tryRegister(2); registered <- err }()
	if m.read("@@performance_schema + 0") == "1" { // so the successor finds the session, and ends it
		check(m.t, <-registered)
		leave()
		_, _ = old.ExecContext(m.t.Context(), "COMMIT")
		m.expect("empty", "SELECT body FROM reports")
		return
	}
	select {
	case err := <-registered:
		m.t.Fatalf("the successor has not waited: %v", err)
	case reason := <-m.waits:
		checkHas(m.t, reason, "may belong to an older holder")
	}
	m.fencekv(m.name, 8, "may still write", "mysql", "status", "--exit-code")
	leave()
	check(m.t, <-registered)
	_, _ = old.ExecContext(m.t.Context(), "COMMIT")
	m.expect("empty", "SELECT body FROM reports")
}

// If this fails, a password is logged, replication stops, or a crash or failover lets an older holder in.
func TestMySQLWithReplica(t *testing.T) {
	t.Parallel()
	flags := either([]string{"--log-disabled-statements=", "--log-slow-disabled-statements="}, []string{"--gtid-mode=ON", "--enforce-gtid-consistency"})
	replica := startMariaWith(t, flags...)
	primary := startMariaWith(t, append(flags, "--server-id=7", "--log-bin=log", "--performance-schema", "--sql-mode=ANSI,NO_BACKSLASH_ESCAPES",
		"--general-log", "--general-log-file=log.general", "--slow-query-log", "--slow-query-log-file=log.slow", "--long-query-time=0")...)
	m := newMaria(t, primary)
	old, leave := m.hide(mariaTrigger, update)
	b := m.register(2) // with the Performance Schema, it need not wait
	leave()
	_, _ = old.ExecContext(t.Context(), "COMMIT")
	m.expect("empty", "SELECT body FROM reports")
	c := m.register(3)
	logs, _ := filepath.Glob(filepath.Join(primary.Data, "log.*"))
	var logged strings.Builder
	for _, file := range logs {
		text, err := os.ReadFile(file)
		check(t, err)
		logged.Write(text)
	}
	if !strings.Contains(logged.String(), either("CREATE USER ", "CREATE USER '")+c.User) || strings.Contains(logged.String(), c.Password) {
		t.Errorf("%s must have the account, and not its password", logs)
	}
	checkFence := func() {
		t.Helper()
		m.refuses(stale, 2)
		m.session(c, "DELETE FROM reports")
		if m.pool(b).Ping() == nil {
			t.Error("the older holder can log in")
		}
	}
	restartMaria(t, primary)
	checkFence()

	position := m.read(either("@@gtid_binlog_pos", "@@GLOBAL.gtid_executed"))
	_, port, _ := net.SplitHostPort(primary.Address)
	m.address, m.root = replica.Address, openSQL(t, "mysql", "root@tcp("+replica.Address+")/?multiStatements=true")
	m.must("SET GLOBAL read_only = 1; " + either("CHANGE MASTER TO master_host = '127.0.0.1', master_user = 'root', master_port = ",
		"CHANGE REPLICATION SOURCE TO source_host = '127.0.0.1', source_user = 'root', source_port = ") + port + "; START REPLICA")
	m.await(position, either("@@gtid_slave_pos", "@@GLOBAL.gtid_executed"))
	m.runner = m.connect(replica.Address)
	m.refuses("FK405", 4)
	m.must("STOP REPLICA; SET GLOBAL read_only = 0")
	checkFence()
	if d := m.register(4); d.Point != c.Point || m.pool(c).Ping() == nil {
		t.Errorf("after the failover, the older holder can log in, or the point %s has become %s", c.Point, d.Point)
	}
}

// If this fails, a job that is frozen during a takeover commits afterwards.
func mariaFrozenJob(t *testing.T, m *maria) {
	m.must("CREATE TABLE runs (body TEXT)")
	m.fencekv("root", 0, "", "mysql", "protect", "runs", "--lock", "frozen", "--runner", m.name)
	late := m.command(m.name, "fencekv", "--timeout="+patience.String(), "lock", "frozen", "--ttl=1h", "--on-lost=keep", "--mysql", "--",
		"sh", "-c", "echo $$ $MYSQL_USER $MYSQL_PWD; exec "+mariaClient+" -nN --force 2>&1")
	input, err := late.StdinPipe()
	check(t, err)
	output, err := late.StdoutPipe()
	check(t, err)
	check(t, late.Start())
	fmt.Fprintln(input, "BEGIN; INSERT INTO runs VALUES ('late'); SELECT COUNT(*) FROM runs;")
	var client, rows int
	var account mysqlguard.Account
	_, err = fmt.Fscan(output, &client, &account.User, &account.Password, &rows)
	check(t, err)
	signal := func(s syscall.Signal) {
		check(t, late.Process.Signal(s))
		check(t, syscall.Kill(client, s))
	}

	signal(syscall.SIGSTOP)
	check(t, takeLock(t, m.store.Client(), "frozen").Release(t.Context()))
	m.job("frozen", 0, "", "TRUNCATE runs; INSERT INTO runs VALUES ('newer')")
	checkDropped(t, fmt.Sprint(m.pool(account).Ping()), account.User)
	fmt.Fprintln(input, "COMMIT;\nINSERT INTO runs VALUES ('later');")
	signal(syscall.SIGCONT)
	check(t, input.Close())
	refusals, _ := io.ReadAll(output)
	_ = late.Wait()
	checkHas(t, string(refusals), "at line 2")
	m.expect("newer", "SELECT GROUP_CONCAT(body) FROM runs")
}
