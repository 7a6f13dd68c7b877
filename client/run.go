package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fencekv/fencekv/client/internal/logs"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/state/jobs"
)

// RunOptions say which run of a job is due. Set one of Period, Months and Number.
type RunOptions struct {
	// Period lets the job succeed once in each period of the local calendar. It must divide a day, or
	// be whole days. Weeks begin on Mondays.
	Period time.Duration
	// Months is a period of 1, 2, 3, 4, 6 or 12 calendar months, counted from January.
	Months int
	// At is when the run was due. Set it to repeat a run after its period, or else that counts as the
	// next run. The last ten seconds of a period, but at most a sixth of it, count for the next one.
	// With Force, the start of a run in the record is refused unless a period of Zone begins then.
	// Default: now, in the local time zone.
	At time.Time
	// Zone is the time zone of the calendar. It should be that of your scheduler, and the same on all
	// machines. Default: that of At.
	Zone *time.Location
	// Number names the run instead, for example by the Unix time of a commit. It can have up to 15 digits.
	Number uint64
	// Commit is the ID of the commit that Number stands for. If another commit has started a run with
	// the same number, this run fails instead of being skipped or repeated. Default: none is compared.
	Commit string
	// OverdueAfter is the time without a success after which metrics report the job as overdue. Default:
	// one and a half periods, and never with a Number.
	OverdueAfter time.Duration
	// Force starts the run whatever the record says, and makes it the newest one.
	Force bool
	// Lock has the options of the lock. With a Wait, this program takes over if another one fails.
	// Wait for less than a period, or else runs queue up behind a slow one.
	Lock LockOptions
	// OnWarning is called if the periods don't line up with the record, because another machine has
	// another time zone. That doesn't stop the run. Default: a warning to log/slog.
	OnWarning func(error)
}

// SkippedError means that a run was not started, because it has succeeded already or a newer one has
// started.
type SkippedError struct {
	Run    string // as in [Run.ID]
	Older  bool   // a newer run has started
	Newest string // the ID of the newest run
	Holder string // of that run
}

func (e *SkippedError) Error() string {
	if e.Older {
		return fmt.Sprintf("run %s is older than run %s", e.Run, e.Newest)
	}
	return fmt.Sprintf("run %s is done already", e.Run)
}

// RunOnce calls job under the lock of resource, unless that run has succeeded already or a newer one has
// started. Then it returns a [SkippedError]. Otherwise it returns the error of job, or else that of
// [Run.Done].
//
// A run that fails, or whose program dies, starts again in the next call. So job must be safe to repeat.
// It gets the context of the lease, and must stop when that ends.
func (c *Client) RunOnce(ctx context.Context, resource string, o RunOptions, job func(context.Context, *Run) error) error {
	run, err := c.StartRun(ctx, resource, o)
	if err != nil {
		return err
	}
	defer run.Release(context.WithoutCancel(ctx)) // if this fails, the lease still ends by itself
	if err := job(run.Context(), run); err != nil {
		// The text of err may quote a secret. Without a recorded failure, the run counts as interrupted.
		_ = run.Fail(context.WithoutCancel(ctx), "the job returned an error")
		return err
	}
	return run.Done(context.WithoutCancel(ctx))
}

// Run is a run of a job that has started, with its lease. Call Done or Fail, and then Release.
type Run struct {
	*Lease

	caller       context.Context // of StartRun; it ends a moment before that of the lease
	record       *jobs.Record    // as the start wrote it
	started      time.Time       // by our clock, which only measures the length of the run
	overdueAfter time.Duration
}

// StartRun is the first half of RunOnce. It takes the lock, and records that the run has started. The
// record is the key "@job" under a prefix, or else resource itself. So this needs the rights read, write and
// lock.
func (c *Client) StartRun(ctx context.Context, resource string, o RunOptions) (*Run, error) {
	due, err := o.dueRun(resource) // before the wait, which may last into the next period
	if err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	zone := &zoneCheck{resource: resource, warn: o.OnWarning}
	if o.Force {
		zone.forcedAt = o.At
	}
	if err := c.skipWithoutLock(ctx, resource, due, o, zone); err != nil {
		return nil, err
	}
	lease, err := c.Lock(ctx, resource, o.Lock)
	if _, held := errors.AsType[*LockHeldError](err); held {
		if skipped, ok := errors.AsType[*SkippedError](c.skipWithoutLock(ctx, resource, due, o, zone)); ok {
			return nil, skipped
		}
	}
	if err != nil {
		return nil, err
	}
	length := time.Duration(due.LengthMs) * time.Millisecond
	run := &Run{Lease: lease, caller: ctx, started: time.Now(), overdueAfter: cmp.Or(o.OverdueAfter, length*3/2)}
	if err := run.start(due, o.Force, zone); err != nil {
		_ = lease.Release(context.WithoutCancel(ctx)) // if this fails, the lease still ends by itself
		return nil, err
	}
	return run, nil
}

