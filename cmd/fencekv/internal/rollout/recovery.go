package rollout

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// lockedRecoveryWait limits the wait under the lock of the prefix, which keeps corrections out. It is enough for a
// consumer to pass its health check, or to get sick.
const lockedRecoveryWait = 2 * time.Minute

// AwaitRecovery returns once the consumers have recovered from each undone value that a plan writes again. They could
// not test it before. Call it before taking the lock.
func (r *Flags) AwaitRecovery(ctx context.Context, a *cli.App, c *cli.Caller, plan *plans.Plan, f *plans.Flags) error {
	return r.awaitRecovery(ctx, a, c, plan, f, r.timeout)
}

// awaitRecovery fails if no further consumer recovers within the timeout.
func (r *Flags) awaitRecovery(ctx context.Context, a *cli.App, c *cli.Caller, plan *plans.Plan, f *plans.Flags, timeout time.Duration) error {
	if !r.On || len(plan.Changes) == 0 {
		return nil
	}
	w := &recoveryWatch{client: c, plan: plan, repeated: map[uint64]string{}}
	fewest, advancedAt := int64(math.MaxInt64), time.Now()
	var announced uint64
	for interval := time.Second / 20; ; interval = min(interval*3/2, time.Second) {
		awaited, key, err := w.findAwaited(ctx)
		if err != nil || awaited == nil {
			return err
		}
		names, key := listNames(awaited.Names, awaited.Consumers), term.Printable(key)
		if announced != awaited.Revision {
			announced, fewest = awaited.Revision, math.MaxInt64
			if f.HasNotes(a) {
				cli.Notef(a, "this change of %s was undone, so apply is waiting for %s to recover from it\n"+
					"It gives up after %s without progress. If a machine is broken, stop its consumer\n", key, names, timeout)
			}
		}
		if awaited.Consumers < fewest {
			fewest, advancedAt = awaited.Consumers, time.Now()
		}
		if time.Since(advancedAt) > timeout {
			return cli.ExitWith(a, wire.ExitRollout, fmt.Errorf(
				"%s worked until this change of %s, and did not recover from its undo within %s. The change was not written again\n"+
					"If the value is bad, correct it. If a machine is broken, stop its consumer. Then run apply again\nTo see why: %s",
				names, key, timeout, trees.StatusCommand(c, plan.Have.Prefix)))
		}
		if err := pause(ctx, interval); err != nil {
			return err
		}
	}
}

// recoveryWatch compares a plan with the undone changes from which consumers still recover.
type recoveryWatch struct {
	client   *cli.Caller
	plan     *plans.Plan
	repeated map[uint64]string // results of findRepeatedKey, by revision
}

// findAwaited returns a recovery that the plan must wait for, or nil, and a key that is the reason.
func (w *recoveryWatch) findAwaited(ctx context.Context) (*wire.Recovery, string, error) {
	s, err := trees.ReadRollout(ctx, w.client, w.plan.Have.Prefix, 1, withStages)
	if err != nil || s.Stages == nil {
		return nil, "", err
	}
	for _, r := range s.Stages.Recoveries {
		key, known := w.repeated[r.Revision]
		if !known {
			if key, err = w.findRepeatedKey(ctx, r); err != nil {
				return nil, "", err
			}
			w.repeated[r.Revision] = key
		}
		if key != "" {
			return &r, key, nil
		}
	}
	return nil, "", nil
}

// findRepeatedKey returns a key that the plan changes as an undone change did, or "".
func (w *recoveryWatch) findRepeatedKey(ctx context.Context, r wire.Recovery) (string, error) {
	for _, c := range w.plan.Changes {
		key := w.plan.Have.Prefix + c.Key
		if _, found := slices.BinarySearch(r.Keys, key); !found {
			continue
		}
		var isSame bool
		switch undone, err := w.client.Get(ctx, key, client.AsOf(r.Revision)); {
		case err == nil:
			isSame = c.Kind != tree.Delete && bytes.Equal(undone.Value, c.Want.Data)
		case client.CodeOf(err) == wire.CodeKeyNotFound:
			isSame = c.Kind == tree.Delete
		case client.CodeOf(err) != wire.CodeCompacted:
			return "", err
		}
		if isSame {
			return key, nil
		}
	}
	return "", nil
}
