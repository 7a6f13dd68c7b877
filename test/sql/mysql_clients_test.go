package sql_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha1"
	"crypto/x509"
	"crypto/x509/pkix"
	"database/sql"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// If this fails, a client logs in with an account from an option file, and writes unfenced without a warning.
func mariaOptionFiles(t *testing.T, m *maria) {
	home, admin := t.TempDir(), m.name+"_admin"
	m.must("CREATE USER " + admin + " IDENTIFIED BY 'secret'; GRANT ALL ON " + m.name + ".* TO " + admin)
	m.fencekv("root", 0, "", "mysql", "protect", "reports", "--lock", m.name, "--shared-with", admin)
	account := "user = '" + admin + "' # the owner\r\npassword=secret\n"
	for name, text := range map[string]string{
		"client/.my.cnf": "[client]\n" + account, "dump/.my.cnf": "[mysqldump]\n" + account, "server/.my.cnf": "[mysqld]\n" + account,
		"suffix/.my.cnf": "[client_prod]\n" + account, "other/.my.cnf": "[client]\nuser=" + m.name + "\npassword=\n",
		"include/.my.cnf": "!includedir " + home + "/include/more\n", "include/more/a.cnf": "[CLIENT]\n" + account, "with space.cnf": "[client]\n" + account, "home/my.cnf": "[client]\n" + account,
	} {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(home, name)), 0o700))
		check(t, os.WriteFile(filepath.Join(home, name), []byte(text), 0o600))
	}
	client := mariaProgram + " --protocol=tcp -Ne 'SELECT CURRENT_USER()'"
	as := func(user string) string { return strings.Replace(client, " ", " -u "+user+" ", 1) }
	script := filepath.Join(home, "job.sh")
	check(t, os.WriteFile(script, []byte(client), 0o600))
	for _, c := range []struct {
		home, variable, line string
		unfenced             bool
	}{
		{"client", "", client, true},
		{"client", "", "sh " + script, true},
		{"client", "", mariaClient + " -e 'DO 0'; " + client, true},
		{"include", "", client, true},
		{"dump", "", realMySQL.Program("mysqldump") + " " + either("", "--set-gtid-purged=OFF") + " --protocol=tcp " + m.name + " >/dev/null && echo " + admin + "@%", true},
		{"suffix", "MYSQL_GROUP_SUFFIX=_prod", client, true},
		{"none", "MYSQL_HOME=" + home + "/home", client, true},
		{"none", "", strings.Replace(client, " ", " --defaults-extra-file="+home+"/client/.my.cnf ", 1), true},
		{"client", "", strings.Replace(client, " ", ` --no-defaults -u "$MYSQL_USER" `, 1), false},
		{"client", "DB_USER=" + admin, as(`"$DB_USER"`), true},
		{"client", "USER=" + admin, as(`${USER}`), true},
		{"client", "", "MYSQL_USER=" + admin + "; " + as(`"$MYSQL_USER"`), true},
		{"client", "", as(`"$(echo ` + admin + `)"`), true},
		{"client", "", as(`"$MYSQL_USER" -u ` + admin), true},
		{"client", "HOLDER=" + admin, as(`"${HOLDER:?}" --password="$MYSQL_PWD"`), false},
		{"none", "DB_USER=" + m.name, as(`"$DB_USER" --password=`), false},
		{"suffix", "", client, false},
		{"server", "", client, false},
		{"other", "", client, false},
	} {
		cmd := m.command(m.name, "fencekv", "lock", m.name, "--ttl=1h", "--mysql", "--mysql-env=HOLDER={user}", "--", "sh", "-c", c.line)
		cmd.Env = append(cmd.Env, "HOME="+filepath.Join(home, c.home))
		cmd.Env = append(cmd.Env, strings.Fields(c.variable)...)
		bytes, _ := cmd.CombinedOutput()
		output := string(bytes)
		if strings.Contains(output, admin+"@%\n") != c.unfenced || strings.Contains(output, "without the fence") != c.unfenced || strings.Contains(output, "secret") {
			t.Errorf("%+v:\n%s", c, output)
		}
	}
	m.must(fmt.Sprintf("REVOKE ALL ON %[1]s.* FROM %[2]s; CREATE ROLE %[1]s_writers; GRANT ALL ON %[1]s.* TO %[1]s_writers; GRANT %[1]s_writers TO %[2]s", m.name, admin))
	m.fencekv(m.name, 0, "without the fence", "lock", m.name, "--mysql", "--", mariaProgram, "--defaults-file="+home+"/with space.cnf", "--version")
}

