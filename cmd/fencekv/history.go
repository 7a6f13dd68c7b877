package main

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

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

func versionName(version uint64) string { return fmt.Sprintf("v%d", version) }

// atRevision names a revision, if the user has asked for revisions.
func atRevision(asked bool, revision uint64) string {
	return mark(asked, fmt.Sprintf(" at revision %d", revision))
}

// findVersion returns the version of a key with a name such as v1.
func findVersion(e *wire.Entry, name string) (wire.ValueMeta, error) {
	for _, m := range writesOf(*e) {
		if versionName(m.Version) == name {
			return m, nil
		}
	}
	return wire.ValueMeta{}, fmt.Errorf("the store has no version %s of %s\n%s", printable(name), printable(e.Key), keptVersions(e))
}

// keptVersions returns the second line of an error about a version.
func keptVersions(e *wire.Entry) string {
	var names []string
	for _, m := range writesOf(*e) {
		names = append(names, versionName(m.Version)+cmp.Or(mark(m.Deleted, " (deleted)"), mark(m.Revision == e.Revision, " (current)")))
	}
	return "Choose one of those that are kept: " + strings.Join(names, ", ") + "."
}

// writesOf returns the writes to a key that the store still has, the newest first.
func writesOf(e wire.Entry) []wire.ValueMeta {
	return slices.Concat([]wire.ValueMeta{e.ValueMeta}, e.History)
}
