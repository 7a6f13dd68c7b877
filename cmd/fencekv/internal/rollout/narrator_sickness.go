package rollout

import (
	"context"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// WarnOfSickness says before a change what the health of the services will mean for its rollout. It says nothing if
// it can't find out. isReview says that the user can still act before the change is applied.
func (r *Flags) WarnOfSickness(ctx context.Context, a *cli.App, c *cli.Caller, prefix string, isReview bool) {
	if !r.On {
		return
	}
	s, err := trees.ReadRollout(ctx, c, prefix, 1)
	if err != nil {
		return
	}
	for _, service := range s.SickServices {
		cli.Notef(a, "warning: the service of %s has no healthy consumer, and its health check fails in %s\n",
			term.Printable(service.Name), term.CountOf(int(service.Sick), "consumer"))
	}
	if len(s.SickServices) > 0 {
		cli.Notef(a, "Unless such a service recovers with the change, the rollout may stop as untested, and stay stuck\n")
	}
	abortsCure := r.insistsOnTakeOver() && s.Cures && isStuckInStages(&s)
	if isReview && abortsCure {
		cli.Notef(a, "warning: some consumers work only with the change of the stuck rollout. After the abort, they fail again until their stage begins\n"+
			"To avoid that, first run: %s\n", trees.EndCommand(c, "accept", prefix, s.Rollout.Revision))
	}
}

// warnOfFlapping names a consumer that fails some health checks with the change. f may be nil.
func (n *narrator) warnOfFlapping(f *wire.Flapping) {
	if f == nil || n.toldOfFlapping {
		return
	}
	n.toldOfFlapping = true
	cli.Notef(n.app, "warning: %s has failed three health checks with the change%s\n"+
		"The bake fails if consumers of the same service pass their checks without the change\n",
		term.Printable(f.Name), term.Mark(f.CheckFailure != "", ": "+term.Printable(f.CheckFailure)))
}

// noteCorrection says once that a bake keeps a correction from consumers that fail without it.
func (n *narrator) noteCorrection(s *wire.RolloutStatus) {
	if n.toldOfCorrection || s.Stages.AwaitCorrection == 0 {
		return
	}
	n.toldOfCorrection = true
	accept := trees.EndCommand(n.client, "accept", n.prefix, n.record.Revision)
	shortcut := "cancel this run, which undoes the change, and apply it again with --stages ''"
	switch {
	case len(n.changes) == 0: // its end leaves a stuck rollout, which needs no admin right
		shortcut = "cancel this run, and then run: " + accept
	case n.isSaved:
		shortcut += ", from a new plan"
	}
	advice := "To give the change to all consumers at once, " + shortcut
	if !n.settings().BakesCures { // a cancel would take the correction from its canaries
		advice = "If all consumers in later stages keep failing their health check, they get the change in 20 seconds"
	}
	cli.Notef(n.app, "note: the change is a correction, and the bake keeps it from %s\n%s\nWith the admin right, you can leave this run alone: %s\n",
		term.CountOf(int(s.Stages.AwaitCorrection), "failing consumer"), advice, accept)
}
