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
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/internal/pgguard"
)

func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "postgres",
		Short: "Make PostgreSQL refuse the late writes of unmodified programs",
		Long: `A protected table accepts changes only from the current holder of its lock. Run
the programs that change it under fencekv lock --postgres.

These commands talk to PostgreSQL, and need no cluster. Name the database with
--url, or with libpq's variables, such as PGHOST, PGDATABASE and PGUSER.`,
	}
	cmd.PersistentFlags().String("url", "", "`URL` of the database (default: libpq's PG* variables)")
	cmd.AddCommand(protectCommand(a), unprotectCommand(a), statusCommand(a))
	return cmd
}

const printUsage = "only print the SQL, for a migration tool"

func protectCommand(a *cli.App) *cobra.Command {
	var lock string
	cmd := &cobra.Command{
		Use:   "protect TABLE... --lock NAME",
		Short: "Let only the holder of a lock change tables",
		Long: `Add a trigger to each table and its partitions. From then on, only a command
under fencekv lock NAME --postgres can change them. Everybody can still read.

Run it as the owner of the tables. If you are a superuser, ALTER TABLE and DROP
need the lock, too, and later partitions are covered. Otherwise run it again
after you add a partition.`,
		Example: `  fencekv postgres protect reports --lock reports/daily
  fencekv postgres protect sales.orders sales.items --lock import --print`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, tables []string) error {
			if !cmd.Flags().Changed("lock") {
				return errors.New("postgres protect needs the name of the lock\nAdd --lock NAME.")
			}
			if problem := fsm.ResourceProblem(lock); problem != "" {
				return fmt.Errorf("--lock %q %s", lock, problem)
			}
			return change(a, cmd, tables, pgguard.Protect(lock, tables...)+"\n"+pgguard.CoverDDL)
		},
	}
	cmd.Flags().StringVar(&lock, "lock", "", "`name` of the lock")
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

// change prints a script about tables, or runs it and shows the result.
func change(a *cli.App, cmd *cobra.Command, tables []string, script string) error {
	for _, table := range tables {
		if strings.Contains(table, "://") { // it may have a password, so don't repeat it
			return errors.New("a URL is not a table\nName the database with --url.")
		}
		if table == "" || !utf8.ValidString(table) {
			return fmt.Errorf("%q is not the name of a table", table)
		}
	}
	if only, _ := cmd.Flags().GetBool("print"); only {
		_, err := io.WriteString(a.Stdout, script)
		return err
	}
	return withDatabase(a, cmd, func(ctx context.Context, db *pgguard.Database) error {
		if err := db.Run(ctx, script); err != nil {
			return err
		}
		if err := showStatus(ctx, a, db); err != nil {
			cli.Notef(a, "fencekv: the change was made, but the status can't be shown: %q\n", err.Error())
		}
		return nil
	})
}

func withDatabase(a *cli.App, cmd *cobra.Command, use func(context.Context, *pgguard.Database) error) error {
	url := cmd.Flag("url")
	if url.Changed && url.Value.String() == "" {
		return errors.New("--url is empty\nLeave it out to use libpq's PG* variables.")
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), a.Flags.Timeout)
	defer cancel()
	db, err := pgguard.Connect(ctx, url.Value.String(), nil)
	if err != nil {
		return err
	}
	defer db.Close()
	return use(ctx, db)
}
