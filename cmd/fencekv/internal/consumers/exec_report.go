package consumers

import (
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/client"
)

// standing has what a rollout needs to report on the command, besides its configurations.
type standing struct {
	reporter *client.Reporter

	seen   *client.Tree // the newest keys, also if they make no difference to the command
	tried  *client.Tree // the newest keys that give the command the values that it has
	reason error        // why the refused configuration does not work

	// signaled fires when the command has survived --signal for --healthy-after. It is nil at other times.
	signaled <-chan time.Time
}

// refusal returns why the command doesn't get the newest keys, or nil if it has them or will try them.
func (r *rollout) refusal() error {
	switch {
	case r.empty != nil:
		return r.empty.Err
	case r.problem != "":
		return errors.New(r.problem)
	case r.newest.id == r.refused && !r.newest.same(r.running):
		return r.reason
	}
	return nil
}

// report tells the store how the command is doing. The reporter ignores what is not new.
func (r *rollout) report() {
	if err := r.refusal(); err != nil {
		r.reporter.Refused(r.orEmpty(r.seen), err)
		return
	}
	if r.newest.same(r.running) {
		r.tried = r.seen
	}
	mayDrain := r.life.state == mayEnd && r.cfg.HasHealthCheck() // trying pauses the checks
	isStarting := r.onTrial() && !r.proof.isRunning()
	switch {
	case isStarting, r.signaled != nil, mayDrain:
		r.reporter.Trying(r.tried)
	case r.onTrial(): // only --health is missing, for which the reporter waits too
		r.reporter.Healthy(r.tried)
	default:
		r.worked.confirmed = r.tried
		if r.worked.unsaved {
			r.save(r.tried)
		}
		r.reporter.Healthy(r.tried)
	}
}

// reportEnd reports how the supervision has ended. A command that fails by itself counts against its
// values, even if it was healthy with them at first.
func (r *rollout) reportEnd(code int, err error) {
	switch refusal := r.refusal(); {
	case r.life.state != serving:
		r.reporter.Stopping()
	case refusal != nil:
		r.reporter.Refused(r.orEmpty(r.seen), refusal)
	case err != nil:
		r.reporter.Refused(r.tried, err)
	case code != 0:
		r.reporter.Refused(r.tried, fmt.Errorf("the command ended with exit code %d", code))
	default:
		r.reporter.Healthy(r.tried)
	}
}

// reportTrial reports that the command is about to get the newest values.
func (r *rollout) reportTrial() {
	r.tried = r.seen
	r.reporter.Trying(r.orEmpty(r.tried))
}
