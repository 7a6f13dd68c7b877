package keys

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func ListCommand(a *cli.App) *cobra.Command {
	var values, stale bool
	var limit int
	var backup trees.Backup
	cmd := &cobra.Command{
		Use:               "list [PREFIX]",
		Short:             "List keys",
		Long:              "List all keys that begin with PREFIX, in order.",
		Example:           "  fencekv list app/web/ --values",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			sheet := emptyListSheet(values)
			if backup.IsGiven() {
				all, err := backup.List(cmd.Context(), a, trees.Selection{Prefix: append(args, "")[0], Limit: limit, Values: values})
				if err != nil {
					return err
				}
				return a.ShowAs(all, func() term.Sheet { return withKeys(sheet, all.Keys, values) })
			}
			c, err := a.Caller()
			if err != nil {
				return err
			}
			all := wire.List{Keys: []wire.ListedKey{}}
			err = cli.ListPages(cmd.Context(), c, limit, stale, func(ctx context.Context, options []client.ReadOption) (string, int, error) {
				if values {
					options = append(options, client.Values())
				}
				page, err := c.List(ctx, append(args, "")[0], options...)
				if err != nil {
					return "", 0, err
				}
				if a.Flags.Output == cli.AsJSON {
					all.Keys, all.Next, all.Read = append(all.Keys, page.Keys...), page.Next, page.Read
				} else { // rows are much smaller than keys with their values
					sheet = withKeys(sheet, page.Keys, values)
				}
				return page.Next, len(page.Keys), nil
			})
			if err != nil {
				return err
			}
			return a.ShowAs(all, func() term.Sheet { return sheet })
		},
	}
	cmd.Flags().BoolVar(&values, "values", false, "show the values, too")
	cmd.Flags().IntVar(&limit, "limit", 0, "`number` of keys to show at most; 0 for all")
	cmd.Flags().BoolVar(&stale, "stale", false, "read what one node has, without asking the others")
	backup.Define(cmd, "stale")
	return cmd
}

func emptyListSheet(values bool) term.Sheet {
	s := term.Sheet{
		Head:     []string{"key", "revision", "version", "size", "token", "written"},
		Optional: []string{"revision", "token", "size"},
	}
	if values {
		s.Head = append(s.Head, "value")
	}
	return s
}

// withKeys adds a row for each key.
func withKeys(s term.Sheet, keys []wire.ListedKey, values bool) term.Sheet {
	for _, k := range keys {
		row := make([]string, 0, len(s.Head))
		row = append(row, k.Key, term.Number(k.Revision), term.Number(k.Version), strconv.Itoa(k.Size), term.Number(k.Token), k.At)
		if values {
			row = append(row, oneLine(k.Value))
		}
		s.Rows = append(s.Rows, row)
	}
	return s
}

// oneLine returns a value for a table.
func oneLine(v wire.Value) string {
	data, err := v.Bytes()
	if err != nil {
		return ""
	}
	return term.ShortValue(data)
}
