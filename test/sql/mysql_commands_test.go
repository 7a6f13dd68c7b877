package sql_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/page"
)

// If this fails, an unmodified program can't write under the lock, or commits after it has lost it.
func mariaDrivers(t *testing.T, m *maria) {
	python, jar := counterparts.PythonWithLibraries(t), jdbcDriver(t)
	for path := range strings.SplitSeq(jar, ":") {
		if _, err := os.Stat(path); err != nil {
			t.Skip("needs apt-get install libmariadb-java")
		}
	}
	for name, line := range map[string][]string{
		"mariadb": {"--", "sh", "-c", `{ echo "BEGIN; $0; SELECT 'written';"; read -r _; echo 'COMMIT;'; } | ` + mariaClient + ` -nN`},
		"PyMySQL": {"--mysql-env", "DATABASE_URL={url}", "--", python, "testdata/mysql/write.py"},
		"JDBC": {
			"--mysql-env", "JDBC_URL=" + jdbcScheme + m.address + "/" + m.name + "?user={user}&password={password}",
			"--", "java", "-XX:TieredStopAtLevel=1", "-cp", jar, "testdata/mysql/Write.java",
		},
	} {
		line = append(append([]string{"lock", m.name, "--ttl=1h", "--on-lost=keep", "--mysql"}, line...), "UPDATE reports SET body = '"+name+"'")
		if output := m.fencekv(m.name, 0, "written", line...); name == "JDBC" {
			connectorJ.Met(t, output)
		}
		m.expect(name, "SELECT body FROM reports")

		late := m.command(m.name, append([]string{"fencekv", "--timeout=" + patience.String()}, line...)...)
		wake, _ := late.StdinPipe()
		output, _ := late.StdoutPipe()
		check(t, late.Start())
		_, err := bufio.NewReader(output).ReadString('\n')
		check(t, err)
		check(t, takeLock(t, m.store.Client(), m.name).Release(t.Context()))
		m.job(m.name, 0, "", update)
		wake.Close()
		if late.Wait() == nil {
			t.Errorf("%s has not failed", name)
		}
		m.expect("changed", "SELECT body FROM reports")
		m.expect("0", m.accounts())
	}
	dump, err := m.command("root", "sh", "-c", mariaDump+` --no-defaults `+either("", "--set-gtid-purged=OFF")+` -uroot -h "$MYSQL_HOST" -P "$MYSQL_TCP_PORT" `+m.name).Output()
	check(t, err)
	m.job(m.name, 0, "", string(dump))
	m.expect("changed", "SELECT body FROM reports")
	m.fencekv(m.name, 0, "enforced at mysql:", "locks", "show", m.name)
}

// If this fails, a command starts without a guard, an error shows a password, or a runner has more rights
// than it was given.
func mariaRefusals(t *testing.T, m *maria) {
	m.must("CREATE TABLE others (id INT); CREATE VIEW summary AS SELECT 1")
	other, url := m.name+"-other", "mysql://"+m.name+":secret@"+m.address
	m.fencekv("root", 0, "", "mysql", "protect", "others", "--lock", other)
	untrusted := either("does not support TLS", "certificate") // MySQL makes itself one
	for want, args := range map[string][]string{
		"may not run its jobs":  {other, "--mysql"},
		"protect a table first": {"typo", "--mysql=mysql://root@" + m.address},
		"is empty":              {m.name, "--mysql="},
		"only one server":       {m.name, "--mysql", "--mysql=" + url},
		"needs an equals sign":  {m.name, "--mysql", url},
		"equals sign before":    {m.name, "--mysql", "nobody:secret@tcp(" + m.address + ")/"},
		"Access denied":         {m.name, "--mysql=" + url},
		"is not valid":          {m.name, "--mysql=odbc:" + url},
		"unknown option":        {m.name, "--mysql=" + url + "?ssl-crl=revoked.pem"},
		untrusted:               {m.name, "--mysql=" + url + "?ssl-mode=" + either("required", "verify_ca")},
		"needs --mysql":         {m.name, "--mysql-env=A={user}"},
		"needs a name":          {m.name, "--mysql", "--mysql-env=A=user"},
	} {
		output := m.fencekv(m.name, 125, want, append(append([]string{"lock", "--ttl=1h"}, args...), "--", "echo", "RUNS")...)
		if strings.Contains(output, "RUNS") || strings.Contains(output, "secret") {
			t.Errorf("%q prints:\n%s", args, output)
		}
	}
	for _, statement := range []string{"DELETE FROM " + m.name + ".others", "CREATE USER extra", "DELETE FROM fencekv.fences", "CALL fencekv.v3_run('DO 0')", "CALL fencekv.dispatch('', '', 1, '')"} {
		m.job(m.name, 1, "denied", statement)
		_, err := m.runner.Exec(statement)
		checkHas(t, fmt.Sprint(err), "denied")
	}
	m.fencekv(m.name, 1, "must be an administrator", "mysql", "protect", "reports", "--lock", m.name)
	m.must("CREATE TABLE extra (id INT)")
	for argument, want := range map[string]string{
		"typo": "no base table", "summary": "no base table", "others": "first unprotect", "fencekv.fences": "the guard needs",
		"a.b.c": "not the name", url: "not a table", "--runner=nobody": "account first",
	} {
		m.fencekv("root", 1, want, "mysql", "protect", "extra", argument, "--lock", m.name)
	}
	m.job(m.name, 1, "denied", "DELETE FROM extra")
}

