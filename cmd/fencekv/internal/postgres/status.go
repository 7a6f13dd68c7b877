package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/internal/pgguard"
)

func statusCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show the protected tables, and what the guard does not cover",
		Long: `Show each protected table with its lock and the newest token, and list what the
guard does not cover. To check a pooler, connect through it.`,
		Example: "  fencekv postgres status --url postgres://app@db.example.com/shop",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withDatabase(a, cmd, func(ctx context.Context, db *pgguard.Database) error { return showStatus(ctx, a, db) })
		},
	}
}

func showStatus(ctx context.Context, a *cli.App, db *pgguard.Database) error {
	status, err := db.Status(ctx)
	if err != nil {
		return err
	}
	err = a.ShowAs(status, func() (sheet term.Sheet) {
		for _, t := range status.Tables {
			sheet.Head = []string{"table", "lock", "token", "accepts"}
			accepts := "nobody"
			if t.Token != 0 && !t.Retired {
				accepts = "that token"
			}
			sheet.Rows = append(sheet.Rows, []string{t.Name, t.Lock, term.Number(t.Token), accepts})
		}
		return sheet
	})
	if err != nil || a.Flags.Output == cli.AsJSON {
		return err
	}
	_, err = fmt.Fprintln(a.Stdout, a.ScreenOf(a.Stdout).Wrap(strings.Join(remarks(status), "\n")))
	return err
}

// remarks returns the lines below the table.
func remarks(status pgguard.Status) []string {
	if len(status.Tables) == 0 {
		return []string{"No table is protected."}
	}
	lines := []string{"", "ALTER TABLE, DROP TABLE and later partitions are covered."}
	if !status.CoversDDL {
		lines[1] = "DDL and later partitions are not covered. For that, run protect as a superuser."
	}
	for _, gap := range status.Gaps {
		lines = append(lines, term.Printable(gap))
	}
	if len(status.Gaps) > 0 {
		lines = append(lines, "To close these gaps, protect the tables again.")
	}
	if status.LeaksNames {
		lines = append(lines, pgguard.LeakWarning)
	}
	return lines
}
