package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/fencesql"
)

// dialect is the SQL of one database. Each statement has ? for its arguments.
type dialect struct {
	driver string
	source func(endpoints) string
	fence  fencesql.Dialect
	upsert string // writes a key and its value
	now    string // milliseconds, by the clock of the database
	idle   string // ends transactions that are idle for as long as a lease; empty if there is no such setting
	enroll string // inserts a free lock, unless it exists
	// locking makes SELECT lock the rows it finds. It is empty if BEGIN locks the whole database.
	locking string
}

const (
	onConflict = `INSERT INTO reports (name, body) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET body = excluded.body`
	deletion   = `DELETE FROM reports WHERE name = ?`
)

var postgreSQL = dialect{
	driver: "pgx", source: func(at endpoints) string { return "postgres://postgres@" + at.PostgreSQL + "/postgres" },
	fence: fencesql.PostgreSQL, upsert: onConflict,
	now:    `(extract(epoch FROM clock_timestamp()) * 1000)::bigint`,
	idle:   fmt.Sprintf(`SET LOCAL idle_in_transaction_session_timeout = %d`, lease.Milliseconds()),
	enroll: `INSERT INTO locks VALUES (?, '', 0) ON CONFLICT DO NOTHING`, locking: ` FOR UPDATE`,
}

var mariaDB = dialect{
	driver: "mysql", source: func(at endpoints) string { return "root@tcp(" + at.MariaDB + ")/test" },
	fence:  fencesql.MySQL,
	upsert: `INSERT INTO reports (name, body) VALUES (?, ?) ON DUPLICATE KEY UPDATE body = VALUES(body)`,
	now:    `CAST(UNIX_TIMESTAMP(NOW(3)) * 1000 AS SIGNED)`,
	idle:   fmt.Sprintf(`SET SESSION idle_transaction_timeout = %d`, int(lease.Seconds())),
	enroll: `INSERT IGNORE INTO locks VALUES (?, '', 0)`, locking: ` FOR UPDATE`,
}

var sqlite = dialect{
	driver: "sqlite", source: func(at endpoints) string { return "file:" + at.SQLite + "?_pragma=busy_timeout(100)&_txlock=immediate" },
	fence: fencesql.SQLite, upsert: onConflict,
	now:    `CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)`,
	enroll: `INSERT INTO locks VALUES (?, '', 0) ON CONFLICT DO NOTHING`,
}

// sqlStore is a SQL database with a table of locks. Each lock has an owner and a time until which it is
// held. This is how for example ShedLock works.
type sqlStore struct {
	*sql.DB
	dialect
	// compares makes each write a transaction that first looks who owns the lock.
	compares bool
}

func (d dialect) connect(compares bool) connector {
	return func(ctx context.Context, at endpoints) (store, error) {
		s, err := d.open(ctx, at)
		s.compares = compares
		return s, err
	}
}

func (d dialect) open(ctx context.Context, at endpoints) (sqlStore, error) {
	db, err := sql.Open(d.driver, d.source(at))
	if err != nil {
		return sqlStore{}, err
	}
	s := sqlStore{DB: db, dialect: d}
	for _, table := range []string{
		`CREATE TABLE IF NOT EXISTS reports (name varchar(200) PRIMARY KEY, body varchar(60000))`,
		`CREATE TABLE IF NOT EXISTS locks (name varchar(200) PRIMARY KEY, owner varchar(200), expires bigint)`,
		d.fence.Schema(),
	} {
		// The server may not be ready yet, and PostgreSQL fails if somebody else creates the same table.
		err = retrying(ctx, func(ctx context.Context) (bool, error) {
			_, err := db.ExecContext(ctx, table)
			return err == nil, nil
		})
		if err != nil {
			return s, err
		}
	}
	return s, nil
}

// exec runs a statement, and again as long as SQLite is busy with another one.
func (s sqlStore) exec(ctx context.Context, statement string, args ...any) (changed int64, err error) {
	err = retrying(ctx, func(ctx context.Context) (bool, error) {
		result, err := s.ExecContext(ctx, s.spell(statement), args...)
		if busy(err) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		changed, err = result.RowsAffected()
		return true, err
	})
	return changed, err
}

func busy(err error) bool { return err != nil && strings.Contains(err.Error(), "SQLITE_BUSY") }

// spell numbers the arguments for PostgreSQL.
func (d dialect) spell(statement string) string {
	if d.driver != "pgx" {
		return statement
	}
	for n := 1; strings.Contains(statement, "?"); n++ {
		statement = strings.Replace(statement, "?", fmt.Sprintf("$%d", n), 1)
	}
	return statement
}

