package sql_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client/clienttest"
	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
	"github.com/fencekv/fencekv/test/compat/frozen"
	"github.com/fencekv/fencekv/test/kit/servers"
)

const (
	currentGuard   = 4
	dailyID        = "0aa37d396834"
	dailyProcedure = "PROCEDURE fencekv.lock_" + dailyID
	dailyDefiner   = "SELECT definer FROM information_schema.routines WHERE routine_name = 'lock_" + dailyID + "'"
)

// oldShop is a server on which the stored SQL of releases can protect shop.reports, for the runner jobs.
type oldShop struct {
	*maria
	stored map[int]string // by the version of the guard
	token  uint64
}

// storedProtect returns the SQL that releases have printed, by the version of its guard.
func storedProtect(t *testing.T) map[int]string {
	stored := map[int]string{}
	for version, commit := range map[int]string{1: "145e8b72", 2: "95d1fb93", 3: "558b11ac"} {
		dir := t.TempDir()
		frozen.Unpack(t, "../compat/testdata/"+commit+"/kept-mysqlguard.tar.zst", dir)
		script, err := os.ReadFile(filepath.Join(dir, "protect.sql"))
		check(t, err)
		stored[version] = string(script)
	}
	return stored
}

// mariaUpgrades needs a server without a guard, and leaves none.
func mariaUpgrades(t *testing.T, server *servers.Server) {
	stored := storedProtect(t)
	for name, test := range map[string]func(*oldShop){
		"age is a note": (*oldShop).ageIsNote, "stored SQL": (*oldShop).storedSQL, "other administrator": (*oldShop).otherAdministrator,
		"interrupted install": (*oldShop).interruptedInstall, "interrupted upgrade": (*oldShop).interruptedUpgrade,
		"current guard": (*oldShop).currentIsLeftAlone, "newer guard": (*oldShop).newerStays, "version 3": (*oldShop).fromVersion3,
	} {
		t.Run(name, func(t *testing.T) {
			s := &oldShop{maria: &maria{t: t, name: "shop", address: server.Address, store: clienttest.New(t)}, stored: stored}
			_, err := openSQL(t, "mysql", "root@tcp("+s.address+")/").Exec("CREATE DATABASE shop")
			check(t, err)
			s.root = s.pool(mysqlguard.Account{User: "root"})
			s.must("CREATE TABLE reports (body TEXT); CREATE TABLE others (n INT); CREATE USER jobs, shop, keeper, deputy")
			defer s.empty()
			s.runner = s.as("jobs")
			test(s)
		})
	}
}

func (s *oldShop) empty() {
	drops := s.read(`SELECT GROUP_CONCAT('DROP ', IF(host = '', 'ROLE ', 'USER '), user, ';' SEPARATOR '') FROM mysql.user WHERE user LIKE 'fencekv%'`)
	s.must("DROP DATABASE IF EXISTS fencekv; DROP DATABASE shop; " + drops + "DROP USER IF EXISTS jobs, shop, keeper, deputy")
}

func (s *oldShop) as(user string) *mysqlguard.Database {
	db, err := mysqlguard.Connect(s.t.Context(), "mysql://"+user+"@"+s.address, os.Getenv, func(text string) { s.t.Log(text) })
	check(s.t, err)
	s.t.Cleanup(func() { db.Close() })
	return db
}

func (s *oldShop) run(user, script string) {
	s.t.Helper()
	check(s.t, s.as(user).Run(s.t.Context(), script))
}

func (s *oldShop) script(lock, table string) string {
	script, err := mysqlguard.Rule{Lock: lock, Runners: []string{"jobs"}}.Protect(table)
	check(s.t, err)
	return script
}

// stepThrough runs the definitions of a script, and calls after for each one of a procedure.
func (s *oldShop) stepThrough(script string, after func()) {
	session := s.session(mysqlguard.Account{User: "root"}, "DO 0")
	definitions, _, _ := strings.Cut(strings.TrimPrefix(script, "DELIMITER ;;\n"), ";;\nSTART TRANSACTION")
	for statement := range strings.SplitSeq(definitions, ";;\n") {
		_, err := session.ExecContext(s.t.Context(), statement)
		check(s.t, err)
		if strings.Contains(statement, "PROCEDURE") {
			after()
		}
	}
}

