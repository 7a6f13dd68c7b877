package sql_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
)

// mariaMigration creates an object of each kind. The triggers show their order, their mode and their encoding.
const mariaMigration = `CREATE TABLE ticks (n INT);
	CREATE TRIGGER IF NOT EXISTS second BEFORE INSERT ON reports FOR EACH ROW SET NEW.body = CONCAT(NEW.body, 'b''\\ü🔒');
	CREATE VIEW summary AS SELECT id, 'ü' AS mark FROM reports WITH CHECK OPTION;
	CREATE SQL SECURITY INVOKER VIEW harmless AS SELECT 1;
	CREATE PROCEDURE build() UPDATE reports SET body = 'built' WHERE id = 1;
	CREATE FUNCTION total() RETURNS INT READS SQL DATA RETURN (SELECT COUNT(*) FROM reports);
	CREATE EVENT tick ON SCHEDULE EVERY 1 SECOND ON COMPLETION PRESERVE DO INSERT INTO ticks VALUES (1);
	SET sql_mode = 'ANSI';
	CREATE TRIGGER "a for each row` + "`" + `" BEFORE INSERT ON reports FOR EACH ROW PRECEDES second SET NEW."body" = NEW.body || 'a';
	CREATE /*M! DEFINER = CURRENT_ROLE */ TRIGGER third BEFORE INSERT ON reports FOR EACH ROW SET NEW.body = NEW.body || 'c'`

// trustCreators lets holders create triggers and functions, although the server has a binary log.
func (m *maria) trustCreators() { m.must("SET GLOBAL log_bin_trust_function_creators = ON") }

// paste runs the command with which a text ends its first advice, as root.
func (m *maria) paste(text string) {
	m.t.Helper()
	_, advice, found := strings.Cut(text, "As an administrator, run: ")
	line, _, _ := strings.Cut(advice, "\n")
	if output, err := m.command("root", "sh", "-c", line+" --timeout="+patience.String()).CombinedOutput(); !found || err != nil {
		m.t.Fatalf("%q: %v\n%s\nThe advice came from:\n%s", line, err, output, text)
	}
}

// If this fails, a migration breaks inserts and dumps without a word, or the repair changes what it has created.
func mariaDefiners(t *testing.T, m *maria) {
	m.trustCreators()
	m.must("GRANT ALL ON " + m.name + ".* TO " + mysqlguard.Role(m.name))
	m.must("ALTER TABLE reports CONVERT TO CHARACTER SET utf8mb4")
	dump := func() (string, error) {
		host, port, _ := net.SplitHostPort(m.address)
		text, err := m.command("root", mariaDump, "--no-defaults", "-uroot", "-h", host, "-P", port, "--routines", "--events", m.name).CombinedOutput()
		return string(text), err
	}
	warnings := m.job(m.name, 0, "", mariaMigration)
	m.fails("definer", "INSERT INTO reports VALUES (2, '')")
	if _, err := dump(); err == nil {
		t.Error("a dump works, so the warning is wrong")
	}
	m.must("GRANT EXECUTE ON PROCEDURE build TO " + m.name)
	status := m.fencekv(m.name, 8, "Holders can create triggers, views, routines or events in "+m.name, "mysql", "status", "--exit-code")
	for _, text := range []string{warnings, status} {
		for _, object := range []string{"trigger %s.second", "trigger %s.a for each row`", "view %s.summary", "procedure %s.build", "function %s.total", "event %s.tick"} {
			checkHas(t, text, fmt.Sprintf(object, m.name)+" is broken")
		}
		if count := strings.Count(text, "is broken"); count != either(6, 8) { // with third and harmless
			t.Errorf("%d objects are reported:\n%s", count, text)
		}
	}

	m.paste(status)
	m.fencekv(m.name, 0, "", "mysql", "status", "--exit-code")
	if output := m.job(m.name, 0, "", "INSERT INTO reports VALUES (2, '')"); output != "" {
		t.Errorf("after the repair, a job prints:\n%s", output)
	}
	m.expect(`ab'\ü🔒c`, "SELECT body FROM reports WHERE id = 2")
	m.expect("ü 2 CASCADED", "SELECT CONCAT_WS(' ', mark, total(), check_option) FROM summary, information_schema.views WHERE table_schema = DATABASE() AND table_name = 'summary' LIMIT 1")
	_, err := m.runner.Exec("CALL " + m.name + ".build()")
	check(t, err)
	m.expect("PRESERVE", "SELECT on_completion FROM information_schema.events WHERE event_schema = DATABASE()")
	m.must("SET GLOBAL event_scheduler = ON")
	m.await("1", "SELECT COUNT(*) > 0 FROM ticks")
	m.must("SET GLOBAL event_scheduler = OFF")
	if text, err := dump(); err != nil {
		t.Errorf("%v\n%s", err, text)
	}
	if m.pool(mysqlguard.Account{User: mysqlguard.Role(m.name) + "_definer"}).Ping() == nil {
		t.Error("the definer can log in")
	}
}

