package client

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v7"
)

// checkRetries says when a LiveConfig repeats a failed check, and when rollouts hear of the failure. All clients
// have these rules, see DESIGN.md.
type checkRetries struct {
	limit time.Duration // see ConfigOptions.RetryCheckFor

	answer *configAnswer // whose check has failed; nil if there is nothing to retry
	due    time.Time
	pause  *backoff.ExponentialBackOff

	first    *failedCheck // that rollouts have not heard of; nil if there is none
	deadline time.Time    // for first
}

type failedCheck struct {
	tree subject
	why  error
}

// schedule plans the next check of an answer. isNew is false if the same document has failed just before. A new one
// doesn't move a running deadline, or a bad value under a busy prefix would never be refused.
func (r *checkRetries) schedule(a *configAnswer, failed failedCheck, isNew bool) {
	now := time.Now()
	if isNew || r.pause == nil {
		r.pause = newBackoff(500*time.Millisecond, 30*time.Second)
	}
	if isNew && r.first == nil {
		r.first, r.deadline = &failed, now.Add(r.limit)
	}
	r.answer, r.due = a, now.Add(r.pause.NextBackOff())
	if now.Before(r.deadline) && r.deadline.Before(r.due) {
		r.due = r.deadline
	}
}

// delaysRefusal reports whether a check has failed, and still has time to succeed.
func (r *checkRetries) delaysRefusal() bool {
	return r.answer != nil && r.first != nil && time.Now().Before(r.deadline)
}

func (r *checkRetries) isDue() bool { return r.answer != nil && !time.Now().Before(r.due) }

// sleep waits until the next check is due, and reports whether there is still time for it. It pauses in any case,
// because that check may be overdue while the store is away.
func (r *checkRetries) sleep(ctx context.Context) bool {
	pause := max(time.Until(r.due), 100*time.Millisecond)
	return r.delaysRefusal() && sleep(ctx, r.deadline.Add(pause), pause)
}

// wait returns how long a poll may last.
func (r *checkRetries) wait() time.Duration {
	if r.answer == nil {
		return admissionWait
	}
	return min(max(time.Until(r.due), 0).Truncate(time.Millisecond)+time.Millisecond, admissionWait)
}