func (s *oldShop) takeOver() mysqlguard.Account {
	s.t.Helper()
	s.token++
	account, err := s.runner.Register(s.t.Context(), mysqlguard.Holder{Lock: daily, StoreID: mariaStore, Token: s.token}, patience)
	check(s.t, err)
	return account
}

func (s *oldShop) wantVersion(lock string, want int) {
	s.t.Helper()
	status, err := s.runner.StatusOf(s.t.Context(), lock)
	check(s.t, err)
	if status.Version != want {
		s.t.Errorf("the guard of %s has version %d, want %d", lock, status.Version, want)
	}
}

// If this fails, a new binary makes monitoring fail and jobs warn, or the upgrade misses an old holder's trigger.
func (s *oldShop) ageIsNote() {
	s.fencekv("root", 1, "sees no guard", "mysql", "repair")
	var advice string
	for version := 1; version < currentGuard; version++ {
		s.run("root", s.stored[version])
		s.must("GRANT EXECUTE ON " + dailyProcedure + " TO shop")
		advice = s.fencekv("jobs", 0, "The guard is outdated", "mysql", "status", "--exit-code")
		if output := s.job(daily, 0, "", update); output != "" {
			s.t.Errorf("with version %d, a job prints:\n%s", version, output)
		}
	}
	s.must("GRANT TRIGGER ON shop.* TO " + mysqlguard.Role(daily))
	s.trustCreators()
	s.job(daily, 0, "is broken", "CREATE TRIGGER old BEFORE INSERT ON reports FOR EACH ROW DO 0")
	s.fencekv("jobs", 8, "is broken", "mysql", "status", "--exit-code")
	s.paste(advice)
	if output := s.fencekv("jobs", 0, "", "mysql", "status", "--exit-code"); strings.Contains(output, "outdated") {
		s.t.Errorf("after the repair:\n%s", output)
	}
	s.job(daily, 0, "", "INSERT INTO reports VALUES ('kept')")
}

// If this fails, a migration that a release has printed is refused, disturbs a holder or downgrades a lock.
func (s *oldShop) storedSQL() {
	s.run("root", s.stored[1])
	s.stepThrough(s.script("other", "shop.others"), func() { s.takeOver() })
	running := s.session(s.takeOver(), "DO 0")
	s.fencekv("root", 0, "", "mysql", "repair")
	for _, version := range []int{1, 2, 1} {
		s.fencekv("root", 0, "", "mysql", "protect", "others", "--lock", daily)
		s.fencekv("root", 0, "", "mysql", "unprotect", "reports")
		s.run("root", s.stored[version])
		s.expect("2", "SELECT COUNT(*) FROM fencekv.protected_tables")
		s.wantVersion(daily, currentGuard)
	}
	_, err := running.ExecContext(s.t.Context(), update)
	check(s.t, err)
	s.stepThrough(s.stored[1], func() { s.takeOver() })

	// A new lock gets the version of its script, which an older one must not lower.
	s.must("CREATE TABLE extra (n INT)")
	forExtra := strings.NewReplacer(dailyID, strings.TrimPrefix(mysqlguard.Role("extra"), "fencekv_"), daily, "extra", "'reports'", "'extra'")
	s.run("root", forExtra.Replace(s.stored[2]))
	checkHas(s.t, fmt.Sprint(s.as("root").Run(s.t.Context(), s.stored[1])), "first run fencekv mysql repair")
	s.wantVersion("extra", 2)
	s.fencekv("root", 0, "", "mysql", "repair")
	s.run("root", s.stored[1])
	s.wantVersion("extra", currentGuard)
}

// If this fails, an upgrade lends a lock the rights of another administrator, or keeps that one from working.
func (s *oldShop) otherAdministrator() {
	s.must(s.administratorRights("keeper") + ";" + s.administratorRights("deputy"))
	s.run("keeper", s.stored[1])
	s.fencekv("deputy", 0, "was not upgraded", "mysql", "protect", "others", "--lock", daily)
	s.wantVersion(daily, 1)
	s.takeOver()
	s.fencekv("keeper", 0, "", "mysql", "protect", "others", "--lock", daily)
	s.wantVersion(daily, currentGuard)
	s.takeOver()
}

