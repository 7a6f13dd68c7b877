package consumers

import (
	"context"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// drain takes an instance out of its load balancer for a restart, and puts it back. Both happen within one turn, so
// that the next instance leaves only when this one gets requests again. Only one goroutine may use it.
type drain struct {
	endpoint *readiness
	delay    time.Duration // that a load balancer needs to notice a change of the endpoint

	phase   drainPhase
	isUp    bool             // the command has finished starting, and nobody has asked it to end
	noticed <-chan time.Time // fires when the last change of the endpoint is delay old; nil afterwards

	reportsDue <-chan time.Time // fires when the turn is reportsReturn old; nil afterwards
}

// reportsReturn is how long instances need to report again after a restore or an outage. Both end all turns, too.
const reportsReturn = 10 * time.Second

type drainPhase int

const (
	notDraining drainPhase = iota
	leaving                // the endpoint fails, and the old process still serves
	returning              // the load balancer has yet to see the endpoint pass again
)

func (d *drain) beginTurn() {
	if d.delay > 0 {
		d.reportsDue = time.After(reportsReturn)
	}
}

func (d *drain) enter(phase drainPhase) {
	d.phase = phase
	d.publish()
}

func (d *drain) setUp(isUp bool) {
	d.isUp = isUp
	d.publish()
}

func (d *drain) publish() {
	passes := d.isUp && d.phase != leaving
	if d.endpoint.passes.Swap(passes) != passes {
		d.noticed = time.After(d.delay)
	}
}

// notice handles the timer noticed.
func (d *drain) notice(time.Time) {
	d.noticed = nil
	if d.phase == returning && d.isUp {
		d.phase = notDraining
	}
}

// stopLeaving lets the endpoint pass as soon as the command is up.
func (d *drain) stopLeaving() {
	if d.phase == leaving {
		d.enter(returning)
	}
}

// advanceDrain begins a drain if one is due, and reports whether the command may stop now. The instance must have
// its turn. Rollouts hear nothing of a drain, because a crash with the old values says nothing about the new ones.
func (r *rollout) advanceDrain(ctx context.Context) (mayStop bool) {
	if r.drain.delay == 0 {
		return true
	}
	if r.drain.phase != leaving {
		reason, isKnown := r.reasonNotToDrain(ctx)
		if !isKnown {
			return false
		}
		if reason != "" {
			cli.Notef(r.app, "fencekv: the command restarts without a drain, because %s\n", reason)
			r.drain.enter(notDraining)
			return true
		}
		if r.drain.isUp {
			cli.Notef(r.app, "fencekv: draining for %s before the command restarts\n", r.drain.delay)
		}
		r.drain.enter(leaving)
	}
	return !r.drain.isUp || r.drain.noticed == nil
}

// reasonNotToDrain returns why a drain would only make an outage longer, or "". That is not known while further
// instances may be about to report.
func (r *rollout) reasonNotToDrain(ctx context.Context) (reason string, isKnown bool) {
	if r.cfg.KeepsFailingHealth() {
		return "it fails --health, and the change may correct that", true
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // signals wait meanwhile
	defer cancel()
	enough := r.cfg.MaxParallel + 1
	count, err := r.cfg.CountInstances(ctx, r.turns.client, enough)
	switch {
	case err != nil, count.Working >= enough: // if the store doesn't say, the user's choice stands
		return "", true
	case count.Sick > 0, !r.drain.isUp: // the change may be a correction, which must not wait
	case r.drain.reportsDue != nil:
		return "", false
	case !count.HasOwn: // the store refuses reports, so the count says nothing
		return "", true
	}
	return fmt.Sprintf("with --max-parallel %d, no healthy instance might be left to take its requests", r.cfg.MaxParallel), true
}

// cancelDrain gives requests to the old process again, if it was being drained.
func (r *rollout) cancelDrain(reason string) {
	if r.drain.phase == leaving {
		cli.Notef(r.app, "fencekv: the drain ends without a restart, because %s\n", reason)
	}
	r.drain.stopLeaving()
}

// needsTurn reports whether the next instance must wait until this one works, and gets requests again.
func (r *rollout) needsTurn() bool {
	isAway := r.drain.phase != notDraining || r.proof.state == owedInTurn
	isWaitedFor := r.turns.mine() || r.turns.isAtHead()
	return isAway && isWaitedFor
}

// offerTurn gives the turn back, unless the instance still needs it. In that case, call it again after the next event.
func (r *rollout) offerTurn() {
	if r.needsTurn() {
		return
	}
	r.turnIsUsed = false
	if r.failedWith != nil {
		r.turns.stepAside(r.failedWith)
		return
	}
	r.turns.giveBack()
}

// whenDrainLosesTurn returns nil unless the instance is leaving.
func (r *rollout) whenDrainLosesTurn() <-chan struct{} {
	if r.drain.phase != leaving || r.turns.lease == nil {
		return nil
	}
	return r.turns.lease.Context().Done()
}

// endWarmUp takes the result of the check of a process whose values have worked before. Even a failure ends its
// start. Otherwise changes during the outage of a database would take out one instance after another.
func (r *rollout) endWarmUp(failure error) {
	r.warmUp.stop()
	if failure != nil {
		cli.Notef(r.app, "fencekv: warning: the command counts as started only because its values have worked before: %v\n", r.secrets.ForLog(failure))
	}
	r.endStart()
}

func (r *rollout) markUp() {
	r.drain.setUp(r.life.state != ending && !r.Over() && !r.firstStart.isAwaited())
}