// dueRun checks the options, and returns the run that they name.
func (o *RunOptions) dueRun(resource string) (jobs.Run, error) {
	run, key := jobs.Run{Number: o.Number, Commit: o.Commit, MaxRuntimeMs: o.Lock.MaxRuntime.Milliseconds()}, jobs.RecordKey(resource)
	switch {
	case (o.Period == 0 && o.Months == 0) == (o.Number == 0):
		return run, errors.New("a run needs either a period or a number")
	case o.Number > wire.MaxNumber:
		return run, errors.New("a run number can have up to 15 digits")
	case o.Commit != "" && o.Number == 0:
		return run, errors.New("only a run with a number can have a commit")
	case o.OverdueAfter < 0:
		return run, errors.New("the time until a job is overdue must not be negative")
	case o.Lock.Slots != 0:
		return run, errors.New("a run can't take any free slot, because each lock has its own record. Name one lock")
	case o.Lock.Key == key || o.Lock.Key == "" && o.Lock.Value != nil:
		return run, fmt.Errorf("the key of the lease would replace the record %q. Lock a prefix, and name another key under it", key)
	case jobs.LockOf(key) != resource:
		return run, fmt.Errorf("%q is the record of another lock. Lock %q", resource, jobs.LockOf(key))
	case o.Number != 0:
		return run, nil
	}
	length, err := o.length()
	if err != nil {
		return run, err
	}
	if o.At.IsZero() {
		o.At = time.Now()
	}
	run.Period = jobs.PeriodOf(o.At.In(cmp.Or(o.Zone, o.At.Location())), length)
	return run, nil
}

// length returns the length of the periods, as package jobs counts it.
func (o *RunOptions) length() (time.Duration, error) {
	if o.Months == 0 {
		if err := jobs.CheckLength(o.Period); err != nil {
			return 0, fmt.Errorf("period %s %w", o.Period, err)
		}
		return o.Period, nil
	}
	if o.Period != 0 {
		return 0, errors.New("a run can't have both Period and Months")
	}
	length, err := jobs.LengthOfMonths(o.Months)
	if err != nil {
		return 0, fmt.Errorf("a period of %d months %w", o.Months, err)
	}
	return length, nil
}

// zoneCheck warns of another time zone once, although StartRun reads the record several times.
type zoneCheck struct {
	resource string
	forcedAt time.Time   // when the run was due, if the record can't stop it
	warn     func(error) // nil for the default
	warned   bool
}

// check returns an error instead of the warning if the wrong run could start.
func (z *zoneCheck) check(value []byte, due *jobs.Run) error {
	record, err := jobs.Parse(value)
	if err != nil {
		return nil // checkDue reports a damaged record
	}
	if err := jobs.CheckID(record, due, z.forcedAt); err != nil {
		return fmt.Errorf("%w\nSet TZ to the job's time zone. In a Go program, set RunOptions.Zone", err)
	}
	warning := jobs.CheckZone(record, due)
	if warning == nil || z.warned {
		return nil
	}
	z.warned = true
	if z.warn != nil {
		z.warn(warning)
		return nil
	}
	logs.Warn("fencekv: a job has several time zones", "lock", z.resource, "reason", warning)
	return nil
}

// skipWithoutLock returns a SkippedError if the record already shows that the run won't start. So a late
// host doesn't wait behind a newer run. All other verdicts need the lock, which has the cluster's time.
func (c *Client) skipWithoutLock(ctx context.Context, resource string, due jobs.Run, o RunOptions, zone *zoneCheck) error {
	value, _, err := jobs.Read(ctx, recordStore{client: c}, resource)
	if _, down := errors.AsType[*UnavailableError](err); down && o.Lock.Wait > 0 && ctx.Err() == nil {
		return nil // the cluster may return during the wait
	}
	if err != nil || value == nil {
		return err
	}
	if err := zone.check(value, &due); err != nil || o.Force {
		return err
	}
	if _, err := checkDue(value, due, time.Now()); isSkipped(err) {
		return err
	}
	return nil
}

func isSkipped(err error) bool {
	_, skipped := errors.AsType[*SkippedError](err)
	return skipped
}

