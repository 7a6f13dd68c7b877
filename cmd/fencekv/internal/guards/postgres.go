package guards

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/pgguard"
)

func PostgresCommand(a *cli.App) *cobra.Command {
	e := engine{
		name: "postgres", variables: "libpq's PG* variables", adoption: pgguard.Adopt,
		connect: func(ctx context.Context, url string, warn func(string)) (database, error) {
			db, err := pgguard.Connect(ctx, url, warn)
			return postgres{db}, err
		},
	}
	cmd := &cobra.Command{
		Use:   "postgres",
		Short: "Make PostgreSQL refuse the late writes of unmodified programs",
		Long: `A protected table accepts changes only from the current holder of its lock. Run
the programs that change it under fencekv lock --postgres.

These commands talk to PostgreSQL, and only adopt needs a cluster. Name the
database with --url, or with libpq's variables, such as PGHOST and PGDATABASE.`,
	}
	e.defineURL(cmd)
	status := e.statusCommand(a, "To check a pooler, connect through it. A pooler that\nleaks tokens counts as a gap.")
	cmd.AddCommand(postgresProtect(a, e), postgresUnprotect(a, e), status, postgresRepair(a, e), e.adoptCommand(a))
	return cmd
}

func postgresProtect(a *cli.App, e engine) *cobra.Command {
	var rule pgguard.Rule
	cmd := &cobra.Command{
		Use:   "protect TABLE... --lock NAME",
		Short: "Let only the holder of a lock change tables",
		Long: `Add a trigger to each table and its partitions. From then on, only a command
under fencekv lock NAME --postgres can change them. Everybody can still read.

Run it as the owner of the tables. If you are a superuser, ALTER TABLE and DROP
need the lock, too, and later partitions and replacements are covered at once.
Otherwise they are covered when a holder starts or ends.

Run it again to change the flags of a table. It also upgrades the guard.

Behind a pooler that passes tokens on to other clients, it needs
--per-transaction or --warn.`,
		Example: `  fencekv postgres protect reports --lock reports/daily
  fencekv postgres protect orders --lock import --shared-with web --warn
  fencekv postgres protect sales.orders sales.items --lock import --print`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, tables []string) error {
			if err := e.checkLock(cmd, rule.Lock); err != nil {
				return err
			}
			if rule.Warn && rule.PerTransaction {
				return errors.New("--warn and --per-transaction exclude each other\nBegin with --warn, and then replace it.")
			}
			if err := checkNames("table", tables); err != nil {
				return err
			}
			script := rule.Protect(tables...) + pgguard.CoverDDL()
			if only, _ := cmd.Flags().GetBool("print"); only {
				return e.change(a, cmd, nil, script)
			}
			return e.withDatabase(a, cmd, func(ctx context.Context, db database) error {
				if err := db.(postgres).CheckRule(ctx, rule); err != nil {
					return err
				}
				return runAndShow(ctx, a, db, script)
			})
		},
	}
	cmd.Flags().StringVar(&rule.Lock, "lock", "", "`name` of the lock")
	cmd.Flags().BoolVar(&rule.Warn, "warn", false, "refuse nothing, and write what would be refused to the server's log")
	cmd.Flags().StringArrayVar(&rule.SharedWith, "shared-with", nil, "let this `role` write without a token, or all roles with public; can be repeated")
	cmd.Flags().BoolVar(&rule.PerTransaction, "per-transaction", false, "accept only tokens that the transaction itself shows, for poolers that mix up application_name")
	cmd.Flags().Bool("print", false, printUsage)
	return cmd
}

func postgresUnprotect(a *cli.App, e engine) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "unprotect TABLE...",
		Short: "Let everybody change tables again",
		Long: `Remove the trigger from each table and its partitions. The table fencekv_fences
and the functions of the guard stay.`,
		Example:           "  fencekv postgres unprotect reports",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, tables []string) error {
			return e.change(a, cmd, tables, pgguard.Unprotect(tables...))
		},
	}
	cmd.Flags().Bool("print", false, printUsage)
	return cmd
}

func postgresRepair(a *cli.App, e engine) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "repair",
		Short: "Upgrade the guard, and restore its triggers",
		Long: `Upgrade the guard in place, and restore missing or disabled triggers. Each table
keeps its lock and its settings, and holders can continue.

Run it as the role that first ran protect, or as a superuser. A superuser also
adds the guard for DDL.`,
		Example: "  fencekv postgres repair",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.change(a, cmd, nil, pgguard.Repair()+pgguard.CoverDDL())
		},
	}
	cmd.Flags().Bool("print", false, printUsage)
	return cmd
}

type postgres struct{ *pgguard.Database }

func (db postgres) report(ctx context.Context) (report, error) {
	status, err := db.Status(ctx)
	r := report{status: status, remarks: postgresRemarks(status), hasGaps: len(status.Gaps) > 0 || leakMatters(status)}
	for _, t := range status.Tables {
		writers := accepts(t.Token, t.Retired, t.SharedWith)
		if t.Warns {
			writers = "everybody"
		} else if t.PerTransaction {
			writers += " (per transaction)"
		}
		r.rows = append(r.rows, []string{t.Name, t.Lock, term.Number(t.Token), writers})
	}
	return r, err
}

func postgresRemarks(status pgguard.Status) []string {
	lines := []string{"", "ALTER TABLE, DROP TABLE and later partitions are covered."}
	if len(status.Tables) == 0 {
		lines = []string{"No table is protected."}
	} else if !status.CoversDDL {
		lines[1] = "DDL and later partitions are not covered. For that, run protect as a superuser."
	}
	for _, remark := range slices.Concat(status.Notes, status.Gaps) {
		lines = append(lines, term.Printable(remark))
	}
	if len(status.Gaps) > 0 {
		lines = append(lines, "If triggers or rights are missing, run fencekv postgres repair.")
	}
	if leakMatters(status) {
		lines = append(lines, pgguard.LeakWarning)
	}
	return lines
}

// leakMatters reports whether a pooler leaks names, unless all protected tables ignore them.
func leakMatters(status pgguard.Status) bool {
	trustsNames := len(status.Tables) == 0 || slices.ContainsFunc(status.Tables, func(t pgguard.Table) bool { return !t.PerTransaction })
	return status.LeaksNames && trustsNames
}
