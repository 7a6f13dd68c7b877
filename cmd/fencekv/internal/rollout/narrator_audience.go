package rollout

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file says who has the change, and what the pipeline can see of them. It decides nothing.

const (
	// checkDelay is how long a health check takes to report a sickness: three failures, five seconds apart.
	checkDelay = 15 * time.Second
	// minCheckedBake leaves as much time to watch as the delay takes away.
	minCheckedBake = 2 * checkDelay
)

// audienceOf returns nil if the status doesn't say.
func audienceOf(s *wire.RolloutStatus) *wire.Audience {
	if s.Stages == nil {
		return nil
	}
	return s.Stages.Audience
}

func (n *narrator) atTerminal() bool { return n.app.ScreenOf(n.app.Stderr).IsTerminal() }

// describeForScreen is describeProgress. At a terminal, the last stage counts only the consumers to which the change
// makes a difference, as the earlier ones do. Logs keep their text.
func (n *narrator) describeForScreen(s *wire.RolloutStatus) string {
	a := audienceOf(s)
	if a == nil || a.Admitted == 0 || s.HeldBy == s.Prefix || !n.atTerminal() {
		return describeProgress(s)
	}
	return fmt.Sprintf("%d of %s healthy%s", a.Healthy, term.CountOf(int(a.Admitted), "affected consumer"), describeUnfilled(s))
}

// nameCanaries returns some of those whom the stages have admitted, as in " on web1, web2". It is for the
// progress line, which names them before they are healthy.
func (n *narrator) nameCanaries(s *wire.RolloutStatus) string {
	const most = 2 // the line is cut at the edge of the screen
	a := audienceOf(s)
	if a == nil || len(a.Names) == 0 || s.HeldBy != s.Prefix || !n.atTerminal() {
		return ""
	}
	return " on " + listNames(a.Names[:min(len(a.Names), most)], a.Admitted)
}

// describeAudience is for a status whose admitted consumers are healthy. It names them at a terminal, and says once
// what the rollout can't notice.
func (n *narrator) describeAudience(ctx context.Context, s *wire.RolloutStatus) {
	a := audienceOf(s)
	if a == nil {
		return
	}
	if n.atTerminal() && a.Admitted > 0 {
		cli.Notef(n.app, "with the change: %s\n", listNames(a.Names, a.Admitted))
	}
	if n.toldOfChecks {
		return
	}
	n.toldOfChecks = true
	if n.check == "" {
		n.noteUnchecked(a.Checks)
	}
	hasCheck := slices.ContainsFunc(a.Checks, func(c wire.ServiceChecks) bool { return c.Checked > 0 })
	if hasCheck && n.bake > 0 && n.bake < minCheckedBake {
		cli.Notef(n.app, "warning: health checks take %s to report a failure, so a bake of %s may miss it. Bake for at least %s\n",
			checkDelay, n.bake, minCheckedBake)
	}
}

// noteUnchecked names the services in which consumers lack a health check, each by one of those.
func (n *narrator) noteUnchecked(services []wire.ServiceChecks) {
	var names []string
	var unchecked int64
	for _, c := range services {
		if c.Unchecked > 0 {
			names = append(names, term.Printable(c.UncheckedFor))
			unchecked += c.Unchecked
		}
	}
	if unchecked == 0 {
		return
	}
	slices.Sort(names)
	cli.Notef(n.app, "note: apply notices only crashes and refusals of %s without a health check, in the service%s of %s\n",
		term.CountOf(int(unchecked), "consumer"), term.Mark(len(names) > 1, "s"), joinNames(names))
}

// noteStops says who has stopped with the change. Another process of their service may have vouched for them. a
// may be nil.
func (n *narrator) noteStops(a *wire.Audience) {
	if a == nil || len(a.Stops) == 0 {
		return
	}
	var names []string
	for _, s := range a.Stops {
		times := fmt.Sprintf("%d times", s.Times)
		if s.Times == 1 {
			times = "once"
		}
		names = append(names, fmt.Sprintf("%s (%s)", s.Name, times))
	}
	all := int64(len(names)) + a.MoreStops
	cli.Notef(n.app, "note: %s stopped with the change: %s\nIf that was not planned, the new values may make a liveness probe fail\n",
		term.CountOf(int(all), "consumer"), listNames(names, all))
}

// listNames lists some names of all that there are, and counts the others.
func listNames(names []string, all int64) string {
	list := term.Printable(strings.Join(names, ", "))
	if more := all - int64(len(names)); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return list
}
