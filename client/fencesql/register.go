package fencesql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// Registration is a token that the protected tables of some PostgreSQL databases accept.
type Registration struct {
	lease     *client.Lease
	databases []*sql.DB
}

// Register does for a Go program what fencekv lock --postgres does for a command. In each database, it
// makes the tables that fencekv postgres protect has given to the lock accept only the token of lease,
// and ends the open transactions of older holders. It reports each database to the store as an
// enforcement point. If a connection breaks, it tries again.
//
//	registration, err := fencesql.Register(ctx, locks, lease, db)
//	...
//	defer registration.Retire(context.WithoutCancel(ctx))
//	tx, err := registration.Begin(ctx, db, nil)
//
// It returns a [*StaleTokenError] if a database has seen a newer holder. After any error, release the
// lock. Some databases may accept the token until the next holder registers.
//
// With pgx, get a *sql.DB from stdlib.OpenDBFromPool.
func Register(ctx context.Context, store *client.Client, lease *client.Lease, databases ...*sql.DB) (*Registration, error) {
	if len(databases) == 0 {
		return nil, errors.New("register the token: name at least one database")
	}
	r := &Registration{lease: lease}
	for i, db := range databases {
		point, err := register(ctx, db, lease)
		if err == nil {
			r.databases = append(r.databases, db)
			if _, err = store.ReportPoint(ctx, lease.Resource(), point, lease.Fence()); err != nil {
				err = fmt.Errorf("report the enforcement point %s: %w", point, err)
			}
		}
		if err != nil {
			_ = r.Retire(ctx) // if this fails, it leaves a token that nobody uses
			if len(databases) > 1 {
				err = fmt.Errorf("database %d of %d: %w", i+1, len(databases), err)
			}
			return nil, err
		}
	}
	return r, nil
}

func register(ctx context.Context, db *sql.DB, lease *client.Lease) (point string, err error) {
	resource, token := lease.Resource(), lease.Token()
	err = resend(ctx, func(ctx context.Context) error {
		return db.QueryRowContext(ctx, `SELECT fencekv_register($1, $2)`, resource, int64(token)).Scan(&point)
	})
	switch sqlState(err) {
	case "FK409":
		row := db.QueryRowContext(ctx, `SELECT max_token FROM fencekv_fences WHERE resource = $1`, resource)
		if stale, ok := errors.AsType[*StaleTokenError](checkToken(resource, token, row)); ok {
			return "", stale
		}
	case "42883", "42P01", "42703": // no such function, table or column
		err = fmt.Errorf("the database has no guard on its search_path, so run fencekv postgres protect TABLE --lock NAME: %w", err)
	}
	if err != nil {
		return "", fmt.Errorf("register token %d of %q: %w", token, resource, err)
	}
	return point, nil
}

// ApplicationName returns the application_name with which a session shows the token. Set it for a
// connection, for the PGAPPNAME of a child process, or for one transaction:
//
//	SELECT set_config('application_name', $1, true)
func (r *Registration) ApplicationName() string {
	return "fencekv:" + wire.FormatNumber(r.lease.Token())
}

// Begin starts a transaction that shows the token, on any connection of db. Unlike those of
// [Dialect.Guard], such transactions run side by side. Options may be nil.
func (r *Registration) Begin(ctx context.Context, db *sql.DB, options *sql.TxOptions) (*sql.Tx, error) {
	tx, err := db.BeginTx(ctx, options)
	if err != nil {
		return nil, err
	}
	if _, err := tx.ExecContext(ctx, `SET LOCAL application_name = '`+r.ApplicationName()+`'`); err != nil {
		_ = tx.Rollback() // the first error says more
		return nil, err
	}
	return tx, nil
}

// Retire makes the databases refuse the token, and ends the transactions that are still open with it.
// Call it before you release the lock. If it fails, you can call it again. Otherwise the token stays
// valid until the next holder registers.
func (r *Registration) Retire(ctx context.Context) error {
	failures := make(chan error)
	for _, db := range r.databases { // side by side, so that one that hangs doesn't use up the time
		go func() {
			failures <- resend(ctx, func(ctx context.Context) error {
				_, err := db.ExecContext(ctx, `SELECT fencekv_retire($1, $2)`, r.lease.Resource(), int64(r.lease.Token()))
				return err
			})
		}()
	}
	var err error
	for range r.databases {
		err = errors.Join(err, <-failures)
	}
	if err != nil {
		return fmt.Errorf("retire token %d of %q: %w", r.lease.Token(), r.lease.Resource(), err)
	}
	return nil
}

// resend runs a statement that can safely run twice, until the database has decided on it.
func resend(ctx context.Context, statement func(context.Context) error) error {
	const tries, tryTimeout = 8, 5 * time.Second
	for try := 1; ; try++ {
		limited, cancel := context.WithTimeout(ctx, tryTimeout)
		err := statement(limited)
		cancel()
		if err == nil || try == tries || !mayPass(sqlState(err)) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(time.Duration(try) * 100 * time.Millisecond):
		}
	}
}

// mayPass reports whether a state means a lost connection, a conflict, or an interrupted server.
func mayPass(state string) bool {
	return state == "" || strings.HasPrefix(state, "08") || strings.HasPrefix(state, "40") || strings.HasPrefix(state, "57")
}

// sqlState returns the SQLSTATE in an error of pgx or lib/pq, or an empty string.
func sqlState(err error) string {
	type stateError interface {
		error
		SQLState() string
	}
	if found, ok := errors.AsType[stateError](err); ok {
		return found.SQLState()
	}
	return ""
}
