package sql_test

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// If this fails, a Java program can't write under its lease, can write after it, or connects with
// another account or less security than it should.
func TestJavaOnMariaDB(t *testing.T) {
	t.Parallel()
	server := startMaria(t)
	cert, key := javaCertificate(t, server.Data)
	restartMaria(t, server, "--ssl-cert="+cert, "--ssl-key="+key)
	m, url := javaMaria(t, server)
	url += either("&serverSslCert="+cert, "")
	s := &stage{t: t, server: m.store, store: m.store.Client()}
	a, b := javaStart(s, url), javaStart(s, url)

	a.must("checkRefusals", "checkSpring", "checkRollback", "checkCopiedPool", "checkOtherDataSources", "checkNested")
	a.must("checkCallersTransaction", "checkSpringProxy", "checkRepeatedFence", "checkWarningWhileWaiting")
	for _, retiring := range []string{"checkLeftOpen", "checkUnknownOutcome"} {
		a.must(retiring)
		m.expect("0", `SELECT COUNT(*) FROM mysql.user WHERE user REGEXP '^fencekv_.+_'`)
	}
	m.fencekv("root", 0, "mysql:", "locks", "show", daily)

	javaExpire(s, a, b)
	m.expect("after the expiry", `SELECT body FROM reports`)

	for late, before := range map[string][]string{"commit": {"fence", "begin", update}, "TRUNCATE reports": {"fence", update}} {
		a.must(before...)
		javaTakeOver(s, a, b)
		a.expect(late, javaEnded...)
		a.expect("release", "LeaseLostException")
		m.expect("report of B", `SELECT body FROM reports`)
		b.must(update, "release")
	}

	javaWritingRunner(m, b)

	// Java words the guard's findings itself, and must agree with the command line.
	m.must(`CREATE USER web, batch, ''@'192.0.2.1'; GRANT UPDATE ON reports TO web, batch; CREATE TABLE gone (id INT);
		CREATE TABLE parents (id INT PRIMARY KEY); INSERT INTO parents VALUES (1);
		ALTER TABLE reports ADD FOREIGN KEY (id) REFERENCES parents (id) ON DELETE CASCADE; SET GLOBAL innodb_flush_log_at_trx_commit = 2`)
	m.fencekv("root", 0, "", "mysql", "protect", "reports", "gone", "--lock", daily, "--runner", m.name+"@%", "--shared-with", "batch")
	m.must(`DROP TABLE gone`)
	admin, err := mysqlguard.Connect(t.Context(), "mysql://root@"+m.address, os.Getenv, func(string) {})
	check(t, err)
	defer admin.Close()
	status, err := admin.StatusOf(t.Context(), daily)
	check(t, err)
	gaps := status.Gaps
	for _, part := range []string{"web@% can change", "cascade", "no longer exists", "anonymous", "A crash"} {
		checkHas(t, strings.Join(gaps, "\n"), part)
	}
	javaStart(s, url, "GAPS="+strings.Join(gaps, "\n")).must("gaps")

	// The age of a guard is no gap.
	m.must("DROP DATABASE fencekv; DROP USER ''@'192.0.2.1'; SET GLOBAL innodb_flush_log_at_trx_commit = 1")
	m.must("CREATE DATABASE shop; CREATE TABLE shop.reports (body TEXT); CREATE USER jobs")
	check(t, admin.Run(t.Context(), storedProtect(t)[1]))
	javaStart(s, jdbcScheme+m.address+"/?user=jobs"+ownDriver, "GAPS=").must("gaps")
}

// If this fails, Java starts a job that the command refuses, or the other way round. A thread without a lease
// could then write late rows with the pool's own account.
func javaWritingRunner(m *maria, w javaWorker) {
	role, account := m.name+"_role", m.name+"@%"
	for _, c := range []struct{ change, sharer, state string }{
		{"GRANT UPDATE ON reports TO " + m.name, "nobody", "FK412"},
		{"DO 0", account, accepted},
		{"REVOKE UPDATE ON reports FROM " + m.name + "; CREATE ROLE " + role + "; GRANT UPDATE ON reports TO " + role, "nobody", accepted},
		{"GRANT " + role + " TO " + m.name + "; SET DEFAULT ROLE " + role + either(" FOR ", " TO ") + m.name, "nobody", "FK412"},
		{"DO 0", role, accepted},
		{"DO 0", m.name, accepted},
		{"DROP ROLE " + role, "nobody", accepted},
	} {
		m.must(c.change)
		m.fencekv("root", 0, "", "mysql", "protect", "reports", "--lock", daily, "--shared-with", c.sharer)
		const fence = "SELECT max_token FROM fencekv.fences WHERE lock_name = '" + daily + "'"
		before := m.read(fence)
		w.expect("checkNewPool", c.state)
		if c.state != accepted {
			m.expect(before, fence)
		}
	}
}

// ownDriver keeps the driver of MariaDB from taking a URL that is meant for Connector/J.
var ownDriver = either("", "&disableMariaDbDriver=true")

// javaMaria returns a database with the tables that the Java programs use, and the runner's URL.
func javaMaria(t *testing.T, server *servers.Server) (*maria, string) {
	jdbcDriver(t) // is chosen
	m := newMaria(t, server)
	m.must(`CREATE TABLE others (id INT); GRANT SELECT ON reports TO ` + m.name + `; ALTER USER ` + m.name + ` IDENTIFIED BY 'secret'`)
	m.must(`CREATE TABLE drafts (id INT); GRANT SELECT, INSERT ON drafts TO ` + m.name)
	m.fencekv("root", 0, "", "mysql", "unprotect", "reports")
	for table, lock := range map[string]string{"reports": daily, "others": "others"} {
		m.fencekv("root", 0, "", "mysql", "protect", table, "--lock", lock, "--runner", m.name+"@%")
	}
	return m, jdbcScheme + m.address + "/" + m.name + "?user=" + m.name + "&password=secret" + ownDriver
}

// javaCertificate saves the certificate that package httptest has for 127.0.0.1, and its key.
func javaCertificate(t *testing.T, dir string) (cert, key string) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	private, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	check(t, err)
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	check(t, os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o644))
	check(t, os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o644))
	return cert, key
}