func (s sqlStore) lock(ctx context.Context, name, _ string) (lock, error) {
	owner := rand.Text() // another one each time
	if _, err := s.exec(ctx, s.enroll, name); err != nil {
		return nil, err
	}
	until := fmt.Sprintf("%s + %d", s.now, lease.Milliseconds())
	err := retrying(ctx, func(ctx context.Context) (bool, error) {
		taken, err := s.exec(ctx, `UPDATE locks SET owner = ?, expires = `+until+` WHERE name = ? AND expires < `+s.now, owner, name)
		return taken == 1, err
	})
	if err != nil {
		return nil, err
	}
	renewing(ctx, func(ctx context.Context) error {
		_, err := s.exec(ctx, `UPDATE locks SET expires = `+until+` WHERE name = ? AND owner = ? AND expires > `+s.now, name, owner)
		return err
	})
	return sqlLock{s, name, owner}, nil
}

func (s sqlStore) held(ctx context.Context, name string) (held bool, err error) {
	err = s.QueryRowContext(ctx, s.spell(`SELECT expires >= `+s.now+` FROM locks WHERE name = ?`), name).Scan(&held)
	return held, err
}

func (s sqlStore) forge(_ context.Context, name string) (lock, error) {
	if !s.compares {
		return nil, errImpossible
	}
	return sqlLock{s, name, "made-up"}, nil
}

func (s sqlStore) read(ctx context.Context, key string) (string, error) {
	body, err := s.find(ctx, s.DB, key)
	if err != nil {
		s.closeIdle()
	}
	return body, err
}

// closeIdle closes the idle connections, because the server may have been restarted.
func (s sqlStore) closeIdle() {
	s.SetMaxIdleConns(0)
	s.SetMaxIdleConns(2)
}

// inTransaction runs a statement in a transaction that begins with check.
func (s sqlStore) inTransaction(ctx context.Context, check func(context.Context, *sql.Tx) error, statement string, args ...any) error {
	return retrying(ctx, func(ctx context.Context) (bool, error) {
		tx, err := s.BeginTx(ctx, nil)
		if err != nil {
			return false, ignoreBusy(err)
		}
		defer tx.Rollback()
		if err := check(ctx, tx); err != nil {
			return false, err
		}
		if _, err := tx.ExecContext(ctx, s.spell(statement), args...); err != nil {
			return false, err
		}
		return true, tx.Commit()
	})
}

type queryer interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

func (d dialect) find(ctx context.Context, in queryer, key string) (body string, err error) {
	err = in.QueryRowContext(ctx, d.spell(`SELECT body FROM reports WHERE name = ?`), key).Scan(&body)
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	return body, err
}

func (s sqlStore) put(ctx context.Context, key, value string) error {
	_, err := s.exec(ctx, s.upsert, key, value)
	return err
}

func (s sqlStore) close() { _ = s.Close() }

type sqlLock struct {
	sqlStore
	name, owner string
}

func (l sqlLock) write(key, value string) request { return l.change(l.upsert, key, value) }
func (l sqlLock) remove(key string) request       { return l.change(deletion, key) }

func (l sqlLock) change(statement string, args ...any) request {
	return func(ctx context.Context) error {
		if !l.compares {
			_, err := l.exec(ctx, statement, args...)
			return err
		}
		return l.inTransaction(ctx, l.checkOwner, statement, args...)
	}
}

// checkOwner refuses a worker that no longer owns the lock. Nobody can take it before tx ends.
func (l sqlLock) checkOwner(ctx context.Context, tx *sql.Tx) error {
	var owner string
	var expired bool
	err := tx.QueryRowContext(ctx, l.spell(`SELECT owner, expires < `+l.now+` FROM locks WHERE name = ?`+l.locking), l.name).Scan(&owner, &expired)
	if err == nil && (owner != l.owner || expired) {
		return refused("the worker does not own the lock")
	}
	return err
}

func (l sqlLock) release(ctx context.Context) error {
	_, err := l.exec(ctx, `UPDATE locks SET owner = '', expires = 0 WHERE name = ? AND owner = ?`, l.name, l.owner)
	return err
}

// rowStore is a SQL database that locks the rows themselves. The worker reads, works and writes in one
// transaction, and the database ends the transaction of a worker that is silent for as long as a lease.
type rowStore struct{ sqlStore }

func (d dialect) connectRows(ctx context.Context, at endpoints) (store, error) {
	s, err := d.open(ctx, at)
	return rowStore{s}, err
}

