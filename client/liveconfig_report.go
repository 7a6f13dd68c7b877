package client

import (
	"context"
	"time"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// This file has what only a LiveConfig needs of its Reporter.

// forgetRevisions prepares the reports for another store.
func (r *Reporter) forgetRevisions() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopDelay()
	r.probation.cancel()
	r.said, r.newest = statement{}, wire.ConsumerReport{}
}

// endQuiet lets the next report go at once, although it may only raise the revision.
func (r *Reporter) endQuiet() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.quietUntil = time.Time{}
}

// putOff lets the next report wait for the time that a node has named, if it only raises the revision. That replaces
// any earlier such time. putOff reports whether it has thereby ended the wait of a report.
func (r *Reporter) putOff(wait time.Duration) (wasWaiting bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	wasWaiting = wait == 0 && r.delayed != nil && time.Now().Before(r.lateUntil)
	r.lateUntil = time.Now().Add(min(wait, maxQuiet))
	return wasWaiting
}

// hide keeps the values of a document out of later reasons, although no report was about them.
func (r *Reporter) hide(document []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reasons.shown("", subject{new(Tree), &configDocument{JSON: document}}, true)
}

// leave is like Close, but the caller says whether the exit is orderly.
func (r *Reporter) leave(orderly bool) {
	r.mu.Lock()
	r.stopDelay()
	r.stopHealth()
	r.closeProbation(orderly)
	if orderly {
		r.reportFailedChecks()
	}
	r.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), r.closeTimeout())
	defer cancel()
	r.key.leaving.Store(true)
	r.key.flush(ctx) // a rollout must not miss a refusal or a pass
	var farewell func(context.Context, uint64)
	if orderly {
		farewell = r.sayStopped
	}
	_ = r.key.remove(ctx, farewell) // if this fails, the key ends with its TTL
}
