package pgguard

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"
)

// Leak says whether a client that has no application_name, or resets it, gets that of the previous
// client of a pooled connection.
type Leak int

// The results of [Database.FindLeak].
const (
	NoLeak        Leak = iota // none was seen, but a busy pool can hide one
	SuspectedLeak             // the client got a name that may be the pooler's own
	ProvenLeak                // the client got the name of a program of fencekv
)

// LeakWarning says what a leak means, and how to end it.
const LeakWarning = "A pooler passes the holder's token on to clients that have no application_name or reset it, so they can write, too.\n" + leakAdvice

const leakAdvice = "Set application_name_add_host = 1 and server_reset_query_always = 1 in pgbouncer.ini.\n" +
	"Or protect the tables with --per-transaction, and begin each transaction with fencekv_use"

// How often FindLeak tries to get the session that another client has just used.
const (
	quietTries = 3
	busyTries  = 25
)

// FindLeak tries out whether a pooler leaks names. With an error, it returns what it had seen until then.
func (d *Database) FindLeak(ctx context.Context) (Leak, error) {
	config := d.config.Copy()
	delete(config.RuntimeParams, "application_name")
	nameless, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return NoLeak, err
	}
	defer nameless.Close(ctx)
	first, err := d.inheritName(ctx, nameless, false)
	if err != nil || first == ProvenLeak {
		return first, err
	}
	second, err := d.inheritName(ctx, nameless, true)
	return max(first, second), err
}

// inheritName leaves a name on a session of the pool, and looks whether the client nameless gets it. In a
// busy pool the two seldom get the same session, so it tries more often there.
func (d *Database) inheritName(ctx context.Context, nameless *pgx.Conn, resets bool) (found Leak, _ error) {
	sessions := map[uint32]bool{}
	for try := 1; try <= busyTries; try++ {
		if resets { // RESET ALL would also undo the pooler's connect_query
			if _, err := nameless.Exec(ctx, "RESET application_name"); err != nil {
				return found, err
			}
		}
		own := nameless.PgConn().ParameterStatus("application_name")
		const query = "SELECT current_setting('application_name'), pg_backend_pid()"
		var name string
		var named, pid uint32
		if err := d.QueryRowContext(ctx, query).Scan(new(string), &named); err != nil {
			return found, err
		}
		if err := nameless.QueryRow(ctx, query).Scan(&name, &pid); err != nil {
			return found, err
		}
		sessions[named], sessions[pid] = true, true
		isQuiet := len(sessions) <= 2 // as in session mode, where the two never share a session
		switch {
		case pid == nameless.PgConn().PID(): // there is no pooler
			return NoLeak, nil
		case name != own && strings.HasPrefix(name, "fencekv"):
			return ProvenLeak, nil
		case name != own:
			found = SuspectedLeak
		case try >= quietTries && (isQuiet || pid == named):
			return found, nil
		}
	}
	return found, nil
}
