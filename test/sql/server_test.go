package sql_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/test/kit/servers"
)

// database is a database of the test's own.
type database struct {
	*sql.DB // for everything but the guarded transactions
	schema  string
	// guarded runs do in a transaction, after a guard that returned refusal. It commits
	// if do returns nil.
	guarded func(ctx context.Context, lease *client.Lease, do func(refusal error, exec execer) error) error
}

// execer runs a statement in a transaction.
type execer func(statement string) error

// databases start an empty database, to be used through one driver.
var databases = map[string]func(t *testing.T) database{
	"postgresql": func(t *testing.T) database {
		return withSQL(openSQL(t, "pgx", newDatabase(t).url()), fencesql.PostgreSQL)
	},
	"postgresql with pgx": func(t *testing.T) database { return withPgx(t, newDatabase(t).url()) },
	"sqlite": func(t *testing.T) database {
		file := "file:" + filepath.Join(t.TempDir(), "db") + "?_pragma=busy_timeout(60000)&_txlock=immediate"
		return withSQL(openSQL(t, "sqlite", file), fencesql.SQLite)
	},
	"mariadb": func(t *testing.T) database {
		return withSQL(openSQL(t, "mysql", startMariaDB(t)), fencesql.MySQL)
	},
}

func withSQL(db *sql.DB, dialect fencesql.Dialect) database {
	return database{DB: db, schema: dialect.Schema(), guarded: func(ctx context.Context, lease *client.Lease, do func(error, execer) error) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		err = do(dialect.Guard(ctx, tx, lease), func(statement string) error {
			_, err := tx.ExecContext(ctx, statement)
			return err
		})
		if err != nil {
			return err
		}
		return tx.Commit()
	}}
}

func withPgx(t *testing.T, url string) database {
	db := openSQL(t, "pgx", url)
	pool, err := pgxpool.New(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return database{DB: db, schema: fencesql.PostgreSQL.Schema(), guarded: func(ctx context.Context, lease *client.Lease, do func(error, execer) error) error {
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			return do(fencesql.GuardPgx(ctx, tx, lease), func(statement string) error {
				_, err := tx.Exec(ctx, statement)
				return err
			})
		})
	}}
}

// exec runs a statement outside of the guarded transactions.
func (db database) exec(t *testing.T, statement string) {
	t.Helper()
	if _, err := db.Exec(statement); err != nil {
		t.Fatalf("%s: %v", statement, err)
	}
}

// read returns the one value of a query.
func (db database) read(t *testing.T, query string) (value string) {
	t.Helper()
	if err := db.QueryRow(query).Scan(&value); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return value
}

// start starts a server for the test and returns its address. It skips the test if the store is not
// installed.
func start(t testing.TB, launch func(dir string) (*servers.Server, error)) string {
	t.Helper()
	return startServer(t, launch).Address
}

func startServer(t testing.TB, launch func(dir string) (*servers.Server, error)) *servers.Server {
	t.Helper()
	dir, err := os.MkdirTemp("", "fencesql") // t.TempDir is closed to other users
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	s, err := launch(dir)
	skipIfMissing(t, err)
	t.Cleanup(s.Kill)
	return s
}

// startMariaDB starts a MariaDB server and returns the address of an empty database.
func startMariaDB(t *testing.T) string {
	return fmt.Sprintf("root@tcp(%s)/test", startMaria(t).Address)
}

// openSQL opens a database, and waits until its server answers.
func openSQL(t testing.TB, driver, source string) *sql.DB {
	t.Helper()
	db, err := sql.Open(driver, source)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	db.SetMaxOpenConns(8)
	for end := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		if err = db.Ping(); err == nil {
			return db
		}
		if time.Now().After(end) {
			t.Fatalf("no answer in a minute: %v", err)
		}
	}
}
