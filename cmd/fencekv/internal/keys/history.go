package keys

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func HistoryCommand(a *cli.App) *cobra.Command {
	var stale, revisions bool
	cmd := &cobra.Command{
		Use:   "history KEY",
		Short: "List the newest writes to a key",
		Long: `List the versions of a key that the store still has, the newest first. Compare
one with the current value with fencekv diff KEY@v1, and go back to it with
fencekv rollback KEY v1.`,
		Example:           "  fencekv history app/web/rps",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.ByPosition(cli.CompleteKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return showEntry(a, cmd, args[0], cli.ReadOptions(stale), func(e wire.Entry) term.Sheet { return historySheet(e, revisions) })
		},
	}
	cmd.Flags().BoolVar(&stale, "stale", false, "read what one node has, without asking the others")
	cmd.Flags().BoolVar(&revisions, "revisions", false, "also show the store's revisions, the tokens and their holders")
	return cmd
}

// showEntry prints the description of a key, without its value.
func showEntry(a *cli.App, cmd *cobra.Command, key string, options []client.ReadOption, view func(wire.Entry) term.Sheet) error {
	c, err := a.Caller()
	if err != nil {
		return err
	}
	ctx, done := c.Begin(cmd.Context(), cli.KVPathOf(key))
	e, err := c.History(ctx, key, options...)
	done()
	if err != nil {
		return cli.AsRefusal(err)
	}
	return a.ShowResult(e, func() term.Sheet { return view(*e) })
}

func entrySheet(e wire.Entry) term.Sheet {
	return term.Sheet{Rows: [][]string{
		{"key", e.Key},
		{"revision", term.Number(e.Revision)},
		{"create revision", term.Number(e.CreateRevision)},
		{"version", term.Number(e.Version)},
		{"deleted", term.Mark(e.Deleted, "yes")},
		{"content type", e.ContentType},
		{"size", fmt.Sprint(e.Size)},
		{"token", term.Number(e.Token)},
		{"holder", e.Holder},
		{"request", e.RequestID},
		{"author", e.Author},
		{"reason", e.Reason},
		{"written", e.At},
		{"max token", term.Number(e.MaxToken)},
		{"enforced by", cli.Enforcement(e.EnforcedBy)},
		{"kept", fmt.Sprintf("%d earlier", len(e.History))},
		{"read at", fmt.Sprintf("revision %d by %s", e.StoreRevision, e.Node)},
	}}
}

func historySheet(e wire.Entry, revisions bool) term.Sheet {
	s := term.Sheet{Head: []string{"version", "written", "size", "author", "reason"}}
	if revisions {
		s.Head = slices.Insert(s.Head, 1, "revision", "token", "holder")
	}
	for _, m := range cli.WritesOf(e) {
		row := []string{cli.VersionName(m.Version), m.At, cmp.Or(term.Mark(m.Deleted, "deleted"), fmt.Sprint(m.Size)), m.Author, m.Reason}
		if revisions {
			row = slices.Insert(row, 1, term.Number(m.Revision), term.Number(m.Token), m.Holder)
		}
		s.Rows = append(s.Rows, row)
	}
	return s
}
