package driver

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/internal/store"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/sys/randomid"
)

var errGivesWay = errors.New("somebody else needs the lock of the prefix")

func (r *run) actor() *store.Actor { return r.leader.Submitter.ActorFor(r.principal(), r.prefix) }

// store replaces the record that was last read. That is outside the prefix, so it needs no lock.
func (r *run) store(ctx context.Context, record records.Record) error {
	d, err := r.actor().Step(ctx, r.live.Rewrite(r.state, r.prefix, &record), "")
	return r.noteStored(&d, err)
}

// undo is store with the old values. Without its mark, plans would take it for a hotfix.
func (r *run) undo(ctx context.Context, record records.Record, failure steering.Failure, status *wire.RolloutStatus) error {
	changes, err := r.leader.PlanAbort(r.state, r.prefix, r.live)
	if err != nil {
		return err
	}
	record.Undo(describeFailure(failure, status, r.valuesAround(changes)))
	actor := r.actor()
	actor.AuditRestored(changes)
	txn := r.live.Rewrite(r.state, r.prefix, &record)
	rollouts.AddUndo(r.state, txn, changes)
	lock := store.BriefLock{Resource: r.prefix, Holder: rollouts.AbortHolder, Reason: history.RollbackReason(record.Previous, failure.Reason())}
	d, err := actor.WithLock(ctx, lock, func(ctx context.Context, token uint64) (fsm.Decision, error) {
		txn.Tokens = []uint64{token}
		return actor.MarkedStep(ctx, txn, lock.Reason, history.UndoMark)
	})
	return r.noteStored(&d, err)
}

func (r *run) noteStored(d *fsm.Decision, err error) error {
	if err := r.errorOf(d, err); err != nil {
		return err
	}
	r.recorded = d.Revision
	return nil
}

// lease shows everybody that a run continues a rollout whose job is gone.
type lease struct {
	id        string // empty unless it is held
	renewedAt time.Time
}

const (
	leaseTTL      = 15 * time.Second
	renewInterval = leaseTTL / 3
)

func (r *run) leaseResource() string { return rollouts.NodeLock(r.prefix, r.token, r.leader.Name) }

// keepLease takes or renews the lease. A deployment or the next job goes first, so it fails while one has the lock.
func (r *run) keepLease(ctx context.Context) error {
	for folder := range rollouts.FoldersOf(r.prefix) {
		if f := r.state.Fence(folder); f != nil && f.Lock != nil {
			return errGivesWay
		}
	}
	if r.lease.id != "" {
		return r.renewLease(ctx)
	}
	// A job that was only paused must not undo the change when it wakes up. This makes its token stale.
	nothing := func(context.Context, uint64) (fsm.Decision, error) { return fsm.Decision{}, nil }
	if _, err := r.actor().WithLock(ctx, store.BriefLock{Resource: r.prefix, Holder: rollouts.NodeHolder}, nothing); err != nil {
		return err
	}
	if err := r.acquireLease(ctx); err != nil {
		return err
	}
	r.report(codeContinued, "continuing a rollout whose pipeline is gone")
	return nil
}

func (r *run) acquireLease(ctx context.Context) error {
	r.lease = lease{id: randomid.New(), renewedAt: time.Now()} // it may be granted despite an error
	d, err := r.actor().Step(ctx, &fsm.Acquire{Resource: r.leaseResource(), Holder: rollouts.NodeHolder, LeaseID: r.lease.id, TTLMs: leaseTTL.Milliseconds()}, "")
	if err == nil && d.Code == fsm.LockHeld && d.Holder != rollouts.NodeHolder { // otherwise an earlier run's is about to expire
		return problem.OfRefusal(&d, r.state.Sizes())
	}
	return r.errorOf(&d, err)
}

func (r *run) renewLease(ctx context.Context) error {
	if time.Since(r.lease.renewedAt) < renewInterval {
		return nil
	}
	r.lease.renewedAt = time.Now()
	d, err := r.actor().Step(ctx, &fsm.Renew{Resource: r.leaseResource(), LeaseID: r.lease.id}, "")
	if err == nil && d.Outcome == fsm.OutcomeRefused {
		return errDisplaced
	}
	return err
}

func (r *run) releaseLease(ctx context.Context) {
	if r.lease.id != "" {
		_, _ = r.actor().Step(context.WithoutCancel(ctx), &fsm.Release{Resource: r.leaseResource(), LeaseID: r.lease.id}, "") // or it expires
	}
}

// errorOf returns nil if a command was applied.
func (r *run) errorOf(d *fsm.Decision, err error) error {
	switch {
	case err != nil:
		return problem.WithOutcome(err)
	case d.Outcome != fsm.OutcomeRefused:
		return nil
	case d.Code == fsm.LockHeld, d.Code == fsm.StaleOwner:
		return errGivesWay
	case d.Code == fsm.RevisionMismatch:
		return errDisplaced
	}
	return problem.OfRefusal(d, r.state.Sizes())
}

// isRefusal reports whether another run would fail in the same way.
func isRefusal(err error) bool {
	p := problem.Of(err)
	info, _ := wire.Lookup(p.Code)
	passes := info.Status == http.StatusTooManyRequests || info.Status >= http.StatusInternalServerError
	return !passes
}

func isUnknown(err error) bool { return problem.Of(err).Unknown }
