//go:build unix

package compat

import (
	"crypto/rand"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
	"github.com/fencekv/fencekv/test/kit/harness"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// All tests share one PostgreSQL server, because its guard belongs to a database.
var (
	stopPostgres   = func() {}
	sharedPostgres = sync.OnceValues(func() (address string, err error) {
		address, stopPostgres, err = startServer(servers.PostgreSQL)
		return address, err
	})
)

// newPostgres creates a database, and returns a superuser's connection and its URL.
func newPostgres(t *testing.T) (db *pgguard.Database, url string) {
	if !*useHistory {
		t.Skip("needs PostgreSQL: run make suite NAME=compat")
	}
	address, err := sharedPostgres()
	check(t, err)
	server, name := "postgres://postgres@"+address+"/", "test_"+strings.ToLower(rand.Text())
	var admin *pgguard.Database
	harness.Await(t, "PostgreSQL", func() bool {
		admin, err = pgguard.Connect(t.Context(), server+"postgres", nil)
		return err == nil
	})
	defer admin.Close()
	_, err = admin.ExecContext(t.Context(), "CREATE DATABASE "+name)
	check(t, err)
	db, err = pgguard.Connect(t.Context(), server+name, nil)
	check(t, err)
	t.Cleanup(func() { db.Close() })
	return db, server + name
}

// startMariaDB returns the address of a new server.
func startMariaDB(t *testing.T) string {
	if !*useHistory {
		t.Skip("needs MariaDB: run make suite NAME=compat")
	}
	address, stop, err := startServer(servers.MariaDB)
	t.Cleanup(stop)
	check(t, err)
	harness.Await(t, "MariaDB", func() bool {
		db, err := mysqlguard.Connect(t.Context(), "mysql://root@"+address, func(string) string { return "" }, nil)
		return err == nil && db.Close() == nil
	})
	return address
}

// startServer starts a database server. Call stop even after an error.
func startServer(start func(dir string) (*servers.Server, error)) (address string, stop func(), err error) {
	dir, err := os.MkdirTemp("", "database") // not t.TempDir, which the server's user can't enter
	if err != nil {
		return "", func() {}, err
	}
	server, err := start(dir)
	if err != nil {
		return "", func() { os.RemoveAll(dir) }, err
	}
	return server.Address, func() {
		server.Stop()
		os.RemoveAll(dir)
	}, nil
}
