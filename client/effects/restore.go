package effects

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// catchUpTimeout limits the wait for a node that is behind the leader.
const catchUpTimeout = 10 * time.Second

// restorePoint is where the latest restore ended, as the holder of a token sees it. It is valid as
// long as the token is, because a restore ends all locks.
type restorePoint struct {
	token uint64
	floor uint64 // revisions and tokens from before the restore are below it; 0 without a restore
}

// start does a pending effect. In a store that was restored it asks the provider first, because the
// store has forgotten what was done after the backup. That includes effects that were lost
// altogether, and are now intended a second time.
func (l *Ledger) start(lease *client.Lease, p Provider, e Effect) error {
	floor, err := l.floor(lease)
	if err != nil {
		return err
	}
	if floor == 0 || decidedSince(floor, lease, e) {
		return l.do(lease, p, e)
	}
	o, err := p.Query(lease.Context(), e)
	switch {
	case errors.Is(err, errors.ErrUnsupported) && e.revision >= floor:
		return l.do(lease, p, e)
	case err != nil:
		err = fmt.Errorf("it may have been done before a restore, and asking the provider failed: %w", err)
		e.Reason = err.Error()
		return errors.Join(err, l.write(lease, &e, Unknown))
	case o.Absent && !o.Done:
		return l.do(lease, p, e)
	}
	return l.end(lease, e, o)
}

// checkNotRestored refuses a pending effect that comes from a backup, because it may have been done.
func (l *Ledger) checkNotRestored(lease *client.Lease, e Effect) error {
	floor, err := l.floor(lease)
	if err == nil && e.revision < floor && !decidedSince(floor, lease, e) {
		return fmt.Errorf("%w: %s may have been done before a restore", ErrUnsettled, e.ID)
	}
	return err
}

// decidedSince reports whether Decide has made e pending after the restore.
func decidedSince(floor uint64, lease *client.Lease, e Effect) bool {
	return e.Token >= floor || e.Token == lease.Token()
}

// floor returns the floor of the latest restore, or 0 if there was none.
func (l *Ledger) floor(lease *client.Lease) (uint64, error) {
	if known := l.restored.Load(); known != nil && known.token == lease.Token() {
		return known.floor, nil
	}
	floor, err := l.readFloor(lease.Context())
	if err != nil {
		return 0, fmt.Errorf("effects: find out whether the store was restored: %w", err)
	}
	l.restored.Store(&restorePoint{lease.Token(), floor})
	return floor, nil
}

// readFloor asks a node for the floor. A node answers with its own state, so wait until that is
// current.
func (l *Ledger) readFloor(ctx context.Context) (uint64, error) {
	current, err := l.client.List(ctx, l.prefix, client.Limit(1))
	if err != nil {
		return 0, err
	}
	for deadline := time.Now().Add(catchUpTimeout); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		answer, err := l.client.Do(ctx, client.Call{Method: http.MethodGet, Path: wire.RouteStatus})
		if err != nil {
			return 0, err
		}
		var status wire.ShortStatus
		if err := json.Unmarshal(answer.Body, &status); err != nil {
			return 0, err
		}
		if status.Revision >= current.StoreRevision {
			return status.Floor, nil
		}
	}
	return 0, errors.New("the node is behind the leader")
}
