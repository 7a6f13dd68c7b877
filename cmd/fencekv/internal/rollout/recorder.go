package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/configuration/rollouts/records"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
)

var (
	errEnded    = errors.New("somebody else has ended the rollout")
	errLockLost = errors.New("this pipeline has lost its lock")
)

// recorder writes the record of a rollout, and its undo. It makes all writes with one token, so the store refuses
// them once somebody else has the lock.
type recorder struct {
	client *cli.Caller
	prefix string
	token  uint64

	recorded bool          // the store has had the record
	ended    *wire.Rollout // nil unless somebody else has aborted or accepted it
}

func recordOp(prefix string, record *records.Record, c client.Condition) client.Op {
	return client.PutOp(rollouts.RecordKey(prefix), record.Encode(), c).WithContentType(wire.TypeJSON)
}

// writeRecord stores only the record. That is outside the prefix, so a check makes it depend on the token.
func (r *recorder) writeRecord(ctx context.Context, record *records.Record) (uint64, error) {
	return r.write(ctx, record, []client.Op{client.CheckOp(r.prefix+"@rollout", client.Absent())})
}

// markUntested lets a status say why the rollout is stuck, and keeps the leader from continuing it. It changes the
// stored record, and not that of the pipeline, which may already have the next stage. s is the last status.
func (r *recorder) markUntested(ctx context.Context, s *wire.RolloutStatus) error {
	record, _, err := readRecord(ctx, r.client, r.prefix)
	if err != nil || record.Token != r.token {
		return err
	}
	record.StopUntested(rollouts.UntestedCase(s))
	_, err = r.writeRecord(ctx, record)
	return err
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

// writeBack writes the undo. The store refuses it if somebody has written or locked one of its keys.
func (r *recorder) writeBack(ctx context.Context, record *records.Record, b *backup) error {
	ctx = calltrace.WithIDSuffix(ctx, history.UndoMark)
	_, err := r.write(ctx, record, b.undoOps(record.Revision), client.Reason(history.RollbackReason(record.Previous, rollouts.UndoReason)))
	return err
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

// write stores the record together with ops, and returns the revision. It continues after ctx has
// ended, because only the store knows whether the token is still valid.
func (r *recorder) write(ctx context.Context, record *records.Record, ops []client.Op, options ...client.WriteOption) (uint64, error) {
	ctx, options = context.WithoutCancel(ctx), append(options, client.Fence(r.token))
	for {
		unended, err := r.ifUnended(ctx)
		if err != nil {
			return 0, err
		}
		done, err := r.client.Txn(ctx, r.prefix, append(slices.Clip(ops), recordOp(r.prefix, record, unended)), options...)
		if err == nil {
			return done.Revision, nil
		}
		if _, unknown := errors.AsType[*client.UnknownError](err); !unknown && r.noticeEnd(ctx) {
			return 0, errEnded
		}
		if !isRecordMismatch(err, r.prefix) { // otherwise an earlier write of this pipeline has arrived late
			return 0, err
		}
	}
}

// ifUnended returns the condition under which the pipeline may write its record. Somebody who aborts or
// accepts the rollout uses the same token, so only this keeps the pipeline from overruling them.
func (r *recorder) ifUnended(ctx context.Context) (client.Condition, error) {
	if !r.recorded {
		return client.Condition{}, nil
	}
	s, err := trees.ReadRollout(ctx, r.client, r.prefix, 1)
	switch {
	case err != nil:
		return client.Condition{}, err
	case r.isEnded(&s):
		return client.Condition{}, errEnded
	case s.Rollout == nil:
		return client.Condition{}, nil
	}
	return client.AtRevision(s.Rollout.Recorded), nil
}

// isEnded reports whether s shows that somebody else has ended the rollout, and notes that.
func (r *recorder) isEnded(s *wire.RolloutStatus) bool {
	if stored := s.Rollout; stored != nil && stored.Token == r.token && stored.EndedBy != "" {
		r.ended = stored
	}
	return r.ended != nil
}

// noticeEnd is like isEnded, and asks the store. A pipeline may notice the loss of its lock first.
func (r *recorder) noticeEnd(ctx context.Context) bool {
	if r.ended != nil {
		return true
	}
	s, err := trees.ReadRollout(context.WithoutCancel(ctx), r.client, r.prefix, 1)
	return err == nil && r.isEnded(&s)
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
