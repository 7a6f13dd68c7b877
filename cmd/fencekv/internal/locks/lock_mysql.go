package locks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
)

const fromMySQLVariables = "MYSQL_*" // the value of --mysql without a URL

type mysqlFlags struct {
	urls      []string // a list, so that a second one can't silently replace the first
	variables []string // NAME=TEMPLATE
}

func (f *mysqlFlags) define(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.urls, "mysql", nil, "give the command its own account on the MySQL or MariaDB server that the MYSQL_* variables name, or --mysql=`URL`")
	cmd.Flags().Lookup("mysql").NoOptDefVal = fromMySQLVariables
	cmd.Flags().StringArrayVar(&f.variables, "mysql-env", nil, "also pass the account as `NAME=TEXT`, where TEXT has {user}, {password}, {url} or {sqlalchemy_url}; can be repeated")
}

func (f *mysqlFlags) validate() error {
	switch {
	case len(f.urls) > 1:
		return errors.New("--mysql can name only one server\nIts account covers the lock's tables in all databases there.")
	case len(f.urls) == 0 && len(f.variables) > 0:
		return errors.New("--mysql-env needs --mysql")
	}
	for _, variable := range f.variables {
		if name, text, _ := strings.Cut(variable, "="); name == "" || fillIn(text, mysqlguard.Account{}, "", "") == text {
			return errors.New("--mysql-env needs a name, and a text with {user}, {password}, {url} or {sqlalchemy_url}\nFor example: --mysql-env 'DB_PASSWORD={password}'")
		}
	}
	return nil
}

func fillIn(template string, a mysqlguard.Account, url, forSQLAlchemy string) string {
	return strings.NewReplacer("{user}", a.User, "{password}", a.Password, "{url}", url, "{sqlalchemy_url}", forSQLAlchemy).Replace(template)
}

// mysqlGuard has the server of --mysql.
type mysqlGuard struct {
	warner
	templates []string
	command   []string
	db        *mysqlguard.Database
	holder    *mysqlguard.Holder // nil before register and after retire
	gaps      []string           // that were there before the command
}

func (g *mysqlGuard) connect(ctx context.Context, url string) (err error) {
	g.db, err = mysqlguard.Connect(ctx, url, g.app.Env, g.warn)
	return err
}

func (g *mysqlGuard) check(ctx context.Context, lock string) error {
	return g.db.CheckRunner(ctx, lock)
}

func (g *mysqlGuard) register(ctx context.Context, store *client.Client, lease *client.Lease) ([]string, error) {
	// The wait for an older holder's rollback has no limit but the lease.
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(lease.Context(), func() { stop(context.Cause(lease.Context())) })()
	storeID, err := store.StoreID(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask for the ID of the store: %w", err)
	}
	holder := mysqlguard.Holder{Lock: lease.Resource(), StoreID: storeID, Token: lease.Token()}
	account, err := g.db.Register(ctx, holder, g.app.Flags.Timeout)
	if err != nil {
		return nil, err // if it has left an account, nobody knows its password, and the next holder drops it
	}
	g.holder = &holder
	ctx, cancel := context.WithTimeout(ctx, g.app.Flags.Timeout)
	defer cancel()
	if _, err := store.ReportPoint(ctx, lease.Resource(), account.Point, lease.Fence()); err != nil {
		return nil, fmt.Errorf("report the enforcement point %s: %w", account.Point, err)
	}
	variables := g.db.Variables(account)
	for _, template := range g.templates {
		variables = append(variables, fillIn(template, account, g.db.URL(account), g.db.SQLAlchemyURL(account)))
	}
	status, err := g.db.StatusOf(ctx, lease.Resource())
	g.gaps = status.Gaps
	g.warnOfGaps(slices.Concat(status.Gaps, g.db.OtherLogins(g.command, variables, account, status)), err)
	return variables, nil
}

func (g *mysqlGuard) retire() {
	if g.holder == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*g.app.Flags.Timeout) // for a second try
	defer cancel()
	if err := g.db.Retire(ctx, *g.holder, g.app.Flags.Timeout); err != nil {
		g.warn(fmt.Sprintf("%v\nThe account may work until the next holder registers.", err))
	} else {
		g.warnOfNewGaps()
	}
	g.holder = nil
}

// warnOfNewGaps reports what the command has left behind, such as a trigger whose definer is now gone.
func (g *mysqlGuard) warnOfNewGaps() {
	ctx, cancel := context.WithTimeout(context.Background(), g.app.Flags.Timeout)
	defer cancel()
	status, err := g.db.StatusOf(ctx, g.holder.Lock)
	g.warnOfGaps(slices.DeleteFunc(status.Gaps, func(gap string) bool { return slices.Contains(g.gaps, gap) }), err)
}

func (g *mysqlGuard) close() {
	if g.db != nil {
		g.db.Close()
	}
}
