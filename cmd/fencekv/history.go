package main

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

func historyCommand(a *app) *cobra.Command {
	var stale, revisions bool
	cmd := &cobra.Command{
		Use:   "history KEY",
		Short: "List the newest writes to a key",
		Long: `List the versions of a key that the store still has, the newest first. Compare
one with the current value with fencekv diff KEY@v1, and go back to it with
fencekv rollback KEY v1.`,
		Example:           "  fencekv history app/web/rps",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: byPosition(completeKeys(a)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.showEntry(cmd, args[0], consistency(stale), func(e wire.Entry) sheet { return historySheet(e, revisions) })
		},
	}
	cmd.Flags().BoolVar(&stale, "stale", false, "read what one node has, without asking the others")
	cmd.Flags().BoolVar(&revisions, "revisions", false, "also show the store's revisions, the tokens and their holders")
	return cmd
}

// showEntry prints the description of a key, without its value.
func (a *app) showEntry(cmd *cobra.Command, key string, query url.Values, view func(wire.Entry) sheet) error {
	c, err := a.caller()
	if err != nil {
		return err
	}
	query.Set("meta", "true")
	answered, err := c.do(cmd.Context(), client.Call{Method: http.MethodGet, Path: kvPathOf(key), Query: query})
	if err != nil {
		return err
	}
	var e wire.Entry
	return a.show(answered.Body, &e, func() sheet { return view(e) })
}

func entrySheet(e wire.Entry) sheet {
	return sheet{rows: [][]string{
		{"key", e.Key},
		{"revision", number(e.Revision)},
		{"create revision", number(e.CreateRevision)},
		{"version", number(e.Version)},
		{"deleted", mark(e.Deleted, "yes")},
		{"content type", e.ContentType},
		{"size", fmt.Sprint(e.Size)},
		{"token", number(e.Token)},
		{"holder", e.Holder},
		{"request", e.RequestID},
		{"author", e.Author},
		{"reason", e.Reason},
		{"written", e.At},
		{"max token", number(e.MaxToken)},
		{"enforced by", enforcement(e.EnforcedBy)},
		{"kept", fmt.Sprintf("%d earlier", len(e.History))},
		{"read at", fmt.Sprintf("revision %d by %s", e.StoreRevision, e.Node)},
	}}
}

func historySheet(e wire.Entry, revisions bool) sheet {
	s := sheet{head: []string{"version", "written", "size", "author", "reason"}}
	if revisions {
		s.head = slices.Insert(s.head, 1, "revision", "token", "holder")
	}
	for _, m := range writesOf(e) {
		row := []string{versionName(m.Version), m.At, cmp.Or(mark(m.Deleted, "deleted"), fmt.Sprint(m.Size)), m.Author, m.Reason}
		if revisions {
			row = slices.Insert(row, 1, number(m.Revision), number(m.Token), m.Holder)
		}
		s.rows = append(s.rows, row)
	}
	return s
}
