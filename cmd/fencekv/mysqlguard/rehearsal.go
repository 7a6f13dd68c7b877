package mysqlguard

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/go-sql-driver/mysql"
)

// Rehearse goes through a takeover with the rights of the lock's procedure: it creates an account, logs in,
// drops the account and ends the session. It touches neither the fence nor a holder.
func (d *Database) Rehearse(ctx context.Context, lock string) error {
	if err := d.rehearse(ctx, lockID(lock)); stateOf(err) == "FK400" { // version 1, of another administrator
		d.warn(fmt.Sprintf("the guard of %q is too old to rehearse a takeover", lock))
	} else if err != nil {
		return fmt.Errorf("the rehearsal of a takeover of %q failed: %w", lock, explain(err))
	}
	return nil
}

func (d *Database) rehearse(ctx context.Context, id string) error {
	conn, err := d.Conn(ctx) // the account belongs to this session
	if err != nil {
		return err
	}
	defer conn.Close()
	end := func() error {
		_, err := conn.ExecContext(ctx, "CALL fencekv.lock_"+id+"('end_rehearsal', NULL, NULL)")
		return err
	}
	config := d.config.Clone()
	if err := conn.QueryRowContext(ctx, "CALL fencekv.lock_"+id+"('begin_rehearsal', NULL, NULL)").Scan(&config.User, &config.Passwd); err != nil {
		_ = end() // or else the next rehearsal drops the account
		return err
	}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return errors.Join(err, end())
	}
	pool := sql.OpenDB(connector)
	defer pool.Close()
	frozen, err := pool.Conn(ctx)
	if err != nil { // jobs may run on another host, where they can log in
		d.warn(fmt.Sprintf("a holder can't log in from here, so it is not known whether the guard can end its sessions: %v", err))
		return end()
	}
	defer frozen.Close()
	if err := end(); err != nil {
		return err
	}
	for frozen.PingContext(ctx) == nil {
		time.Sleep(10 * time.Millisecond)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("the server has not ended the session of a dropped account: %w", context.Cause(ctx))
	}
	return nil
}
