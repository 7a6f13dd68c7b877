package sql_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
)

// administratorRights returns the statements that grant what the help of protect lists.
func (m *maria) administratorRights(account string) string {
	return fmt.Sprintf(`GRANT SELECT, TRIGGER, PROCESS, CREATE USER ON *.* TO %[1]s;
		GRANT ALL ON fencekv.* TO %[1]s WITH GRANT OPTION; GRANT ALL ON %[2]s.* TO %[1]s WITH GRANT OPTION; `+either(
		"GRANT CONNECTION ADMIN ON *.* TO %[1]s; GRANT UPDATE ON mysql.* TO %[1]s",
		"GRANT CONNECTION_ADMIN, ROLE_ADMIN, EVENT ON *.* TO %[1]s"), account, m.name)
}

// handOver makes another account the administrator of the lock, as the help of protect says. It returns the
// arguments of protect.
func (m *maria) handOver() (protect []string) {
	role := mysqlguard.Role(m.name)
	m.must("DROP ROLE " + role + "; DROP PROCEDURE " + strings.Replace(role, "_", ".lock_", 1))
	return []string{"mysql", "protect", "reports", "--lock", m.name, "--runner", m.name}
}

// If this fails, status or protect is content with an administrator who can't take over from a frozen holder.
func mariaRights(t *testing.T, m *maria) {
	admin, role := m.name+"_admin", mysqlguard.Role(m.name)
	grantAll := m.administratorRights(admin)
	m.must("CREATE USER " + admin + "; " + grantAll)
	protect := m.handOver()
	m.fencekv(admin, 0, "", protect...)
	revoke := func(rights string) [2]string { return [2]string{"REVOKE " + rights + " FROM " + admin, grantAll} }
	gaps := func() string {
		status, err := m.runner.Status(t.Context())
		check(t, err)
		return strings.Join(status.Gaps, "\n")
	}
	kill := either("CONNECTION ADMIN", "CONNECTION_ADMIN")
	changes := map[string][2]string{
		"needs " + kill + " on *.*": revoke(kill + " ON *.*"),
		"needs PROCESS on *.*":      revoke("PROCESS ON *.*"),
		"needs CREATE USER on *.*":  revoke("CREATE USER ON *.*"),
		"needs UPDATE on fencekv":   revoke("UPDATE ON fencekv.*"),
		"needs LOCK TABLES":         revoke("LOCK TABLES ON " + m.name + ".*"),
		"INDEX, REFERENCES":         revoke("INDEX ON " + m.name + ".*"),
		"GRANT OPTION on":           revoke("GRANT OPTION ON " + m.name + ".*"),
	}
	if realMySQL != nil {
		changes["needs ROLE_ADMIN on *.*"] = revoke("ROLE_ADMIN ON *.*")
	} else {
		m.must("INSERT INTO mysql.roles_mapping VALUES ('localhost', 'root', '" + role + "', 'Y'); FLUSH PRIVILEGES") // to grant it again
		changes["needs UPDATE on mysql.*"] = revoke("UPDATE ON mysql.*")
		changes["can't grant the role"] = [2]string{"REVOKE ADMIN OPTION FOR " + role + " FROM " + admin, "GRANT " + role + " TO " + admin + " WITH ADMIN OPTION"}
		changes["a password plugin"] = [2]string{"INSTALL SONAME 'simple_password_check'", "UNINSTALL SONAME 'simple_password_check'"}
	}
	token := uint64(0)
	for gap, change := range changes {
		token += 2
		m.session(m.register(token), "BEGIN")
		if before := gaps(); before != "" {
			t.Errorf("with all rights: %s", before)
		}
		m.must(change[0])
		if _, err := m.tryRegister(token + 1); err == nil {
			t.Errorf("the takeover works after %s", change[0])
		}
		checkHas(t, gaps(), gap)
		checkHas(t, fmt.Sprint(m.runner.Rehearse(t.Context(), m.name)), "rehearsal of a takeover")
		m.must(change[1])
	}
	m.fencekv("root", 0, "", protect...)
	check(t, m.runner.Retire(t.Context(), m.holder(token+1), patience))
	m.expect("0", m.accounts())
}