// checkDue returns the record, unless it is damaged or value is nil. The error says why the run can't start.
func checkDue(value []byte, due jobs.Run, now time.Time) (*jobs.Record, error) {
	record, verdict, err := jobs.DecideOn(value, &due, now)
	switch {
	case err != nil:
		return record, fmt.Errorf("%w\nTo replace the record, force one run, as with fencekv lock --force-run", err)
	case verdict != jobs.Start:
		return record, &SkippedError{Run: due.ID(), Older: verdict == jobs.Older, Newest: record.Newest.ID(), Holder: record.Newest.Holder}
	}
	return record, nil
}

// start decides under the lock, and records the start.
func (r *Run) start(due jobs.Run, force bool, zone *zoneCheck) (err error) {
	due.Holder, due.Token = r.granted.Holder, r.Token()
	if due.StartedAt, err = time.Parse(time.RFC3339, r.granted.At); err != nil {
		return fmt.Errorf("read the time of the grant: %w", err)
	}
	if err := jobs.CheckClock(&due, due.StartedAt); err != nil {
		return fmt.Errorf("%w\nCorrect the time of the run, or the clock of this machine. fencekv doctor checks the clocks of the nodes", err)
	}
	err = jobs.Update(r.ctx, r.store(), r.Resource(), func(value []byte) (*jobs.Record, error) {
		if err := zone.check(value, &due); err != nil {
			return nil, err
		}
		before, err := checkDue(value, due, due.StartedAt)
		if err != nil && !force {
			return nil, err
		}
		r.record = jobs.Started(before, due, r.overdueAfter)
		return r.record, nil
	})
	return cmp.Or(context.Cause(r.ctx), err)
}

// ID returns the number of the run, or the start of its period in RFC 3339. It is the same in each attempt,
// so it can be part of an idempotency key.
func (r *Run) ID() string { return r.record.Newest.ID() }

// Done records that the run has succeeded. If the context of the lease has ended, the job may have stopped
// early. Done then acts like Fail, and returns the cause.
//
// After any error, another program may repeat the run. After an [UnknownError], it may also be recorded.
func (r *Run) Done(ctx context.Context) error {
	if cause := cmp.Or(context.Cause(r.ctx), context.Cause(r.caller)); cause != nil {
		_ = r.Fail(ctx, "the job was canceled") // or else it counts as interrupted
		return cause
	}
	return r.end(ctx, r.record.Succeeded(r.clusterTime(), r.overdueAfter))
}

// Fail records that the run has failed, so that it can start again. Whoever may read the record sees the
// first 256 characters of reason. If the lease is lost, Fail only returns that. It never takes back a
// recorded success.
func (r *Run) Fail(ctx context.Context, reason string) error {
	cause := context.Cause(r.ctx)
	if errors.Is(cause, ErrMaxRuntime) {
		reason = ErrMaxRuntime.Error()
	} else if _, lost := errors.AsType[*LeaseLostError](cause); lost {
		return cause
	}
	return r.end(ctx, r.record.FailedWith(r.clusterTime(), fmt.Sprintf("%.256s", reason)))
}

func (r *Run) clusterTime() time.Time {
	return r.record.Newest.StartedAt.Add(time.Since(r.started).Truncate(time.Millisecond))
}

func (r *Run) end(ctx context.Context, ended *jobs.Record) error {
	err := jobs.End(ctx, r.store(), r.Resource(), ended)
	if errors.Is(err, jobs.ErrSuperseded) {
		return r.lostError(err)
	}
	return err
}

func (r *Run) store() recordStore { return recordStore{r.client, r.Token()} }

// recordStore is a jobs.Store. Only Put needs the token.
type recordStore struct {
	client *Client
	token  uint64
}

func (s recordStore) Get(ctx context.Context, key string) (jobs.Entry, error) {
	e, err := s.client.Get(ctx, key)
	switch {
	case CodeOf(err) == wire.CodeKeyNotFound:
		return jobs.Entry{}, nil
	case err != nil:
		return jobs.Entry{}, err
	}
	return jobs.Entry{Value: e.Value, ContentType: e.ContentType, Revision: e.Revision}, nil
}

func (s recordStore) Put(ctx context.Context, key string, value []byte, revision uint64) error {
	_, err := s.client.Put(ctx, key, value, Fence(s.token), If(AtRevision(revision)), ContentType(jobs.ContentType))
	return err
}

func (recordStore) Classify(err error) jobs.Setback {
	_, unknown := errors.AsType[*UnknownError](err)
	_, down := errors.AsType[*UnavailableError](err)
	switch {
	case isSkipped(err):
		return jobs.Skipped
	case unknown:
		return jobs.Unknown
	case down || CodeOf(err) == wire.CodeRevisionMismatch:
		return jobs.Transient
	}
	return jobs.Refused
}
