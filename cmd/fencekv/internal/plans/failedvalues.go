package plans

import (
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
	return fmt.Sprintf("%s: %s was undone in a rollout (%s)", v.key, change, v.At)
}

// findFailedValues looks at the first of some keys of the plan. It leaves out those that it can't check.
func (p *Plan) findFailedValues(ctx context.Context, keys []string) (found FailedValues) {
	if len(keys) == 0 {
		return nil
	}
	passwords, err := p.readPasswords(ctx)
	if err != nil {
		return nil
	}
	planned := make(map[string]*tree.Change, len(p.Changes))
	for i, c := range p.Changes {
		if !changesOnlyKind(c) {
			planned[p.Have.Prefix+c.Key] = &p.Changes[i]
		}
	}
	reads := 0
	for _, key := range keys {
		c := planned[key]
		if c == nil {
			continue
		}
		delete(planned, key)
		h, err := p.client.History(ctx, key)
		if err != nil {
			break
		}
		want := &c.Want
		if c.Kind == tree.Delete {
			want = nil
		}
		values := &earlierValues{client: p.client, key: key, isPassword: passwords.hasPassword(c.Key)}
		for _, version := range h.History {
			failed := FailedValuesOfVersion(h, version)
			if failed == nil {
				continue
			}
			if repeats, err := values.has(ctx, version, want); err == nil && repeats {
				found = append(found, failed...)
				break
			}
		}
		reads++
		if reads == maxHistoryReads {
			break
		}
	}
	return found
}
