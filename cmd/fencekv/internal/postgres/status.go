package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/pgguard"
)

func statusCommand(a *cli.App) *cobra.Command {
	var exitCode bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the protected tables, and what the guard does not cover",
		Long: `Show each protected table with its lock and the newest token, and list what the
guard does not cover. To check a pooler, connect through it.`,
		Example: "  fencekv postgres status --url postgres://app@db.example.com/shop",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withDatabase(a, cmd, func(ctx context.Context, db *pgguard.Database) error { return showStatus(ctx, a, db, exitCode) })
		},
	}
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with 8 if there is a gap, a pooler leaks tokens, or no table is protected")
	return cmd
}

func showStatus(ctx context.Context, a *cli.App, db *pgguard.Database, exitCode bool) error {
	status, err := db.Status(ctx)
	if err != nil {
		return err
	}
	err = a.ShowAs(status, func() (sheet term.Sheet) {
		for _, t := range status.Tables {
			sheet.Head = []string{"table", "lock", "token", "accepts"}
			sheet.Rows = append(sheet.Rows, []string{t.Name, t.Lock, term.Number(t.Token), accepts(t)})
		}
		return sheet
	})
	if err == nil && a.Flags.Output != cli.AsJSON {
		_, err = fmt.Fprintln(a.Stdout, a.ScreenOf(a.Stdout).Wrap(strings.Join(remarks(status), "\n")))
	}
	if err == nil && exitCode && (len(status.Gaps) > 0 || status.LeaksNames || len(status.Tables) == 0) {
		return cli.ExitStatus(wire.ExitWarning)
	}
	return err
}

// accepts says who can change a table now.
func accepts(t pgguard.Table) string {
	if t.Warns {
		return "everybody"
	}
	writers := t.SharedWith
	if t.Token != 0 && !t.Retired {
		writers = append([]string{"that token"}, writers...)
	}
	return cmp.Or(strings.Join(writers, ", "), "nobody")
}

// remarks returns the lines below the table.
func remarks(status pgguard.Status) []string {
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
	if status.LeaksNames {
		lines = append(lines, pgguard.LeakWarning)
	}
	return lines
}