// If this fails, fencekv refuses the URL of a program, the program refuses that of fencekv, or one of them
// accepts a server that it should not trust.
func TestMySQLURLs(t *testing.T) {
	t.Parallel()
	python := counterparts.PythonWithLibraries(t)
	server := startMaria(t)
	ca, otherCA := serveTLS(t, server)
	m := newMaria(t, server)
	_, port, _ := net.SplitHostPort(m.address)
	socket := filepath.Join(server.Data, "s")
	fill := strings.NewReplacer("NAMED", m.name+"@localhost:"+port+"/"+m.name, "UNNAMED", m.name+"@"+m.address+"/"+m.name,
		"SOCKET", socket, "OTHER", otherCA, "OURS", ca, "ADDRESS", m.address, "SHOP", m.name)
	lock := func(code int, part, url, template string, command ...string) string {
		t.Helper()
		return m.fencekv("nobody", code, part, append([]string{
			"lock", m.name, "--ttl=1h", "--mysql=" + fill.Replace(url), "--mysql-env", "DATABASE_URL=" + template, "--",
		}, command...)...)
	}
	const program = "testdata/mysql/with_sqlalchemy.py"
	for _, c := range [][3]string{
		{"mysql+pymysql://NAMED?charset=utf8mb4", "{url}", "encrypted"}, // PyMySQL's default, also on a socket
		{"mysql+pymysql://NAMED?ssl_disabled=true", "{url}", "plain"},
		{"mysql+pymysql://NAMED?ssl_ca=OURS", "{url}", "encrypted"},
		{"mysql+pymysql://NAMED?ssl_capath=" + hashedDir(t, ca), "{sqlalchemy_url}", "encrypted"},
		{"mysql+pymysql://UNNAMED?ssl-mode=VERIFY_CA&ssl-ca=OURS", "{url}", "encrypted"},
		{"mysql://SHOP@/SHOP?socket=SOCKET", "{sqlalchemy_url}", "encrypted"},
		{"mysql://NAMED", "{sqlalchemy_url}", "encrypted"},
		{"mysql://NAMED?ssl-mode=DISABLED", "{sqlalchemy_url}", "plain"},
		{"jdbc:mysql://ADDRESS/SHOP?user=SHOP&sslMode=REQUIRED&serverTimezone=UTC", "{sqlalchemy_url}", "encrypted"},
	} {
		m.must(update)
		lock(0, c[2], c[0], c[1], python, program)
		checkHas(t, m.read("SELECT body FROM reports"), mysqlguard.Role(m.name))
	}

	for _, url := range []string{
		"mysql://UNNAMED?ssl-ca=OURS", "mysql://NAMED?ssl-mode=VERIFY_CA&ssl-ca=OTHER", "mysql://NAMED?ssl-mode=VERIFY_CA",
		"mysql+pymysql://NAMED?ssl_capath=" + hashedDir(t, otherCA), "mysql://NAMED?sslaccept=strict", "jdbc:mariadb://ADDRESS/SHOP?user=SHOP&useSsl=true", "SHOP@tcp(ADDRESS)/SHOP?tls=true",
	} {
		lock(125, "certificate", url, "{url}", "true")
	}
	// The program verifies the server by itself, too.
	for url, edit := range map[string]string{
		"mysql://NAMED?ssl-ca=OURS":                    "s/localhost/127.0.0.1/",
		"mysql://NAMED?ssl-mode=VERIFY_CA&ssl-ca=OURS": "s/ours.pem/other.pem/",
	} {
		lock(1, "CERTIFICATE_VERIFY_FAILED", url, "{sqlalchemy_url}", "sh", "-c", `DATABASE_URL=$(printenv DATABASE_URL | sed "$0") "$@"`, edit, python, program)
	}

	jar := jdbcDriver(t)
	lock(0, "written", jdbcScheme+"ADDRESS/SHOP?user=SHOP&"+either("useSsl=true&trustServerCertificate=true", "sslMode=REQUIRED"), "{url}",
		"sh", "-c", `JDBC_URL=$DATABASE_URL java -XX:TieredStopAtLevel=1 -cp "$0" testdata/mysql/Write.java "$1"`, jar, update)
	forGo := lock(0, "parseTime=true", "SHOP@tcp(ADDRESS)/SHOP?parseTime=true&tls=skip-verify", "{url}", "printenv", "DATABASE_URL")
	db, err := sql.Open("mysql", strings.TrimSpace(forGo))
	check(t, err)
	defer db.Close()
	checkDropped(t, fmt.Sprint(db.Ping()), mysqlguard.Role(m.name))

	// On a socket, a client without any option logs in as the user of the operating system.
	me, err := user.Current()
	check(t, err)
	m.must("CREATE USER IF NOT EXISTS `" + me.Username + "`@localhost /*M! IDENTIFIED VIA unix_socket */; GRANT ALL ON *.* TO `" + me.Username + "`@localhost")
	lock(0, "Because of the socket", "mysql://SHOP@/SHOP?socket=SOCKET", "{url}", "sh", "-c", mariaProgram+" --no-defaults --version")
}

// hashedDir returns a directory in which OpenSSL finds a certificate of serveTLS. It looks for a hash of the
// subject, in a canonical encoding without the outer sequence.
func hashedDir(t *testing.T, certFile string) string {
	name := strings.TrimSuffix(filepath.Base(certFile), ".pem")
	n := byte(len(name))
	sum := sha1.Sum(append([]byte{0x31, n + 9, 0x30, n + 7, 6, 3, 0x55, 4, 3, 0x0c, n}, name...))
	dir := t.TempDir()
	check(t, os.Symlink(certFile, filepath.Join(dir, fmt.Sprintf("%08x.0", binary.LittleEndian.Uint32(sum[:])))))
	return dir
}

// serveTLS gives a server a certificate for the name localhost, but not for its address. It returns the file
// of that certificate, and that of another.
func serveTLS(t *testing.T, server *servers.Server) (ours, other string) {
	write := func(name, kind string, data []byte, err error) string { // where the server's user can read it
		check(t, err)
		path := filepath.Join(filepath.Dir(server.Data), name)
		check(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: data}), 0o644))
		return path
	}
	issue := func(name string) (certFile, keyFile string) {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		check(t, err)
		template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: []string{"localhost"}, NotAfter: time.Now().Add(time.Hour), NotBefore: time.Now()}
		cert, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		private, keyErr := x509.MarshalPKCS8PrivateKey(key)
		return write(name+".pem", "CERTIFICATE", cert, certErr), write(name+".key", "PRIVATE KEY", private, keyErr)
	}
	ours, key := issue("ours")
	other, _ = issue("other")
	restartMaria(t, server, "--ssl-cert="+ours, "--ssl-key="+key)
	return ours, other
}
