package guards

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/help"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/mysqlguard"
)

func MySQLCommand(a *cli.App) *cobra.Command {
	e := engine{
		name: "mysql", variables: "the MYSQL_* variables", adoption: mysqlguard.Adopt,
		connect: func(ctx context.Context, url string, warn func(string)) (database, error) {
			db, err := mysqlguard.Connect(ctx, url, a.Env, warn)
			return mysql{db}, err
		},
	}
	cmd := &cobra.Command{
		Use:   "mysql",
		Short: "Make MySQL or MariaDB refuse late writes of unmodified programs",
		Long: `Under fencekv lock --mysql, each holder gets its own account for the lock's
tables. The next holder drops that account, and ends its sessions.

These commands talk to the database, and only adopt needs a cluster. Name the
server with --url or MYSQL_URL, as mysql://USER@HOST:PORT/DATABASE. What the URL
lacks comes from MYSQL_USER, MYSQL_PWD, MYSQL_HOST, MYSQL_TCP_PORT,
MYSQL_UNIX_PORT and MYSQL_DATABASE. A holder's command gets its account in the
same variables, so a nested lock needs its own URL. Others can see a password in
an argument, so prefer the variables.
` + help.Details + `
A URL can have the options socket, ssl-ca, ssl-cert, ssl-key and ssl-mode:
DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY. The default is the
last one with ssl-ca, and otherwise PREFERRED. Without ssl-ca, VERIFY_CA trusts
the system's CAs, and so it checks the host name too.

You can also pass the URL that your program has for SQLAlchemy, Django, JDBC,
Prisma, Rails, Node.js, MySQL Shell or Go. fencekv follows its options for the
socket and TLS, and refuses one about TLS that it doesn't know. A holder gets
that URL back with its own account, and with all options.`,
	}
	e.defineURL(cmd)
	status := e.statusCommand(a, "That includes other accounts that can write. You see the\nlocks whose jobs your account may run.")
	cmd.AddCommand(mysqlProtect(a, e), mysqlUnprotect(a, e), status, mysqlRepair(a, e), e.adoptCommand(a))
	return cmd
}

func mysqlProtect(a *cli.App, e engine) *cobra.Command {
	var rule mysqlguard.Rule
	cmd := &cobra.Command{
		Use:   "protect TABLE... --lock NAME",
		Short: "Give each holder of a lock an account for tables",
		Long: `Give tables to a lock. From then on, a command under fencekv lock NAME --mysql
gets an account that can change them. Run it again to add a runner, to change
--shared-with, or to upgrade the guard.

protect revokes nothing. It refuses a new table while another account can change
it, unless that is an administrator or --shared-with names it.

Run it as root, or with these rights:
  - all on the database fencekv and on those of the tables, with GRANT OPTION
  - SELECT, TRIGGER, PROCESS and CREATE USER on *.*
  - in MariaDB, CONNECTION ADMIN, and UPDATE on mysql.*
  - in MySQL, CONNECTION_ADMIN, ROLE_ADMIN and EVENT
` + help.Details + `
protect then rehearses a takeover with a spare account, and fails if a right is
missing. That disturbs no holder. The SQL of --print has no rehearsal, and
doesn't look for other accounts, so run fencekv mysql status after it.

On Amazon RDS, the procedure mysql.rds_kill replaces CONNECTION ADMIN.

The lock's procedure fencekv.lock_ID keeps running as that account. To change
the account, drop the procedure and the role fencekv_ID, run protect, and repeat
your grants to the role.`,
		Example: `  fencekv mysql protect shop.reports --lock reports/daily --runner jobs@%
  fencekv mysql protect shop.orders shop.items --lock import --print`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, tables []string) error {
			script, err := rule.Protect(tables...)
			if err := cmp.Or(e.checkLock(cmd, rule.Lock), checkNames("table", tables), err); err != nil {
				return err
			}
			if only, _ := cmd.Flags().GetBool("print"); only {
				return e.change(a, cmd, nil, script)
			}
			return e.withDatabase(a, cmd, func(ctx context.Context, db database) error {
				if err := db.(mysql).CheckRule(ctx, rule, tables...); err != nil {
					return err
				}
				if err := db.(mysql).Upgrade(ctx); err != nil {
					return err
				}
				if err := db.Run(ctx, script); err != nil {
					return err
				}
				err := db.(mysql).Rehearse(ctx, rule.Lock)
				showChanged(ctx, a, db)
				if err != nil {
					return fmt.Errorf("the tables were given to the lock, but %w", err)
				}
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&rule.Lock, "lock", "", "`name` of the lock")
	cmd.Flags().StringArrayVar(&rule.Runners, "runner", nil, "let this `account` or default role run the lock's jobs; can be repeated")
	cmd.Flags().StringArrayVar(&rule.SharedWith, "shared-with", nil, "accept that this `account` or role can write without the lock; can be repeated")
	cmd.Flags().Bool("print", false, printUsage)
	return cmd
}

func mysqlUnprotect(a *cli.App, e engine) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "unprotect TABLE...",
		Short: "Take tables from their lock",
		Long: `Give later holders no rights on these tables. With a lock's last table, the
current holder loses its account, too. The database fencekv, the lock's fence
and its role stay. Run it as an administrator.`,
		Example:           "  fencekv mysql unprotect shop.reports",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, tables []string) error {
			script, err := mysqlguard.Unprotect(tables...)
			if err := cmp.Or(checkNames("table", tables), err); err != nil {
				return err
			}
			return e.change(a, cmd, nil, script)
		},
	}
	cmd.Flags().Bool("print", false, printUsage)
	return cmd
}