// If this fails, a protect that was killed leaves a guard that the next one takes for complete.
func (s *oldShop) interruptedInstall() {
	all := strings.SplitAfter(s.script(daily, "shop.reports"), ";;\n")
	for end := 2; end < len(all); end += 3 {
		s.run("root", strings.Join(all[:end], ""))
	}
	protect := []string{"mysql", "protect", "reports", "--lock", daily, "--runner", "jobs"}
	s.fencekv("root", 0, "", protect...)
	s.takeOver()
	s.must("DROP PROCEDURE fencekv." + s.read("SELECT routine_name FROM information_schema.routines WHERE routine_name LIKE '%move_fence'"))
	s.fencekv("root", 0, "", protect...)
	s.takeOver()
}

// If this fails, an upgrade that was killed loses the runners or the administrator of a lock.
func (s *oldShop) interruptedUpgrade() {
	s.must(s.administratorRights("keeper"))
	s.run("keeper", s.stored[2])
	s.run("root", s.script("other", "shop.others"))
	s.must("GRANT EXECUTE ON " + dailyProcedure + " TO shop")
	s.must("CREATE TRIGGER fencekv.cut BEFORE DELETE ON fencekv.upgrades FOR EACH ROW SIGNAL SQLSTATE '45000'")
	s.fencekv("root", 1, "Run the command again", "mysql", "repair")
	// Only MySQL has a moment without the procedure.
	s.must("DROP TRIGGER fencekv.cut; DROP USER shop" + either("", "; DROP "+dailyProcedure))
	advice := s.fencekv("root", 8, "is unfinished", "mysql", "status", "--exit-code")
	s.must(s.administratorRights("deputy"))
	s.fencekv("deputy", 1, "is incomplete", "mysql", "repair")
	checkHas(s.t, fmt.Sprint(s.as("root").Run(s.t.Context(), s.stored[1])), "would downgrade")
	s.run("root", strings.ReplaceAll(s.stored[2], "`jobs`", "`deputy`")) // with another definer and runner
	s.paste(advice)
	s.wantVersion(daily, currentGuard)
	s.takeOver()
	s.expect("keeper@%", dailyDefiner)
	s.expect("0", "SELECT COUNT(*) FROM fencekv.upgrades")
}

// If this fails, the upgrade from the first version that has its number in its names disturbs a holder, or the
// stored SQL of that version undoes it.
func (s *oldShop) fromVersion3() {
	s.must(s.administratorRights("keeper") + ";" + s.administratorRights("deputy"))
	s.run("keeper", s.stored[3])
	running := s.session(s.takeOver(), "DO 0")
	s.paste(s.fencekv("jobs", 0, "The guard is outdated", "mysql", "status", "--exit-code"))
	s.run("deputy", s.stored[3])
	s.wantVersion(daily, currentGuard)
	_, err := running.ExecContext(s.t.Context(), update)
	check(s.t, err)
	s.takeOver()
	if _, err := running.ExecContext(s.t.Context(), update); err == nil {
		s.t.Error("a holder of the old guard can write after a takeover")
	}
}

// If this fails, jobs fail while somebody protects another table.
func (s *oldShop) currentIsLeftAlone() {
	s.run("root", s.script(daily, "shop.reports"))
	s.must(s.administratorRights("deputy"))
	s.fencekv("deputy", 0, "", "mysql", "protect", "others", "--lock", daily)
	s.fencekv("deputy", 0, "", "mysql", "repair")
	s.expect("0", "SELECT COUNT(*) FROM information_schema.routines WHERE definer = 'deputy@%'")
	s.stepThrough(s.script("other", "shop.others"), func() { s.takeOver() })
}

// If this fails, this build's SQL will downgrade the guard of a later release, or holders use half of that.
func (s *oldShop) newerStays() {
	script := s.script(daily, "shop.reports")
	s.run("root", script)
	s.must("CREATE PROCEDURE fencekv.v99_serve(a TEXT, b TEXT, c BIGINT, d TEXT) SELECT 'shop.reports', 'lock', 0, 0, '[]', 99")
	s.wantVersion(daily, currentGuard)
	s.must("INSERT INTO fencekv.versions VALUES (99)")
	s.run("root", script)
	s.wantVersion(daily, 99)
}
