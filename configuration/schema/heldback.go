package schema

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/configuration/rollouts"
	"github.com/fencekv/fencekv/fsm"
)

// checkHeldBack refuses a write of one key that fits the trees only together with the change of a running rollout.
// The consumers that its stages hold back would get the write without that change, and so run with an invalid tree.
func (c *Checker) checkHeldBack(ctx context.Context, state *fsm.State, op fsm.Op, trees []fsm.SchemaTree) *Error {
	write := asTxn(op)
	if strings.HasSuffix(write.Resource, "/") { // that waits for the rollout, or is the rollout's own undo
		return nil
	}
	prefix, held := rollouts.HeldValues(state, write.Resource)
	if len(held) == 0 {
		return nil
	}
	before, _ := history.Ops(held)
	others, _ := history.Ops(slices.DeleteFunc(held, func(k history.KeyChange) bool { return k.Key == write.Resource }))
	after := &fsm.Txn{Resource: write.Resource, Ops: slices.Concat(write.Ops, others)}
	for refusal := range c.treeRefusals(newBudget(ctx, c.maxSteps), state, after, trees) {
		if !c.KeepsTrees(ctx, state, &fsm.Txn{Ops: before}) { // the write is not to blame
			return nil
		}
		explained := refusal.with(op, refusal.Violations)
		explained.Detail += fmt.Sprintf(". That is so for the instances that lack the change of the rollout of %q. "+
			"Wait for its last stage, or end it with fencekv rollout accept or abort", prefix)
		return explained
	}
	return nil
}