// If this fails, an open transaction makes a repair hang, with all users of the object behind it, or lose it.
func mariaRepairInUse(t *testing.T, m *maria) {
	m.trustCreators()
	m.must("GRANT ALL ON " + m.name + ".* TO " + mysqlguard.Role(m.name))
	m.job(m.name, 0, "is broken", `CREATE VIEW summary AS SELECT id FROM reports; CREATE FUNCTION unit() RETURNS INT RETURN 1;
		CREATE TRIGGER audit BEFORE DELETE ON reports FOR EACH ROW DO 0`)
	// The objects work only while their definer exists.
	definer := m.read("SELECT SUBSTRING_INDEX(definer, '@', 1) FROM information_schema.views WHERE table_schema = DATABASE()")
	m.must("CREATE USER " + definer + "; GRANT ALL ON " + m.name + ".* TO " + definer)
	open := m.session(mysqlguard.Account{User: "root"}, "BEGIN; SELECT unit() INTO @one FROM summary")
	m.must("DROP USER " + definer)
	output := m.fencekv("root", 1, "", "mysql", "repair")
	if count := strings.Count(output, "is in use"); count != 3 || strings.Contains(output, "no longer exists") {
		t.Errorf("%d objects are reported as in use:\n%s", count, output)
	}
	_, err := open.ExecContext(t.Context(), "COMMIT")
	check(t, err)
	checkHas(t, m.fencekv("root", 0, "", "mysql", "repair"), ".audit now has")
	m.expect("1", "SELECT unit() FROM summary")
}

// If this fails, nobody hears of what a killed holder has defined, or a holder hides inside a repaired trigger.
func mariaDefinersAfterTakeover(t *testing.T, m *maria) {
	m.trustCreators()
	role, other := mysqlguard.Role(m.name), m.name+"_other"
	m.must(fmt.Sprintf(`CREATE DATABASE %[1]s; CREATE ROLE %[1]s; GRANT %[1]s TO %[2]s; GRANT CREATE VIEW ON %[1]s.* TO %[1]s;
		GRANT TRIGGER ON reports TO %[2]s`, other, role))
	holder := m.command(m.name, "fencekv", "lock", m.name, "--ttl=1h", "--mysql", "--", "sh", "-c", mariaClient+` -e "$0"; exec cat`,
		"CREATE VIEW "+other+".far AS SELECT 1; CREATE "+mariaTrigger+" DO GET_LOCK(DATABASE(), 600)")
	stdin, err := holder.StdinPipe()
	check(t, err)
	check(t, holder.Start())
	m.await("1", "SELECT COUNT(*) FROM information_schema.triggers WHERE trigger_schema = DATABASE()")
	m.fencekv(m.name, 8, ".audit will stop working", "mysql", "status", "--exit-code")
	_, _, _ = holder.Process.Kill(), stdin.Close(), holder.Wait()
	check(t, takeLock(t, m.store.Client(), m.name).Release(t.Context()))
	checkHas(t, m.job(m.name, 0, ".audit is broken", "DO 0"), other+".far is broken")
	m.job(m.name, 0, ".latin is broken", "SET NAMES latin1; CREATE VIEW "+other+".latin AS SELECT 'ü' AS text")
	m.must("DROP ROLE " + other)
	m.paste(m.fencekv(m.name, 8, other+".far is broken", "mysql", "status", "--exit-code"))
	m.fencekv(m.name, 0, "", "mysql", "status", "--exit-code")
	m.expect("Ã¼", "SELECT text FROM "+other+".latin") // as the server has read it at first

	m.must("UPDATE fencekv.fences SET store_id = NULL, max_token = 0 WHERE lock_name = '" + m.name + "'") // for the test's own tokens
	m.checkSuccessorWaits(m.hideAs(role+"_definer", update))
}

// If this fails, the jobs of a lock stay down because MySQL keeps the account that has defined a view.
func mysqlKeptDefiner(t *testing.T, m *maria) {
	admin := m.name + "_admin"
	m.must("CREATE USER " + admin + "; " + m.administratorRights(admin))
	m.fencekv(admin, 0, "", m.handOver()...)
	m.must("GRANT CREATE VIEW ON " + m.name + ".* TO " + mysqlguard.Role(m.name))
	old := m.session(m.register(1), "CREATE VIEW summary AS SELECT body FROM reports; BEGIN; "+update)
	_, err := m.tryRegister(2)
	m.paste(fmt.Sprint(err))
	m.register(2)
	if _, err := old.ExecContext(t.Context(), "COMMIT"); err == nil {
		t.Error("the older holder has committed")
	}
	m.expect("empty", "SELECT body FROM summary")
}
