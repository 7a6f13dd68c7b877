package plans

import (
	"bytes"
	"context"
	"fmt"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
)

const (
	namedFailedValues = 10
	maxHistoryReads   = 20 // for all keys of a plan together
)

// FailedValues has the keys to which a command would give the value of a rollout that did not succeed.
type FailedValues []failedValue

type failedValue struct {
	wire.FailedRollout
	key     string
	deletes bool
}

// FailedValuesOfRollback returns those of the rollback of a tree.
func FailedValuesOfRollback(plan *client.RollbackPlan) (found FailedValues) {
	for _, k := range plan.Keys {
		if failure := k.FailedRollout; failure != nil {
			found = append(found, failedValue{*failure, k.Key, k.New == nil})
		}
	}
	return found
}

// FailedValuesOfVersion returns those of the rollback of one key.
func FailedValuesOfVersion(h *client.History, to wire.ValueMeta) FailedValues {
	if failure, found := h.FailedRollouts[to.Version]; found {
		return FailedValues{{failure, h.Key, to.Deleted}}
	}
	return nil
}

// Note prints the warning, if there is any. subject is "plan" or "rollback".
func (values FailedValues) Note(a *cli.App, subject string) {
	if len(values) == 0 {
		return
	}
	cli.Notef(a, "warning: this %s repeats a change whose rollout did not succeed:\n", subject)
	for _, v := range values[:min(len(values), namedFailedValues)] {
		cli.Notef(a, "  %s\n", term.Printable(v.describe()))
	}
	if more := len(values) - namedFailedValues; more > 0 {
		cli.Notef(a, "  ... and %d more\n", more)
	}
}

func (v failedValue) describe() string {
	change := "this value"
	if v.deletes {
		change = "this delete"
	}
	if v.Phase == wire.PhaseSuperseded {
		return fmt.Sprintf("%s: %s was overwritten before its rollout had finished (%s)", v.key, change, v.At)
	}
	return fmt.Sprintf("%s: %s has failed a rollout (%s)", v.key, change, v.At)
}

// findFailedValues looks at the first of some keys of the plan. It leaves out those that it can't check.
func (u *undoing) findFailedValues(ctx context.Context, keys []string) (found FailedValues) {
	seen := map[string]bool{}
	u.reads = 0
	for _, key := range keys {
		if seen[key] || u.planned[key] == nil || len(seen) == maxHistoryReads {
			continue
		}
		seen[key] = true
		h, err := u.plan.client.History(ctx, key)
		if err != nil {
			break
		}
		for _, version := range h.History {
			if failed := FailedValuesOfVersion(h, version); failed != nil && u.restores(ctx, key, version) {
				found = append(found, failed...)
				break
			}
		}
	}
	return found
}

// restores reports whether the plan returns a key to a version.
func (u *undoing) restores(ctx context.Context, key string, version wire.ValueMeta) bool {
	planned := u.planned[key]
	if deletes := planned.Kind == tree.Delete; deletes || version.Deleted {
		return deletes == version.Deleted
	}
	if version.Size != len(planned.Want.Data) || !u.mayReadEarlier(ctx, planned) {
		return false
	}
	u.reads++
	earlier, err := u.plan.client.Get(ctx, key, client.AsOf(version.Revision))
	return err == nil && bytes.Equal(earlier.Value, planned.Want.Data)
}