// If this fails, status hides a way to change a table without the lock, or unprotect leaves an account.
func mariaStatus(t *testing.T, m *maria) {
	m.register(1)
	m.fencekv(m.name, 0, "that token", "mysql", "status", "--exit-code")
	m.must(fmt.Sprintf(`CREATE USER %[1]s_a, %[1]s_b, %[1]s_c, %[1]s_reader; CREATE ROLE %[1]s_d;
		GRANT DELETE ON reports TO %[1]s_a; GRANT UPDATE (body) ON reports TO %[1]s_b; GRANT DROP ON _%[2]s.* TO %[1]s_c;
		GRANT INSERT ON %[1]s.* TO %[1]s_d; GRANT SELECT ON reports TO %[1]s_reader;
		CREATE TABLE users (id INT PRIMARY KEY); CREATE TABLE gone (id INT);
		ALTER TABLE reports ADD author INT, ADD FOREIGN KEY (author) REFERENCES users (id) ON DELETE CASCADE`, m.name, m.name[1:]))
	protect := []string{"mysql", "protect", "reports", "gone", "--lock", m.name, "--shared-with", m.name + "_a", "--shared-with", m.name + "_d"}
	m.fencekv("root", 0, "", append(protect, "--shared-with", m.name+"_c")...)
	m.fencekv("root", 0, "", protect...)
	m.must("DROP TABLE gone")
	var status mysqlguard.Status
	check(t, json.Unmarshal([]byte(m.fencekv(m.name, 8, "root@localhost", "mysql", "status", "--exit-code", "-o", "json")), &status))
	short := func(texts []string) string { return strings.ReplaceAll(strings.Join(texts, " "), m.name, "") }
	if got, want := short(status.Tables[1].Writers), "_a@% _b@% _c@% _d"+either("", "@%"); got != want || len(status.Gaps) != 5 {
		t.Errorf("got the writers %s and the gaps %q, want %s and five", got, status.Gaps, want)
	}
	for _, gap := range []string{"_b@% can change .reports", "_c@% can change .gone", ".users cascade to .reports", ".gone no longer exists"} {
		checkHas(t, short(status.Gaps), gap)
	}
	m.fencekv("root", 0, "", "mysql", "unprotect", "gone")
	m.expect("1", m.accounts())
	m.fencekv("root", 0, "", "mysql", "unprotect", "reports")
	m.expect("0", m.accounts())
	m.refuses(notProtected, 2)
}

// If this fails, a name becomes SQL, or the printed script differs from what protect does.
func mariaNames(t *testing.T, m *maria) {
	table, lock := "`ä.``'\\\";;\n{{id}} %`", `ü'\";;{{name}}*/🔒`
	m.must("CREATE TABLE " + table + " (id INT); CREATE USER `o'n``e@;`")
	install := m.command("root", "sh", "-c", mariaClient+" --default-character-set=latin1")
	install.Stdin = strings.NewReader(m.fencekv("nobody", 0, "", "mysql", "protect", table, "--lock", lock, "--runner", m.name, "--runner", "o'n`e@;@%", "--print"))
	if output, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	m.job(lock, 0, "", "INSERT INTO "+table+" VALUES (7)")
	m.expect("7", "SELECT id FROM "+table)
	m.fencekv("o'n`e@;", 0, "{{name}}*/🔒", "mysql", "status", "--exit-code")
}

// If this fails, two clusters use one fence, or a replaced cluster can't use it.
func mariaOtherCluster(t *testing.T, m *maria) {
	old := m.register(1 << 52)
	for range 2 {
		m.store = clienttest.New(t)
		m.job(m.name, 125, "run fencekv mysql adopt", update)
		m.fencekv(m.name, 0, "nobody", "mysql", "adopt", m.name)
		m.job(m.name, 0, "", update)
	}
	m.refuses("FK421", 1<<52)
	checkDropped(t, fmt.Sprint(m.pool(old).Ping()), old.User)
}

// If this fails, the guard needs SUPER, which hosted servers don't grant, or works blindly with too few rights.
func mariaAdministrator(_ *testing.T, m *maria) {
	admin := m.name + "_admin"
	m.must("CREATE TABLE others (id INT); CREATE USER " + admin + "; " + m.administratorRights(admin))
	protect := []string{"mysql", "protect", "others", "--lock", admin, "--runner", m.name}
	m.fencekv(admin, 0, "", protect...)
	m.fencekv("root", 0, "", protect...)
	m.job(admin, 0, "", "TRUNCATE others")
	m.must("REVOKE PROCESS ON *.* FROM " + admin)
	m.job(admin, 125, "PROCESS", "TRUNCATE others")
	m.must("DROP USER " + admin)
	m.fencekv(m.name, 8, "who first protected", "mysql", "status", "--exit-code")
	role := mysqlguard.Role(admin)
	m.must("DROP ROLE " + role + "; DROP PROCEDURE " + strings.Replace(role, "_", ".lock_", 1))
	m.fencekv("root", 0, "", protect...)
	m.job(admin, 0, "", "TRUNCATE others")
}

