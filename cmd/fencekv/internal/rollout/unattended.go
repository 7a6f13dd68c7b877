package rollout

import (
	"context"
	"errors"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// UnattendedFlag is no setting of a target either, because it says who watches the job.
const UnattendedFlag = "unattended"

// inheritsRollout reports whether the run resumes a rollout that the leader would continue. It takes the leader's
// place, so it must also take over the duty to undo.
func (s *setup) inheritsRollout(now *wire.RolloutStatus) bool {
	return len(s.changes) == 0 && rollouts.IsOrphan(now.Rollout)
}

// displacesUndo reports whether the run's change would keep the leader from undoing a blamed one, even if that holds
// nobody back.
func (s *setup) displacesUndo(now *wire.RolloutStatus) bool {
	return s.unattended && s.takesOver && len(s.changes) > 0 && rollouts.IsOrphan(now.Rollout) && rollouts.CountBlamed(now.Counts) > 0
}

// entrusts reports whether the record gets the settings with which the leader continues the run.
func (s *setup) entrusts() bool {
	return s.unattended && !s.hasToken && (s.inherits || len(s.changes) > 0)
}

// warnOfObstacles says so if the leader would not bring the rollout to its end. The store must have the record.
func (n *narrator) warnOfObstacles(ctx context.Context) {
	warn := func(why string) {
		cli.Notef(n.app, "warning: if this job dies, its rollout may stay stuck, because %s\n", why)
	}
	switch {
	case !n.unattended:
		return
	case n.hasToken:
		warn("the leader doesn't continue what runs under your fencing token")
		return
	case !n.entrusts():
		warn("the leader was not going to continue the rollout")
		return
	}
	if n.check != "" {
		warn("the leader can't run --check")
	}
	if n.bake >= rollouts.MaxRecordAge {
		warn("the leader can't finish a bake of a day or more")
	}
	s, err := trees.ReadRollout(ctx, n.client, n.prefix, 1, withStages)
	if err != nil || !trees.IsUnderWay(s.Rollout) { // the next status shows the same to steering
		return
	}
	lacksHistory := s.Stages.Trials.Obstacle != ""
	switch {
	case s.Rollout.Obstacle != "":
		warn(term.Printable(s.Rollout.Obstacle))
	case lacksHistory && !s.Stages.Retained:
		warn("the store keeps no history, so the leader can't undo the change")
	}
}

// warnOfLeader follows an end that the run has failed to store, with err. The change may then spread, although the job
// has failed.
func (n *narrator) warnOfLeader(ctx context.Context, err error) {
	if !n.entrusts() || errors.Is(err, errEnded) {
		return
	}
	if !isOutage(err) {
		if r, err := n.readEntrusted(ctx); err == nil && r == nil {
			return
		}
	}
	n.announceLeader(trees.EndCommand(n.client, "abort", n.prefix, n.record.Revision))
}

// warnOfFirstWrite is warnOfLeader for a run whose first write has failed with err.
func (n *narrator) warnOfFirstWrite(err error) {
	_, isUnknown := errors.AsType[*client.UnknownError](err)
	isExplained := errors.Is(err, cli.ExitStatus(wire.ExitUnknown))
	if n.entrusts() && (isUnknown || isExplained) {
		n.announceLeader(n.client.Advise("fencekv rollout abort %s", n.prefix))
	}
}

// warnOfSlowUndo comes before the undo of a canceled run, because a runner may kill that before it has failed.
func (n *narrator) warnOfSlowUndo() {
	if n.entrusts() {
		cli.Notef(n.app, "undoing the change. If that fails, the leader continues the rollout, unless you run: %s\n",
			trees.EndCommand(n.client, "abort", n.prefix, n.record.Revision))
	}
}

func (n *narrator) announceLeader(abort string) {
	cli.Notef(n.app, "warning: the leader can continue this rollout, and may give the change to all\nTo prevent that: %s\n", abort)
}

// readEntrusted returns the rollout of this run if the leader would continue it, or else nil.
func (n *narrator) readEntrusted(ctx context.Context) (*wire.Rollout, error) {
	s, err := trees.ReadRollout(context.WithoutCancel(ctx), n.client, n.prefix, 1)
	if r := s.Rollout; err == nil && r != nil && r.Token == n.record.Token && r.Unattended {
		return r, nil
	}
	return nil, err
}
