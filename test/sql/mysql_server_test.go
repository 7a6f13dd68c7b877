package sql_test

import (
	"strings"
	"testing"

	"github.com/fencekv/fencekv/test/kit/counterparts"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// The tests run MariaDB and its driver, unless FENCEKV_WITH chooses MySQL and Connector/J.
var (
	realMySQL, errRealMySQL   = counterparts.Choice("mysql")
	connectorJ, errConnectorJ = counterparts.Choice("connector-j")

	mariaProgram = either("mariadb", realMySQL.Program("mysql"))
	mariaDump    = either("mariadb-dump", realMySQL.Program("mysqldump"))
	jdbcScheme   = either("jdbc:mariadb://", "jdbc:mysql://")
)

// advisedLimits are the settings that the manual asks for.
var advisedLimits = []string{"--performance-schema-accounts-size=0", "--performance-schema-users-size=0"}

func either[T any](inMariaDB, inMySQL T) T {
	if realMySQL != nil {
		return inMySQL
	}
	return inMariaDB
}

// startMaria starts a server about which status has no complaint.
func startMaria(t *testing.T) *servers.Server { return startMariaWith(t, advisedLimits...) }

// startMariaWith starts the chosen server with its default settings but for flags, and checks its version.
func startMariaWith(t *testing.T, flags ...string) *servers.Server {
	t.Helper()
	check(t, errRealMySQL)
	server := startServer(t, func(dir string) (*servers.Server, error) {
		if realMySQL != nil {
			return servers.MySQL(dir, realMySQL.Program("mysqld"), flags...)
		}
		return servers.MariaDBWith(dir, flags...)
	})
	var version string
	check(t, openSQL(t, "mysql", "root@tcp("+server.Address+")/").QueryRow("SELECT VERSION()").Scan(&version))
	if strings.Contains(version, "MariaDB") != (realMySQL == nil) {
		t.Fatalf("met the wrong server: %s", version)
	}
	realMySQL.Met(t, version)
	return server
}

// jdbcDriver returns the class path of the server's own driver.
func jdbcDriver(t *testing.T) string {
	check(t, errConnectorJ)
	if realMySQL == nil {
		return "/usr/share/java/mariadb-java-client.jar"
	}
	if connectorJ == nil {
		t.Fatalf("%s chooses MySQL, so add a pin of connector-j", counterparts.Variable)
	}
	return strings.Join(connectorJ.Jars, ":")
}

// checkDropped checks the error of a login with an account that is gone. For such a name, MySQL 8.4 picks a
// plugin at random, even one that is switched off.
func checkDropped(t *testing.T, refusal, account string) {
	t.Helper()
	if !strings.Contains(refusal, "Plugin 'mysql_native_password' is not loaded") {
		checkHas(t, refusal, "Access denied for user '"+account)
	}
}
