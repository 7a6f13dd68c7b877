package access

import (
	"fmt"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// showExpiries prints a second table below the principals. The JSON of the first has the same facts.
func (a *accessApp) showExpiries(all []wire.Expiry) error {
	if a.Flags.Output == cli.AsJSON || len(all) == 0 {
		return nil
	}
	s := term.Sheet{Head: []string{"credential", "of", "id", "expires", "last used (UTC)", ""}, Optional: []string{"credential"}}
	for _, e := range all {
		s.Rows = append(s.Rows, []string{
			e.Kind, e.Principal, e.ID, shownOr(e.Expires, time.DateOnly, "never"), shownOr(e.LastUsed, "2006-01-02 15:04", "no record"),
			term.Mark(e.State != wire.ExpiryOK, e.State),
		})
	}
	fmt.Fprintln(a.Stdout)
	return s.Print(a.Stdout)
}

func shownOr(t time.Time, layout, otherwise string) string {
	if t.IsZero() {
		return otherwise
	}
	return t.UTC().Format(layout)
}
