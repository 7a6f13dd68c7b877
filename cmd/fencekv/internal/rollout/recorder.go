package rollout

import (
	"context"
	"errors"
	"fmt"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/configuration/steering"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
)

// This file has what a job writes after its change: its answers to the leader, and the undo.

var (
	errEnded    = errors.New("somebody else has ended the rollout")
	errLockLost = errors.New("this pipeline has lost its lock")
)

func recordOp(prefix string, record *records.Record, c client.Condition) client.Op {
	return client.PutOp(rollouts.RecordKey(prefix), record.Encode(), c).WithContentType(wire.TypeJSON)
}

// readRecord returns the stored record of a prefix, and the revision of its value.
func readRecord(ctx context.Context, c *cli.Caller, prefix string) (*records.Record, uint64, error) {
	stored, err := c.Get(ctx, rollouts.RecordKey(prefix))
	if err != nil {
		return nil, 0, err
	}
	record := records.Decode(stored.Value, stored.Revision)
	if record == nil {
		return nil, 0, fmt.Errorf("%s is not the record of a rollout", stored.Key)
	}
	return record, stored.Revision, nil
}

// refreshRecord leaves the record alone if no node answers, because the next status leads here again.
func (p *pipeline) refreshRecord(ctx context.Context) error {
	record, revision, err := readRecord(ctx, p.client, p.prefix)
	if err == nil && record.Token == p.record.Token {
		p.record.Follow(record)
		p.recorded = revision
	}
	if isOutage(err) || ctx.Err() != nil {
		return nil
	}
	return err
}

// confirm lets the open stage end. If that fails, the question stays, and is answered again.
func (p *pipeline) confirm(ctx context.Context) {
	record := p.record
	record.Confirm()
	written, err := p.client.Put(ctx, rollouts.RecordKey(p.prefix), record.Encode(), client.If(client.AtRevision(p.recorded)), client.ContentType(wire.TypeJSON))
	if err == nil {
		p.record, p.recorded = record, written.Revision
	}
}

// takeBack writes the old values from memory, which needs no history. A node does it instead if this run has only
// resumed the rollout, or if a hotfix has touched one of its keys. The node knows which keys nobody has written since.
func (p *pipeline) takeBack(ctx context.Context, o outcome) error {
	ctx = context.WithoutCancel(ctx) // only the store knows whether the token is still valid
	if len(p.changes) > 0 {
		if err := p.writeBack(ctx, p.narrator.describeFailure(o)); !isAboutOneKey(err) {
			return err
		}
	}
	err := p.abort(ctx, p.record.Token, p.record.Token, o.failure.Reason(), client.NewRequestID()+history.UndoMark)
	if err == nil && len(p.changes) > 0 {
		cli.Notef(p.app, "note: the keys that somebody has written during the rollout keep their values\n")
	}
	return err
}

// writeBack writes the undo. The store refuses it if somebody has written or locked one of its keys.
func (p *pipeline) writeBack(ctx context.Context, failure error) error {
	record := p.record
	record.Undo(fmt.Sprintf("%.*s", steering.MaxFailure, failure.Error()))
	reason := client.Reason(history.RollbackReason(record.Previous, rollouts.UndoReason))
	for {
		// An abort or an accept uses the same token, so only this condition keeps the job from overruling them.
		ended, unchanged, err := p.readEnd(ctx)
		if ended != nil {
			return errEnded
		}
		if err == nil {
			_, err = p.write(calltrace.WithIDSuffix(ctx, history.UndoMark), &record, unchanged, p.backup.undoOps(record.Revision), reason)
		}
		if !isRecordMismatch(err, p.prefix) { // otherwise the leader has just written the record
			return err
		}
	}
}

// isAboutOneKey reports whether the store has refused a transaction only for what has happened to one of its keys.
func isAboutOneKey(err error) bool {
	refusal, ok := errors.AsType[*client.Problem](err)
	switch {
	case !ok || isOutage(err):
		return false
	case refusal.Code == wire.CodeStaleOwner:
		return refusal.EnforcedBy != nil && refusal.EnforcedBy.Resource == refusal.Key
	}
	return refusal.Code == wire.CodeRevisionMismatch || refusal.Code == wire.CodeKeyNotFound
}

// write stores the record together with ops, under the token of the run, and returns the revision.
func (p *pipeline) write(ctx context.Context, record *records.Record, c client.Condition, ops []client.Op, options ...client.WriteOption) (uint64, error) {
	ops, options = append(ops, recordOp(p.prefix, record, c)), append(options, client.Fence(record.Token))
	done, err := p.client.Txn(context.WithoutCancel(ctx), p.prefix, ops, options...)
	if err != nil {
		return 0, err
	}
	return done.Revision, nil
}

// readEnd returns the status if somebody else has ended the rollout. Otherwise it returns the condition that the record
// is still as it is now.
func (p *pipeline) readEnd(ctx context.Context) (ended *wire.RolloutStatus, unchanged client.Condition, err error) {
	s, err := p.readStatus(context.WithoutCancel(ctx), namedConsumers)
	if err != nil || s.Rollout == nil {
		return nil, unchanged, err
	}
	r := s.Rollout
	hasEnded := r.EndedBy != "" || r.Phase == wire.PhaseDone // the leader doesn't sign for a living job
	if hasEnded && r.Token == p.record.Token {
		return s, unchanged, nil
	}
	return nil, client.AtRevision(r.Recorded), nil
}

func isRecordMismatch(err error, prefix string) bool {
	refusal, ok := errors.AsType[*client.Problem](err)
	return ok && refusal.Code == wire.CodeRevisionMismatch && refusal.Key == rollouts.RecordKey(prefix)
}

// isOutage reports whether a write has failed without a refusal.
func isOutage(err error) bool {
	_, unknown := errors.AsType[*client.UnknownError](err)
	_, unavailable := errors.AsType[*client.UnavailableError](err)
	return unknown || unavailable
}
