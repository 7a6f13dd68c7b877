package mysqlguard

import (
	"context"
	"fmt"
	"time"
)

// Holder is a token, with its lock and the store that has issued it.
type Holder struct {
	Lock    string
	StoreID string
	Token   uint64
}

func (h Holder) step(name string) string {
	return fmt.Sprintf("CALL fencekv.lock_%s('%s', %d, %s)", lockID(h.Lock), name, h.Token, literal(h.StoreID))
}

// Account is what a holder connects with.
type Account struct {
	User, Password string
	Point          string // the server's name as an enforcement point
}

// Register drops the accounts of older holders, waits until their sessions are gone, and creates an
// account. It gives up if the server has not responded for as long as patience.
func (d *Database) Register(ctx context.Context, h Holder, patience time.Duration) (a Account, err error) {
	err = d.repeat(ctx, patience, func(ctx context.Context) error {
		return d.QueryRowContext(ctx, h.step("register")).Scan(&a.User, &a.Password, &a.Point)
	})
	if err != nil {
		return Account{}, fmt.Errorf("register token %d of %q: %w", h.Token, h.Lock, err)
	}
	return a, nil
}

// Retire drops the token's accounts, and ends their sessions. The token can't register afterwards.
func (d *Database) Retire(ctx context.Context, h Holder, patience time.Duration) error {
	err := d.repeat(ctx, patience, func(ctx context.Context) error {
		_, err := d.ExecContext(ctx, h.step("retire"))
		return err
	})
	if err != nil {
		return fmt.Errorf("retire token %d of %q: %w", h.Token, h.Lock, err)
	}
	return nil
}

// repeat runs a step until the server has decided on it. A second try always follows a silent one, because
// the connection may be at fault, or a pause of this process.
func (d *Database) repeat(ctx context.Context, patience time.Duration, step func(context.Context) error) error {
	responded, failures, waits := time.Now(), 0, 0
	for {
		limited, cancel := context.WithTimeout(ctx, patience)
		err := step(limited)
		cancel()
		switch {
		case stateOf(err) == stateBusy:
			responded, failures = time.Now(), 0
			if waits++; waits == 3 {
				d.warn("waiting for the database, because " + explain(err).Error())
			}
		case err == nil || !isInterrupted(err):
			return explain(err)
		case failures > 0 && time.Since(responded) > patience:
			return fmt.Errorf("the outcome is unknown: %w\nThe database is down, or a lock such as that of a backup holds it up", err)
		default:
			failures++
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the outcome is unknown: %w", context.Cause(ctx))
		case <-time.After(time.Duration(failures) * 100 * time.Millisecond):
		}
	}
}
