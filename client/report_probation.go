package client

import (
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file delays the pass of a canary that has no health check. Its first healthy report releases its values to all
// other instances, so a value that kills it just after it was accepted must not get one. DESIGN.md has the rules.

// probationTime is as long as a consumer with a health check needs for its first pass.
const probationTime = healthDelay

// probation is guarded by Reporter.mu.
type probation struct {
	endsAt time.Time   // zero once the pass is reported, or no longer owed
	timer  *time.Timer // for endsAt; may be nil

	hasBegun bool // ever, so Close may find a pass that the store doesn't have yet
	accepted int  // how often the program has accepted values
}

func (p *probation) lasts() bool { return time.Now().Before(p.endsAt) }

func (p *probation) cancel() {
	p.stopTimer()
	p.endsAt = time.Time{}
}

func (p *probation) stopTimer() {
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
}

// markCanary takes the node's latest word from a Gate whose Trees don't show it.
func (r *Reporter) markCanary(isCanary bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isMarked = isCanary
}

func (r *Reporter) onProbationEnd() {
	r.mu.Lock()
	defer r.mu.Unlock()
	isDue := r.probation.timer != nil && !r.probation.lasts()
	if isDue && r.said.state == wire.ConsumerHealthy {
		r.compose()
		r.send()
	}
}

// The callers of the methods below hold r.mu.

// tellProbation takes the state that the program says next.
func (r *Reporter) tellProbation(state string, isCanary bool) {
	accepts := state == wire.ConsumerHealthy && r.said.state != wire.ConsumerHealthy
	if accepts {
		r.probation.accepted++
	}
	switch {
	case state == wire.ConsumerRefused:
		r.probation.cancel()
	case !accepts, r.check != nil:
	case !isCanary:
		r.probation.cancel()
	case r.probation.endsAt.IsZero(): // further values don't extend it, or a busy prefix would never pass
		r.probation.hasBegun = true
		r.probation.endsAt = time.Now().Add(probationTime)
		r.probation.timer = time.AfterFunc(probationTime, r.onProbationEnd)
	}
}

// closeProbation lets a short job pass at its orderly exit, with the values that it has started with. Otherwise the last
// report stays "trying". A program that a change has ended may well clean up as if nothing had happened.
func (r *Reporter) closeProbation(orderly bool) {
	r.probation.stopTimer()
	isOwed := !r.probation.endsAt.IsZero() && r.said.state == wire.ConsumerHealthy
	if orderly && isOwed && r.probation.accepted == 1 {
		r.probation.cancel()
		r.compose()
		r.send()
	}
}