// If this fails, the commands of docs/develop/mysql.md don't work.
func TestMySQLPage(t *testing.T) {
	t.Parallel()
	m := &maria{t: t, address: startMaria(t).Address, store: clienttest.New(t)}
	m.root = m.pool(mysqlguard.Account{User: "root"})
	if realMySQL == nil {
		m.must("DELETE FROM mysql.global_priv WHERE host <> 'localhost'; FLUSH PRIVILEGES") // as the packages of Linux install it
	}
	fill := strings.NewReplacer("./build_report", "printenv DB_PASSWORD", "'mysql ", "'"+mariaProgram+" ")
	text, err := os.ReadFile("../../docs/develop/mysql.md")
	check(t, err)
	blocks, compared := page.Blocks(string(text)), 0
	for i, block := range blocks {
		if block.Language == "sql" {
			m.must(block.Text)
		}
		if block.Language != "sh" {
			continue
		}
		output, err := m.command("root", "sh", "-ec", fill.Replace(block.Text)).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", block.Text, err, output)
		}
		if i+1 < len(blocks) && blocks[i+1].Language == "" {
			compared++
			checkHas(t, string(output), blocks[i+1].Text)
		}
	}
	if compared == 0 {
		t.Error("the page shows no output")
	}
	m.expect("done", "SELECT body FROM shop.reports")
	m.must("DELETE FROM shop.reports; INSERT INTO shop.reports VALUES ('triggered')") // its creator is gone
	m.expect("TRIGGERED", "SELECT body FROM shop.reports")

	m.must("SET GLOBAL innodb_flush_log_at_trx_commit = 2; CREATE USER ''@localhost, web; GRANT DELETE ON *.* TO web")
	warnings := m.fencekv("root", 0, "A crash can", "lock", daily, "--ttl=1h", "--mysql", "--", "true")
	checkHas(t, warnings, "anonymous account")
	checkHas(t, warnings, "web@% can change")
}

// If this fails, migrations that protect tables at the same time end in a deadlock.
func mariaProtectTogether(t *testing.T, m *maria) {
	admin, err := mysqlguard.Connect(t.Context(), "mysql://root@"+m.address+"/"+m.name, os.Getenv, nil)
	check(t, err)
	defer admin.Close()
	const count = 12
	for i := range count {
		m.must(fmt.Sprintf("CREATE TABLE part%d (id INT)", i))
	}
	failures := make(chan error, count)
	for i := range count {
		script, err := mysqlguard.Rule{Lock: m.name}.Protect(fmt.Sprint("part", i))
		check(t, err)
		go func() { failures <- admin.Run(t.Context(), script) }()
	}
	for range count {
		check(t, <-failures)
	}
}

// If this fails, a command fails because another session has defined something at the same time.
func mariaDeadlocks(t *testing.T, m *maria) {
	id := strings.TrimPrefix(mysqlguard.Role(m.name), "fencekv_")
	procedure := "PROCEDURE fencekv.lock_" + id
	replace := "DROP " + procedure + "; CREATE " + procedure + "(step TEXT, token BIGINT, store TEXT) BEGIN CALL fencekv.dispatch('" + id + "', step, token, store); "
	m.must(`CREATE TABLE calls (n SERIAL); CREATE PROCEDURE deadlock(period INT) BEGIN INSERT INTO calls VALUES (); IF LAST_INSERT_ID() % period <> 0 THEN
		SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213, MESSAGE_TEXT = 'Deadlock found'; END IF; END`)
	m.must(replace + "CALL " + m.name + ".deadlock(3); END")
	defer m.must("DROP " + procedure)
	admin, err := mysqlguard.Connect(t.Context(), "mysql://root@"+m.address+"/"+m.name, os.Getenv, nil)
	check(t, err)
	defer admin.Close()

	if s, err := admin.StatusOf(t.Context(), m.name); err != nil || len(s.Tables) != 1 {
		t.Errorf("the status of the lock has %v, %v", s.Tables, err)
	}
	s, err := admin.Status(t.Context())
	if own := slices.DeleteFunc(s.Tables, func(table mysqlguard.Table) bool { return table.Lock != m.name }); err != nil || len(own) != 1 {
		t.Errorf("the status of the server has %v, %v", own, err)
	}
	if err := admin.Run(t.Context(), "CALL deadlock(3);;\n"); err != nil {
		t.Errorf("a script fails: %v", err)
	}
	if err := admin.Run(t.Context(), "CALL deadlock(1000);;\n"); err == nil || !strings.Contains(err.Error(), "Deadlock found") {
		t.Errorf("a script that never gets through ends with %v", err)
	}
}
