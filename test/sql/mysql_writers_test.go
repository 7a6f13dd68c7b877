package sql_test

import (
	"fmt"
	"strings"
	"testing"
)

// If this fails, a table counts as protected while the old account of its job can still write, or a refusal
// has no way through.
func mariaOtherWriters(t *testing.T, m *maria) {
	lock, old, role := m.name+"-orders", m.name+"_old", m.name+"_role"
	m.must(fmt.Sprintf(`CREATE TABLE orders (id INT); CREATE TABLE items (id INT); CREATE USER %[1]s, %[2]s_reader; CREATE ROLE %[3]s;
		GRANT DELETE ON orders TO %[1]s; GRANT SELECT ON %[2]s.* TO %[2]s_reader; GRANT INSERT ON %[2]s.* TO %[3]s`, old, m.name, role))
	protect := []string{"mysql", "protect", "items", m.name + ".orders", "--lock", lock, "--runner", m.name}
	refusal := m.fencekv("root", 1, old+"@%", protect...)
	m.expect("0", "SELECT COUNT(*) FROM fencekv.fences WHERE lock_name = '"+lock+"'")
	m.fencekv("root", 1, "no base table", "mysql", "protect", "typo", "--lock", lock)
	m.fencekv("root", 1, role, append(protect, "--shared-with", old)...)

	_, advice, _ := strings.Cut(strings.Join(strings.Fields(refusal), " "), "add: ")
	if output, err := m.command("root", "sh", "-c", "fencekv "+strings.Join(protect, " ")+" "+advice).CombinedOutput(); err != nil {
		t.Fatalf("with %s: %v\n%s", advice, err, output)
	}
	m.job(lock, 0, "", "DELETE FROM orders")

	// Only the first time counts, so that no account keeps an administrator from upgrading the guard.
	m.fencekv("root", 0, old+"@% can change", protect...)
	m.job(lock, 0, old+"@% can change", "DELETE FROM orders")
}

// If this fails, a job runs although it can log in past the fence with the account that has started it, or
// a job is refused whose account is meant to write.
func mariaWritingRunner(_ *testing.T, m *maria) {
	protect := []string{"mysql", "protect", "reports", "--lock", m.name, "--shared-with"}
	m.must("GRANT UPDATE ON reports TO " + m.name)
	m.job(m.name, 125, "--shared-with '"+m.name+"@%'", update)
	m.expect("empty", "SELECT body FROM reports")
	m.expect("0", "SELECT max_token FROM fencekv.fences WHERE lock_name = '"+m.name+"'")
	m.fencekv("root", 0, "", "lock", m.name, "--ttl=1h", "--mysql", "--", "true")
	m.fencekv("root", 0, "", append(protect, m.name+"@%")...)
	m.job(m.name, 0, "", update)

	role := m.name + "_role"
	m.must(fmt.Sprintf("REVOKE UPDATE ON reports FROM %[1]s; CREATE ROLE %[2]s; GRANT UPDATE ON reports TO %[2]s", m.name, role))
	m.fencekv("root", 0, "", append(protect, "@localhost")...)
	m.job(m.name, 0, "", update)
	m.must(fmt.Sprintf("GRANT %[2]s TO %[1]s; SET DEFAULT ROLE %[2]s "+either("FOR", "TO")+" %[1]s", m.name, role))
	m.job(m.name, 125, "Revoke that right from "+role, update)
	for _, sharer := range []string{role, m.name} {
		m.fencekv("root", 0, "", append(protect, sharer)...)
		m.job(m.name, 0, "", update)
	}
}

// If this fails, protect refuses an account that can't write, or overlooks one that can. Only MySQL has partial revokes.
func mysqlPartialRevokes(t *testing.T, m *maria) {
	const all = "INSERT, UPDATE, DELETE, DROP, ALTER"
	m.must("SET GLOBAL partial_revokes = ON")
	defer m.must("SET GLOBAL partial_revokes = OFF")
	db := m.name + "_db"
	m.must("CREATE DATABASE " + db)
	names := strings.NewReplacer("WHO", m.name, "HERE", db+".*", "PATTERN", "`"+m.name+"%`.*", "ESCAPED", "`"+m.name+"\\_db`.*")
	for i, c := range []struct {
		rights string
		writes bool
	}{
		{"GRANT " + all + " ON *.* TO WHO; REVOKE " + all + " ON HERE FROM WHO", false},
		{"GRANT INSERT ON *.* TO WHO; REVOKE INSERT ON mysql.* FROM WHO; REVOKE INSERT ON HERE FROM WHO", false},
		{"GRANT INSERT ON *.* TO WHO", true},
		{"GRANT INSERT ON *.* TO WHO; REVOKE INSERT ON mysql.* FROM WHO", true},
		{"GRANT INSERT, DELETE ON *.* TO WHO; REVOKE DELETE ON HERE FROM WHO; REVOKE INSERT ON mysql.* FROM WHO", true},
		{"GRANT INSERT ON *.* TO WHO; REVOKE INSERT ON HERE FROM WHO; GRANT INSERT ON THIS TO WHO", true},
		{"GRANT INSERT ON HERE TO WHO", true},
		{"GRANT INSERT ON PATTERN TO WHO", false}, // with partial revokes, a name has no wildcards
		{"GRANT INSERT ON ESCAPED TO WHO", false},
	} {
		table := fmt.Sprint(db, ".orders", i)
		m.must("CREATE TABLE " + table + " (id INT); " + names.Replace(strings.ReplaceAll(c.rights, "THIS", table)))
		_, err := openSQL(t, "mysql", m.name+"@tcp("+m.address+")/").Exec("INSERT INTO " + table + " VALUES (1)")
		if (err == nil) != c.writes {
			t.Errorf("after %s, the account's write gives %v", c.rights, err)
		}
		protect := []string{"mysql", "protect", table, "--lock", db, "--runner", m.name}
		if c.writes {
			m.fencekv("root", 1, m.name+"@% can change", protect...)
		} else {
			m.fencekv("root", 0, "", protect...)
			m.fencekv("root", 0, "", "lock", db, "--ttl=1h", "--mysql=mysql://"+m.name+"@"+m.address+"/information_schema", "--", "true")
		}
		m.must(names.Replace("DROP USER WHO; CREATE USER WHO"))
	}
}
