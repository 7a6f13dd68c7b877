package keys

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
)

func showTreeHistory(ctx context.Context, a *cli.App, prefix string, f *historyFlags) error {
	if err := trees.ParsePrefix(prefix); err != nil {
		return err
	}
	c, err := a.Caller()
	if err != nil {
		return err
	}
	defer a.Progress.Show("reading the history of " + prefix)()
	anyTime := append(cli.ReadOptions(f.stale), f.leased.Options()...)
	options := anyTime
	if !f.since.IsZero() {
		options = append(options, client.Since(f.since.Time))
	}
	found, err := trees.ReadChanges(ctx, c.Client, prefix, f.limit, options...)
	if err != nil {
		return err
	}
	if found.Restored != 0 && a.Flags.Output != cli.AsJSON {
		cli.Notef(a, "A backup was restored at revision %d%s.\nThat may have changed any key, and the changes that it discarded are not listed.\n", found.Restored, term.Mark(found.RestoredAt != "", " ("+found.RestoredAt+")"))
	}
	if len(found.Changes) == 0 { // a misspelled prefix must not look like a quiet day
		ever, err := trees.ReadChanges(ctx, c.Client, prefix, 1, anyTime...)
		if err != nil {
			return err
		}
		if len(ever.Changes) == 0 {
			page, err := c.List(ctx, prefix, append(cli.ReadOptions(f.stale), client.Limit(1))...)
			if err != nil || len(page.Keys) == 0 {
				return &client.NoKeysError{Prefix: prefix}
			}
			if a.Flags.Output != cli.AsJSON {
				cli.Notef(a, "Keys that expire are no part of a tree's history. --leased lists them.\n")
			}
		}
	}
	if err := a.ShowResult(found, func() term.Sheet { return f.view.Sheet(prefix, found.Changes) }); err != nil || a.Flags.Output == cli.AsJSON {
		return err
	}
	if found.Next != 0 {
		cli.Notef(a, "There are older changes, which --limit 0 shows.\n")
	}
	if !found.Complete && found.CompleteFrom != 0 && (found.Next == 0 || found.Next <= found.CompleteFrom) {
		cli.Notef(a, "Changes up to revision %d%s are not all kept.\nThey were too old, or erased. To keep more, see: fencekv policy set --help\n", found.CompleteFrom, term.Mark(found.CompleteFromAt != "", " ("+found.CompleteFromAt+")"))
	}
	return nil
}

// moment is the flag --since: a time, or how long ago it was.
type moment struct{ time.Time }

var daysFirst = regexp.MustCompile(`^([0-9]{1,4})d(.*)$`)

// String implements pflag.Value.
func (m *moment) String() string { return term.Mark(!m.IsZero(), m.Format(time.RFC3339)) }

// Type implements pflag.Value.
func (m *moment) Type() string { return "time" }

// Set implements pflag.Value. A time without a zone is in UTC, like those that the history shows.
func (m *moment) Set(text string) error {
	for _, layout := range []string{time.RFC3339, time.DateOnly, time.DateTime, "2006-01-02 15:04", "2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if at, err := time.Parse(layout, text); err == nil {
			m.Time = at
			return nil
		}
	}
	if parts := daysFirst.FindStringSubmatch(text); parts != nil {
		days, _ := strconv.Atoi(parts[1]) // they are digits
		text = fmt.Sprintf("%dh%s", 24*days, parts[2])
	}
	ago, err := time.ParseDuration(text)
	if err != nil || ago <= 0 {
		return errors.New("must be like 24h, 7d, 2026-01-31 or 2026-01-31T08:00:00Z")
	}
	m.Time = time.Now().Add(-ago)
	return nil
}
