//go:build linux

package behavior

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/fencekv/fencekv/internal/ops/local"
	"github.com/fencekv/fencekv/test/compat"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// fixtures set up what a case needs besides its node, and return variables for its steps. The runs of
// the case use a fixture one after the other, so the first step must empty a database.
var fixtures = map[string]func(*testing.T) []string{
	"postgres": func(t *testing.T) []string {
		host, port := startDatabase(t, servers.PostgreSQL)
		return []string{"PGHOST=" + host, "PGPORT=" + port, "PGUSER=postgres", "PGDATABASE=shop"}
	},
	"mariadb": func(t *testing.T) []string {
		host, port := startDatabase(t, servers.MariaDB)
		return []string{"MYSQL_HOST=" + host, "MYSQL_TCP_PORT=" + port, "MYSQL_USER=root"}
	},
	"addresses": func(t *testing.T) []string {
		free, err := local.FreeAddresses(2)
		check(t, err)
		return []string{"ADDRESS_1=" + free[0], "ADDRESS_2=" + free[1]}
	},
	compat.First().Version: func(t *testing.T) []string {
		frozen := filepath.Join(compat.Root(t), "test/compat/testdata", compat.First().Commit)
		return []string{"OLD_BINARY=" + compat.First().Binary(t), "OLD_FILES=" + frozen}
	},
}

func startDatabase(t *testing.T, start func(dir string) (*servers.Server, error)) (host, port string) {
	dir, err := os.MkdirTemp("", "database") // not t.TempDir, which the server's user can't enter
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	server, err := start(dir)
	check(t, err)
	t.Cleanup(server.Stop)
	host, port, err = net.SplitHostPort(server.Address)
	check(t, err)
	return host, port
}