// If this fails, all runs on Amazon RDS fail once a holder has frozen. The test imitates the rights of its
// master user, and its procedure.
func mariaRDS(t *testing.T, m *maria) {
	master := m.name + "_master"
	m.must("CREATE USER " + master + `; GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, RELOAD, PROCESS, REFERENCES, INDEX, ALTER,
		SHOW DATABASES, CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, REPLICATION CLIENT, CREATE VIEW, SHOW VIEW, CREATE ROUTINE,
		ALTER ROUTINE, CREATE USER, EVENT, TRIGGER, REPLICATION SLAVE ON *.* TO ` + master + " WITH GRANT OPTION")
	if realMySQL != nil {
		m.must("GRANT ROLE_ADMIN, SET_ANY_DEFINER, ALLOW_NONEXISTENT_DEFINER ON *.* TO " + master)
	}
	m.trustCreators()
	m.must("CREATE PROCEDURE mysql.rds_kill(thread BIGINT) KILL thread")
	protect := m.handOver()
	m.fencekv(master, 0, "", protect...)
	frozen := m.session(m.register(1), "BEGIN; "+update)
	m.fencekv(m.name, 0, "", "mysql", "status", "--exit-code")
	m.session(m.register(2), "TRUNCATE reports")
	if _, err := frozen.ExecContext(t.Context(), "COMMIT"); err == nil {
		t.Error("the frozen holder has committed")
	}

	// The master user may not name any definer, but can repair what a holder has defined.
	m.must("DROP DATABASE fencekv; DROP ROLE " + mysqlguard.Role(m.name) + "; DROP USER " + mysqlguard.Role(m.name) + "_2") // with the locks of others
	m.fencekv(master, 0, "", protect...)
	m.must("ALTER TABLE reports CONVERT TO CHARACTER SET utf8mb4; GRANT ALL ON " + m.name + ".* TO " + mysqlguard.Role(m.name))
	m.session(m.register(3), mariaMigration)
	m.register(4)
	m.fencekv(master, 0, "now has the definer", "mysql", "repair")
	m.fencekv(m.name, 0, "", "mysql", "status", "--exit-code")
	m.must("INSERT INTO reports VALUES (2, '')")

	m.must("DROP PROCEDURE mysql.rds_kill; CREATE PROCEDURE mysql.rds_kill(thread BIGINT) SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'out of order'")
	m.fencekv(master, 1, "out of order", protect...)
	m.must("DROP PROCEDURE mysql.rds_kill")
	m.fencekv(master, 1, "may not end the sessions", protect...)
	m.fencekv(m.name, 8, "A takeover would fail", "mysql", "status", "--exit-code")
}

// If this fails, protect disturbs a holder, waits for one, or leaves an account that can write.
func mariaRehearsal(t *testing.T, m *maria) {
	role := mysqlguard.Role(m.name)
	m.must("GRANT ALL ON " + m.name + ".* TO " + role)
	holder := m.session(m.register(1), "SET autocommit = 0; LOCK TABLES reports WRITE; "+update)
	fence := "SELECT CONCAT_WS(' ', max_token, retired, first_account, last_account) FROM fencekv.fences WHERE lock_name = '" + m.name + "'"
	before := m.read(fence)

	var abandoned mysqlguard.Account // by a protect that was killed
	check(t, m.runner.QueryRow("CALL "+strings.Replace(role, "_", ".lock_", 1)+"('begin_rehearsal', NULL, NULL)").Scan(&abandoned.User, &abandoned.Password))
	_, err := openSQL(t, "mysql", abandoned.User+":"+abandoned.Password+"@tcp("+m.address+")/").Exec("SET ROLE " + role)
	checkHas(t, fmt.Sprint(err), either("role", "is not granted"))
	m.expect("0", "SELECT COUNT(*) FROM mysql.tables_priv WHERE user = '"+abandoned.User+"'")

	var rehearsals sync.WaitGroup
	for range 4 {
		rehearsals.Go(func() {
			if err := m.runner.Rehearse(t.Context(), m.name); err != nil {
				t.Error(err)
			}
		})
	}
	rehearsals.Wait()
	m.fencekv("root", 0, "that token", "mysql", "protect", "reports", "--lock", m.name)
	_, err = holder.ExecContext(t.Context(), "COMMIT; UNLOCK TABLES")
	check(t, err)
	m.expect("changed", "SELECT body FROM reports")
	m.expect(before, fence)
	m.expect("1", m.accounts())
}
