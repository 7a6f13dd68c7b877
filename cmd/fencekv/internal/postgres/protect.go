package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/pgguard"
)

func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "postgres",
		Short: "Make PostgreSQL refuse the late writes of unmodified programs",
		Long: `A protected table accepts changes only from the current holder of its lock. Run
the programs that change it under fencekv lock --postgres.

These commands talk to PostgreSQL, and only adopt needs a cluster. Name the
database with --url, or with libpq's variables, such as PGHOST and PGDATABASE.`,
	}
	cmd.PersistentFlags().String("url", "", "`URL` of the database (default: libpq's PG* variables)")
	cmd.AddCommand(protectCommand(a), unprotectCommand(a), statusCommand(a), repairCommand(a), adoptCommand(a))
	return cmd
}

const printUsage = "only print the SQL, for a migration tool"

func protectCommand(a *cli.App) *cobra.Command {
	var rule pgguard.Rule
	cmd := &cobra.Command{
		Use:   "protect TABLE... --lock NAME",
		Short: "Let only the holder of a lock change tables",
		Long: `Add a trigger to each table and its partitions. From then on, only a command
under fencekv lock NAME --postgres can change them. Everybody can still read.

Run it as the owner of the tables. If you are a superuser, ALTER TABLE and DROP
need the lock, too, and later partitions and replacements are covered at once.
Otherwise they are covered when a holder starts or ends.

Run it again to change --warn or --shared-with. It also upgrades the guard.`,
		Example: `  fencekv postgres protect reports --lock reports/daily
  fencekv postgres protect orders --lock import --shared-with web --warn
  fencekv postgres protect sales.orders sales.items --lock import --print`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, tables []string) error {
			if !cmd.Flags().Changed("lock") {
				return errors.New("postgres protect needs the name of the lock\nAdd --lock NAME.")
			}
			if problem := fsm.ResourceProblem(rule.Lock); problem != "" {
				return fmt.Errorf("--lock %q %s", rule.Lock, problem)
			}
			return change(a, cmd, tables, rule.Protect(tables...)+pgguard.CoverDDL())
		},
	}
	cmd.Flags().StringVar(&rule.Lock, "lock", "", "`name` of the lock")
	cmd.Flags().BoolVar(&rule.Warn, "warn", false, "refuse nothing, and write what would be refused to the server's log")
	cmd.Flags().StringArrayVar(&rule.SharedWith, "shared-with", nil, "let this `role` write without a token, or all roles with public; can be repeated")
	cmd.Flags().Bool("print", false, printUsage)
	return cmd
}

func unprotectCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "unprotect TABLE...",
		Short: "Let everybody change tables again",
		Long: `Remove the trigger from each table and its partitions. The table fencekv_fences
and the functions of the guard stay.`,
		Example:           "  fencekv postgres unprotect reports",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, tables []string) error {
			return change(a, cmd, tables, pgguard.Unprotect(tables...))
		},
	}
	cmd.Flags().Bool("print", false, printUsage)
	return cmd
}

func repairCommand(a *cli.App) *cobra.Command {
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
			return change(a, cmd, nil, pgguard.Repair()+pgguard.CoverDDL())
		},
	}
	cmd.Flags().Bool("print", false, printUsage)
	return cmd
}

// change prints a script about tables, or runs it and shows the result.
func change(a *cli.App, cmd *cobra.Command, tables []string, script string) error {
	if err := checkNames("table", tables); err != nil {
		return err
	}
	if only, _ := cmd.Flags().GetBool("print"); only {
		_, err := io.WriteString(a.Stdout, script)
		return err
	}
	return withDatabase(a, cmd, func(ctx context.Context, db *pgguard.Database) error { return runAndShow(ctx, a, db, script) })
}

func checkNames(kind string, names []string) error {
	for _, name := range names {
		if strings.Contains(name, "://") { // it may have a password, so don't repeat it
			return fmt.Errorf("a URL is not a %s\nName the database with --url.", kind)
		}
		if name == "" || !utf8.ValidString(name) {
			return fmt.Errorf("%q is not the name of a %s", name, kind)
		}
	}
	return nil
}

func runAndShow(ctx context.Context, a *cli.App, db *pgguard.Database, script string) error {
	if err := db.Run(ctx, script); err != nil {
		return err
	}
	if err := showStatus(ctx, a, db, false); err != nil {
		cli.Notef(a, "fencekv: the change was made, but the status can't be shown: %q\n", err.Error())
	}
	return nil
}

func withDatabase(a *cli.App, cmd *cobra.Command, use func(context.Context, *pgguard.Database) error) error {
	url := cmd.Flag("url")
	if url.Changed && url.Value.String() == "" {
		return errors.New("--url is empty\nLeave it out to use libpq's PG* variables.")
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), a.Flags.Timeout)
	defer cancel()
	db, err := pgguard.Connect(ctx, url.Value.String(), func(warning string) {
		cli.Notef(a, "fencekv: %s\n", term.Printable(strings.ReplaceAll(warning, "\n", ". ")))
	})
	if err != nil {
		return err
	}
	defer db.Close()
	return use(ctx, db)
}
