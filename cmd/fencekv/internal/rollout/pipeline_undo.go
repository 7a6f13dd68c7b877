package rollout

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/plans"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/trees"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/compat"
	"github.com/fencekv/fencekv/internal/state/history"
	"github.com/fencekv/fencekv/internal/state/rollouts"
)

// maxFailure limits the text of a failure in a record, in characters.
const maxFailure = 1000

// undo writes the old values back, waits until the consumers have them, and returns how the command exits.
func (p *pipeline) undo(ctx context.Context, failure error) error {
	p.printFailure("the rollout failed", failure)
	if advice := p.adviseEnds(failure); advice != "" {
		cli.Notef(p.app, "%s\n", advice)
	}
	if len(p.changes) == 0 {
		advice := p.adviseUnchanged(ctx)
		if _, stopped := errors.AsType[shortLivedError](failure); stopped && p.record.Stages != nil { // no status shows that failure
			advice = trees.AdviseFailedStages(p.prefix, p.record.Revision)
		}
		cli.Notef(p.app, "This run changed no keys, so it has nothing to write back.\n%s\n", advice)
		return cli.ExitStatus(wire.ExitRollout)
	}
	if errors.Is(failure, errUntested) && !compat.UntestedRollouts.On() {
		cli.Notef(p.app, "Nothing was undone, because the change may not be to blame. Its rollout is stuck.\n%s\n"+
			"When the consumers work again, run the same apply to continue.\n", p.adviseUnchanged(ctx))
		return cli.ExitStatus(wire.ExitRollout)
	}
	var ops []client.Op
	for _, c := range p.changes {
		key, unchanged := p.prefix+c.Key, client.AtRevision(p.record.Revision)
		if c.Kind == tree.Delete {
			unchanged = client.Absent()
		}
		if _, existed := p.before.Keys[key]; existed {
			ops = append(ops, p.restoreOp(c.Key, unchanged))
		} else {
			ops = append(ops, client.DeleteOp(key, unchanged))
		}
	}
	p.record.Phase, p.record.Failure = wire.PhaseRolledBack, fmt.Sprintf("%.*s", maxFailure, failure.Error())
	p.record.Passed = nil // checkUndo has left no space for these, or for successors
	if p.record.Stages != nil {
		p.record.Stages.Successors = nil
	}
	p.noteConsumers(ctx)
	if err := p.writeBack(ctx, ops); err != nil {
		p.explainFailedUndo(err)
		return err
	}
	fmt.Fprintln(p.app.Stderr, "the old values are back in the store")
	if ctx.Err() == nil {
		p.awaitOldValues(ctx)
		p.nameEnded(ctx)
	}
	return cli.ExitStatus(wire.ExitRollout)
}

// adviseUnchanged returns the advice after a run that undoes nothing. It leaves a stuck rollout.
func (p *pipeline) adviseUnchanged(ctx context.Context) string {
	s, err := trees.ReadRollout(context.WithoutCancel(ctx), p.client, p.prefix, 1)
	if err != nil || s.Rollout == nil || s.Rollout.Token != p.record.Token {
		return "To see what to do: " + trees.StatusCommand(p.prefix)
	}
	for _, c := range s.Causes {
		if c.Rollout != nil && c.Rollout.Prefix == p.prefix {
			c.Rollout.Phase = wire.PhaseStuck
		}
	}
	return trees.AdviseStuckStatus(context.WithoutCancel(ctx), p.client, &s)
}

// writeBack writes the undo, unless any key of the tree has changed since the rollout began. The token
// doesn't show that, because a hotfix of another key locks only that key. If the store can't check the
// whole tree, for its size or the cluster's level, the conditions of ops have to do.
func (p *pipeline) writeBack(ctx context.Context, ops []client.Op) error {
	reason := client.Reason(history.RollbackReason(p.record.Previous, rollouts.UndoReason))
	_, err := p.write(ctx, ops, reason, p.guard.Since(p.record.Revision))
	if _, unknown := errors.AsType[*client.UnknownError](err); unknown {
		return err
	}
	if refusal, ok := errors.AsType[*client.Problem](err); ok && (refusal.Limit == fsm.LimitUnchangedKeys || refusal.Code == wire.CodeClusterConflict) {
		_, err = p.write(ctx, ops, reason)
	}
	return err
}

// printFailure prints an error that doesn't end the command. Consumers have written parts of it.
func (p *pipeline) printFailure(what string, err error) {
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		lines[i] = term.Printable(line)
	}
	cli.Notef(p.app, "fencekv: %s: %s\n", what, strings.Join(lines, "\n"))
}

func (p *pipeline) explainFailedUndo(err error) {
	_, unknown := errors.AsType[*client.UnknownError](err)
	advise := trees.AdviseStuck
	if p.record.Stages != nil {
		advise = trees.AdviseFailedStages
	}
	switch code := client.CodeOf(err); {
	case errors.Is(err, errEnded):
	case !unknown && (code == wire.CodeStaleOwner || code == wire.CodeRevisionMismatch):
		cli.Notef(p.app, "nothing was undone, because somebody else has taken over %s\n", term.Printable(p.prefix))
		if p.record.Stages != nil {
			cli.Notef(p.app, "Consumers that were not admitted keep the previous values. See %s\n", trees.StatusCommand(p.prefix))
		}
	case unknown:
		cli.Notef(p.app, "the old values may or may not be back. If not, the rollout is stuck.\n%s\n", advise(p.prefix, p.record.Revision))
	case plans.LacksSpace(err):
		cli.Notef(p.app, "nothing was undone, so the rollout is stuck. Make space first, as the error below says.\n%s\n", advise(p.prefix, p.record.Revision))
	default:
		cli.Notef(p.app, "nothing was undone, so the rollout is stuck.\n%s\n", advise(p.prefix, p.record.Revision))
	}
}

// restoreOp writes the old value of a key again.
func (p *pipeline) restoreOp(name string, c client.Condition) client.Op {
	old := p.before.Keys[p.prefix+name]
	return client.PutOp(p.prefix+name, old.Value, c).WithContentType(old.ContentType).WithKind(trees.KindToRestore(old.Kind, p.kinds[name]))
}
