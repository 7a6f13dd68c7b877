package main

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// protectedStore is PostgreSQL as docs/develop/postgres.md shows. A table has one lock, so each lock has its own
// table. It is protected when the lock is first taken.
type protectedStore struct{ guardedStore }

func connectProtected(ctx context.Context, at endpoints) (store, error) {
	s, err := postgreSQL.connectGuarded(ctx, at)
	if err != nil {
		return nil, err
	}
	return protectedStore{s.(guardedStore)}, nil
}

// tableOf returns the table of a lock, or of a key under it.
func tableOf(key string) string {
	lock, _, _ := strings.Cut(key, "/")
	return pgx.Identifier{lock}.Sanitize()
}

func (s protectedStore) lock(ctx context.Context, name, worker string) (lock, error) {
	if _, err := s.ExecContext(ctx, pgguard.Protect(name+"/", tableOf(name))); err != nil {
		return nil, err
	}
	taken, err := takeLease(ctx, s.locks, name, worker)
	if err != nil {
		return nil, err
	}
	registration, err := fencesql.Register(ctx, s.locks, taken, s.DB)
	if err != nil {
		return nil, err
	}
	return protectedLock{s, registration.ApplicationName(), registration, taken}, nil
}

func (s protectedStore) forge(context.Context, string) (lock, error) {
	return protectedLock{protectedStore: s, name: "fencekv:" + wire.FormatNumber(wire.MaxNumber)}, nil
}

func (s protectedStore) read(ctx context.Context, key string) (body string, err error) {
	err = s.QueryRowContext(ctx, `SELECT coalesce(max(body), '') FROM `+tableOf(key)+` WHERE name = $1`, key).Scan(&body)
	if err != nil {
		s.closeIdle()
	}
	return body, err
}

func (s protectedStore) put(ctx context.Context, key, value string) error {
	if _, err := s.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS `+tableOf(key)+` (LIKE reports INCLUDING ALL)`); err != nil {
		return err
	}
	return protectedLock{protectedStore: s, name: "operator"}.write(key, value)(ctx)
}

type protectedLock struct {
	protectedStore
	name         string                 // the application_name of its transactions
	registration *fencesql.Registration // nil if the token is made up
	lease        *client.Lease
}

func (l protectedLock) write(key, value string) request { return l.change(l.upsert, key, value) }
func (l protectedLock) remove(key string) request       { return l.change(deletion, key) }

func (l protectedLock) change(statement, key string, values ...any) request {
	setName := func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `SELECT set_config('application_name', $1, true)`, l.name)
		return err
	}
	return func(ctx context.Context) error {
		err := l.inTransaction(ctx, setName, strings.Replace(statement, "reports", tableOf(key), 1), append([]any{key}, values...)...)
		if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && strings.HasPrefix(refusal.Code, "FK") {
			return refused(err)
		}
		return err
	}
}

func (l protectedLock) release(ctx context.Context) error {
	if l.registration == nil {
		return errors.New("there is no lease")
	}
	return errors.Join(l.registration.Retire(ctx), l.lease.Release(ctx))
}
