package locks

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/fencesql"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
	"github.com/fencekv/fencekv/internal/pgcheck"
)

const (
	envAppName    = "PGAPPNAME"
	fromVariables = "PG*" // the value of --postgres without a URL
	maxAppName    = 63    // bytes that PostgreSQL keeps

	// onlyForUse follows tokens in a form that fencekv_use accepts, but that shows none as a name. Every
	// guard knows a holder by "fencekv:", and so doesn't take the command for a sharer of a table.
	onlyForUse = ",fencekv:use"
)

var namedToken = regexp.MustCompile(`fencekv:[0-9]+(\+[0-9]+)*`)

func definePostgres(cmd *cobra.Command, urls *[]string) {
	cmd.Flags().StringArrayVar(urls, "postgres", nil, "register the token in the PostgreSQL database that the PG* variables name, or --postgres=`URL`; can be repeated")
	cmd.Flags().Lookup("postgres").NoOptDefVal = fromVariables
}

// postgresGuard has the databases of --postgres.
type postgresGuard struct {
	warner
	all          []*pgguard.Database
	mixesNames   []bool                 // for each database, whether a pooler would give the command's name to others
	leaks        []pgguard.Leak         // for each database
	registration *fencesql.Registration // nil before register and after retire
}

func (d *postgresGuard) connect(ctx context.Context, url string) error {
	db, err := pgguard.Connect(ctx, url, d.warn)
	if err != nil {
		return err
	}
	d.all = append(d.all, db)
	mixes, err := db.MixesNames(ctx)
	if err != nil { // as when the role may have only one connection
		d.warn("the way to the database could not be checked for a pooler: " + err.Error())
	}
	db.SetMaxIdleConns(1) // only that check needs two
	d.mixesNames = append(d.mixesNames, mixes)
	leak := pgguard.NoLeak
	if !mixes {
		leak, _ = db.FindLeak(ctx) // the lock works without this check
	}
	d.leaks = append(d.leaks, leak)
	return nil
}

func (d *postgresGuard) check(ctx context.Context, lock string) error {
	hidesTokens := slices.Contains(d.mixesNames, true) || strings.HasSuffix(d.app.Env(envAppName), onlyForUse)
	for i, db := range d.all {
		leak := d.leaks[i]
		if hidesTokens { // the command's name is then worth nothing to others
			leak = pgguard.NoLeak
		}
		if err := db.CheckHolder(ctx, lock, leak); err != nil {
			return err
		}
	}
	return nil
}

func (d *postgresGuard) register(ctx context.Context, store *client.Client, lease *client.Lease) (variables []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, d.app.Flags.Timeout)
	defer cancel()
	var pools []*sql.DB
	for _, db := range d.all {
		pools = append(pools, db.DB)
	}
	d.registration, err = fencesql.Register(pgcheck.Skip(ctx), store, lease, pools...)
	for _, db := range d.all {
		err = errors.Join(err, db.CheckReplicated())
	}
	if _, stale := errors.AsType[*fencesql.StaleTokenError](err); stale {
		return nil, fmt.Errorf("%w\nSomebody else has taken the lock. If another cluster has used the database, see fencekv postgres adopt --help.", err)
	} else if err != nil {
		return nil, pgguard.WithHint(err)
	}
	for i, db := range d.all {
		d.warnOfGaps(db.Gaps(ctx, lease.Resource(), d.mixesNames[i]))
	}
	name, outer := d.registration.ApplicationName(), d.app.Env(envAppName)
	if tokens, hidden := strings.CutSuffix(outer, onlyForUse); hidden {
		name = listTokens(name+",fencekv:"+tokens) + onlyForUse
		err = checkFits(name)
	} else if slices.Contains(d.mixesNames, true) {
		name = listTokens(name+","+outer) + onlyForUse
		err = checkFits(name)
	} else {
		name, err = nestNames(name, outer)
	}
	return []string{envAppName + "=" + name}, err
}

// listTokens returns the tokens in a name, such as "7+5".
func listTokens(name string) string {
	return strings.ReplaceAll(strings.Join(namedToken.FindAllString(name, -1), "+"), "fencekv:", "")
}

// nestNames adds an outer application name, which may have the tokens of other locks. It comes last,
// because PostgreSQL cuts long names.
func nestNames(name, outer string) (string, error) {
	if outer != "" {
		name += "," + outer
	}
	if tokens := namedToken.FindAllStringIndex(name, -1); tokens[len(tokens)-1][1] <= maxAppName {
		return name, nil
	}
	// The guard of 0.3.0 doesn't know this shorter form.
	name = "fencekv:" + listTokens(name)
	return name, checkFits(name)
}

func checkFits(name string) error {
	if len(name) > maxAppName {
		return fmt.Errorf("too many locks with --postgres are nested: their tokens don't fit into the %d bytes of an application_name", maxAppName)
	}
	return nil
}

func (d *postgresGuard) retire() {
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

func (d *postgresGuard) close() {
	for _, db := range d.all {
		db.Close()
	}
}
