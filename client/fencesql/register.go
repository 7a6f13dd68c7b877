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
	databases []guarded
	stop      context.CancelFunc // ends the calls of unblock

	mixesNames bool // a pooler passes a connection's application_name on to others
}

// guarded is a database with a guard.
type guarded struct {
	*sql.DB
	home string // the guard's schema and a dot, quoted for SQL
}

// homeQuery finds the guard. Outside the search_path, it trusts only this role and the database's owner.
const homeQuery = `SELECT coalesce((SELECT quote_ident(nspname) || '.' FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
	WHERE proname = 'fencekv_register' AND (nspname = ANY (current_schemas(false)) OR nspname !~ '^(pg_|fencekv_demo_)'
		AND (SELECT pg_has_role(proowner, current_user, 'MEMBER')
		  OR pg_has_role(proowner, datdba, 'MEMBER')
		  FROM pg_database WHERE datname = current_database()))
	ORDER BY array_position(current_schemas(false), nspname), p.oid LIMIT 1), '')`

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
// Until the token is retired or the lease ends, it looks twice a second for older holders that block
// this one, and ends their sessions. Leave a connection of each pool free for that.
//
// It registers nothing if a table of the lock has lost its trigger, and the role can't restore it. It
// logs the other gaps of each guard as warnings, with package slog.
//
// With pgx, get a *sql.DB from stdlib.OpenDBFromPool.
func Register(ctx context.Context, store *client.Client, lease *client.Lease, databases ...*sql.DB) (*Registration, error) {
	if len(databases) == 0 {
		return nil, errors.New("register the token: name at least one database")
	}
	storeID, err := store.StoreID(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask for the ID of the store: %w", err)
	}
	for i, pool := range databases {
		if refusal := (guarded{DB: pool}).checkTriggers(ctx, lease.Resource()); refusal != nil {
			return nil, inDatabase(i, len(databases), refusal)
		}
	}
	held, stop := context.WithCancel(lease.Context())
	r := &Registration{lease: lease, stop: stop}
	for i, pool := range databases {
		db := guarded{DB: pool}
		point, err := db.register(ctx, lease, storeID)
		if err == nil {
			r.databases = append(r.databases, db)
			go db.unblock(held, lease)
			if _, err = store.ReportPoint(ctx, lease.Resource(), point, lease.Fence()); err != nil {
				err = fmt.Errorf("report the enforcement point %s: %w", point, err)
			} else if db.logGaps(ctx, lease.Resource()) {
				r.mixesNames = true
			}
		}
		if err != nil {
			_ = r.Retire(ctx) // if this fails, it leaves a token that nobody uses
			return nil, inDatabase(i, len(databases), err)
		}
	}
	return r, nil
}

// inDatabase says which database an error is about, if there are several.
func inDatabase(index, count int, err error) error {
	if count == 1 {
		return err
	}
	return fmt.Errorf("database %d of %d: %w", index+1, count, err)
}