func (s rowStore) lock(ctx context.Context, name, _ string) (lock, error) {
	keys, err := s.keys(ctx, name)
	if err != nil {
		return nil, err
	}
	l := &rowLock{dialect: s.dialect}
	err = retrying(ctx, func(ctx context.Context) (bool, error) {
		var err error
		l.tx, err = s.BeginTx(context.WithoutCancel(ctx), nil)
		return !busy(err), ignoreBusy(err)
	})
	if err != nil {
		return nil, err
	}
	if s.locking == "" {
		return l, nil
	}
	if _, err := l.tx.ExecContext(ctx, s.idle); err != nil {
		return nil, errors.Join(err, l.tx.Rollback())
	}
	for _, key := range keys {
		if _, err := l.tx.ExecContext(ctx, s.spell(`SELECT body FROM reports WHERE name = ?`+s.locking), key); err != nil {
			return nil, errors.Join(err, l.tx.Rollback())
		}
	}
	renewing(ctx, func(ctx context.Context) error { return l.exec(ctx, `SELECT 1`) })
	return l, nil
}

// held waits until it can lock the rows itself. That leaves no trace that could shut a worker out.
func (s rowStore) held(ctx context.Context, name string) (bool, error) {
	l, err := s.lock(ctx, name, "")
	if err != nil {
		return false, err
	}
	return false, l.release(ctx)
}

// keys returns the keys that a lock covers, in the order in which every worker locks them.
func (s rowStore) keys(ctx context.Context, lock string) (keys []string, err error) {
	rows, err := s.QueryContext(ctx, s.spell(`SELECT name FROM reports WHERE name LIKE ? ORDER BY name`), lock+"/%")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var key string
		if err := rows.Scan(&key); err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, rows.Err()
}

func ignoreBusy(err error) error {
	if busy(err) {
		return nil
	}
	return err
}

type rowLock struct {
	dialect
	mu sync.Mutex // a transaction has one connection
	tx *sql.Tx
}

func (l *rowLock) exec(ctx context.Context, statement string, args ...any) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, err := l.tx.ExecContext(context.WithoutCancel(ctx), l.spell(statement), args...)
	return err
}

func (l *rowLock) read(ctx context.Context, key string) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.find(ctx, l.tx, key)
}

func (l *rowLock) write(key, value string) request { return l.once(l.upsert, key, value) }
func (l *rowLock) remove(key string) request {
	return l.once(deletion, key)
}

// once returns a request that can't be sent again. If its answer is lost, the connection is lost too, and
// the transaction with it.
func (l *rowLock) once(statement string, args ...any) request {
	sent := false
	return func(ctx context.Context) error {
		if sent {
			return errImpossible
		}
		sent = true
		if err := l.exec(ctx, statement, args...); err != nil {
			return refused(err) // the transaction is over
		}
		return nil
	}
}

func (l *rowLock) release(context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tx.Commit()
}

// guardedStore is a SQL database with locks of fencekv. Each transaction compares their tokens first, as
// docs/develop/databases.md shows.
type guardedStore struct {
	sqlStore
	at    endpoints
	locks *client.Client
}

func (d dialect) connectGuarded(ctx context.Context, at endpoints) (store, error) {
	s, err := d.open(ctx, at)
	if err != nil {
		return nil, err
	}
	locks, err := at.locks()
	return guardedStore{s, at, locks}, err
}

func (s guardedStore) lock(ctx context.Context, name, worker string) (lock, error) {
	taken, err := takeLease(ctx, s.locks, name, worker)
	return guardedLock{s, taken}, err
}

func (s guardedStore) held(ctx context.Context, name string) (bool, error) {
	return s.at.held(ctx, name)
}

func (s guardedStore) forge(ctx context.Context, name string) (lock, error) {
	taken, err := forgeLease(ctx, name)
	return guardedLock{s, taken}, err
}

func (s guardedStore) close() {
	s.sqlStore.close()
	s.locks.Close()
}

type guardedLock struct {
	guardedStore
	lease *client.Lease
}

func (l guardedLock) checkToken(ctx context.Context, tx *sql.Tx) error {
	err := l.fence.Guard(ctx, tx, l.lease)
	if _, stale := errors.AsType[*fencesql.StaleTokenError](err); stale {
		return refused(err)
	}
	return err
}

// read compares the token, too. Otherwise the previous holder could write after it.
func (l guardedLock) read(ctx context.Context, key string) (string, error) {
	if err := l.inTransaction(ctx, l.checkToken, `SELECT 1`); err != nil {
		return "", err
	}
	return l.guardedStore.read(ctx, key)
}

func (l guardedLock) write(key, value string) request { return l.change(l.upsert, key, value) }
func (l guardedLock) remove(key string) request       { return l.change(deletion, key) }

func (l guardedLock) change(statement string, args ...any) request {
	return func(ctx context.Context) error { return l.inTransaction(ctx, l.checkToken, statement, args...) }
}

func (l guardedLock) release(ctx context.Context) error { return l.lease.Release(ctx) }
