package mysqlguard

import (
	"context"
	"errors"
	"fmt"
)

// Fences calls found for each lock of the server that protects a table and belongs to a store, in order of
// name. It needs an administrator, because the step status doesn't name the store.
func (d *Database) Fences(ctx context.Context, found func(lock, storeID string, token uint64)) error {
	rows, err := d.QueryContext(ctx, `SELECT lock_name, store_id, max_token FROM fencekv.fences
		WHERE store_id IS NOT NULL AND lock_id IN (SELECT lock_id FROM fencekv.protected_tables) ORDER BY 1`)
	if err != nil {
		return fmt.Errorf("list the locks: %w\nThat needs a server with the guard, and the rights of an administrator who can run protect", err)
	}
	defer rows.Close()
	for rows.Next() {
		var lock, storeID string
		var token uint64
		if err := rows.Scan(&lock, &storeID, &token); err != nil {
			return err
		}
		found(lock, storeID, token)
	}
	return rows.Err()
}

// Inherit does what the script of [Adopt] does, but only if the fence belongs to the store previous and is
// below token. It needs an administrator.
func (d *Database) Inherit(ctx context.Context, lock, previous, storeID string, token uint64) error {
	conn, err := d.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close() // ends the session, and with it the turn

	// The step continues with this turn, so nobody can move the fence after the check. If this process
	// pauses in between, the next caller ends its session. MySQL lets no runner end one of root, so the
	// server must do that.
	if _, err := conn.ExecContext(ctx, "SET wait_timeout = 10"); err != nil {
		return err
	}
	takeTurn := "CALL fencekv.take_turn(" + literal(Role(lock)) + ")"
	_, err = conn.ExecContext(ctx, takeTurn)
	for stateOf(err) == stateBusy {
		_, err = conn.ExecContext(ctx, takeTurn)
	}
	if err != nil {
		return explain(err)
	}
	var owner string
	var fence uint64
	query := "SELECT store_id, max_token FROM fencekv.fences WHERE lock_id = '" + lockID(lock) + "'"
	if err := conn.QueryRowContext(ctx, query).Scan(&owner, &fence); err != nil {
		return explain(err)
	}
	if owner != previous || fence >= token {
		return errors.New("somebody else has moved the fence meanwhile")
	}
	if _, err = conn.ExecContext(ctx, Holder{lock, storeID, token}.step("adopt")); err != nil {
		return fmt.Errorf("the outcome is unknown, and the old holder may still have its account: %w\nTo finish, adopt this lock by name", explain(err))
	}
	return nil
}
