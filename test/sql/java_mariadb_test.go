package sql_test

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/test/kit/servers"
)

// If this fails, a Java program can't write under its lease, can write after it, or connects with
// another account or less security than it should.
func TestJavaOnMariaDB(t *testing.T) {
	t.Parallel()
	server := startServer(t, servers.MariaDB)
	cert, key := javaCertificate(t, server.Data)
	restartMaria(t, server, "--ssl-cert="+cert, "--ssl-key="+key)
	m := newMaria(t, server)
	m.must(`CREATE TABLE others (id INT); GRANT SELECT ON reports TO ` + m.name + ` IDENTIFIED BY 'secret'`)
	m.must(`CREATE TABLE drafts (id INT); GRANT SELECT, INSERT ON drafts TO ` + m.name)
	m.fencekv("root", 0, "", "mysql", "unprotect", "reports")
	for table, lock := range map[string]string{"reports": daily, "others": "others"} {
		m.fencekv("root", 0, "", "mysql", "protect", table, "--lock", lock, "--runner", m.name+"@%")
	}
	s := &stage{t: t, server: m.store, store: m.store.Client()}
	url := "jdbc:mariadb://" + m.address + "/" + m.name + "?user=" + m.name + "&password=secret&serverSslCert=" + cert
	a, b := javaStart(s, url), javaStart(s, url)

	a.must("checkRefusals", "checkSpring", "checkRollback", "checkCopiedPool", "checkOtherDataSources", "checkNested")
	a.must("checkCallersTransaction", "checkSpringProxy", "checkRepeatedFence", "checkWarningWhileWaiting")
	for _, retiring := range []string{"checkLeftOpen", "checkUnknownOutcome"} {
		a.must(retiring)
		m.expect("0", `SELECT COUNT(*) FROM mysql.user WHERE user LIKE 'fencekv%' AND is_role = 'N'`)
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
