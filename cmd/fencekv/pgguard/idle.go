package pgguard

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

const notificationTimeout = 5 * time.Second

// hidesPooler reports whether a pooler passes on the server's greeting, but takes the session back after
// each transaction. While such a pooler is quiet, it may give each client the same session every time. But
// unlike a relay, it delivers no notification to an idle client.
//
// A server that stalls looks the same, so the result is only good for a warning.
func (d *Database) hidesPooler(ctx context.Context) (hides bool, err error) {
	conn, err := d.Conn(ctx)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	err = conn.Raw(func(driver any) (err error) {
		hides, err = d.missesNotification(ctx, driver.(*stdlib.Conn).Conn())
		return err
	})
	if _, refused := errors.AsType[*pgconn.PgError](err); refused { // as on a standby, which can't listen
		return false, nil
	}
	return hides, err
}

func (d *Database) missesNotification(ctx context.Context, listener *pgx.Conn) (bool, error) {
	var pid uint32
	err := listener.QueryRow(ctx, `SELECT pid FROM pg_backend_pid() pid`).Scan(&pid)
	if err != nil || pid != listener.PgConn().PID() {
		return false, err
	}
	channel := "fencekv_" + strings.ToLower(rand.Text())
	if _, err := listener.Exec(ctx, "LISTEN "+channel); err != nil {
		return false, err
	}
	defer listener.Exec(ctx, "UNLISTEN "+channel) // if this fails, nobody uses the channel again
	if _, err := d.ExecContext(ctx, "NOTIFY "+channel); err != nil {
		return false, err
	}
	// The end of a context would send a cancel request, which could hit the session's next client.
	socket := listener.PgConn().Conn()
	if err := socket.SetReadDeadline(time.Now().Add(notificationTimeout)); err != nil {
		return false, err
	}
	defer socket.SetReadDeadline(time.Time{})
	_, err = listener.WaitForNotification(context.Background())
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return true, nil
	}
	return false, err
}