func mysqlRepair(a *cli.App, e engine) *cobra.Command {
	return &cobra.Command{
		Use:   "repair",
		Short: "Upgrade the guard, and mend what holders have defined",
		Long: `Upgrade the guard in place, and rehearse a takeover of each lock. Each table
keeps its lock and its settings, and holders can continue.

repair also mends the triggers, views, routines and events that holders have
created, see docs/develop/mysql.md. It changes only their definer, to
fencekv_ID_definer. A repaired event runs again, without the lock.

Run it as root, or as the administrator who first ran protect. To mend an object
in MySQL, that account also needs SET_ANY_DEFINER.`,
		Example: "  fencekv mysql repair",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.withDatabase(a, cmd, func(ctx context.Context, db database) error {
				if err := db.(mysql).Repair(ctx, func(done string) { cli.Notef(a, "%s\n", term.Printable(done)) }); err != nil {
					return err
				}
				showChanged(ctx, a, db)
				return nil
			})
		},
	}
}

type mysql struct{ *mysqlguard.Database }

func (db mysql) report(ctx context.Context) (report, error) {
	status, err := db.Status(ctx)
	r := report{status: status, remarks: []string{""}, hasGaps: len(status.Gaps) > 0}
	if len(status.Tables) == 0 {
		r.remarks[0] = "No table is protected by a lock whose jobs this account may run."
	}
	for _, t := range status.Tables {
		r.rows = append(r.rows, []string{t.Name, t.Lock, term.Number(t.Token), accepts(t.Token, t.Retired, t.Writers)})
		if role := fmt.Sprintf("Holders of %s have the role %s.", t.Lock, t.Role); !slices.Contains(r.remarks, role) {
			r.remarks = append(r.remarks, role)
		}
	}
	if len(status.Administrators) > 0 {
		r.remarks = append(r.remarks, "Administrators can always write: "+strings.Join(status.Administrators, ", "))
	}
	r.remarks = slices.Concat(r.remarks, status.Notes, status.Gaps)
	for i, remark := range r.remarks {
		r.remarks[i] = term.Printable(remark)
	}
	return r, err
}
