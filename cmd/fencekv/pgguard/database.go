package pgguard

import (
	"context"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/fencekv/fencekv/internal/pgcheck"
)

// Database is a PostgreSQL database, reached directly or through a pooler.
type Database struct {
	*sql.DB
	config      *pgx.ConnConfig
	warn        func(string)
	unconfirmed atomic.Bool // see CheckReplicated
}

// Connect connects to the database that a URL or a list of libpq's keywords names. The PG* variables of
// this process supply the rest. It calls warn once for each warning of the guard.
func Connect(ctx context.Context, url string, warn func(string)) (*Database, error) {
	// The parser would take another kind of URL for a keyword, and send it with its password to the server.
	if scheme, _, isURL := strings.Cut(url, "://"); isURL && !strings.Contains(scheme, "=") && scheme != "postgres" && scheme != "postgresql" {
		return nil, errors.New("the URL of a database must begin with postgres:// or postgresql://")
	}
	config, err := pgx.ParseConfig(url)
	if err != nil {
		// The parser's error quotes the text, and can't always find the password in it.
		if reason := errors.Unwrap(err); reason != nil && !strings.ContainsAny(url, "@=") {
			return nil, fmt.Errorf("the settings for PostgreSQL are not valid: %w", reason)
		}
		return nil, errors.New("the settings for PostgreSQL are not valid\nCheck the PG* variables and the URL, such as postgres://USER@HOST/DATABASE")
	}
	if err := dropLibpqSettings(config.RuntimeParams); err != nil {
		return nil, err
	}
	config.DefaultQueryExecMode = pgx.QueryExecModeExec  // poolers lose prepared statements
	config.RuntimeParams["application_name"] = "fencekv" // not the token of an outer lock
	config.RuntimeParams["client_encoding"] = "UTF8"
	if warn == nil {
		warn = func(string) {}
	}
	d := &Database{config: config, warn: warn}
	var warned sync.Map
	config.OnNotice = func(_ *pgconn.PgConn, notice *pgconn.Notice) {
		if notice.Routine == "SyncRepWaitForLSN" { // it has no code, and its text may be translated
			d.unconfirmed.Store(true)
		} else if strings.HasPrefix(notice.Code, "FK") {
			if _, again := warned.LoadOrStore(notice.Message, true); !again {
				warn(strings.TrimSpace(notice.Message + "\n" + notice.Hint))
			}
		}
	}
	// By default pgx only hangs up at a timeout, and the statement may still take effect.
	config.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
		return &pgconn.CancelRequestContextWatcherHandler{Conn: conn, DeadlineDelay: 2 * time.Second}
	}
	d.DB = stdlib.OpenDB(*config)
	if err := d.PingContext(ctx); err != nil {
		d.Close()
		if refusal, answered := errors.AsType[*pgconn.PgError](err); answered { // err lists each attempt
			return nil, fmt.Errorf("the database %q refuses the role %q: %w", config.Database, config.User, refusal)
		}
		return nil, fmt.Errorf("%w\n%s", err, connectAdvice(err))
	}
	return d, nil
}

// connectAdvice says what to set if no server has responded to a login.
func connectAdvice(err error) string {
	_, otherName := errors.AsType[x509.HostnameError](err)
	_, otherCA := errors.AsType[x509.UnknownAuthorityError](err)
	switch {
	case otherName:
		return "Use a name from the server's certificate, or sslmode=verify-ca with the file of its own CA in sslrootcert or PGSSLROOTCERT"
	case otherCA:
		return "Give the file of the server's CA in sslrootcert or PGSSLROOTCERT"
	}
	return "Name the database with a URL, or with PGHOST, PGDATABASE and PGUSER"
}

// dropLibpqSettings handles the settings of libpq that pgx would send to the server. It ignores those that
// only tune a connection, and refuses those that choose or verify the server.
func dropLibpqSettings(settings map[string]string) error {
	for name, value := range settings {
		switch name {
		case "keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count", "fallback_application_name",
			"sslcompression", "gsslib", "gssdelegation", "load_balance_hosts":
			delete(settings, name)
		case "gssencmode", "hostaddr", "requirepeer", "requiressl", "require_auth", "sslcertmode", "sslcrl", "sslcrldir",
			"ssl_min_protocol_version", "ssl_max_protocol_version":
			if name != "gssencmode" || value == "require" {
				return fmt.Errorf("fencekv does not support libpq's setting %s", name)
			}
			delete(settings, name)
		}
	}
	return nil
}

// CheckReplicated returns an error if a commit's wait for a synchronous standby was cancelled since the
// last call. PostgreSQL reports such a commit as a success, although a failover can lose it.
func (d *Database) CheckReplicated() error {
	if d.unconfirmed.Swap(false) {
		return errors.New("no synchronous standby has confirmed the change, so a failover can lose it")
	}
	return nil
}

// Run runs a script as one transaction. While a table is busy, it tries again. Its error says whether
// the script was applied.
func (d *Database) Run(ctx context.Context, script string) error {
	for {
		_, err := d.ExecContext(ctx, script)
		if err == nil {
			return d.CheckReplicated()
		}
		if refusal, ok := errors.AsType[*pgconn.PgError](err); !ok || refusal.Code != "55P03" && refusal.Code != "40P01" {
			return withOutcome(err)
		}
		select {
		case <-time.After(time.Second): // for those who have queued behind this try
		case <-ctx.Done():
			return errors.New("nothing was changed, because a long transaction uses a table\nTry again, or raise --timeout")
		}
	}
}

func withOutcome(err error) error {
	refusal, answered := errors.AsType[*pgconn.PgError](err)
	switch {
	case !answered || refusal.SeverityUnlocalized != "ERROR":
		return fmt.Errorf("the outcome is unknown: %w\nIt is safe to run the command again. A long transaction on the table can delay it", err)
	case refusal.Code == "42883": // undefined_function
		return errors.New("nothing was changed, because the guard is not in this database, or is outdated\nProtect a table first, or upgrade the guard as its owner or as a superuser")
	}
	return fmt.Errorf("nothing was changed: %w", WithHint(err))
}

// WithHint adds the advice of the server to an error, as a second line.
func WithHint(err error) error {
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case ok && refusal.Hint != "" && refusal.Code != "42883":
		return fmt.Errorf("%w\n%s", err, refusal.Hint)
	case ok && refusal.Code == "42501" && strings.Contains(refusal.Message, "fencekv_fences"):
		return fmt.Errorf("%w\nThe role needs SELECT, INSERT and UPDATE on fencekv_fences", err)
	}
	return err
}

// MixesNames reports whether a pooler fails to keep the application_name of each client that has one.
func (d *Database) MixesNames(ctx context.Context) (bool, error) {
	return pgcheck.MixesNames(ctx, d.DB)
}
