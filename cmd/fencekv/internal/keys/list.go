package keys

import (
	"encoding/json"
	"fmt"
	"net/http"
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
			if backup.IsGiven() {
				all, err := backup.List(cmd.Context(), a, trees.Selection{Prefix: append(args, "")[0], Limit: limit, Values: values})
				if err != nil {
					return err
				}
				return a.ShowAs(all, func() term.Sheet { return listSheet(all, values) })
			}
			query := cli.Consistency(stale)
			if len(args) == 1 {
				query.Set("prefix", args[0])
			}
			if values {
				query.Set("values", "true")
			}
			c, err := a.Caller()
			if err != nil {
				return err
			}
			all := wire.List{Keys: []wire.ListedKey{}}
			var header http.Header
			err = cli.Pages(limit, func(size int) (string, int, error) {
				query.Set("limit", strconv.Itoa(size))
				answered, err := c.Send(cmd.Context(), client.Call{Method: http.MethodGet, Path: wire.RouteKV, Query: query, Header: header})
				if err != nil {
					return "", 0, err
				}
				var page wire.List
				if err := json.Unmarshal(answered.Body, &page); err != nil {
					return "", 0, fmt.Errorf("read answer: %w", err)
				}
				all.Keys, all.Next, all.Read = append(all.Keys, page.Keys...), page.Next, page.Read
				query.Set("after", page.Next)
				header = cli.SameStore(answered)
				return page.Next, len(page.Keys), nil
			})
			if err != nil {
				return err
			}
			return a.ShowAs(all, func() term.Sheet { return listSheet(all, values) })
		},
	}
	cmd.Flags().BoolVar(&values, "values", false, "show the values, too")
	cmd.Flags().IntVar(&limit, "limit", 0, "`number` of keys to show at most; 0 for all")
	cmd.Flags().BoolVar(&stale, "stale", false, "read what one node has, without asking the others")
	backup.Define(cmd, "stale")
	return cmd
}

func listSheet(l wire.List, values bool) term.Sheet {
	s := term.Sheet{
		Head:     []string{"key", "revision", "version", "size", "token", "written"},
		Optional: []string{"revision", "token", "size"},
	}
	if values {
		s.Head = append(s.Head, "value")
	}
	for _, k := range l.Keys {
		row := []string{k.Key, term.Number(k.Revision), term.Number(k.Version), fmt.Sprint(k.Size), term.Number(k.Token), k.At}
		if values {
			row = append(row, oneLine(k.Value))
		}
		s.Rows = append(s.Rows, row)
	}
	return s
}

// oneLine returns a value for a table. It is quoted, and shortened if it is long.
func oneLine(v wire.Value) string {
	const most = 60
	data, err := v.Bytes()
	if err != nil {
		return ""
	}
	if len(data) > most {
		return strconv.Quote(string(data[:most])) + "…"
	}
	return strconv.Quote(string(data))
}
