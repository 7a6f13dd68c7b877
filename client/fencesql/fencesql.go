// Package fencesql lets a SQL database refuse the late writes of a worker that has
// lost its lock.
//
// Call Guard first in each transaction that you make under the lock. With database/sql:
//
//	tx, err := db.BeginTx(ctx, nil)
//	...
//	defer tx.Rollback()
//	if err := fencesql.PostgreSQL.Guard(ctx, tx, lease); err != nil {
//		return err // a *StaleTokenError if somebody else has taken the lock
//	}
//	_, err = tx.ExecContext(ctx, `UPDATE report SET …`)
//	...
//	return tx.Commit()
//
// With pgx, call [GuardPgx] in the same place.
//
// The database keeps the highest token of each lock in the table fencekv_fences, which
// [Dialect.Schema] creates. Guard compares the lease's token with it. There are two
// things to know:
//
//   - The database learns about a new holder from that holder's first transaction. Until
//     then the previous holder can still commit. So call Guard before you read the rows
//     that your change depends on.
//   - Only tokens of the same lock are compared. Workers that write the same rows must
//     take the same lock, not one "app/" and the other "app/report".
//
// In MySQL and MariaDB, TRUNCATE, LOCK TABLES and DDL commit the transaction before they run. Neither
// they nor the statements after them are guarded.
//
// PostgreSQL can also refuse the writes of programs that don't call Guard. See [Register].
package fencesql

import (
	"context"
	"database/sql"
	_ "embed"
	"fmt"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Dialect is the SQL of one kind of database.
type Dialect struct {
	schema string
	raise  string // raises the resource's fence to the token, unless it is higher already
	fence  string // returns the resource's fence; empty if raise does
}

//go:embed postgres.sql
var postgresSchema string

// PostgreSQL is for PostgreSQL 9.5 or newer.
var PostgreSQL = Dialect{
	schema: postgresSchema,
	raise: `INSERT INTO fencekv_fences AS f (resource, max_token) VALUES ($1, $2)
		ON CONFLICT (resource) DO UPDATE SET max_token = greatest(f.max_token, excluded.max_token)
		RETURNING max_token`,
}

// SQLite is for SQLite 3.35 or newer.
var SQLite = Dialect{
	schema: `CREATE TABLE IF NOT EXISTS fencekv_fences (resource TEXT PRIMARY KEY, max_token INTEGER NOT NULL) WITHOUT ROWID`,
	raise: `INSERT INTO fencekv_fences AS f (resource, max_token) VALUES (?, ?)
		ON CONFLICT (resource) DO UPDATE SET max_token = max(f.max_token, excluded.max_token)
		RETURNING max_token`,
}

// MySQL is for MySQL and MariaDB.
var MySQL = Dialect{
	schema: `CREATE TABLE IF NOT EXISTS fencekv_fences (resource VARBINARY(512) PRIMARY KEY, max_token BIGINT NOT NULL) ENGINE=InnoDB`,
	raise: `INSERT INTO fencekv_fences (resource, max_token) VALUES (?, ?)
		ON DUPLICATE KEY UPDATE max_token = GREATEST(max_token, VALUES(max_token))`,
	fence: `SELECT max_token FROM fencekv_fences WHERE resource = ? FOR UPDATE`,
}

// Schema returns the statement that creates the table fencekv_fences if it does not
// exist. Run it once, for example in your migrations.
//
// In PostgreSQL 9.6 and newer, it also gives the table a trigger that ends the transactions of
// paused workers. Run it again to add or upgrade the trigger.
func (d Dialect) Schema() string { return d.schema }

// Guard returns a [*StaleTokenError] if the database has seen a newer holder of the
// lock. Then roll back, and do not try again. Otherwise it refuses all older holders
// from now on, once tx is committed.
//
// Guarded transactions of one lock run one after the other: Guard waits until the one
// before has ended. In PostgreSQL, it closes the connection of an older holder that is still
// in the way after half a second. In the other databases, a paused worker blocks its successor.
//
// Any other error comes from the database. After a serialization failure, a deadlock or
// SQLITE_BUSY you can run the whole transaction again with the same lease.
func (d Dialect) Guard(ctx context.Context, tx *sql.Tx, lease *client.Lease) error {
	return d.GuardToken(ctx, tx, lease.Resource(), lease.Token())
}

// GuardToken does what [Dialect.Guard] does, for a program that has the token of a lock but not its
// lease. For example, a command that fencekv lock runs gets the resource in FENCEKV_LOCK and the
// token in FENCEKV_FENCE_TOKEN.
//
// The database can't tell whether the store has issued the token. A token that is too high keeps out
// all later holders, so accept it only from programs that you trust.
func (d Dialect) GuardToken(ctx context.Context, tx *sql.Tx, resource string, token uint64) error {
	if resource == "" || token == 0 || token > wire.MaxNumber {
		return fmt.Errorf("guard %q with token %d: need the resource of a lock, and its token", resource, token)
	}
	if d.fence == "" {
		return checkToken(resource, token, tx.QueryRowContext(ctx, d.raise, resource, int64(token)))
	}
	if _, err := tx.ExecContext(ctx, d.raise, resource, int64(token)); err != nil {
		return fmt.Errorf("raise the fence of %q: %w", resource, err)
	}
	return checkToken(resource, token, tx.QueryRowContext(ctx, d.fence, resource))
}

// PgxTx is a pgx.Tx. It spells out the methods, so that programs without pgx do not
// depend on it.
type PgxTx[R Row] interface {
	QueryRow(ctx context.Context, sql string, args ...any) R
	Commit(ctx context.Context) error // keeps out pools and connections, which have none
}

// Row is a pgx.Row or a *sql.Row.
type Row interface {
	Scan(dest ...any) error
}

// GuardPgx does what [Dialect.Guard] does, for a transaction of pgx:
//
//	err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
//		if err := fencesql.GuardPgx(ctx, tx, lease); err != nil {
//			return err
//		}
//		_, err := tx.Exec(ctx, `UPDATE report SET …`)
//		return err
//	})
func GuardPgx[R Row](ctx context.Context, tx PgxTx[R], lease *client.Lease) error {
	return checkToken(lease.Resource(), lease.Token(), tx.QueryRow(ctx, PostgreSQL.raise, lease.Resource(), int64(lease.Token())))
}

// checkToken compares token with the fence in row.
func checkToken(resource string, token uint64, row Row) error {
	var fence int64
	if err := row.Scan(&fence); err != nil {
		return fmt.Errorf("read the fence of %q: %w", resource, err)
	}
	if uint64(fence) > token {
		return &StaleTokenError{Resource: resource, Token: token, MaxToken: uint64(fence)}
	}
	return nil
}

// StaleTokenError says that somebody else has taken the lock since the lease was granted.
type StaleTokenError struct {
	Resource string
	Token    uint64 // of the lease
	MaxToken uint64 // the highest that the database has seen
}

// Error names the resource and both tokens.
func (e *StaleTokenError) Error() string {
	return fmt.Sprintf("fencing token %d of %q is stale: the database has seen %d", e.Token, e.Resource, e.MaxToken)
}
