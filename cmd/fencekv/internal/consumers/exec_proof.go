package consumers

import (
	"context"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// proof makes a restarted process pass --health, if the one before it did. Otherwise a program that starts slowly
// would get requests too early, and the next instance would leave before this one is back. An instance that
// was ready while it failed the check owes nothing, so an outage takes nobody out of the load balancer.
//
// Only one goroutine may use it.
type proof struct {
	state   proofState
	began   *client.Tree     // the newest keys at the restart
	check   healthCheck      // runs from the end of the start until the first pass
	timeout <-chan time.Time // fires after --healthy-within; nil unless the state is owedInTurn

	// A process that needs much longer than the last one counts as failing, and no longer as starting.
	becomesLate <-chan time.Time
	isLate      bool
}

type proofState int

const (
	notOwed    proofState = iota
	owedInTurn            // the instance isn't ready, and keeps its turn
	overdue               // it isn't ready either, but others don't wait for it any more
)

func (p *proof) isRunning() bool { return p.check.result != nil }

// stop ends the check. The next process owes what this one did.
func (p *proof) stop() {
	p.check.stop()
	p.timeout, p.becomesLate, p.isLate = nil, nil, false
}

// endStart is for a process that has passed --healthy-after and --check, or doesn't need to.
func (r *rollout) endStart() {
	if r.proof.state == notOwed {
		r.markUp()
		r.passTrial()
		return
	}
	// The reporter's checks can't serve, because it runs none after a failed trial.
	env := r.running.env
	r.proof.check = inBackground(context.Background(), func(ctx context.Context) error {
		return r.cfg.AwaitHealthPass(ctx, r.app, env)
	})
	if r.proof.state == overdue {
		r.stopWaitingForProof()
		return
	}
	r.proof.timeout = time.After(r.reporter.HealthyWithin())
	began, lastTook := r.cfg.StartTimes()
	r.proof.becomesLate = time.After(time.Until(began.Add(lastTook * 3 / 2)))
}

// endProof takes the first pass of --health.
func (r *rollout) endProof(error) {
	r.proof.stop()
	r.proof.state = notOwed
	r.endStart()
}

func (r *rollout) timeOutProof(time.Time) {
	cli.Notef(r.app, "fencekv: the turn ends, although --health has not passed within %s. If the command needs longer to start, raise --healthy-within\n",
		r.reporter.HealthyWithin())
	r.stopWaitingForProof()
}

// isPassedOver reports whether others need the turn of this failing instance. That is so if the store holds a newer
// write back from it, which may be the correction, or if somebody has accepted the values that it tries as the canary.
func (r *rollout) isPassedOver() bool {
	if r.proof.timeout == nil || r.cfg.PassesHealth() {
		return false
	}
	isCanary := r.onTrial() && r.proof.began.Canary
	if len(r.seen.Held) > len(r.proof.began.Held) {
		return isCanary || r.proof.isLate
	}
	return isCanary && !r.seen.Canary && r.newest.same(r.running)
}

// stopWaitingForProof reverts nothing. The check may fail for an outage that has begun during the restart.
func (r *rollout) stopWaitingForProof() {
	r.proof.state, r.proof.timeout = overdue, nil
	r.drain.enter(notDraining)
	r.passTrial()
}
