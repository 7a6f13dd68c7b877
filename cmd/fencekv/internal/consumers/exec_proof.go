package consumers

import (
	"cmp"
	"context"
	"time"

	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
)

// proof makes a restarted process pass --health, if the one before it did. Otherwise a program that starts slowly
// would get requests too early, and the next instance would leave before this one is back. An instance that
// was ready while it failed the check owes nothing, so an outage takes nobody out of the load balancer.
//
// Only one goroutine may use it.
type proof struct {
	state   proofState
	check   healthCheck      // runs from the end of the start until the first pass
	timeout <-chan time.Time // fires after --healthy-within; nil unless the state is owedInTurn

	// A process that needs much longer than the last one counts as failing, and no longer as starting.
	// So do its successors, until one passes.
	becomesLate <-chan time.Time
	isLate      bool
}

// minLateness keeps the jitter of a quick start from counting as a failure.
const minLateness = 10 * time.Second

type proofState int

const (
	notOwed    proofState = iota
	owedInTurn            // the instance isn't ready, and the next one waits for it
	overdue               // it isn't ready either, but others don't wait for it any more
)

func (p *proof) isRunning() bool { return p.check.result != nil }

// stop ends the check. The next process owes what this one did.
func (p *proof) stop() {
	p.check.stop()
	p.timeout, p.becomesLate = nil, nil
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
	if r.proof.isLate {
		r.becomeLate(time.Now())
		return
	}
	began, lastTook := r.cfg.StartTimes()
	r.proof.becomesLate = time.After(time.Until(began.Add(lastTook + max(lastTook/2, minLateness))))
}

// becomeLate lets those instances pass that have other values. The rest keep waiting.
func (r *rollout) becomeLate(time.Time) {
	r.proof.isLate, r.turnIsUsed = true, false
	r.turns.stepAside(cmp.Or(r.failedWith, r.tried))
}

// mayFinishStart reports whether new values wait until the process passes or is late. Otherwise a key that changes
// faster than the program starts would keep it restarting, and it would keep its turn. A rollback doesn't wait.
func (r *rollout) mayFinishStart() bool {
	return r.proof.isRunning() && !r.proof.isLate && !r.newest.same(r.worked)
}

// needsNoTurn reports whether a restart would cost no requests that work, so that nobody has to wait for it. Without
// --ready-listen, a whole fleet may fail --health and still serve some, so only a canary goes ahead there.
func (r *rollout) needsNoTurn() bool {
	if !r.proof.isLate || r.cfg.PassesHealth() {
		return false
	}
	return r.cfg.readyAddress != "" || r.seen.Canary
}

// endProof takes the first pass of --health.
func (r *rollout) endProof(error) {
	r.proof.stop()
	r.proof.state, r.proof.isLate = notOwed, false
	r.endStart()
}

func (r *rollout) timeOutProof(time.Time) {
	cli.Notef(r.app, "fencekv: the turn ends, although --health has not passed within %s (--healthy-within)\n",
		r.reporter.HealthyWithin())
	r.stopWaitingForProof()
}

// stopWaitingForProof reverts nothing. The check may fail for an outage that has begun during the restart.
func (r *rollout) stopWaitingForProof() {
	r.proof.state, r.proof.isLate = overdue, true
	r.proof.timeout, r.proof.becomesLate = nil, nil
	r.drain.enter(notDraining)
	r.passTrial()
}
