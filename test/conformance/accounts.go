package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
)

// accountStore is MariaDB as docs/develop/mysql.md shows. Each lock has its own table. When the lock is first
// taken, the table is protected, and the account of those without the lock loses its rights.
type accountStore struct {
	guardedStore
	guard *mysqlguard.Database
}

func connectAccounts(ctx context.Context, at endpoints) (store, error) {
	s, err := mariaDB.connectGuarded(ctx, at)
	if err != nil {
		return nil, err
	}
	guard, err := mysqlguard.Connect(ctx, "mysql://root@"+at.MariaDB+"/test", func(string) string { return "" }, func(string) {})
	return accountStore{s.(guardedStore), guard}, err
}

func (accountStore) table(key string) string { return strings.ReplaceAll(tableOf(key), `"`, "`") }

func (s accountStore) protect(ctx context.Context, name string) error {
	var done bool
	if s.guard.QueryRowContext(ctx, `SELECT TRUE FROM fencekv.protected_tables WHERE table_name = ?`, name).Scan(&done) == nil {
		return nil
	}
	script, err := mysqlguard.Rule{Lock: name + "/"}.Protect(s.table(name))
	if err != nil {
		return err
	}
	if err := s.guard.Run(ctx, script); err != nil {
		return err
	}
	_, err = s.ExecContext(ctx, `REVOKE INSERT, UPDATE ON `+s.table(name)+` FROM operator`)
	return err
}

func (s accountStore) lock(ctx context.Context, name, worker string) (lock, error) {
	if err := s.protect(ctx, name); err != nil {
		return nil, err
	}
	taken, err := takeLease(ctx, s.locks, name, worker)
	if err != nil {
		return nil, err
	}
	holder := mysqlguard.Holder{Lock: taken.Resource(), Token: taken.Token()}
	if holder.StoreID, err = s.locks.StoreID(ctx); err != nil {
		return nil, err
	}
	account, err := s.guard.Register(ctx, holder, time.Minute)
	return accountLock{s, account, holder, taken}, err
}

func (s accountStore) forge(_ context.Context, name string) (lock, error) {
	return accountLock{accountStore: s, account: mysqlguard.Account{User: mysqlguard.Role(name+"/") + "_1", Password: "made-up"}}, nil
}

func (s accountStore) read(ctx context.Context, key string) (body string, err error) {
	err = s.guard.QueryRowContext(ctx, `SELECT coalesce(max(body), '') FROM test.`+s.table(key)+` WHERE name = ?`, key).Scan(&body)
	return body, err
}

func (s accountStore) put(ctx context.Context, key, value string) error {
	if _, err := s.ExecContext(ctx, `CREATE TABLE `+s.table(key)+` LIKE reports`); err == nil { // or else it exists
		if _, err := s.ExecContext(ctx, `GRANT SELECT, INSERT, UPDATE ON `+s.table(key)+` TO operator IDENTIFIED BY 'operator'`); err != nil {
			return err
		}
	}
	return accountLock{accountStore: s, account: mysqlguard.Account{User: "operator", Password: "operator"}}.write(key, value)(ctx)
}

func (s accountStore) close() {
	s.guardedStore.close()
	_ = s.guard.Close()
}

type accountLock struct {
	accountStore
	account mysqlguard.Account
	holder  mysqlguard.Holder
	lease   *client.Lease // nil if the account is no holder's
}

func (l accountLock) write(key, value string) request { return l.change(l.upsert, key, value) }
func (l accountLock) remove(key string) request       { return l.change(deletion, key) }

func (l accountLock) change(statement, key string, values ...any) request {
	return func(ctx context.Context) error {
		db, err := sql.Open("mysql", fmt.Sprintf("%s:%s@tcp(%s)/test", l.account.User, l.account.Password, l.at.MariaDB))
		if err != nil {
			return err
		}
		defer db.Close()
		_, err = db.ExecContext(ctx, strings.Replace(statement, "reports", l.table(key), 1), append([]any{key}, values...)...)
		const loginDenied, tableDenied = "28000", 1142
		if refusal, ok := errors.AsType[*mysql.MySQLError](err); ok && (string(refusal.SQLState[:]) == loginDenied || refusal.Number == tableDenied) {
			return refused(err)
		}
		return err
	}
}

func (l accountLock) release(ctx context.Context) error {
	if l.lease == nil {
		return errors.New("there is no lease")
	}
	return errors.Join(l.guard.Retire(ctx, l.holder, time.Minute), l.lease.Release(ctx))
}
