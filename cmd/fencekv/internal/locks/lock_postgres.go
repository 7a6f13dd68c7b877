package locks

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/pgguard"
)

const (
	envAppName    = "PGAPPNAME"
	fromVariables = "PG*" // the value of --postgres without a URL
	maxAppName    = 63    // bytes that PostgreSQL keeps
)

var namedToken = regexp.MustCompile(`fencekv:[0-9]+`)

func definePostgres(cmd *cobra.Command, urls *[]string) {
	cmd.Flags().StringArrayVar(urls, "postgres", nil, "register the token in the PostgreSQL database that the PG* variables name, or --postgres=`URL`; can be repeated")
	cmd.Flags().Lookup("postgres").NoOptDefVal = fromVariables
}

// checkPostgresArguments explains a URL that follows --postgres after a space. The usual error would
// repeat it, with its password.
func checkPostgresArguments(cmd *cobra.Command, args []string) error {
	if cmd.Flags().Changed("postgres") && cmd.ArgsLenAtDash() != 1 && slices.ContainsFunc(args, func(arg string) bool {
		return strings.HasPrefix(arg, "postgres") && strings.Contains(arg, "://") || strings.Contains(arg, "password=")
	}) {
		return errors.New("--postgres needs an equals sign before its URL\nWrite: fencekv lock NAME --postgres=URL -- COMMAND")
	}
	return nil
}

// databases are those of --postgres. Without the flag there are none, and the methods do nothing.
type databases struct {
	app          *cli.App
	all          []*sql.DB
	registration *fencesql.Registration // nil before register and after retire
}

// connectDatabases runs before the wait for the lock, so that a wrong URL fails at once.
func connectDatabases(ctx context.Context, a *cli.App, urls []string) (*databases, error) {
	d := &databases{app: a}
	for _, url := range urls {
		if err := d.connect(ctx, url); err != nil {
			d.close()
			return nil, err
		}
	}
	return d, nil
}

func (d *databases) connect(ctx context.Context, url string) error {
	switch url {
	case "":
		return errors.New("the URL of --postgres is empty\nLeave out the equals sign to use libpq's PG* variables.")
	case fromVariables:
		url = ""
	}
	ctx, cancel := context.WithTimeout(ctx, d.app.Flags.Timeout)
	defer cancel()
	db, err := pgguard.Connect(ctx, url, d.warn)
	if err != nil {
		return err
	}
	db.SetConnMaxIdleTime(5 * time.Second) // it isn't needed while the command runs
	d.all = append(d.all, db.DB)
	if leaks, _ := db.LeaksNames(ctx); leaks { // the lock works without this check
		d.warn(pgguard.LeakWarning)
	}
	return nil
}

// register makes the databases accept only the token of lease. It returns the variables for the command.
func (d *databases) register(ctx context.Context, store *client.Client, lease *client.Lease) (variables []string, err error) {
	if len(d.all) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, d.app.Flags.Timeout)
	defer cancel()
	if d.registration, err = fencesql.Register(ctx, store, lease, d.all...); err != nil {
		if _, stale := errors.AsType[*fencesql.StaleTokenError](err); stale {
			return nil, fmt.Errorf("%w\nSomebody else has taken the lock, or the database belongs to another cluster. fencekv dev starts again at token 1, so it needs a scratch database.", err)
		}
		return nil, pgguard.WithHint(err)
	}
	// The token comes first, because PostgreSQL cuts long names. The rest may be an outer lock's.
	name := d.registration.ApplicationName()
	if outer := d.app.Env(envAppName); outer != "" {
		name += "," + outer
	}
	if tokens := namedToken.FindAllStringIndex(name, -1); tokens[len(tokens)-1][1] > maxAppName {
		return nil, fmt.Errorf("too many locks with --postgres are nested: their tokens don't fit into the %d bytes of an application_name", maxAppName)
	}
	return []string{envAppName + "=" + name}, nil
}

// retire makes the databases refuse the token, if there is one.
func (d *databases) retire() {
	if d.registration == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), d.app.Flags.Timeout)
	defer cancel()
	if err := d.registration.Retire(ctx); err != nil {
		d.warn(fmt.Sprintf("%v\nPostgreSQL may accept the token until the next holder registers.", err))
	}
	d.registration = nil
}

func (d *databases) close() {
	d.retire()
	for _, db := range d.all {
		db.Close()
	}
}

func (d *databases) warn(text string) {
	lines := strings.Split(strings.ReplaceAll(text, "\t", " "), "\n")
	for i, line := range lines {
		lines[i] = term.Printable(line)
	}
	cli.Notef(d.app, "fencekv: %s\n", strings.Join(lines, "\n"))
}
