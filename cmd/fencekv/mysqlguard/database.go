package mysqlguard

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"
)

// Database is a MySQL or MariaDB server, with the database that tables belong to by default.
type Database struct {
	*sql.DB
	settings *settings
	config   *mysql.Config
	env      func(string) string
	warn     func(string)
	usedTLS  atomic.Bool
}

// Connect connects to the server that a URL names. The MYSQL_* variables of env supply the rest. The
// database calls warn to say what it waits for.
func Connect(ctx context.Context, url string, env func(string) string, warn func(string)) (*Database, error) {
	s, err := locate(url, env)
	if err != nil {
		return nil, err
	}
	d := &Database{settings: s, env: env, warn: warn}
	config, err := s.driverConfig(func() { d.usedTLS.Store(true) })
	if err != nil {
		return nil, err
	}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return nil, err
	}
	d.DB, d.config = sql.OpenDB(connector), config
	d.SetMaxIdleConns(0) // hours may pass between two calls, and closing ends a failed script's transaction
	if err := d.PingContext(ctx); err != nil {
		d.Close()
		advice := cmp.Or(s.certificateAdvice(err), "For the server, the account and TLS, see fencekv mysql --help")
		return nil, fmt.Errorf("connect to %s as %q: %w\n%s", config.Addr, config.User, err, advice)
	}
	return d, nil
}

// Run runs a script. MySQL commits each definition by itself, so the error says what was applied.
func (d *Database) Run(ctx context.Context, script string) error {
	outcome := "no table or fence was changed"
	return despiteDeadlocks(ctx, func() error { return d.runOnce(ctx, script, &outcome) })
}

// runOnce updates outcome, which says what this try and the earlier ones have applied.
func (d *Database) runOnce(ctx context.Context, script string, outcome *string) error {
	conn, err := d.Conn(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", *outcome, err)
	}
	defer conn.Close()
	if name := d.settings.database; name != "" {
		_, _ = conn.ExecContext(ctx, "USE "+identifier(name)) // only a table without a database needs it, and says so
	}
	for _, statement := range statements(script) {
		_, err := conn.ExecContext(ctx, statement)
		for stateOf(err) == stateBusy {
			_, err = conn.ExecContext(ctx, statement)
		}
		switch {
		case err != nil && isInterrupted(err):
			return fmt.Errorf("the outcome is unknown: %w\nIt is safe to run the command again", err)
		case err != nil:
			return fmt.Errorf("%s: %w", *outcome, explain(err))
		case statement == "COMMIT":
			*outcome = "only a part of the change was made"
		}
	}
	return nil
}

// maxDeadlocks is how often in a row the same work may be the victim of a deadlock.
const maxDeadlocks = 10

// despiteDeadlocks repeats work that the server has ended as the victim of a deadlock. That can happen even
// to a read, while another session defines a procedure or a table.
func despiteDeadlocks(ctx context.Context, work func() error) error {
	for tries := 1; ; tries++ {
		err := work()
		if cause, ok := errors.AsType[*mysql.MySQLError](err); !ok || cause.Number != errDeadlock || tries == maxDeadlocks {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(time.Duration(tries) * 20 * time.Millisecond):
		}
	}
}

// stateBusy means that the guard has waited for another session, and wants to be called again.
const stateBusy = "FK503"

// The numbers of the server's errors.
const (
	errDatabaseDenied  = 1044
	errNoDatabase      = 1049
	errKillDenied      = 1095
	errNoAccount       = 1133
	errTableDenied     = 1142
	errNoTable         = 1146
	errLockWait        = 1205
	errDeadlock        = 1213
	errNeedsPrivilege  = 1227
	errRoutineExists   = 1304
	errNoProcedure     = 1305
	errTriggerExists   = 1359
	errProcedureDenied = 1370
	errNoGrantee       = 1410 // only in MySQL
	errNoDefiner       = 1449
	errSignal          = 1644
	errIsDefiner       = 4006 // only in MySQL
)

// stateOf returns the SQLSTATE of an error of the server, or else an empty string.
func stateOf(err error) string {
	if refusal, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return string(refusal.SQLState[:])
	}
	return ""
}

// isInterrupted reports whether an error means a lost connection, a deadlock or a cancelled statement.
func isInterrupted(err error) bool {
	state := stateOf(err)
	return state == "" || state[:2] == "08" || state[:2] == "40" || state == "70100"
}

// refusal is an error of the server in words for people.
type refusal struct {
	*mysql.MySQLError
	advice string
}

func (r refusal) Unwrap() error { return r.MySQLError }

func (r refusal) Error() string {
	text := r.MySQLError.Error()
	if r.Number == errSignal {
		text = r.Message
	}
	if r.advice != "" {
		text += "\n" + r.advice
	}
	return text
}

// explain adds advice to an error of the server.
func explain(err error) error {
	cause, ok := errors.AsType[*mysql.MySQLError](err)
	if !ok {
		return err
	}
	r := refusal{MySQLError: cause}
	switch n := cause.Number; {
	case stateOf(err) == stateBusy:
		r.advice = "SHOW PROCESSLIST shows what runs. With performance_schema = ON, fencekv can end all sessions of older holders."
	case stateOf(err) == "FK421":
		r.advice = "Check both addresses. If the database is a copy, or the cluster was replaced, run fencekv mysql adopt LOCK."
	case stateOf(err) == "FK404", n == errNoProcedure:
		r.advice = "Check the name with fencekv mysql status, or protect a table first."
	case n == errProcedureDenied:
		r.advice = "The lock protects no table, or this account may not run its jobs.\n" +
			"For the rights of runners and administrators, see fencekv mysql protect --help."
	case n == errNoAccount, n == errNoGrantee:
		r.advice = "Create the runner's account first, and name it as USER@HOST."
	case n == errNoDefiner:
		r.advice = "The guard runs as the administrator who first protected a table with this lock. See fencekv mysql protect --help."
	case n == errKillDenied:
		r.advice = "The guard's administrator may not end the sessions of holders. See fencekv mysql protect --help."
	case n == errIsDefiner:
		r.advice = "A holder has created a trigger, view, routine or event. As an administrator, run: fencekv mysql repair"
	case n == errDatabaseDenied, n == errTableDenied, n == errNeedsPrivilege:
		r.advice = "The account that protects tables must be an administrator. See fencekv mysql protect --help."
	}
	return r
}