func (db *guarded) register(ctx context.Context, lease *client.Lease, storeID string) (point string, err error) {
	resource, token := lease.Resource(), lease.Token()
	err = resend(ctx, func(ctx context.Context) error { return db.QueryRowContext(ctx, homeQuery).Scan(&db.home) })
	commit := func(ctx context.Context) error {
		return db.QueryRowContext(ctx, `SELECT `+db.home+`fencekv_register($1, $2) FROM set_config('fencekv.cluster', $3, true)`,
			resource, int64(token), storeID).Scan(&point)
	}
	if err == nil {
		err = resend(ctx, commit)
	}
	if err == nil {
		err = db.confirm(ctx, commit)
	}
	switch sqlState(err) {
	case "FK409":
		limited, cancel := context.WithTimeout(ctx, tryTimeout)
		defer cancel()
		row := db.QueryRowContext(limited, `SELECT max_token FROM `+db.home+`fencekv_fences WHERE resource = $1`, resource)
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

// positionQuery returns the end of the server's log, or NULL if commits wait for no standby.
const positionQuery = `SELECT CASE WHEN current_setting('synchronous_standby_names') <> '' AND current_setting('max_wal_senders') <> '0'
	THEN pg_current_wal_flush_lsn()::text END`

// standbysQuery tells whether as many standbys as the server asks for have reached a position. A role
// without pg_read_all_stats sees only which ones are connected.
const standbysQuery = `SELECT (SELECT count(*) FROM pg_stat_replication WHERE CASE WHEN state IS NULL
		THEN strpos(names, '*') > 0 OR strpos(names, replace(lower(application_name), '"', '""')) > 0
		ELSE sync_priority > 0 AND write_lsn >= $1::text::pg_lsn END)
	>= coalesce(substring(names FROM '^[[:space:]]*(?:any|first)?[[:space:]]*([0-9]+)[[:space:]]*[(]')::int, 1)
	FROM lower(current_setting('synchronous_standby_names')) names`

// confirm checks that a commit has reached the synchronous standbys. If somebody cancels the wait for
// them, PostgreSQL reports success, and database/sql hides the warning. Each further commit waits for the
// first one, too.
func (db guarded) confirm(ctx context.Context, commit func(context.Context) error) error {
	var position sql.NullString
	err := resend(ctx, func(ctx context.Context) error { return db.QueryRowContext(ctx, positionQuery).Scan(&position) })
	if err == nil && position.Valid {
		err = resend(ctx, func(ctx context.Context) error {
			if err := commit(ctx); err != nil {
				return err
			}
			var reached bool
			if err := db.QueryRowContext(ctx, standbysQuery, position.String).Scan(&reached); err != nil || reached {
				return err
			}
			return errors.New("too few synchronous standbys have the token, so a failover can lose it")
		})
	}
	if sqlState(err) == "42501" { // the server hides its replication from this role
		return resend(ctx, commit)
	}
	return err
}

// unblock ends the sessions of older holders that get in the way. A statement that waits for a table
// can't do that itself, because its triggers have not run yet.
func (db guarded) unblock(held context.Context, lease *client.Lease) {
	for current := true; current; {
		select {
		case <-held.Done():
			return
		case <-time.After(500 * time.Millisecond):
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(held), tryTimeout) // cancelling would cost the connection
		err := db.QueryRowContext(ctx, `SELECT `+db.home+`fencekv_unblock($1, $2)`, lease.Resource(), int64(lease.Token())).Scan(&current)
		cancel()
		if sqlState(err) == "42883" { // the guard is that of 0.3.0
			return
		}
	}
}

// ApplicationName returns the application_name with which a session shows the token. Set it for a
// connection, for the PGAPPNAME of a child process, or for one transaction:
//
//	SELECT set_config('application_name', $1, true)
//
// Some poolers pass a connection's name on to their other clients. If Register has found one, the guard
// refuses the name of a connection, so use [Registration.Begin].
func (r *Registration) ApplicationName() string {
	if r.mixesNames {
		return r.plainName() + ",fencekv_pooled"
	}
	return r.plainName()
}

func (r *Registration) plainName() string {
	return "fencekv:" + wire.FormatNumber(r.lease.Token())
}

// Begin starts a transaction that shows the token, on any connection of db. Unlike those of
// [Dialect.Guard], such transactions run side by side. Options may be nil.
func (r *Registration) Begin(ctx context.Context, db *sql.DB, options *sql.TxOptions) (*sql.Tx, error) {
	tx, err := db.BeginTx(ctx, options)
	if err != nil {
		return nil, err
	}
	// A successor can see the name. Tables with --per-transaction read only the other setting.
	if _, err := tx.ExecContext(ctx, `SET LOCAL application_name = '`+r.plainName()+`'; SET LOCAL fencekv.local = '`+r.plainName()+`'`); err != nil {
		_ = tx.Rollback() // the first error says more
		return nil, err
	}
	return tx, nil
}

// Retire makes the databases refuse the token, and ends the transactions that are still open with it.
// Call it before you release the lock. If it fails, you can call it again. Otherwise the token stays
// valid until the next holder registers.
func (r *Registration) Retire(ctx context.Context) error {
	if r.stop != nil {
		r.stop()
	}
	failures := make(chan error)
	for _, db := range r.databases { // side by side, so that one that hangs doesn't use up the time
		go func() {
			failures <- resend(ctx, func(ctx context.Context) error {
				_, err := db.ExecContext(ctx, `SELECT `+db.home+`fencekv_retire($1, $2)`, r.lease.Resource(), int64(r.lease.Token()))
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

const tries, tryTimeout = 8, 5 * time.Second

// resend runs a statement that can safely run twice, until the database has decided on it.
func resend(ctx context.Context, statement func(context.Context) error) error {
	for try := 1; ; try++ {
		limited, cancel := context.WithTimeout(ctx, tryTimeout)
		err := statement(limited)
		if err == nil {
			err = limited.Err() // the driver may have cancelled the wait for a synchronous standby
		}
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
