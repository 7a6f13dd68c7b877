// Package pgcheck finds out whether the tables of a PostgreSQL database still have their guard, and whether a
// token in an application_name is safe on the way there. The Go client and the command line share it.
package pgcheck

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

type skipKey struct{}

// Skip returns a context under which fencesql.Register looks for no gaps, because its caller does.
func Skip(ctx context.Context) context.Context { return context.WithValue(ctx, skipKey{}, true) }

// Skipped reports whether ctx comes from [Skip].
func Skipped(ctx context.Context) bool { return ctx.Value(skipKey{}) != nil }

var namedToken = regexp.MustCompile(`fencekv:[0-9]+`)

// MixesNames reports whether a pooler gives one client the application_name of another. It tries that
// out with two connections of db. If the pool has no second one, it reports false.
func MixesNames(ctx context.Context, db *sql.DB) (bool, error) {
	if db.Stats().MaxOpenConnections == 1 {
		return false, nil
	}
	var clients [2]client
	for i := range clients {
		conn, err := connect(ctx, db, i > 0)
		if conn == nil {
			return false, err
		}
		defer conn.Close()
		clients[i].Conn = conn
	}
	if shared, err := shareSessions(ctx, &clients); err != nil || !shared {
		return false, err
	}
	for _, c := range clients {
		for _, token := range namedToken.FindAllString(c.name, -1) {
			if !strings.Contains(os.Getenv("PGAPPNAME"), token) {
				return true, nil // and restoring that name would spread it
			}
		}
	}
	return loseNames(ctx, &clients)
}

// client is a connection, with the name that it had at first.
type client struct {
	*sql.Conn
	name string
}

// turns is an order of the two clients in which no pooler keeps them apart by chance, whether it hands
// out its newest or its oldest idle connection.
var turns = []int{0, 1, 1, 0, 0, 1}

// connect returns nil without an error if an optional connection takes long, as in a pool that is used up.
func connect(ctx context.Context, db *sql.DB, optional bool) (*sql.Conn, error) {
	if !optional {
		return db.Conn(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	conn, err := db.Conn(limited)
	if err != nil && limited.Err() != nil {
		return nil, ctx.Err()
	}
	return conn, err
}

// shareSessions reports whether the clients lack a session of their own. It changes nothing.
// The query doesn't begin with the process ID, because ProxySQL would answer that itself.
func shareSessions(ctx context.Context, clients *[2]client) (bool, error) {
	var sessions [2][]int
	for _, i := range turns {
		var pid int
		err := clients[i].QueryRowContext(ctx, `SELECT current_setting('application_name'), pg_backend_pid()`).Scan(&clients[i].name, &pid)
		if err != nil {
			return false, err
		}
		sessions[i] = slices.Compact(append(sessions[i], pid))
	}
	return len(sessions[0]) > 1 || len(sessions[1]) > 1 || sessions[0][0] == sessions[1][0], nil
}

// loseNames gives each client a name, and reports whether one of them then sees another.
func loseNames(ctx context.Context, clients *[2]client) (lost bool, err error) {
	const setName = `SELECT set_config('application_name', $1, false)`
	names := [2]string{"fencekv-" + rand.Text(), "fencekv-" + rand.Text()}
	for i, c := range clients {
		defer func() {
			_, failure := c.ExecContext(ctx, setName, c.name)
			err = errors.Join(err, failure)
		}()
		var before string
		if err := c.QueryRowContext(ctx, `SELECT current_setting('application_name')`).Scan(&before); err != nil || before == names[0] {
			return err == nil, err
		}
		if _, err := c.ExecContext(ctx, setName, names[i]); err != nil {
			return false, err
		}
	}
	for _, i := range turns[1:] {
		var name string
		if err := clients[i].QueryRowContext(ctx, `SELECT current_setting('application_name')`).Scan(&name); err != nil || !strings.HasPrefix(name, names[i]) {
			return err == nil, err
		}
	}
	return false, nil
}
