package access

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/doctor"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// surveyLimit is the most that a node that hangs can delay access ls.
const surveyLimit = time.Second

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

// dueCertificates asks the nodes for their own certificates, which are not in the store. It never fails,
// because people need access ls most when something is broken.
func (a *accessApp) dueCertificates(ctx context.Context, c *cli.Caller) (due []doctor.NodeCertificate, unchecked []string) {
	ctx, cancel := context.WithTimeout(ctx, min(surveyLimit, a.Flags.Timeout))
	defer cancel()
	endpoints := a.Flags.Endpoints
	if a.data != "" {
		endpoints = nil
	}
	nodes, _ := a.Survey(ctx, c, endpoints, a.data, surveyLimit) // after a timeout, it has those that answered
	return doctor.DueCertificates(nodes, time.Now())
}

// showNodeCertificates prints a third table if a node needs a new certificate.
func (a *accessApp) showNodeCertificates(all *listing) error {
	if a.Flags.Output == cli.AsJSON {
		return nil
	}
	if len(all.NodeCertificates) > 0 {
		s := term.Sheet{Head: []string{"node", "certificate", "expires", ""}}
		for _, c := range all.NodeCertificates {
			s.Rows = append(s.Rows, []string{c.Node, c.Kind, c.Expires.Format(time.DateOnly), c.State})
		}
		fmt.Fprintln(a.Stdout)
		if err := s.Print(a.Stdout); err != nil {
			return err
		}
	}
	if len(all.UncheckedNodes) > 0 {
		cli.Notef(a.App, "The certificates of %s were not checked. That needs a response, and a credential with the right \"metrics\".\n",
			term.Printable(strings.Join(all.UncheckedNodes, ", ")))
	}
	return nil
}

func shownOr(t time.Time, layout, otherwise string) string {
	if t.IsZero() {
		return otherwise
	}
	return t.UTC().Format(layout)
}
